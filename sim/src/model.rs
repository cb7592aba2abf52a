//! What users have ordered and been told, and which faults excuse whom. Invariants compare the world with it.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use alloy::primitives::{Address, B256};
use serde_json::Value;

use crate::{clock, fake::machines::USUAL_LOAD, lease::Lease};

/// An interruption of up to so many seconds, such as a restart, must cost nobody anything.
const HARMLESS: u64 = 20;

#[derive(Debug, Default)]
pub(crate) struct Model {
    pub(crate) accounts: BTreeMap<Address, Account>,
    pub(crate) leases: BTreeMap<B256, Wishes>,
    pub(crate) deployments: BTreeMap<String, Deployment>,
    /// Each is a deployment too.
    pub(crate) projects: BTreeMap<String, Project>,
    /// Names of machines that their owner has stopped.
    pub(crate) stopped: BTreeSet<String>,
    /// Disks that their owner has given up.
    pub(crate) released: BTreeSet<u64>,
    /// Names of deployments and jobs of which a restore has undone a change.
    pub(crate) undone: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Account {
    pub(crate) budget_per_day: Option<i128>,
    /// From each backup to its restore. Its node has lost what it recorded in these times, and nothing else.
    pub(crate) gaps: Vec<RangeInclusive<u64>>,
    /// Transactions that a script has sent with its node's key.
    pub(crate) sent_beside_node: u64,
    /// When each subject was last among the node's conditions.
    pub(crate) told: BTreeMap<String, u64>,
    /// The last time at which its node or host could not work.
    pub(crate) impaired_at: u64,
    /// The same for an interruption that counterparties need not tolerate.
    pub(crate) at_fault_at: u64,
    /// The last time at which it could reach no peer.
    pub(crate) isolated_at: u64,
    /// The last time at which it could see new blocks, or did not run.
    pub(crate) chain_at: u64,
    /// The newest block that its endpoint has served.
    pub(crate) head: u64,
    /// How often it had been started by then.
    pub(crate) starts: u64,
    /// When reorganisations reverted an end of its leases that its node had taken as confirmed.
    pub(crate) ends_reverted_at: Vec<u64>,
    /// For all confidential machines.
    pub(crate) holds_keys: bool,
    /// Its interruptions are announced until then.
    pub(crate) maintenance_until: u64,
    /// When its workers last all answered, or its node did not run.
    pub(crate) workers_fine_at: u64,
    /// When one of them last hung.
    pub(crate) worker_hung_at: u64,
    /// When it last had no machine of a worker that is not its own.
    pub(crate) no_surplus_at: u64,
    /// Seconds of interruption since it was last well for a minute.
    impaired_for: u64,
}

impl Account {
    /// Called every second.
    pub(crate) fn observe(&mut self, is_impaired: bool) {
        let now = clock::now();
        if is_impaired {
            (self.impaired_at, self.impaired_for) = (now, self.impaired_for + 1);
            if self.impaired_for > HARMLESS && now > self.maintenance_until {
                self.at_fault_at = now;
            }
        } else if self.well_for() > 60 {
            self.impaired_for = 0;
        }
    }

    pub(crate) fn well_for(&self) -> u64 {
        clock::now() - self.impaired_at
    }

    /// Whether a restore has lost records from some of this time.
    pub(crate) fn has_lost(&self, time: &RangeInclusive<u64>) -> bool {
        self.gaps.iter().any(|gap| gap.start() <= time.end() && time.start() <= gap.end())
    }

    /// Whether a restore has lost the records of a lease's trade.
    pub(crate) fn has_forgotten(&self, lease: &Lease) -> bool {
        self.has_lost(&lease.traded())
    }

