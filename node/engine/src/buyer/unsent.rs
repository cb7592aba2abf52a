//! Automatic top-ups that a buyer without gas has signed, and that its provider has not sent.
//!
//! The provider may hold the signature, so the top-up's budget is spent. The same call is offered again, which costs no more
//! budget, because the contract makes it once. A restart forgets them.

use std::collections::HashMap;

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_chain::{Call, LeaseView};

use super::Buyer;
use crate::{EngineError, follower};

/// For each lease, the end of its funds when the top-up was signed, and the top-up's seconds.
#[derive(Default)]
pub(super) struct Unsent(Mutex<HashMap<B256, (u32, u32)>>);

impl Unsent {
    pub(super) fn note(&self, id: B256, lease: &LeaseView, secs: u32, now: u64) {
        let mut all = self.0.lock();
        all.retain(|_, (funded_until, _)| now < u64::from(*funded_until));
        all.insert(id, (lease.funded_until, secs));
    }

    /// The seconds of a top-up that the lease still lacks, and can still get.
    pub(super) fn of(&self, id: B256, lease: &LeaseView, now: u64) -> Option<u32> {
        let (funded_until, secs) = *self.0.lock().get(&id)?;
        (funded_until == lease.funded_until && lease.is_paid(now)).then_some(secs)
    }

    fn forget(&self, id: B256) {
        self.0.lock().remove(&id);
    }
}

impl Buyer {
    pub(super) async fn top_up_again(
        &self,
        id: B256,
        lease: LeaseView,
        secs: u32,
    ) -> Result<(), EngineError> {
        let _sending = self.topping_up.enter(id);
        let sent = self.core.have_it_sent(&Call::TopUp { id, secs }, id, Some(lease)).await;
        // A wallet that has been given gas sends its next top-up itself.
        if sent.is_ok() || self.core.account.has_gas().await? {
            self.unsent.forget(id);
        }
        sent?;
        self.update(id, |purchase| purchase.trouble = None)?;
        follower::refresh_lease(&self.core, id).await
    }
}
