//! Volumes: data that this node backs up from one machine, and restores into the next.

use std::collections::BTreeSet;

use alloy_primitives::{B64, B256};
use serde::{Deserialize, Serialize};

use crate::Row;

/// A volume. It holds secrets, so it has no `Debug`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    /// Also the name of its repository in the target.
    pub name: String,
    /// Where its backups go.
    pub target: VolumeTarget,
    /// When they are made, and which are kept.
    pub policy: VolumePolicy,
    /// The password of its restic repository; empty until that is opened.
    pub key: String,
    /// A copy of the catalog in the target.
    pub catalog: VolumeCatalog,
    /// The machine that has it.
    pub holder: Option<VolumeHolder>,
    /// Whether it has had a backup, in any target. It then never starts empty.
    pub has_data: bool,
    /// Whether it has left its last machine without a last backup.
    pub is_behind: bool,
    /// Requests for a backup that no attempt has answered yet.
    pub backup_requests: u32,
    /// The same for a check.
    pub check_requests: u32,
    /// When all its data was last read, chain time.
    pub checked_at: u64,
    /// The size of its packs after that, bytes.
    pub checked_bytes: u64,
    /// What machines have sent since, bytes.
    pub unchecked_bytes: u64,
    /// Why the last step failed, with the remedy.
    pub problem: Option<String>,
    /// Why the last check failed, with the remedy.
    pub check_problem: Option<String>,
}

/// A folder or a bucket.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeTarget {
    /// The home's own folder, wherever the home is.
    #[default]
    Home,
    /// An absolute path.
    Folder(String),
    /// An S3-compatible bucket.
    Bucket {
        /// `https://HOST/BUCKET[/PREFIX]`
        url: String,
        /// The region that requests are signed for.
        region: String,
        /// The access key's id.
        access_key: String,
        /// Its secret.
        secret_key: String,
    },
}

/// Schedule, retention and hooks.
#[derive(Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumePolicy {
    /// The age that the newest backup should not exceed, seconds.
    pub every: u32,
    /// So many of the newest backups are kept.
    pub keep_last: u16,
    /// Also the last one of each of so many hours that have one.
    pub keep_hourly: u16,
    /// The same for days (UTC).
    pub keep_daily: u16,
    /// A shell command that runs in the machine before each snapshot.
    pub before: String,
    /// One that runs after it.
    pub after: String,
}

impl Default for VolumePolicy {
    fn default() -> Self {
        Self {
            every: 300,
            keep_last: 12,
            keep_hourly: 24,
            keep_daily: 14,
            before: String::new(),
            after: String::new(),
        }
    }
}

/// The acknowledged backups. It is kept in the target too, where a restored home finds it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeCatalog {
    /// Identifies the volume, and salts its key.
    pub id: B256,
    /// Grows with each change.
    pub serial: u64,
    /// Oldest first. The next machine starts from the last.
    pub backups: Vec<VolumeBackup>,
    /// While a machine's files are unchecked: the snapshots and indexes that are known to be good.
    pub trusted: Option<TrustedFiles>,
    /// The repository that has the later backups.
    pub moved_to: Option<String>,
}

/// Files of a restic repository, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustedFiles {
    /// In `snapshots`.
    pub snapshots: BTreeSet<B256>,
    /// In `index`.
    pub indexes: BTreeSet<B256>,
}

/// One acknowledged backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeBackup {
    /// restic's id of the snapshot.
    pub snapshot: B256,
    /// A disk records this when it makes or restores the backup, and so shows that its data descends from it.
    pub mark: B64,
    /// When it began, chain time. Its data is no older.
    pub at: u64,
    /// How long it took, seconds.
    pub seconds: u64,
    /// The size of its files, as the machine has reported it.
    pub bytes: u64,
    /// The bytes that the machine has sent.
    pub sent: u64,
    /// The machine that made it.
    pub lease: B256,
    /// The volume's mount point there.
    pub path: String,
}

/// The machine that has a volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeHolder {
    /// Its lease.
    pub lease: B256,
    /// The mount point.
    pub path: String,
    /// When the volume was mounted, chain time. From then on the machine may have data that no backup has.
    pub mounted_at: Option<u64>,
    /// For how long the last backup of an ending lease has been tried in vain, seconds.
    pub failed_for: u64,
    /// When its provider has last given notice, chain time.
    pub notice_at: u64,
}

impl Volume {
    /// The chain time after which its machine's writes are in no backup; `None` if it is not mounted.
    pub fn unsaved_since(&self) -> Option<u64> {
        let mounted_at = self.holder.as_ref()?.mounted_at?;
        Some(self.catalog.backups.last().map_or(mounted_at, |backup| backup.at.max(mounted_at)))
    }
}

impl Row for Volume {
    const TABLE: &'static str = "volumes";
    const PAST_TABLE: &'static str = "past_volumes";
    fn key(&self) -> Vec<u8> {
        self.name.as_bytes().to_vec()
    }
}
