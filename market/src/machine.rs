//! What a buyer may want of the machine of its lease while it lasts: power, and snapshots of its disk.

use std::fmt;

use serde::{Deserialize, Serialize};

pub use crate::trade_error::MAX_SNAPSHOTS;
use crate::{manifest::check_image, trade_error::TradeError};

/// The pending state of a machine that its buyer has stopped.
pub const STOPPED: &str = "the machine is stopped, as its buyer has asked";
/// The same while that takes place.
pub const STOPPING: &str = "the machine is being stopped, as its buyer has asked";

/// How the first line begins.
const HEAD: &str = "sublet-snapshot/1";
const BUNDLE_HEAD: &str = "sublet-bundle/1";
/// Longest first line of a snapshot that has left its host, in bytes.
pub const MAX_HEAD_BYTES: u64 = 1_024;
/// Longest name of a snapshot, in bytes.
const MAX_NAME_BYTES: usize = 32;

/// What the buyer of a lease has last asked of its machine's power.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Power {
    /// It is to run.
    #[default]
    Start,
    /// It is to stand still, with its disk kept and its lease billed.
    Stop,
    /// It is to start anew, once.
    Reboot,
}

impl Power {
    /// The name, as on the command line.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Reboot => "reboot",
        }
    }
}

impl Power {
    /// What is left to do once the machine has started: a reboot is done by that.
    #[must_use]
    pub const fn once_started(self) -> Self {
        match self {
            Self::Reboot => Self::Start,
            other => other,
        }
    }
}

impl fmt::Display for Power {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// What is to be done with the snapshots of a machine's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SnapshotAction {
    /// Nothing: they are only listed.
    List,
    /// The disk as it is now is kept under this name.
    Take(String),
    /// The disk becomes what it was; what has been written since is lost.
    Restore(String),
    /// It is removed.
    Delete(String),
}

impl SnapshotAction {
    /// Checks the name that it carries.
    ///
    /// # Errors
    /// [`TradeError::SnapshotName`]
    pub fn check(&self) -> Result<(), TradeError> {
        match self {
            Self::List => Ok(()),
            Self::Take(name) | Self::Restore(name) | Self::Delete(name) => check_name(name),
        }
    }
}

/// The state of a machine's disk at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its name, of which the machine has no other.
    pub name: String,
    /// When it was taken, by its host's clock: Unix seconds.
    pub taken_at: u64,
}

/// What a snapshot says of itself, in its first line, when it leaves its host: `sublet-snapshot/1 IMAGE GIB`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotHead {
    /// The image under the disk, pinned: `debian-12@sha256:…`.
    pub image: String,
    /// The size of the disk, GiB.
    pub disk_gib: u32,
}

impl SnapshotHead {
    /// The line, with its end.
    #[must_use]
    pub fn to_line(&self) -> String {
        format!("{HEAD} {} {}\n", self.image, self.disk_gib)
    }

    /// What a line says; `None` where it is none.
    #[must_use]
    pub fn from_line(line: &[u8]) -> Option<Self> {
        let line = std::str::from_utf8(line).ok()?.strip_suffix('\n')?;
        let (image, disk) = line.strip_prefix(HEAD)?.strip_prefix(' ')?.split_once(' ')?;
        let head = Self { image: image.to_owned(), disk_gib: disk.parse().ok()? };
        let is_pinned = check_image(image).is_ok() && image.contains('@');
        (is_pinned && head.disk_gib > 0).then_some(head)
    }
}

/// The first line of a snapshot that brings its image along: `sublet-bundle/1 BYTES sublet-snapshot/1 IMAGE GIB`. The image's files
/// follow, then the snapshot with its own first line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BundleHead {
    /// How many bytes the image's files take.
    pub image_bytes: u64,
    /// What the snapshot behind them says.
    pub snapshot: SnapshotHead,
}

impl BundleHead {
    /// The line, with its end.
    #[must_use]
    pub fn to_line(&self) -> String {
        format!("{BUNDLE_HEAD} {} {}", self.image_bytes, self.snapshot.to_line())
    }

    /// What a line says; `None` where it is none.
    #[must_use]
    pub fn from_line(line: &[u8]) -> Option<Self> {
        let line = std::str::from_utf8(line).ok()?.strip_prefix(BUNDLE_HEAD)?.strip_prefix(' ')?;
        let (bytes, snapshot) = line.split_once(' ')?;
        Some(Self {
            image_bytes: bytes.parse().ok()?,
            snapshot: SnapshotHead::from_line(snapshot.as_bytes())?,
        })
    }
}

/// Checks the name of a snapshot. It begins with a letter: tools that take a name or a number must not mistake one for the
/// other, or for an option.
///
/// # Errors
/// [`TradeError::SnapshotName`]
pub fn check_name(name: &str) -> Result<(), TradeError> {
    let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_.".contains(&b);
    let valid = name.len() <= MAX_NAME_BYTES
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.bytes().all(plain);
    if valid { Ok(()) } else { Err(TradeError::SnapshotName) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_no_number_and_no_option() {
        for good in ["a", "before-upgrade_2.1", "at-1795220214"] {
            check_name(good).unwrap();
        }
        let long = "a".repeat(33);
        for bad in ["", "1", "-l", "A", "a b", "a/b", "a\u{301}", &long] {
            assert_eq!(SnapshotAction::Take(bad.into()).check(), Err(TradeError::SnapshotName), "{bad}");
        }
    }

    #[test]
    fn a_snapshot_says_on_which_image_it_stands() {
        let head = SnapshotHead { image: format!("debian-12@sha256:{}", "0a".repeat(32)), disk_gib: 10 };
        assert_eq!(SnapshotHead::from_line(head.to_line().as_bytes()), Some(head.clone()));
        for wrong in [
            SnapshotHead { image: "debian-12".into(), ..head.clone() },
            SnapshotHead { image: "../x@sha256:0".into(), ..head.clone() },
            SnapshotHead { disk_gib: 0, ..head },
        ] {
            assert_eq!(SnapshotHead::from_line(wrong.to_line().as_bytes()), None, "{wrong:?}");
        }
        assert_eq!(SnapshotHead::from_line(b"QFI\xfb"), None);
    }

    #[test]
    fn power_is_named_as_on_the_command_line() {
        for power in [Power::Start, Power::Stop, Power::Reboot] {
            assert_eq!(serde_json::to_value(power).unwrap(), power.as_str());
        }
    }
}
