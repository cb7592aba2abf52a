//! Volumes: data that is backed up from one machine, and restored into the next.

use std::{collections::BTreeMap, fmt};

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{schema, types::Amount};

/// A text that `Debug` does not show.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// `POST /v1/volumes`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct VolumeRequest {
    /// 2 to 100 letters, digits, `_`, `.` or `-`.
    pub name: String,
    /// What differs from the defaults.
    #[serde(default)]
    pub settings: VolumeSettings,
    /// The key of backups that another home has made in the target.
    pub key: Option<Secret>,
}

/// A volume's settings. What a request leaves out stays as it is.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct VolumeSettings {
    /// `market`, an absolute path on the node's host, or `s3:https://HOST/BUCKET[/PREFIX]`. By default the home's folder `volumes`.
    pub target: Option<String>,
    /// The access key for a bucket. No answer has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<BucketLogin>,
    /// On the market: how many providers hold a copy, 1 to 5. By default 1.
    pub copies: Option<u8>,
    /// On the market: the size of each copy in GiB. By default 10.
    pub size_gib: Option<u32>,
    /// On the market: the highest price of one GiB, base units a second. It has no default.
    pub max_price: Option<Amount>,
    /// On the market: how far ahead storage is paid, seconds. It is renewed at half of that. By default 30 days.
    pub prepay: Option<u32>,
    /// The age that the newest backup should not exceed, seconds.
    pub every: Option<u32>,
    /// How many of the newest backups are kept.
    pub keep_last: Option<u16>,
    /// For how many hours the last backup of each is kept.
    pub keep_hourly: Option<u16>,
    /// For how many days the last backup of each is kept.
    pub keep_daily: Option<u16>,
    /// A shell command that runs in the machine before each snapshot. The `read` scope does not see it.
    pub before: Option<String>,
    /// One that runs after it.
    pub after: Option<String>,
}

/// An access key to an S3-compatible bucket.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BucketLogin {
    /// The bucket's region.
    pub region: String,
    /// The key's id.
    pub access_key: String,
    /// Its secret.
    pub secret_key: Secret,
}

/// Where a volume's data is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum VolumeState {
    /// Only in its backups.
    #[default]
    Detached,
    /// On its way into a machine.
    Restoring,
    /// In a machine that runs.
    Attached,
    /// In a machine that its owner has stopped.
    Stopped,
    /// In a machine whose lease waits for the last backup.
    Closing,
}

/// A volume.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct VolumeInfo {
    /// Its name.
    pub name: String,
    /// Where its data is.
    pub state: VolumeState,
    /// The lease of the machine that has it.
    #[schemars(with = "Option<schema::B256>")]
    pub lease: Option<B256>,
    /// What that machine is called.
    pub machine: Option<String>,
    /// Its mount point there.
    pub path: Option<String>,
    /// Its repository, as restic names it.
    pub repository: String,
    /// Its settings.
    pub settings: VolumeSettings,
    /// Its backups, oldest first. The next machine starts from the last.
    pub backups: Vec<VolumeBackup>,
    /// The age of that one, seconds.
    pub backup_age: Option<u64>,
    /// Whether it has left its previous machine without a last backup.
    pub behind: bool,
    /// Whether a backup or a check that was asked for has not ended yet.
    pub pending: bool,
    /// Why the last backup or restore failed, with the remedy.
    pub problem: Option<String>,
    /// Why the last check failed, with the remedy.
    pub check_problem: Option<String>,
    /// Its rented storage.
    pub storage: Option<StorageInfo>,
}

/// The storage that is rented for a volume.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct StorageInfo {
    /// Its bids and leases.
    pub copies: Vec<CopyInfo>,
    /// What the backups take of each copy, bytes.
    pub used_bytes: u64,
    /// Whether the backups are still being copied to the target in the settings.
    pub moving: bool,
    /// Until when a copy with the newest backup is paid, Unix seconds of chain time.
    pub paid_until: Option<u64>,
    /// Why a copy cannot be rented or filled, with the remedy.
    pub problem: Option<String>,
}

/// How a copy stands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CopyState {
    /// Its lease has not begun.
    #[default]
    Renting,
    /// It lacks the newest backup.
    Filling,
    /// It has the newest backup.
    Current,
    /// Its provider does not serve it.
    Failing,
    /// Its provider has lost data.
    Damaged,
}

/// One bid or lease for storage.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct CopyInfo {
    /// Its id.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// Who holds it.
    #[schemars(with = "Option<schema::Address>")]
    pub provider: Option<Address>,
    /// How it stands.
    pub state: CopyState,
    /// Its size in GiB.
    pub size_gib: u32,
    /// What it costs, base units a second; 0 before its lease.
    pub rate: Amount,
    /// Until when it is paid, Unix seconds of chain time; 0 before its lease has begun.
    pub paid_until: u64,
    /// Whether its provider has the order to make backups while this node is off.
    pub unattended: bool,
    /// Why it is to be replaced.
    pub leaving: Option<String>,
    /// Why its last poll failed.
    pub error: Option<String>,
}

/// A backup that the node has checked and acknowledged.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct VolumeBackup {
    /// restic's id of the snapshot.
    pub id: String,
    /// When it began, Unix seconds of chain time.
    pub at: u64,
    /// The size of its files, as the machine has reported it.
    pub bytes: u64,
    /// The bytes that the machine has sent for it.
    pub sent: u64,
}

/// What stock restic needs to read a volume's backups.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct VolumeExport {
    /// `RESTIC_REPOSITORY`, `RESTIC_PASSWORD`, and a bucket's variables.
    pub environment: BTreeMap<String, Secret>,
}

/// The size of a copy, unless the settings name one.
pub const DEFAULT_SIZE_GIB: u32 = 10;
/// How far ahead storage is paid, unless the settings say so; seconds.
pub const DEFAULT_PREPAY: u32 = 30 * 86_400;
