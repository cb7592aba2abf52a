//! A disk runs in one place, never goes back in time, and is not dropped unannounced.

use std::collections::{BTreeMap, BTreeSet};

use alloy::primitives::B256;
use sublet_market::EndReason;

use super::service::UNUSED;
use crate::{
    clock,
    fake::machines::Machine,
    history::{short, violate},
    model::deployment_of,
    world::World,
};

/// Seconds that a working node may take to tell its user, or to take a kept disk back.
const NOTICE: u64 = 180;

/// The last use of a disk.
struct Use {
    lease: B256,
    boots: u64,
    at: u64,
}

/// The disks that have been used and still exist.
#[derive(Default)]
pub(super) struct Disks(BTreeMap<u64, Use>);

impl Disks {
    pub(super) fn check(&mut self, world: &World) {
        let (machines, mut running) = (world.machines(), BTreeSet::new());
        for machine in machines.iter() {
            remember(world, machine);
            let Some(disk) = machine.disk.as_ref().filter(|_| machine.state.is_up()) else { continue };
            let (lease, name) = (machine.order.lease, machine.name());
            if !running.insert(disk.data) {
                violate("one_place", format!("{name} (disk {}) runs twice", disk.data));
            }
            match self.0.insert(disk.data, Use { lease, boots: disk.boots, at: clock::now() }) {
                Some(last)
                    if last.boots > disk.boots
                        && !is_broken(world, last.lease)
                        && !machine
                            .order
                            .manifest
                            .disk_of
                            .is_some_and(|old| world.model().lease(old).revived) =>
                {
                    violate(
                        "one_place",
                        format!("{} ({name}) runs from a stale copy of disk {}", short(lease), disk.data),
                    );
                }
                Some(_) => {}
                None => machines
                    .iter()
                    .filter(|old| old.retired && old.name() == name)
                    .for_each(|old| check_successor(world, old, machine)),
            }
        }
        let existing: BTreeSet<u64> = machines.iter().filter_map(Machine::data).collect();
        for (data, last) in self.0.extract_if(.., |data, _| !existing.contains(data)) {
            check_loss(world, data, &last);
        }
    }
}

fn remember(world: &World, machine: &Machine) {
    let mut model = world.model();
    let wishes = model.lease(machine.order.lease);
    // A provider removes a machine that seems too late to start, and makes another if a halted chain still allows it.
    let is_unused = || machine.data().is_some() && world.lease(machine.order.lease).started_at.is_none();
    if wishes.data.is_none() || (wishes.data != machine.data() && is_unused()) {
        (wishes.name, wishes.data, wishes.source) =
            (machine.name().to_owned(), machine.data(), machine.order.manifest.migrate_from);
    } else if machine.data().is_some() && wishes.data != machine.data() {
        violate(
            "disks_survive",
            format!("{} ({}) was made anew with an empty disk", short(machine.order.lease), wishes.name),
        );
    }
}

/// Whether the lease's machine failed, so that an older copy of its disk is the best there is.
fn is_broken(world: &World, id: B256) -> bool {
    let (lease, mut model) = (world.lease(id), world.model());
    lease.started_at.is_none()
        || model.lease(id).sabotaged
        || model.provider_at_fault_at(&lease) >= lease.opened_at
}

/// A deployment whose lease ran out must not rent an empty machine from the provider that keeps its disk.
fn check_successor(world: &World, old: &Machine, new: &Machine) {
    let (lease, model) = (world.lease(old.order.lease), world.model());
    let wishes = &model.leases[&old.order.lease];
    let ended_at = lease.end.map_or(clock::now(), |(at, _)| at);
    if lease.started_at.is_some()
        && ended_at >= lease.funded_until
        && old.host.number == new.host.number
        && !old.fenced
        && !wishes.sabotaged
        && !model.is_released(wishes)
        && !model.accounts[&lease.buyer].has_forgotten(&lease)
        && model.accounts[&lease.provider].impaired_at < old.since
        && !model
            .leases
            .values()
            .any(|it| it.name == wishes.name && it.data > old.data() && it.data < new.data())
    {
        violate(
            "disks_survive",
            format!("{} starts empty, although {} keeps its disk", new.name(), old.host.name),
        );
    }
}

fn check_loss(world: &World, data: u64, last: &Use) {
    // A resold machine's disk belongs to the reseller's buyer.
    let id = world.lease(last.lease).sold_as.unwrap_or(last.lease);
    let lease = world.lease(id);
    let model = world.model();
    let wishes = &model.leases[&id];
    let mut leases = model.leases.iter().filter(|(_, it)| it.data == Some(data)).map(|(id, _)| *id);
    let Some(owner) = model.accounts.get(&lease.buyer) else { return };
    let is_unused = |id| {
        let lease = world.lease(id);
        lease
            .started_at
            .is_none_or(|start| matches!(lease.end, Some((end, EndReason::Closed)) if end < start + UNUSED))
    };
    if model.is_released(wishes) || leases.clone().all(is_unused) {
        return;
    }
    let knows =
        |subject: &str| owner.told.get(subject).is_some_and(|at| *at >= last.at.min(lease.funded_until));
    let was_told = knows(deployment_of(&wishes.name)) || leases.any(|id| knows(&id.to_string()));
    let cannot_tell = owner.has_forgotten(&lease) || owner.well_for() < NOTICE;
    if lease.is_active(clock::now()) || !(was_told || cannot_tell) {
        violate(
            "disks_survive",
            format!(
                "the only copy of disk {data} of {} ({}) was deleted unannounced",
                short(id),
                wishes.name
            ),
        );
    }
}
