//! This node's machines, as far as volumes concern them.

use alloy_primitives::B256;
use sublet_infra::volume::Mounts;
use sublet_store::{ChainLease, DeployedMachine, Deployment, Ending, Purchase, Store, StoreError, Volume};

/// Assumed for an adopted lease, whose size is unknown.
const UNKNOWN_DISK_GIB: u32 = 1_024;

/// An open bid or lease.
#[derive(Debug, Clone, Default)]
pub(super) struct Machine {
    pub(super) lease: B256,
    pub(super) called: String,
    pub(super) deployment: Option<String>,
    pub(super) mounts: Mounts,
    /// The leases that it has migrated from.
    pub(super) earlier: Vec<B256>,
    pub(super) state: State,
    /// Chain time; 0 before its lease has begun.
    pub(super) funded_until: u64,
    pub(super) disk_bytes: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum State {
    /// It has never answered.
    #[default]
    Starting,
    Running,
    /// Its owner has stopped it.
    Stopped,
    /// Its lease is to be closed, and it can make a last backup.
    Closing,
    /// Its lease is to end, and it cannot.
    Gone,
}

impl State {
    pub(super) fn of(purchase: &Purchase, ending: Option<Ending>) -> Self {
        let works = purchase.reached && !purchase.stopped && !purchase.restore && purchase.failure.is_none();
        match ending {
            Some(Ending::Close) if works => Self::Closing,
            Some(_) => Self::Gone,
            None if !purchase.reached => Self::Starting,
            None if purchase.stopped => Self::Stopped,
            None => Self::Running,
        }
    }

    pub(super) fn is_ending(self) -> bool {
        matches!(self, Self::Closing | Self::Gone)
    }
}

/// Those that have or want a volume, oldest first.
pub(super) fn all(store: &Store, volumes: &[Volume]) -> Result<Vec<Machine>, StoreError> {
    let mut purchases = store.all_where(|it: &Purchase| !it.pooled)?;
    let mut all = Vec::new();
    purchases.sort_by_key(|purchase| purchase.settled_at);
    for purchase in purchases.iter().filter(|purchase| purchase.is_open()) {
        let (deployment, mounts) = mounts_of(store, purchase, volumes)?;
        let holds =
            |volume: &Volume| volume.holder.as_ref().is_some_and(|holder| holder.lease == purchase.id);
        if mounts.is_empty() && !volumes.iter().any(holds) {
            continue;
        }
        let disk_gib =
            purchase.sold_unit().filter(|_| !purchase.adopted).map_or(UNKNOWN_DISK_GIB, |unit| unit.disk_gib);
        let lease = store.get::<ChainLease>(purchase.id.as_slice())?;
        all.push(Machine {
            lease: purchase.id,
            called: purchase.called(),
            deployment,
            mounts,
            earlier: earlier_leases(store, purchase)?,
            state: State::of(purchase, purchase.ending),
            funded_until: lease.map_or(0, |lease| lease.view.funded_until.into()),
            disk_bytes: u64::from(disk_gib.saturating_mul(purchase.spec.units.max(1))) << 30,
        });
    }
    Ok(all)
}

/// Its deployment and its volumes.
fn mounts_of(
    store: &Store,
    purchase: &Purchase,
    volumes: &[Volume],
) -> Result<(Option<String>, Mounts), StoreError> {
    let mut mounts = purchase.policy.volumes.clone();
    // A restored home does not know the bid, but the catalog names the machine.
    for volume in volumes.iter().filter(|it| purchase.adopted && it.plan().is_none_or(|plan| plan.copies > 0))
    {
        let made_here = volume.catalog.backups.last().filter(|backup| backup.lease == purchase.id);
        mounts.extend(made_here.map(|backup| (volume.name.clone(), backup.path.clone())));
    }
    let Some(machine) = store.get::<DeployedMachine>(purchase.id.as_slice())? else {
        return Ok((None, mounts));
    };
    let deployment = store.get::<Deployment>(machine.deployment.as_bytes())?;
    let current = deployment.filter(|deployment| deployment.template.groups.contains_key(&machine.group));
    Ok((
        Some(machine.deployment),
        current.map_or(mounts, |deployment| deployment.extras.volumes_of(&machine.group)),
    ))
}

pub(super) fn earlier_leases(store: &Store, purchase: &Purchase) -> Result<Vec<B256>, StoreError> {
    let mut all = Vec::new();
    let mut next = purchase.manifest.migrate_from;
    while let Some(lease) = next {
        all.push(lease);
        next = store.find::<Purchase>(lease.as_slice())?.and_then(|old| old.manifest.migrate_from);
    }
    Ok(all)
}

/// The machine or deployment that wants a volume and is not ending, apart from the given deployment and lease.
pub(super) fn user_of(
    store: &Store,
    name: &str,
    (own_deployment, own_lease): (Option<&str>, Option<B256>),
) -> Result<Option<String>, StoreError> {
    let deployment = store.all::<Deployment>()?.into_iter().find(|one| {
        !one.ending
            && Some(one.template.name.as_str()) != own_deployment
            && one.extras.volumes().any(|(volume, _)| volume == name)
    });
    let machines = all(store, &store.all()?)?;
    let own = machines.iter().find(|one| Some(one.lease) == own_lease);
    let machine = machines.iter().find(|one| {
        let is_own = own.is_some_and(|own| own.lease == one.lease || own.earlier.contains(&one.lease));
        one.deployment.is_none() && !one.state.is_ending() && !is_own && one.mounts.contains_key(name)
    });
    Ok(deployment.map(|one| one.template.name).or(machine.map(|one| one.called.clone())))
}
