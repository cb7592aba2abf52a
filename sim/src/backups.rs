//! The invariant that an acknowledged backup is never lost. It is checked at each write to a target.

use std::collections::BTreeMap;

use alloy::primitives::B256;
use sublet_backup::{Kind, Object};
use sublet_store::VolumeCatalog;

use crate::history::{self, violate};

type Files = BTreeMap<Object, Vec<u8>>;

/// The catalog's snapshots with their writes, oldest first. `None` for one whose file is missing.
fn acknowledged(files: &Files) -> Vec<(B256, Option<Vec<u64>>)> {
    let catalog = files.get(&Object::Catalog).and_then(|content| serde_json::from_slice(content).ok());
    let VolumeCatalog { backups, .. } = catalog.unwrap_or_default();
    let writes = |id| {
        Some(serde_json::from_slice(files.get(&Object::Hashed(Kind::Snapshot, id))?).unwrap_or_default())
    };
    backups.iter().map(|backup| (backup.snapshot, writes(backup.snapshot))).collect()
}

/// Every listed backup must stay, and a new one must have all writes of the one before. An owner may go back to a listed one.
pub(crate) fn check_change(volume: &str, files: &mut Files, change: impl FnOnce(&mut Files)) {
    let before = acknowledged(files);
    change(files);
    let after = acknowledged(files);
    if after.iter().any(|(_, writes)| writes.is_none()) {
        violate("backups_are_kept", format!("a backup of {volume} is listed, and its snapshot is gone"));
    }
    let [old, new] =
        [&before, &after].map(|all| all.last().and_then(|(_, writes)| writes.clone()).unwrap_or_default());
    let is_reordered = before.len() == after.len() && after.iter().all(|backup| before.contains(backup));
    if !is_reordered {
        history::count("backup.acknowledged");
        if !new.starts_with(&old) {
            violate(
                "backups_are_kept",
                format!("{volume} had the writes {old:?}, and its newest backup has {new:?}"),
            );
        }
    }
}
