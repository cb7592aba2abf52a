//! Rents the machines that this node resells.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_base::phase::BuyerPhase;
use sublet_buyer::NewBid;
use sublet_core::EngineError;
use sublet_store::Purchase;
use tokio::time::{Instant, sleep};

use super::Resale;

/// How often it is looked whether somebody has accepted.
const LOOK_EVERY: Duration = Duration::from_millis(50);

impl Resale {
    /// Bids for a machine that is to be sold on, and gives the purchase once a provider has accepted: nothing where none has within
    /// `limit`. It is settled by [`Call::SettleAll`](sublet_chain::Call::SettleAll), or lapses.
    ///
    /// # Errors
    /// The bid cannot be posted.
    pub async fn reserve(&self, new: NewBid, limit: Duration) -> Result<Option<Purchase>, EngineError> {
        // A partner can accept a bid that is withdrawn at once, and then holds its capacity for nobody.
        if self.buyer.quotes_once_funded(&new.terms, &new.policy)?.is_empty() {
            return Ok(None);
        }
        let (Purchase { id, .. }, _) = self.buyer.post_bid(new).await?;
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            let purchase = self.core.store.get::<Purchase>(id.as_slice())?;
            match purchase.filter(|purchase| purchase.phase != BuyerPhase::Seeking) {
                Some(purchase) if purchase.phase == BuyerPhase::Accepted => return Ok(Some(purchase)),
                Some(_) => break,
                None => sleep(LOOK_EVERY).await,
            }
        }
        self.buyer.release(id)?;
        Ok(None)
    }

    /// Notes the transaction that has opened the lease of a machine which is sold on.
    pub(crate) fn note_opened(&self, id: B256, tx: B256) -> Result<(), EngineError> {
        self.buyer.update(id, |purchase| {
            purchase.phase = BuyerPhase::Settled;
            purchase.settle_tx = Some(tx);
            purchase.settled_at = self.core.now();
        })
    }
}
