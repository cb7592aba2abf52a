//! What the host's disk has for machines, and what of it is promised.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::MetadataExt as _,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use crate::{
    folder::DISK,
    state::{KEPT_PREFIX, StateDir},
};

/// Where a qcow2 file says how many snapshots it has, in 4 bytes, big-endian.
const COUNT_AT: usize = 60;

/// A file system's bytes, as far as machines' disks are concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Space {
    /// Free for anybody.
    pub(crate) free: u64,
    /// Taken by disks, those that are kept too.
    pub(crate) written: u64,
    /// The full sizes of all machines' disks, and what their snapshots keep.
    pub(crate) promised: u64,
}

impl StateDir {
    /// What the file system of the folder has for disks, and what is promised of it; `None` before there is a folder.
    pub(crate) fn space(&self) -> io::Result<Option<Space>> {
        let Some(free) = self.free_bytes()? else { return Ok(None) };
        let leases = self.leases()?;
        let promised = leases.iter().filter_map(|lease| self.load(*lease).ok().flatten());
        let promised = promised
            .map(|record| self::promised(record.total().disk_gib, &self.lease_dir(record.lease).join(DISK)));
        let promised = promised.sum();
        // Kept disks give way to new ones.
        let kept = self.with_prefix(KEPT_PREFIX)?;
        let folders = leases.iter().map(|lease| self.lease_dir(*lease));
        let folders = folders.chain(kept.iter().map(|lease| self.kept_dir(*lease)));
        let written = folders.filter_map(|dir| fs::metadata(dir.join(DISK)).ok());
        let written = written.map(|disk| disk.blocks().saturating_mul(512)).sum();
        Ok(Some(Space { free, written, promised }))
    }

    /// What the file system of the folder has free for us; `None` before there is a folder.
    pub(crate) fn free_bytes(&self) -> io::Result<Option<u64>> {
        match rustix::fs::statvfs(self.root()) {
            Ok(disk) => Ok(Some(disk.f_bavail.saturating_mul(disk.f_frsize))),
            Err(rustix::io::Errno::NOENT) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// How many bytes the file of a disk may come to: all that it was sold for, and what its snapshots keep. That is at most
/// what is written now, and at most a whole disk for each.
pub(crate) fn promised(disk_gib: u32, disk: &Path) -> u64 {
    promised_with(disk_gib, written(disk), count(disk))
}

/// How many GiB more one more snapshot takes.
pub(crate) fn promised_more(disk_gib: u32, disk: &Path) -> u32 {
    let (written, count) = (written(disk), count(disk));
    let more = promised_with(disk_gib, written, count.saturating_add(1))
        .saturating_sub(promised_with(disk_gib, written, count));
    u32::try_from(more.div_ceil(1 << 30)).unwrap_or(u32::MAX)
}

pub(crate) fn promised_with(disk_gib: u32, written: u64, snapshots: u32) -> u64 {
    let whole = u64::from(disk_gib) << 30;
    whole.saturating_add(written.min(whole.saturating_mul(snapshots.into())))
}

/// What the file of a disk takes, bytes.
pub(crate) fn written(disk: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt as _;
    std::fs::metadata(disk).map_or(0, |disk| disk.blocks().saturating_mul(512))
}

/// How many snapshots a disk has; none where that cannot be read.
pub(crate) fn count(disk: &Path) -> u32 {
    let mut head = [0; COUNT_AT + 4];
    let read = File::open(disk).and_then(|mut file| file.read_exact(&mut head));
    let count = head.last_chunk().map_or(0, |count| u32::from_be_bytes(*count));
    if read.is_ok() { count } else { 0 }
}

/// Bytes that transfers may still write.
#[derive(Debug, Default, Clone)]
pub(crate) struct OnTheWay(Arc<AtomicU64>);

impl OnTheWay {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn reserve(&self, bytes: u64) -> Reserved {
        self.0.fetch_add(bytes, Ordering::AcqRel);
        Reserved { all: self.clone(), bytes }
    }
}

/// The part of one transfer, free again when this is dropped.
pub(crate) struct Reserved {
    all: OnTheWay,
    bytes: u64,
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.all.0.fetch_sub(self.bytes, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_snapshot_takes_what_was_written_and_no_more_than_a_disk_each() {
        let gib = |gib: u64| gib << 30;
        assert_eq!(promised_with(10, gib(4), 0), gib(10));
        assert_eq!(promised_with(10, gib(4), 1), gib(14));
        assert_eq!(promised_with(10, gib(4), 3), gib(14));
        assert_eq!(promised_with(10, gib(17), 1), gib(20));
        assert_eq!(promised(3, Path::new("/nonexistent")), gib(3));
    }
}
