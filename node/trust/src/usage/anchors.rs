//! Usage records on the chain: one root for all that were made since the last time, and proofs under it.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_base::failpoint;
use sublet_chain::{Call, Deployment};
use sublet_core::{
    Core, EngineError,
    error::{Kind, ServiceError},
};
use sublet_market::{
    Domain,
    usage::{UsageProof, merkle},
};
use sublet_runtime::{Reconciler, Runner};
use sublet_store::{ChainLease, Store, StoreError, UsageAnchor, UsageLog};
use tokio_util::sync::CancellationToken;

/// How often this node checks whether an anchor is due.
const POLL_EVERY: Duration = Duration::from_secs(10);
/// The interval of usage records.
const PAUSE_WITHOUT_RECORDS: Duration = Duration::from_secs(300);
/// What keeps a transaction from being sent, an unreachable chain or a lack of gas, is seldom over sooner.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(600);
/// Seconds by which this node's chain time may have lagged, or a reorganisation may have moved a lease's start.
const CLOCK_MARGIN: u64 = 86_400;

/// Why a usage record cannot be proved.
#[derive(Debug, thiserror::Error)]
enum UsageError {
    #[error("this node has no usage record {number} of lease {lease}: see `sublet usage show {lease}`")]
    NoRecord { number: u64, lease: B256 },
    #[error("usage record {number} of lease {lease} is not anchored yet: run `sublet usage anchor` first")]
    NotAnchored { number: u64, lease: B256 },
}

impl ServiceError for UsageError {
    fn kind(&self) -> Kind {
        match self {
            Self::NoRecord { .. } => Kind::NotFound,
            Self::NotAnchored { .. } => Kind::Invalid,
        }
    }
}

/// Anchors this node's usage records by itself, once in `every`, until `stop`.
pub async fn run(anchors: Arc<Anchors>, every: Duration, stop: CancellationToken) {
    let schedule = Schedule { anchors, every, pause: POLL_EVERY };
    Runner::on_demand(&stop).delayed().run("the anchors of usage records", schedule).await;
}

struct Schedule {
    anchors: Arc<Anchors>,
    every: Duration,
    /// Until the next pass.
    pause: Duration,
}

impl Reconciler for Schedule {
    type Error = EngineError;

    async fn pass(&mut self) -> Result<(), EngineError> {
        self.pause = PAUSE_AFTER_FAILURE;
        let core = &self.anchors.core;
        let last = core.store.usage().last_anchored_at()?.unwrap_or(0);
        let is_due = core.now() >= last.saturating_add(self.every.as_secs());
        let is_empty = is_due && self.anchors.anchor_usage().await?.is_none();
        self.pause = if is_empty { PAUSE_WITHOUT_RECORDS } else { POLL_EVERY };
        Ok(())
    }

    async fn trigger(&mut self) {
        tokio::time::sleep(self.pause).await;
    }
}

/// Anchors usage records on chain.
pub struct Anchors {
    core: Arc<Core>,
    /// One anchor at a time.
    anchoring: tokio::sync::Mutex<()>,
}

impl Anchors {
    /// Starts nothing: see [`run`].
    pub fn new(core: Arc<Core>) -> Self {
        Self { core, anchoring: Default::default() }
    }

    /// Anchors the root over all usage records that this node has and has not anchored, by one transaction. `None` where
    /// there are none.
    ///
    /// # Errors
    /// The network has no Ledger, or the transaction fails.
    pub async fn anchor_usage(&self) -> Result<Option<UsageAnchor>, EngineError> {
        let _turn = self.anchoring.lock().await;
        let logs = self.core.store.usage().logs_to_anchor()?;
        let earlier = anchors_over(&self.core.store, &logs)?;
        let pending = earlier.iter().find(|anchor| anchor.tx.is_none()).cloned();
        let mut anchor = match pending {
            // A transaction may have been sent for it: once more costs gas, and another root would leave records out.
            Some(anchor) => anchor,
            None => match self.next_anchor(logs, earlier)? {
                Some(anchor) => anchor,
                None => return Ok(None),
            },
        };
        self.core.store.put(&anchor)?;
        failpoint::reach(&["anchor.noted"]);
        let report =
            self.core.account.execute(Call::Anchor { root: anchor.root, count: anchor.count }).await?;
        anchor.tx = Some(report.hash);
        self.core.store.put(&anchor)?;
        tracing::info!(root = %anchor.root, records = anchor.count, tx = %report.hash, gas = report.gas_used, "anchored usage records");
        Ok(Some(anchor))
    }

