//! Records who held which endpoint and what machines contacted, and finds the lease behind a complaint.
//!
//! Endpoints are few, and go into the store. Contacts are many, and go into files that backups leave out. Both are bounded for
//! each lease, and what exceeds a bound is summarised instead of dropped: a tenant can blur its own record, but cannot erase
//! it, nor touch another's.

mod complaint;
mod contacts;
mod tenancies;

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_adapter::{Instance, backend::Backend};
use sublet_base::{home::Home, wall};
use sublet_core::{Core, EngineError};
use sublet_runtime::Runner;
use sublet_store::{ChainLease, Promise, Tenancy};
use tokio_util::sync::CancellationToken;

pub use self::complaint::{Complaint, ComplaintError};
use self::{
    contacts::{Contact, ContactLog},
    tenancies::Tenancies,
};
use super::ingress::IngressSettings;

/// How often the backend's flows are written down. A crash loses at most those of one write.
const COLLECT_EVERY: Duration = Duration::from_secs(10);
/// How often old records are deleted, and the size is checked.
const PRUNE_EVERY: Duration = Duration::from_secs(3_600);
/// A backend that takes longer hangs.
const TAKE_LIMIT: Duration = Duration::from_secs(20);

/// How much history is kept.
#[derive(Debug, Clone, Copy)]
pub struct HistorySettings {
    /// For how long; zero for none.
    pub keep_for: Duration,
    /// The size of the contacts' files beyond which the largest are summarised.
    pub max_bytes: u64,
}

/// Why the history cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The store or the backend has failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The contacts' files have.
    #[error("cannot use the folder traffic/ of the home: {0}; check its free space and its owner")]
    Files(#[from] io::Error),
    /// The backend hangs.
    #[error("the backend did not report its flows within {} s: run `sublet provider check`", TAKE_LIMIT.as_secs())]
    TimedOut,
}

/// A record that fits a complaint. Times are Unix seconds of the wall clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sighting {
    /// Functions have none.
    pub lease: Option<B256>,
    /// A trial machine has none.
    pub buyer: Option<Address>,
    /// What kind of record it is, as the API names it.
    pub kind: &'static str,
    /// What the tenant did, in words.
    pub what: String,
    /// Since when.
    pub first: u64,
    /// Until when, unless it lasts.
    pub last: Option<u64>,
    /// Whether the record names what the complaint does. Otherwise it only does not rule the tenant out.
    pub is_exact: bool,
}

/// What the history says about a complaint.
#[derive(Debug, Clone)]
pub struct Findings {
    /// The exact ones first.
    pub sightings: Vec<Sighting>,
    /// All machines of that time.
    pub machines: Vec<Sighting>,
    /// Whether the backend records what machines contact.
    pub has_flow_log: bool,
    /// Nothing is known of the time before this one.
    pub kept_since: u64,
}

/// The history of one provider.
pub struct History {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    settings: HistorySettings,
    tenancies: Mutex<Tenancies>,
    contacts: Mutex<ContactLog>,
    /// Held from taking flows until they are written, so that a search misses none that are under way.
    collecting: tokio::sync::Mutex<()>,
}

impl History {
    pub(super) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        home: &Home,
        settings: HistorySettings,
        ingress: Option<IngressSettings>,
    ) -> Arc<Self> {
        // QEMU's machines are reached at ports of their host. Those of other backends have addresses of their own.
        let shares_address = adapter.kind() == "hypervisor";
        Arc::new(Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            settings,
            tenancies: Mutex::new(Tenancies::new(core.store.clone(), ingress, shares_address)),
            contacts: Mutex::new(ContactLog::new(home.path().join("traffic"))),
            collecting: tokio::sync::Mutex::default(),
        })
    }

    fn is_on(&self) -> bool {
        !self.settings.keep_for.is_zero()
    }

    fn kept_since(&self) -> u64 {
        wall::unix_seconds().saturating_sub(self.settings.keep_for.as_secs())
    }

    /// Notes what the `open` promises and the ingress's routes hold now.
    pub(super) fn observe(
        &self,
        open: &[Promise],
        machines: &HashMap<B256, Instance>,
    ) -> Result<(), EngineError> {
        if self.is_on() {
            self.tenancies.lock().observe(open, machines, wall::unix_seconds())?;
        }
        Ok(())
    }

    /// Collects flows and deletes old records until `stop`.
    pub(super) async fn run(&self, stop: &CancellationToken) {
        tokio::join!(
            Runner::every(COLLECT_EVERY, stop).run("outgoing traffic", || self.collect()),
            Runner::every(PRUNE_EVERY, stop).run("the history", || async { self.prune() }),
        );
    }

    async fn collect(&self) -> Result<(), HistoryError> {
        let Some(log) = self.adapter.capabilities().flow_log else { return Ok(()) };
        let _turn = self.collecting.lock().await;
        let flows = tokio::time::timeout(TAKE_LIMIT, log.take_flows()).await;
        let flows = flows.map_err(|_| HistoryError::TimedOut)?.map_err(EngineError::from)?;
        let gaps = log.take_flow_gaps();
        if !self.is_on() {
            return Ok(());
        }
        let exact = flows.iter().map(|flow| (flow.lease, Contact::of(flow)));
        let gaps = gaps.iter().map(|gap| (gap.lease, Contact::anything(gap.first, gap.last)));
        let since = self.kept_since();
        let written = self.contacts.lock().add(exact.chain(gaps).filter(|(_, it)| it.last >= since), since);
        let sources: HashMap<_, _> =
            flows.iter().filter_map(|flow| Some((flow.lease, flow.source?))).collect();
        for (lease, source) in sources {
            self.tenancies.lock().note_source(lease, source).map_err(EngineError::from)?;
        }
        Ok(written?)
    }

    fn prune(&self) -> Result<(), HistoryError> {
        let since = if self.is_on() { self.kept_since() } else { u64::MAX };
        let pruned = self.contacts.lock().prune(since, self.settings.max_bytes);
        self.tenancies.lock().prune(since).map_err(EngineError::from)?;
        Ok(pruned?)
    }

    /// Searches both directions for what a complaint names.
    ///
    /// # Errors
    /// The history cannot be read, or the backend's newest flows cannot be added to it.
    pub async fn find(&self, complaint: &Complaint) -> Result<Findings, HistoryError> {
        // What is on record already must be found although the disk is full, or the backend hangs.
        let collected = self.collect().await;
        let (mut sightings, machines) = self.tenancies.lock().find(complaint).map_err(EngineError::from)?;
        let contacts = self.contacts.lock().find(complaint)?;
        for (lease, contact) in contacts {
            sightings.push(contact.sighting(lease, self.buyer_of(lease)?));
        }
        if !sightings.iter().any(|it| it.is_exact) {
            collected?;
        }
        sightings.sort_by_key(|it| (!it.is_exact, it.first));
        let has_flow_log = self.adapter.capabilities().flow_log.is_some();
        Ok(Findings { sightings, machines, has_flow_log, kept_since: self.kept_since() })
    }

    /// The account behind a lease that this node has sold, or has served as a gateway.
    pub fn buyer_of(&self, lease: B256) -> Result<Option<Address>, EngineError> {
        let store = &self.core.store;
        let record = store.find::<ChainLease>(lease.as_slice())?;
        let sold = record.filter(|it| it.view.provider == self.core.account.maker());
        match sold {
            Some(lease) => Ok(Some(lease.view.buyer)),
            None => Ok(store.find::<Tenancy>(lease.as_slice())?.and_then(|it| it.buyer)),
        }
    }
}
