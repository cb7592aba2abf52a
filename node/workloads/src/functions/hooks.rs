//! Lets a function's machine finish its requests before its lease is closed.

use sublet_buyer::hooks::BuyerHook;
use sublet_core::EngineError;
use sublet_store::{Ending, FunctionReplica, Purchase, ReplicaPhase, Store};

/// Delays the close of a replica until its gateway has drained it.
pub struct FunctionHook(pub Store);

impl BuyerHook for FunctionHook {
    fn delays_end(&self, purchase: &Purchase, ending: Ending) -> Result<bool, EngineError> {
        let replica = self.0.get::<FunctionReplica>(purchase.id.as_slice())?;
        Ok(ending == Ending::Close
            && purchase.failure.is_none()
            && replica.is_some_and(|it| it.phase != ReplicaPhase::Starting))
    }
}
