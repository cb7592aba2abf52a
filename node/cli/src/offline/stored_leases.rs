//! Reads a home's leases while no node runs.

use alloy_primitives::{Address, B256};
use sublet_api::{
    extras::{FullCondition, FullLease},
    types::{Condition, LeaseInfo},
};
use sublet_base::wall;
use sublet_chain::{Chain, LeaseHistory};
use sublet_daemon::{
    conditions,
    http::leases::{Records, info, no_such_lease},
};
use sublet_market::{
    MarketEvent,
    usage::{UsageChain, UsageProof},
};
use sublet_store::{ChainLease, LeaseEnd, Store, StoreError, Volume};
use sublet_trust::usage::{self, anchors};
use tempfile::TempDir;

use crate::{context::Context, output::note};

/// The store of a home on which no node runs.
pub(crate) struct StoredLeases {
    store: Store,
    maker: Address,
    /// The store's folder, if it was made for this command.
    _temporary: Option<TempDir>,
}

impl StoredLeases {
    /// `None` if the store is locked by a node that is starting, or that waits for the chain.
    pub(crate) async fn open(context: &Context) -> anyhow::Result<Option<Self>> {
        let store = match Store::open(&context.home.store()) {
            Err(StoreError::Locked(_)) => return Ok(None),
            opened => opened?,
        };
        let maker = context.maker().await?;
        note("no node is running: showing the last stored state");
        Ok(Some(Self { store, maker, _temporary: None }))
    }

    /// What the chain says of the leases of a home that has lost its store.
    pub(crate) async fn from_chain(context: &Context) -> anyhow::Result<Self> {
        let chain = context.reader().await?;
        let maker = context.maker().await?;
        let made = tempfile::tempdir()?;
        let store = Store::open(&made.path().join("leases.redb"))?;
        for history in chain.history().leases_of(maker).await? {
            store.put(&record_of(history))?;
        }
        note("no node is running, and nothing is stored: showing the state on the chain");
        Ok(Self { store, maker, _temporary: Some(made) })
    }

    pub(crate) fn all(&self) -> anyhow::Result<Vec<LeaseInfo>> {
        Ok(self.records().all()?)
    }

    /// All leases, with what has happened on chain to the open ones since the node stopped. The store is not changed.
    pub(super) async fn all_current(&self, chain: &Chain) -> anyhow::Result<Vec<LeaseInfo>> {
        let mut all = self.all()?;
        let open: Vec<B256> =
            all.iter().filter(|lease| lease.ended.is_none()).map(|lease| lease.id).collect();
        if open.is_empty() {
            return Ok(all);
        }
        for mut history in chain.history().lease_histories(open).await? {
            let Some(stored) = self.store.find::<ChainLease>(history.id.as_slice())? else { continue };
            // The endpoint may have pruned the older events.
            let last = stored.events.last().map(|logged| logged.block);
            history.events.retain(|logged| Some(logged.block) > last);
            history.events.splice(..0, stored.events);
            if let Some(lease) = all.iter_mut().find(|lease| lease.id == history.id) {
                *lease = info(&self.records(), record_of(history))?;
            }
        }
        Ok(all)
    }

    pub(crate) fn one(&self, id: B256) -> anyhow::Result<LeaseInfo> {
        self.records().one(id)?.ok_or_else(|| anyhow::anyhow!(no_such_lease(id)))
    }

    pub(crate) fn detailed(&self, lease: LeaseInfo) -> anyhow::Result<FullLease> {
        Ok(self.records().detailed(lease)?)
    }

    pub(super) fn bridge_transfers(&self) -> anyhow::Result<Vec<sublet_api::bridge::TransferInfo>> {
        Ok(sublet_daemon::http::bridge::transfers(&self.store)?)
    }

    pub(crate) fn conditions(&self) -> anyhow::Result<Vec<FullCondition>> {
        let records = self.records();
        Ok(conditions::with_causes(&records, conditions::of_records(&records)?)?)
    }

    /// Closes the incidents of a subject, or all of them, and returns them.
    pub(crate) fn acknowledge(&self, subject: Option<&str>) -> anyhow::Result<Vec<Condition>> {
        Ok(self.store.incidents().acknowledge(subject)?.into_iter().map(conditions::of_incident).collect())
    }

    pub(crate) fn usage_records(&self, context: &Context, id: B256) -> anyhow::Result<UsageChain> {
        usage::chain(&self.store, context.deployment()?.domain(), id)?
            .ok_or_else(|| anyhow::anyhow!(no_such_lease(id)))
    }

    pub(crate) fn invocations(&self, id: B256) -> anyhow::Result<sublet_api::functions::InvocationInfo> {
        Ok(self.store.invocations(id)?.into())
    }

    pub(crate) fn usage_proof(&self, context: &Context, id: B256, number: u64) -> anyhow::Result<UsageProof> {
        Ok(anchors::prove(&self.store, &context.deployment()?, id, number)?)
    }

    pub(super) fn provider_node(&self, id: B256) -> anyhow::Result<Option<B256>> {
        Ok(self.store.find::<ChainLease>(id.as_slice())?.and_then(|lease| lease.provider_node()))
    }

    /// Uses this host's clock, because chain time is unknown here.
    fn records(&self) -> Records<'_> {
        Records { store: &self.store, maker: self.maker, services: None, now: wall::unix_seconds() }
    }
}

/// What the end of a lease would cost volumes. A store that cannot be read must not keep its owner from ending the lease.
pub(crate) fn volume_losses(context: &Context, lease: B256) -> Vec<String> {
    let path = context.home.store();
    let all =
        path.exists().then(|| Store::open(&path)?.all::<Volume>()).and_then(Result::ok).unwrap_or_default();
    let is_mounted = |volume: &Volume| {
        volume.holder.as_ref().is_some_and(|it| it.lease == lease && it.mounted_at.is_some())
    };
    let loss = |volume: &Volume| {
        let is_copy = volume.storage.copies.iter().any(|copy| copy.lease == lease);
        let what = if is_copy {
            "loses this copy of its backups, which may be the last"
        } else {
            "gets no last backup"
        };
        (is_copy || is_mounted(volume)).then(|| {
            format!("without a node, the volume {} {what}: run `sublet node start` first", volume.name)
        })
    };
    all.iter().filter_map(loss).collect()
}

fn record_of(LeaseHistory { id, mut view, events }: LeaseHistory) -> ChainLease {
    let mut end = None;
    for logged in &events {
        match logged.event {
            MarketEvent::LeaseOpened { buyer, provider, rate, .. } => {
                (view.buyer, view.provider, view.rate) = (buyer, provider, rate);
            }
            MarketEvent::LeaseEnded { reason, ended_at, .. } => {
                end = Some(LeaseEnd { reason, at: u64::from(ended_at) });
            }
            _ => {}
        }
    }
    ChainLease { id, view, changed_at: None, events, end }
}
