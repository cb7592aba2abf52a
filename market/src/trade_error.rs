//! Faults in trade messages, and the limits that they name.

use crate::{limits::MAX_DETAIL_BYTES, ports::MAX_PUBLISHED};

/// Most lines of a console in an answer: 64 of 512 bytes are half of what an answer may have.
pub(crate) const MAX_CONSOLE_LINES: usize = 64;
/// Most snapshots that an answer may name: far more than any machine has.
pub const MAX_SNAPSHOTS: usize = 64;

/// What is wrong with a trade answer from the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TradeError {
    /// A field of [`Access`](crate::Access) is not usable.
    #[error(
        "access with an unusable {0}: the provider's adapter must send a plain user, host, port and public key"
    )]
    Field(&'static str),
    /// A text is too long, or has characters that change how others are shown.
    #[error(
        "a text of more than {MAX_DETAIL_BYTES} bytes, or with control or invisible characters: the sender must \
         clean it"
    )]
    Text,
    /// More console lines than an answer may have.
    #[error("{0} console lines, more than {MAX_CONSOLE_LINES}: the sender must cut them")]
    Lines(usize),
    /// A snapshot's name is unusable.
    #[error(
        "a snapshot's name has 1 to 32 of a-z 0-9 - _ . and begins with a letter, for example before-upgrade"
    )]
    SnapshotName,
    /// More snapshots than an answer may name.
    #[error("{0} snapshots, more than {MAX_SNAPSHOTS}")]
    Snapshots(usize),
    /// More published ports than an answer may name.
    #[error("{0} published ports, more than {MAX_PUBLISHED}")]
    Ports(usize),
    /// A code that this version does not know.
    #[error("unknown decline code: update the node")]
    UnknownCode,
}