    /// All of the `earlier` anchors must be on chain.
    fn next_anchor(
        &self,
        logs: Vec<UsageLog>,
        earlier: Vec<UsageAnchor>,
    ) -> Result<Option<UsageAnchor>, EngineError> {
        let mut done: HashMap<B256, u64> = HashMap::new();
        for (lease, _, end) in earlier.into_iter().flat_map(|anchor| anchor.leases) {
            let known = done.entry(lease).or_default();
            *known = end.max(*known);
        }
        let first = |log: &UsageLog| done.get(&log.lease).copied().unwrap_or(0);
        let (new, anchored): (Vec<_>, Vec<_>) = logs.into_iter().partition(|log| first(log) < log.next);
        self.core.store.usage().mark_anchored(&anchored)?;
        let leases: Vec<_> = new.iter().map(|log| (log.lease, first(log), log.next)).collect();
        let digests = digests(&self.core.store, &self.core.chain.domain(), &leases)?;
        let Some(root) = merkle::root(&digests) else { return Ok(None) };
        let count = u64::try_from(digests.len()).unwrap_or(u64::MAX);
        Ok(Some(UsageAnchor {
            at: self.core.now(),
            root,
            count,
            leases,
            account: self.core.account.key(),
            tx: None,
        }))
    }
}

/// The anchors that may cover records of these logs: none is older than their leases.
fn anchors_over(store: &Store, logs: &[UsageLog]) -> Result<Vec<UsageAnchor>, StoreError> {
    let mut oldest = u64::MAX;
    for log in logs {
        let lease = store.find::<ChainLease>(log.lease.as_slice())?;
        oldest = oldest.min(lease.and_then(|lease| lease.started_at()).unwrap_or(0));
    }
    store.usage().anchors_since(oldest.saturating_sub(CLOCK_MARGIN))
}

/// The digests of the records that an anchor is over.
fn digests(store: &Store, domain: &Domain, leases: &[(B256, u64, u64)]) -> Result<Vec<B256>, StoreError> {
    let mut digests = Vec::new();
    for (lease, first, end) in leases {
        let records = store.usage().of_lease(*lease)?.into_iter().map(|entry| entry.signed.record);
        let meant = records.filter(|record| (*first..*end).contains(&record.number));
        digests.extend(meant.map(|record| record.digest(domain)));
    }
    Ok(digests)
}

/// That a usage record was there when its root was anchored.
///
/// # Errors
/// There is no such record, or it is not anchored yet.
pub fn prove(
    store: &Store,
    deployment: &Deployment,
    lease: B256,
    number: u64,
) -> Result<UsageProof, EngineError> {
    let known = store.find::<ChainLease>(lease.as_slice())?;
    let no_record = || UsageError::NoRecord { number, lease };
    let entry = store.usage().entry(lease, number)?.ok_or_else(no_record)?;
    let view = known.ok_or_else(no_record)?.view;
    let covers = |anchor: &UsageAnchor| {
        anchor.leases.iter().any(|(id, first, end)| *id == lease && (*first..*end).contains(&number))
    };
    let mut anchors = store.all::<UsageAnchor>()?.into_iter().filter(covers);
    let found = anchors.find_map(|anchor| anchor.tx.map(|tx| (anchor, tx)));
    let (anchor, tx) = found.ok_or(UsageError::NotAnchored { number, lease })?;
    let domain = deployment.domain();
    let digests = digests(store, &domain, &anchor.leases)?;
    let path = merkle::proof(&digests, entry.signed.record.digest(&domain)).unwrap_or_default();
    Ok(UsageProof {
        domain,
        buyer: view.buyer,
        provider: view.provider,
        entry,
        path,
        root: anchor.root,
        ledger: deployment.ledger()?,
        account: anchor.account,
        tx,
    })
}
