//! Backups on rented storage are never lost in silence, and the copies that a node shows exist.

use std::collections::BTreeMap;

use sublet_api::{
    types::Condition,
    volumes::{CopyState, VolumeInfo},
};
use sublet_backup::{Kind, Object};
use sublet_market::EndReason;

use super::NOTICE_MACHINE;
use crate::{
    clock,
    history::{self, short, violate},
    node::Node,
    world::World,
};

/// Seconds from a copy's first file until its volume counts on it.
const FILLING: u64 = 30;

/// Records which leases hold copies. Called every second.
pub(super) fn observe(world: &World) {
    let targets = world.machines().targets.clone();
    let mut model = world.model();
    for (id, _) in world.ledger().leases.iter().filter(|(_, lease)| lease.end.is_none()) {
        if targets.lock().of_lease(*id).is_some_and(|files| !files.is_empty()) {
            model.lease(*id).filled_at.get_or_insert(clock::now());
        }
    }
}

/// A copy that its provider has ended, and of which a working node has not told its user.
pub(super) fn concealed(world: &World, node: &Node) -> Option<String> {
    let model = world.model();
    let owner = &model.accounts[&node.address];
    world.ledger().leases.iter().find_map(|(id, lease)| {
        let Some((end, EndReason::ProviderClosed)) = lease.end else { return None };
        let is_concealed = lease.buyer == node.address
            && model.leases.get(id)?.filled_at? + FILLING < end
            && (clock::now() - end).min(owner.well_for()) > NOTICE_MACHINE
            && !owner.has_forgotten(lease)
            && !owner.told.contains_key(&id.to_string());
        is_concealed.then(|| format!("a volume has lost its copy {}", short(*id)))
    })
}

/// The writes of the newest backup that a node has shown, by volume.
#[derive(Default)]
pub(super) struct Acknowledged(BTreeMap<String, Vec<u64>>);

impl Acknowledged {
    /// A new backup has all writes of those that were acknowledged before it.
    pub(super) async fn check(&mut self, world: &World, node: &Node) {
        let targets = world.machines().targets.clone();
        if targets.lock().snapshots.is_empty() {
            return;
        }
        for volume in node.get::<Vec<VolumeInfo>>("volumes").await.unwrap_or_default() {
            let newest = volume.backups.last().filter(|_| volume.storage.is_some());
            let Some(new) = newest.and_then(|it| {
                targets.lock().snapshots.get(&it.id.parse::<alloy::primitives::B256>().ok()?).cloned()
            }) else {
                continue;
            };
            let old = self.0.entry(volume.name.clone()).or_default();
            if new.starts_with(old) {
                *old = new;
            } else if new.last() > old.last() {
                // A restored home shows an older backup until it has read the copies, but makes none.
                violate(
                    "backups_are_kept",
                    format!("{} had the writes {old:?}, and its newest backup has {new:?}", volume.name),
                );
            }
        }
    }
}

/// After the faults are over: each volume has its newest backup at as many providers as it wants, or its node says why not.
pub(crate) async fn check_copies(world: &World) -> anyhow::Result<()> {
    for node in world.nodes() {
        for volume in node.get::<Vec<VolumeInfo>>("volumes").await? {
            let Some((storage, newest)) = volume.storage.zip(volume.backups.last()) else { continue };
            let (snapshot, targets) =
                (Object::Hashed(Kind::Snapshot, newest.id.parse()?), world.machines().targets.clone());
            let whole = storage.copies.iter().filter(|it| {
                it.state == CopyState::Current
                    && targets.lock().of_lease(it.lease).is_some_and(|files| files.contains_key(&snapshot))
            });
            let is_short = whole.count() < volume.settings.copies.unwrap_or(0).into();
            history::count(if is_short { "copies.short" } else { "copies.complete" });
            if is_short
                && node.get::<Vec<Condition>>("conditions").await?.iter().all(|it| it.subject != volume.name)
            {
                violate(
                    "backups_are_kept",
                    format!("{} lacks a copy, and its node does not say so", volume.name),
                );
            }
        }
    }
    Ok(())
}
