//! Takes interruptible machines back: a notice on chain, and the buyer's close once it has run out.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_chain::{Call, PaymentCall};
use sublet_market::{LeaseState, interruptible::Stage};
use sublet_runtime::Runner;
use sublet_store::{ChainLease, Promise, Reclaimable};
use tokio_util::sync::CancellationToken;

use super::Provider;
use crate::{EngineError, error::ProviderError, follower};

/// How often the wanted leases are looked at. Without any, the chain is not asked.
const PASS_EVERY: Duration = Duration::from_secs(2);
/// After a failure: a transaction that reverts will not succeed a moment later.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// An interruptible lease that runs here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interruptible {
    /// Which.
    pub lease: B256,
    /// Its notice, seconds.
    pub notice: u32,
    /// Whether it is being taken back.
    pub is_wanted: bool,
    /// When its notice ends, chain time, once that is given.
    pub ends_at: Option<u64>,
}

impl Provider {
    /// Takes a lease back after its notice.
    ///
    /// # Errors
    /// It is no interruptible lease of this node.
    pub fn reclaim(&self, id: B256) -> Result<(), EngineError> {
        let is_known =
            self.core.store.update::<Reclaimable>(id.as_slice(), |one| one.is_wanted = true)?.is_some();
        if is_known && self.is_promised(id)? {
            Ok(())
        } else {
            Err(ProviderError::NotInterruptible { id }.into())
        }
    }

    /// Takes all interruptible leases back.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn reclaim_all(&self) -> Result<(), EngineError> {
        self.reclaim_where(|_| true)
    }

    /// Takes back those that one line of offers has sold.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn reclaim_series(&self, series: u64) -> Result<(), EngineError> {
        self.reclaim_where(|promise| promise.series == series)
    }

    fn reclaim_where(&self, is_meant: impl Fn(&Promise) -> bool) -> Result<(), EngineError> {
        for one in self.core.store.all_where(|one: &Reclaimable| !one.is_wanted)? {
            let id = one.signed.consent.lease;
            if self.core.store.get::<Promise>(id.as_slice())?.is_some_and(|promise| is_meant(&promise)) {
                self.core.store.update::<Reclaimable>(id.as_slice(), |one| one.is_wanted = true)?;
            }
        }
        Ok(())
    }

    /// The interruptible leases whose machines run or are starting.
    ///
    /// # Errors
    /// The store or the chain cannot be read.
    pub async fn interruptible(&self) -> Result<Vec<Interruptible>, EngineError> {
        let all = self.staged(|_, state| matches!(state, LeaseState::Opened | LeaseState::Active)).await?;
        let shown = all.into_iter().map(|(Reclaimable { signed, is_wanted }, stage)| Interruptible {
            lease: signed.consent.lease,
            notice: signed.consent.notice,
            is_wanted,
            ends_at: stage.end(),
        });
        Ok(shown.collect())
    }

    /// The records that `is_meant` chooses by their lease's state, with the stage of their notice at the newest block.
    async fn staged(
        &self,
        is_meant: impl Fn(&Reclaimable, LeaseState) -> bool,
    ) -> Result<Vec<(Reclaimable, Stage)>, EngineError> {
        let mut chosen = Vec::new();
        for one in self.core.store.all::<Reclaimable>()? {
            let lease = self.core.store.get::<ChainLease>(one.signed.consent.lease.as_slice())?;
            chosen.extend(lease.is_some_and(|lease| is_meant(&one, lease.view.state)).then_some(one));
        }
        if chosen.is_empty() {
            return Ok(Vec::new());
        }
        let times =
            self.core.chain.notices_of(chosen.iter().map(|one| one.signed.consent.lease).collect()).await?;
        let now = self.core.chain.newest().head.timestamp;
        let staged = chosen.into_iter().zip(times).map(|(one, given_at)| {
            let stage = Stage::of(given_at, one.signed.consent.notice, now);
            (one, stage)
        });
        Ok(staged.collect())
    }

    pub(super) async fn keep_reclaiming(&self, stop: &CancellationToken) {
        let mut runner = Runner::every(PASS_EVERY, stop);
        while runner.next().await {
            if let Some(Err(error)) = stop.run_until_cancelled(Box::pin(self.reclaim_pass())).await {
                tracing::warn!(%error, "cannot take an interruptible machine back; trying again");
                stop.run_until_cancelled(tokio::time::sleep(RETRY_AFTER)).await;
            }
        }
    }

    async fn reclaim_pass(&self) -> Result<(), EngineError> {
        self.forget_consents().await?;
        let mut result = Ok(());
        for (one, stage) in self.staged(|one, state| one.is_wanted && state == LeaseState::Active).await? {
            let lease = one.signed.consent.lease;
            // A notice ends by the time of the newest block.
            self.core.chain.follow_closely();
            let call = match stage {
                Stage::Unnoticed => PaymentCall::GiveNotice { lease },
                Stage::Noticed(_) => continue,
                Stage::Due(_) => PaymentCall::Reclaim(one.signed),
            };
            result = result.and(self.send_about(lease, Call::Payment(call)).await);
        }
        result
    }

    async fn send_about(&self, lease: B256, call: Call) -> Result<(), EngineError> {
        let sent = self.core.account.execute(call).await;
        follower::refresh_lease(&self.core, lease).await?;
        self.core.wake.provider.notify_one();
        match sent {
            Ok(report) => {
                tracing::info!(%lease, tx = %report.hash, call = report.call, "taking an interruptible machine back")
            }
            // Its buyer has closed it meanwhile.
            Err(error) if error.revert_name() == Some("NotItsProvider") => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Drops the consents of promises that are over.
    async fn forget_consents(&self) -> Result<(), EngineError> {
        for one in self.core.store.all::<Reclaimable>()? {
            let id = one.signed.consent.lease;
            if !self.is_promised(id)? {
                // A consent is written just before its promise, in the same turn.
                let _turn = self.core.turns.next().await;
                if !self.is_promised(id)? {
                    self.core.store.remove::<Reclaimable>(id.as_slice())?;
                }
            }
        }
        Ok(())
    }
}