    /// The last time at which it was at fault towards a lease.
    pub(crate) fn at_fault_for(&self, lease: &Lease) -> u64 {
        if self.has_forgotten(lease) { clock::now() } else { self.at_fault_at }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Wishes {
    /// The most that the user has agreed to pay. Leases that a node takes by itself have none.
    pub(crate) quote: Option<i128>,
    /// A user has ordered its end.
    pub(crate) ended: bool,
    /// A user has asked for its disk, even if a newer copy exists.
    pub(crate) revived: bool,
    /// Its machine was made to fail for good.
    pub(crate) sabotaged: bool,
    /// When its provider was told to take it back.
    pub(crate) reclaimed_at: Option<u64>,
    /// The machine's name and disk, once it has them.
    pub(crate) name: String,
    pub(crate) data: Option<u64>,
    /// The lease that it migrates from.
    pub(crate) source: Option<B256>,
    /// The other lease of a resold machine.
    pub(crate) partner: Option<B256>,
    /// When its provider was first seen with a volume's files.
    pub(crate) filled_at: Option<u64>,
    /// When its machine last answered, or was meant not to.
    pub(crate) fine_at: u64,
}

#[derive(Debug)]
pub(crate) struct Deployment {
    pub(crate) owner: Address,
    pub(crate) budget: Option<i128>,
    /// What the last plan promised; `None` after a change whose outcome the user does not know.
    pub(crate) machines: Option<u64>,
    /// The most machines of its group `web`, if that may scale. It then has at least one, and counts as one in `machines`.
    pub(crate) scales_to: Option<u64>,
    pub(crate) destroyed: bool,
    /// A job's budget holds even after a restore.
    pub(crate) is_job: bool,
    /// When its user last changed it.
    pub(crate) changed_at: u64,
    /// When it last had that many machines, or was changed.
    pub(crate) fine_at: u64,
}

impl Deployment {
    /// How many machines it may have under a lasting load, in percent.
    pub(crate) fn expected(&self, load: u64) -> Option<RangeInclusive<u64>> {
        let fewest = self.machines?;
        let most = fewest + self.scales_to.map_or(0, |most| most - 1);
        Some(if load > USUAL_LOAD { most } else { fewest }..=if load < USUAL_LOAD { fewest } else { most })
    }
}

#[derive(Debug)]
pub(crate) struct Project {
    pub(crate) owner: Address,
    /// Its user has given up the machines with higher numbers.
    pub(crate) replicas: u64,
    /// The one that all its requests have named, with the same `http_ports`.
    pub(crate) gateway: Option<B256>,
    pub(crate) http_ports: Value,
}

impl Model {
    pub(crate) fn account(&mut self, address: Address) -> &mut Account {
        self.accounts.entry(address).or_default()
    }

    pub(crate) fn lease(&mut self, id: B256) -> &mut Wishes {
        self.leases.entry(id).or_default()
    }

    /// Records that the owner gives up a lease and its disk.
    pub(crate) fn release(&mut self, id: B256) {
        let lease = self.lease(id);
        lease.ended = true;
        let data = lease.data;
        self.released.extend(data);
    }

    /// The last time at which a lease's provider was at fault, or the host whose machine it resells.
    pub(crate) fn provider_at_fault_at(&self, lease: &Lease) -> u64 {
        let parties = lease.host.into_iter().chain([lease.provider]);
        parties.map(|party| self.accounts[&party].at_fault_for(lease)).max().unwrap_or(0)
    }

    /// Whether the machine was sabotaged, under this lease or under the other one of its resale.
    pub(crate) fn is_sabotaged(&self, lease: &Wishes) -> bool {
        lease.sabotaged || lease.partner.is_some_and(|id| self.leases[&id].sabotaged)
    }

    pub(crate) fn is_released(&self, lease: &Wishes) -> bool {
        let deployment = self.deployments.get(deployment_of(&lease.name));
        lease.ended
            || lease.data.is_some_and(|data| self.released.contains(&data))
            || deployment.is_some_and(|it| it.destroyed)
    }
}

/// Machines of deployments are named `DEPLOYMENT-GROUP-NUMBER`. Empty for others.
pub(crate) fn deployment_of(machine: &str) -> &str {
    machine
        .split_once('-')
        .filter(|(_, rest)| !rest.ends_with("old"))
        .map_or("", |(deployment, _)| deployment)
}
