//! What the owner's node asks a function's gateway.

use alloy_primitives::B256;
use sublet_buyer::Buyer;
use sublet_core::{EngineError, moves::inquire};
use sublet_market::{
    clean_text,
    function::{Load, Replica, ReplicaSet},
    inquiry::{Inquiry, Reply},
};
use sublet_store::{FunctionReplica, PublicAddress};

use super::error::FunctionError;

pub(super) struct Gateway<'a> {
    buyer: &'a Buyer,
    node: B256,
    label: String,
}

impl<'a> Gateway<'a> {
    /// The one that serves the function's address. After a change of gateway that is the old one, until the new one has it.
    pub(super) fn of(buyer: &'a Buyer, name: &str) -> Result<Self, EngineError> {
        let address = buyer.core().store.get::<PublicAddress>(name.as_bytes())?.unwrap_or_default();
        let why = || address.problem().unwrap_or("it has not answered yet").to_owned();
        let (node, _) = address.served.as_ref().ok_or_else(|| FunctionError::Gateway { why: why() })?;
        Ok(Self { buyer, node: *node, label: name.to_owned() })
    }

    /// How the gateway reaches a machine. One whose lease has ended is paused, and listed only for its last counters.
    pub(super) async fn entry(
        &self,
        &FunctionReplica { lease, port, .. }: &FunctionReplica,
        is_paused: bool,
    ) -> Result<Replica, EngineError> {
        let mut entry = Replica::default();
        let provider = self.buyer.purchases.running(lease).ok().map(|(_, provider)| provider);
        (entry.lease, entry.port, entry.paused) = (lease, port, is_paused || provider.is_none());
        if provider.is_some_and(|provider| provider != self.node) {
            entry.ticket = Some(self.buyer.ports.lasting_ticket(lease, port, self.node).await?.text);
        }
        Ok(entry)
    }

    pub(super) async fn exchange(&self, set: ReplicaSet) -> Result<Load, EngineError> {
        let why = match self.ask(&Inquiry::Replicas { label: self.label.clone(), set }).await {
            Ok(Reply::Load(mut load)) => {
                load.problem = load.problem.as_deref().map(clean_text);
                return Ok(load);
            }
            Ok(other) => other.to_string(),
            Err(error) => error.to_string(),
        };
        Err(FunctionError::Gateway { why }.into())
    }

    /// Returns when there may have been a request. The next exchange tells, and reports any failure.
    pub(super) async fn await_request(&self) {
        let _ = self.ask(&Inquiry::AwaitRequest { label: self.label.clone() }).await;
    }

    async fn ask(&self, inquiry: &Inquiry) -> Result<Reply, EngineError> {
        Ok(Box::pin(inquire(self.buyer.core(), self.node, B256::ZERO, inquiry)).await?.0)
    }
}
