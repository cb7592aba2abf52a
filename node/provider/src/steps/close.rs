//! Giving a lease up at its operator's request, and again when that came to nothing by a crash or a reorganisation.

use std::time::Duration;

use alloy_primitives::B256;
use futures::future::join_all;
use sublet_chain::{Call, TxReport};
use sublet_core::{EngineError, error::ProviderError, follower, moves::ask};
use sublet_market::{LeaseState, MoveAnswer, MoveRequest};
use sublet_store::{ChainLease, Promise};
use tokio::time::{sleep, timeout};

use super::Steps;
use crate::{promises, step::Step};

/// How long a command waits for a machine to be removed.
const GONE_WITHIN: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(200);
/// How long a machine that is taken away runs on for a buyer who rents another one, seconds: AWS gives 120, of which up to ten are
/// over when that is seen, and the transaction takes a block or two.
const REPLACED_WITHIN: u64 = 80;
/// How long its buyer's node may take to say so.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

impl Steps {
    /// Gives a lease up that this node provides: the unused escrow goes to the buyer, and NOTICE seconds of the
    /// bond are burned (all of it if the activation is overdue). That it is to end is on disk before the transaction.
    pub async fn close(&self, id: B256) -> Result<TxReport, EngineError> {
        let closed = match self.core.chain.undisputed_lease(id).await?.view.state {
            LeaseState::Opened => self.abort(id).await,
            LeaseState::Active => {
                let note = |closing: bool| self.note_closing(id, closing);
                self.closing.send(&self.core, Call::ProviderClose { id }, id, note).await
            }
            LeaseState::None | LeaseState::Ended => {
                return Err(ProviderError::NothingToGiveUp { id }.into());
            }
        };
        self.core.wake.provider.notify_one();
        closed
    }

    /// Gives up a lease that is not active yet. Its machine is removed first, so the lease stays marked as closing even if the
    /// transaction fails, and the engine tries again.
    async fn abort(&self, id: B256) -> Result<TxReport, EngineError> {
        let _entry = self.closing.enter(id);
        self.end_machine_first(id).await?;
        let report = match self.core.account.execute(Call::Abort { id }).await {
            // The activation was already on its way.
            Err(error) if error.revert_name() == Some("WrongState") => {
                self.core.account.execute(Call::ProviderClose { id }).await?
            }
            sent => sent?,
        };
        follower::refresh_lease(&self.core, id).await?;
        Ok(report)
    }

    /// Lets the engine remove the machine of a lease that has not begun: it may have come from another provider, who starts it
    /// again as soon as the chain says that this lease is given up.
    async fn end_machine_first(&self, id: B256) -> Result<(), EngineError> {
        self.note_closing(id, true)?;
        let gone = async {
            loop {
                self.core.wake.provider.notify_one();
                if !self.machine_jobs.is_running(&id) && self.machines.backend().describe(id).await?.is_none()
                {
                    return Ok::<_, EngineError>(());
                }
                sleep(POLL_EVERY).await;
            }
        };
        timeout(GONE_WITHIN, gone).await.unwrap_or_else(|_| Err(ProviderError::StillRemoving { id }.into()))
    }

    /// Sees to the leases whose machines the backend is about to take away, while they still run.
    pub(crate) async fn give_up_leaving(&self) -> Result<(), EngineError> {
        let Some(interruptions) = self.machines.backend().capabilities().interruptions else { return Ok(()) };
        let leaving = interruptions.leaving().await?.into_iter();
        join_all(leaving.map(|(lease, why)| self.give_notice(lease, why))).await.into_iter().collect()
    }

    /// A buyer's node that rents another machine has some time for that, and closes the lease itself. Other leases are given up at
    /// once: their buyers learn it from the chain, and have the rest of their money for the next machine.
    async fn give_notice(&self, lease: B256, why: String) -> Result<(), EngineError> {
        let promise = self.core.store.get::<Promise>(lease.as_slice())?;
        let Some(promise) = promise.filter(|known| !known.closing && known.give_up_by.is_none()) else {
            return Ok(());
        };
        let by = self.core.now().saturating_add(REPLACED_WITHIN);
        let known = self.core.store.get::<ChainLease>(lease.as_slice())?;
        let is_replaced = known.is_some_and(|known| known.view.state == LeaseState::Active) && {
            let request = MoveRequest::Replace { lease };
            let asked = timeout(ANSWERED_WITHIN, ask(&self.core, promise.bid.order.node, lease, &request));
            matches!(asked.await, Ok(Ok((MoveAnswer::Noted, _))))
        };
        tracing::warn!(%lease, why, is_replaced, "the lease is to end: its machine will not stay");
        promises::update(&self.core.store, lease, |promise| {
            promise.closing |= !is_replaced;
            promise.give_up_by = Some(by);
            promise.trouble = Some(why);
        })?;
        self.core.wake.provider.notify_one();
        Ok(())
    }

    /// A lease whose promise was lost can be given up all the same.
    fn note_closing(&self, id: B256, closing: bool) -> Result<(), EngineError> {
        promises::update(&self.core.store, id, |promise| promise.closing = closing)
    }

    /// Whether a step would do what the operator's own command is doing now.
    pub(super) fn is_under_way(&self, step: Step, id: B256) -> bool {
        matches!(step, Step::Abort | Step::GiveUp) && self.closing.contains(&id)
    }
}
