//! The tables of purchases and leases, and what the engines look up in them.

use alloy_primitives::{B256, keccak256};
use sublet_base::phase::BuyerPhase;
use sublet_market::{LeaseState, function::Invocations};

use crate::{
    ChainLease, DeployedMachine, Deployment, FunctionReplica, IndexKey, Purchase, Store, StoreError,
    deployments::by_deployment, row,
};

const BY_PREDECESSOR: u8 = 0;
const BY_DISK_RETENTION: u8 = 1;
const BY_TOKEN: u8 = 2;
const BY_NAME: u8 = 3;
const RESERVING: u8 = 4;
const RENEWABLE: u8 = 5;

/// The label that names the API token whose budget pays for a lease.
pub const TOKEN_LABEL: &str = "token";

row!(Purchase, "purchases", |row| row.id.to_vec(), purchase_keys, open_keys);

fn purchase_keys(purchase: &Purchase) -> Vec<IndexKey> {
    let predecessors = [purchase.continues, purchase.manifest.migrate_from, purchase.manifest.disk_of];
    let keys = predecessors.into_iter().flatten().map(|id| IndexKey::id(BY_PREDECESSOR, id));
    // The disk of a lease that ends near a maintenance window outlasts that.
    let held = purchase.maintenance.window.map_or(0, |window| window.disk_hold().seconds());
    let retention = purchase.disk_retention().map(|seconds| seconds.saturating_add(held));
    keys.chain(retention.map(|seconds| IndexKey::number(BY_DISK_RETENTION, seconds)))
        .chain(purchase.policy.labels.get(TOKEN_LABEL).map(|token| IndexKey::id(BY_TOKEN, keccak256(token))))
        .collect()
}

/// A pool has up to a thousand purchases. Its bids and top-ups must not each read them all.
fn open_keys(purchase: &Purchase) -> Vec<IndexKey> {
    let Purchase { manifest, policy, pooled, .. } = purchase;
    let name = manifest.hostname.as_ref().filter(|_| purchase.is_open() && purchase.serves.is_none());
    let is_reserving = purchase.is_open() && !(*pooled && purchase.phase == BuyerPhase::Leased);
    let is_renewable = !pooled || policy.labels.contains_key("deployment") || policy.top_up_budget > 0;
    let keys = [
        name.map(|name| IndexKey::id(BY_NAME, keccak256(name))),
        is_reserving.then(|| IndexKey::number(RESERVING, 0)),
        is_renewable.then(|| IndexKey::number(RENEWABLE, 0)),
    ];
    keys.into_iter().flatten().collect()
}

const BY_LAST_BLOCK: u8 = 0;
const BY_LAST_TIME: u8 = 1;

row!(ChainLease, "leases", |row| row.id.to_vec(), lease_keys);

fn lease_keys(lease: &ChainLease) -> Vec<IndexKey> {
    let block = lease.events.iter().map(|logged| logged.block).max().unwrap_or(0);
    // An endpoint may dispute the end.
    let runs = matches!(lease.view.state, LeaseState::Opened | LeaseState::Active);
    let end = lease.end.as_ref().filter(|_| !runs).map_or(u64::MAX, |end| end.at);
    let time = lease.events.iter().map(|logged| logged.timestamp).fold(end, u64::max);
    vec![IndexKey::number(BY_LAST_BLOCK, block), IndexKey::number(BY_LAST_TIME, time)]
}

impl Store {
    /// The open purchases whose machines have this name, without those that are sold on.
    pub fn purchases_called(&self, name: &str) -> Result<Vec<Purchase>, StoreError> {
        self.lookup_open(IndexKey::id(BY_NAME, keccak256(name)).only())
    }

    /// The open purchases whose budgets may not be locked on chain yet. A pool's confirmed leases count as locked.
    pub fn reserving_purchases(&self) -> Result<Vec<Purchase>, StoreError> {
        self.lookup_open(IndexKey::number(RESERVING, 0).only())
    }

    /// The purchases that are not archived, without those of a job that has granted them no top-up.
    pub fn renewable_purchases(&self) -> Result<Vec<Purchase>, StoreError> {
        self.lookup_open(IndexKey::number(RENEWABLE, 0).only())
    }

    /// The purchases, open or past, with this value of [`TOKEN_LABEL`].
    pub fn purchases_of_token(&self, token: &str) -> Result<Vec<Purchase>, StoreError> {
        self.lookup(IndexKey::id(BY_TOKEN, keccak256(token)).only())
    }

    /// The purchases, open or past, that replace a lease, migrate its machine or take over its disk.
    pub fn successors(&self, lease: B256) -> Result<Vec<Purchase>, StoreError> {
        self.lookup(IndexKey::id(BY_PREDECESSOR, lease).only())
    }

    /// The archived ones among [`Self::successors`], for a caller that asks about many leases and has read the open purchases.
    pub fn past_successors(&self, lease: B256) -> Result<Vec<Purchase>, StoreError> {
        self.lookup_past(IndexKey::id(BY_PREDECESSOR, lease).only())
    }

    /// The leases, open or past, with an event in a later block than this one.
    pub fn leases_after_block(&self, block: u64) -> Result<Vec<ChainLease>, StoreError> {
        self.lookup(IndexKey::at_least(BY_LAST_BLOCK, block.saturating_add(1)))
    }

    /// The leases that have not ended, or whose end or last event is at `time` or later, in Unix seconds.
    pub fn leases_since(&self, time: u64) -> Result<Vec<ChainLease>, StoreError> {
        self.lookup(IndexKey::at_least(BY_LAST_TIME, time))
    }

    /// The requests that a lease's machine has served for a function.
    pub fn invocations(&self, lease: B256) -> Result<Invocations, StoreError> {
        Ok(self.find::<FunctionReplica>(lease.as_slice())?.unwrap_or_default().invocations)
    }

    /// The archived machines of a deployment, without those of an earlier one of the same name.
    pub fn past_machines(&self, deployment: &Deployment) -> Result<Vec<DeployedMachine>, StoreError> {
        let name = &deployment.template.name;
        self.lookup_past(by_deployment(name, deployment.created_at)..=by_deployment(name, u64::MAX))
    }

    /// The purchases whose providers have promised to keep the disk beyond `now`, each with that time, in Unix seconds.
    pub fn kept_disks(&self, now: u64) -> Result<Vec<(Purchase, u64)>, StoreError> {
        let open = self.all::<Purchase>()?.iter().filter_map(Purchase::disk_retention).max();
        let mut kept = Vec::new();
        let Some(longest) = open.max(self.largest_past::<Purchase>(BY_DISK_RETENTION)?) else {
            return Ok(kept);
        };
        for lease in self.leases_since(now.saturating_sub(longest))? {
            let Some(purchase) = self.find::<Purchase>(lease.id.as_slice())? else { continue };
            // The machine ends with its funds, although the chain finishes the lease only after the hold period.
            let has_run_out = lease.view.state == LeaseState::Active && !lease.view.is_paid(now);
            let unfinished = purchase
                .disk_retention()
                .filter(|_| has_run_out)
                .map(|seconds| seconds.saturating_add(lease.view.funded_until.into()));
            kept.extend(
                purchase
                    .disk_kept_until(&lease)
                    .or(unfinished)
                    .filter(|until| *until > now)
                    .map(|until| (purchase, until)),
            );
        }
        Ok(kept)
    }
}
