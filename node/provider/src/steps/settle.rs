//! Settles the bids for which this node has a mandate.

use alloy_primitives::{Address, B256};
use sublet_base::failpoint;
use sublet_chain::{Call, ChainError, Requester, TxReport};
use sublet_core::EngineError;
use sublet_market::LeaseState;
use sublet_store::Promise;

use super::Steps;
use crate::promises;

/// What the contract says where it is the buyer who has not kept its word.
const OF_BUYERS: [&str; 4] = ["BuyerFunds", "EpochMismatch", "DailyLimitReached", "BeyondVoucherEnd"];

impl Steps {
    /// Opens the lease. Safe to repeat: the chain is asked first, and a bid is settled once.
    pub(super) async fn settle(&self, id: B256) -> Result<(), EngineError> {
        let Some(promise) = self.core.store.get::<Promise>(id.as_slice())? else { return Ok(()) };
        let Some(mandate) = promise.mandate.clone() else { return Ok(()) };
        let view = self.core.chain.lease(id).await?;
        match view.state {
            LeaseState::None => {}
            LeaseState::Ended if view.buyer.is_zero() => {
                tracing::warn!(lease = %id, "its buyer has cancelled what it had ordered");
                return self.note_refused(id);
            }
            // By a transaction of ours that was cut off, or by the buyer; the follower tells the rest.
            LeaseState::Opened | LeaseState::Active | LeaseState::Ended => return self.note_settled(id),
        }
        let is_sublet = promise.is_sublet();
        let buyer = promises::requester_of(&promise.bid.order, promise.unknown_buyer);
        let signer = promise.bid.named_signer();
        let call = if is_sublet {
            self.reseller.settlement_of(promise, mandate)?
        } else {
            Some(Call::Settle { bid: promise.bid, accept: mandate })
        };
        let Some(call) = call else { return self.note_counterparty_failed(id) };
        match self.send_settlement(buyer, signer, call).await {
            Ok(report) => {
                let tx = report.hash;
                tracing::info!(lease = %id, %tx, gas = report.gas_used, "settled what its buyer has ordered");
                failpoint::reach(&["provider.settle.mined"]);
                self.reseller.note_bought(id, tx)?;
                self.note_settled(id)
            }
            // It may be in a block to come: the watcher will tell, or the deadline.
            Err(error) if error.is_unclear() || error.revert_name() == Some("LeaseExists") => {
                self.note_settled(id)
            }
            Err(error) if is_sublet && !error.revert_name().is_none_or(|name| OF_BUYERS.contains(&name)) => {
                self.note_counterparty_failed(id)?;
                Err(error.into())
            }
            Err(error) if error.revert_name().is_some() => {
                self.note_refused(id)?;
                Err(error.into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The counterparty has failed: nothing was sold, and its buyer is not to blame.
    fn note_counterparty_failed(&self, lease: B256) -> Result<(), EngineError> {
        self.reseller.release(lease)?;
        let now = self.core.now();
        promises::update(&self.core.store, lease, |promise| {
            promise.mandate = None;
            promise.refused = true;
            promise.settled_at = now;
        })
    }

    fn note_settled(&self, id: B256) -> Result<(), EngineError> {
        let now = self.core.now();
        promises::update(&self.core.store, id, |promise| {
            promise.settled_at = now;
            promise.refused = false;
            promise.trouble = None;
        })
    }

    /// The capacity stays held until the accept's last second: with it the buyer may still settle.
    fn note_refused(&self, id: B256) -> Result<(), EngineError> {
        promises::update(&self.core.store, id, |promise| promise.refused = true)
    }

    /// A bid that a voucher pays for is settled through the contract `Vouchers`.
    async fn send_settlement(
        &self,
        buyer: Requester,
        signer: Address,
        call: Call,
    ) -> Result<TxReport, ChainError> {
        let call = match self.core.account.voucher_behind(buyer.account, signer).await? {
            Some(voucher) => self.core.account.through_voucher(voucher.account, call).await?,
            None => call,
        };
        self.core.send_for(call, buyer).await
    }
}
