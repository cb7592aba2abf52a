//! Which of the copies' commits a volume goes on from.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_backup::{Commit, Kind};
use sublet_store::{StoragePlan, Volume, VolumeBackup, VolumeCatalog, VolumePolicy};

/// What a restored home needs beside the catalog. Each commit has it.
#[derive(Serialize, Deserialize)]
pub(super) struct Settings {
    pub(super) name: String,
    pub(super) key: String,
    pub(super) revision: u64,
    pub(super) policy: VolumePolicy,
    pub(super) plan: StoragePlan,
    /// The GiB of each lease, which differ from the plan's during a resize.
    #[serde(default)]
    pub(super) sizes: BTreeMap<B256, u32>,
}

impl Settings {
    pub(super) fn encode(volume: &Volume) -> String {
        let Volume { name, key, revision, policy, .. } = volume.clone();
        let sizes = volume.storage.copies.iter().map(|copy| (copy.lease, copy.gib)).collect();
        let plan = volume.plan().unwrap_or_default();
        serde_json::json!(Self { name, key, revision, policy, plan, sizes }).to_string()
    }

    pub(super) fn of(commit: &Commit) -> Option<Self> {
        serde_json::from_str(&commit.settings).ok()
    }
}

pub(super) fn catalog_of(commit: &Commit) -> VolumeCatalog {
    serde_json::from_str(&commit.catalog).unwrap_or_default()
}

pub(super) fn holds(commit: &Commit, backup: &VolumeBackup) -> bool {
    commit.files.contains_key(&(Kind::Snapshot, backup.snapshot))
}

/// Whether it is a repository with the catalog's newest backup.
pub(super) fn holds_newest(commit: &Commit, catalog: &VolumeCatalog) -> bool {
    !commit.config.is_empty() && catalog.backups.last().is_none_or(|newest| holds(commit, newest))
}

/// The best commit, and its catalog. That still ends with the newest backup that `own` or any commit lists, even if no copy has
/// it, so that no machine starts from an earlier one unless its owner says so.
pub(super) fn choose(
    own: &VolumeCatalog,
    commits: &[&Commit],
    is_complete: impl Fn(&Commit) -> bool,
) -> (Commit, VolumeCatalog) {
    let found = commits.iter().map(|commit| (*commit, catalog_of(commit)));
    let found: Vec<_> = found.filter(|(_, catalog)| catalog.id == own.id).collect();
    let newest = found.iter().map(|(_, it)| it).chain([own]).max_by_key(|it| it.serial).unwrap_or(own);
    let best = found.iter().max_by_key(|(commit, catalog)| {
        let is_complete = is_complete(commit);
        let has_any = catalog.backups.iter().any(|it| holds(commit, it));
        (is_complete && holds_newest(commit, newest), is_complete && has_any, has_any, catalog.serial)
    });
    let (commit, VolumeCatalog { mut backups, trusted, .. }) =
        best.map(|(commit, catalog)| ((*commit).clone(), catalog.clone())).unwrap_or_default();
    let last = newest.backups.last();
    backups.retain(|it| holds(&commit, it) && last.is_none_or(|last| last.snapshot != it.snapshot));
    backups.extend(last.cloned());
    let mut catalog = VolumeCatalog { backups, trusted, ..newest.clone() };
    if let Some(trusted) = &mut catalog.trusted {
        trusted.snapshots.extend(last.map(|last| last.snapshot));
    }
    (commit, catalog)
}
