//! Automatic top-ups that a buyer without gas has signed, and that its provider has not sent.
//!
//! The provider may hold the signature, so the top-up's budget is spent. The same call is offered again, which costs no more
//! budget, because the contract makes it once.

use alloy_primitives::B256;
use sublet_chain::{Call, LeaseView};
use sublet_core::{EngineError, follower};
use sublet_store::{Purchase, SignedTopUp};

use super::Buyer;

/// A signed top-up that the lease still lacks, and can still get.
pub(super) fn unsent_top_up(purchase: &Purchase, lease: &LeaseView, now: u64) -> Option<SignedTopUp> {
    purchase.unsent_top_up.filter(|signed| signed.funded_until == lease.funded_until && lease.is_paid(now))
}

impl Buyer {
    pub(super) async fn note_unsent(
        &self,
        id: B256,
        lease: &LeaseView,
        secs: u32,
    ) -> Result<(), EngineError> {
        let gas = self.core.chain.gas_balance().await.unwrap_or_default();
        let signed = SignedTopUp { funded_until: lease.funded_until, secs, gas };
        self.update(id, |purchase| purchase.unsent_top_up = Some(signed))
    }

    pub(super) async fn top_up_again(
        &self,
        id: B256,
        lease: &LeaseView,
        signed: SignedTopUp,
    ) -> Result<(), EngineError> {
        let _sending = self.topping_up.enter(id);
        let sent = self.core.have_it_sent(&Call::TopUp { id, secs: signed.secs }, id, Some(lease)).await;
        // A wallet that has been given gas sends its next top-up itself.
        if sent.is_ok() || self.core.chain.gas_balance().await? > signed.gas {
            self.update(id, |purchase| purchase.unsent_top_up = None)?;
        }
        sent?;
        self.update(id, |purchase| purchase.trouble = None)?;
        follower::refresh_lease(&self.core, id).await
    }
}
