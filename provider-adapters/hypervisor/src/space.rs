//! What the host's disk has for machines, and what of it is promised.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::MetadataExt as _,
    path::Path,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use crate::{
    folder::DISK,
    state::{KEPT_PREFIX, StateDir},
};

/// Where a qcow2 file says how many snapshots it has, in 4 bytes, big-endian.
const COUNT_AT: usize = 60;
/// The capacity is asked for twice a second, and each change of it signs the offers anew. An order is checked against the
/// space of that moment.
const MEASURE_EVERY: Duration = Duration::from_secs(5);
/// Bytes: enough for a system's logs and an upgrade of its packages.
const MAX_RESERVE: u64 = 4 << 30;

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

impl Space {
    /// What all machines' disks may be together, GiB: the `leased_gib` that they are, and what is promised to nobody beyond the
    /// `reserve` in bytes.
    fn for_disks_gib(&self, leased_gib: u32, overcommit: u32, reserve: u64) -> u32 {
        let left = self.left(overcommit).saturating_sub(reserve) >> 30;
        leased_gib.saturating_add(u32::try_from(left).unwrap_or(u32::MAX))
    }

    /// Bytes that are promised to nobody, each being leased `overcommit` times.
    pub(crate) fn left(&self, overcommit: u32) -> u64 {
        let have = self.free.saturating_add(self.written).saturating_mul(overcommit.into());
        have.saturating_sub(self.promised)
    }
}

/// Follows the space that the host's other files leave for disks.
#[derive(Debug, Default)]
pub(crate) struct DiskLimit(Mutex<Option<(Instant, u32)>>);

impl DiskLimit {
    /// The limit in GiB, measured at most [`MEASURE_EVERY`] ago. It is never below what machines have, nor above the
    /// `configured` GiB. `on_the_way` is what transfers may still write, in bytes.
    pub(crate) fn gib(
        &self,
        state: &StateDir,
        configured: u32,
        overcommit: u32,
        on_the_way: u64,
    ) -> io::Result<u32> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, gib)) = last.filter(|(at, _)| at.elapsed() < MEASURE_EVERY) {
            return Ok(gib);
        }
        let Some(mut space) = state.space()? else { return Ok(configured) };
        space.promised = space.promised.saturating_add(on_the_way);
        let records = state.leases()?.into_iter().filter_map(|lease| state.load(lease).ok().flatten());
        let leased = records.fold(0, |sum: u32, record| sum.saturating_add(record.total().disk_gib));
        let disk = rustix::fs::statvfs(state.root())?;
        let reserve = reserve(disk.f_blocks.saturating_mul(disk.f_frsize));
        let gib = space.for_disks_gib(leased, overcommit, reserve).min(configured);
        if gib != last.map_or(configured, |(_, before)| before) {
            tracing::info!(gib, configured, "the disk that is sold follows the host's free space");
        }
        *last = Some((Instant::now(), gib));
        Ok(gib)
    }
}

/// The bytes of a file system of this size that are not offered, so that the host itself can still write.
pub(crate) fn reserve(size: u64) -> u64 {
    (size / 20).min(MAX_RESERVE)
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
    fn less_disk_is_sold_when_other_files_grow_and_never_less_than_is_leased() {
        let gib = |gib: u64| gib << 30;
        // Two leases of 10 GiB.
        let sold = |free, written, snapshots: u64, overcommit| {
            let space = Space { free: gib(free), written: gib(written), promised: gib(20 + snapshots) };
            space.for_disks_gib(20, overcommit, gib(4))
        };
        assert_eq!(sold(50, 5, 0, 1), 51);
        assert_eq!(sold(40, 5, 0, 1), 41, "the owner has written 10 GiB");
        assert_eq!(sold(40, 15, 0, 1), 51, "tenants have, or kept disks, which give way");
        assert_eq!(sold(50, 5, 5, 1), 46, "a snapshot keeps 5 GiB");
        assert_eq!(sold(0, 5, 0, 1), 20);
        assert_eq!(sold(50, 5, 0, 2), 106);
        assert_eq!([reserve(gib(20)), reserve(gib(2_000))], [gib(1), gib(4)]);
    }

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
