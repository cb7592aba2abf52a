//! What a host needs before it can run machines, with remedies.

use std::{fs, io, path::Path};

use sublet_adapter::AdapterError;
use sublet_market::Resources;

use crate::{
    config::HypervisorConfig,
    limits::{self, OVERHEAD_MIB},
    programs::{SETSID, missing, run, version},
    space,
};

/// MiB that the host keeps of its free memory, at least.
const KEPT_MIB: u64 = 512;
/// Spare memory is a multiple of so many MiB.
const STEP_MIB: u64 = 256;

/// The programs are there and can be started.
pub(crate) async fn check_programs(config: &HypervisorConfig) -> Result<(), AdapterError> {
    version(&config.qemu_binary).await?;
    let tools = [
        (config.qemu_img_binary.as_path(), "qemu-utils", "qemu_img_binary"),
        (Path::new(SETSID), "util-linux", "PATH"),
    ];
    for (program, package, key) in tools {
        run(program).await.map_err(|error| missing(program, package, key, &error))?;
    }
    Ok(())
}

/// A warning if machines that all reach their memory limits would take more than this host has. [`HostSize::check`] counts
/// only QEMU's fixed part, and a capacity that passes it must go on selling.
pub(crate) fn memory_warning(config: &HypervisorConfig) -> Option<AdapterError> {
    HostSize::of(&config.state_dir).ok()?.memory_warning(&config.capacity, config.overcommit)
}

/// What this host can sell now beside its own work, with the machines' disks in `state_dir`. It keeps one core in eight, a
/// tenth of its memory beyond what is in use, and some disk.
///
/// # Errors
/// The host cannot be measured.
pub fn spare_capacity(state_dir: &Path) -> Result<Resources, AdapterError> {
    let size = HostSize::of(state_dir)?;
    let meminfo = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let available = meminfo.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    let available = available.and_then(|kib| kib.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    let available_mib = available.map(|kib| kib >> 10).ok_or_else(|| {
        AdapterError::configuration("cannot tell how much memory is free", "see that /proc can be read")
    })?;
    Ok(size.spare(available_mib))
}

/// What this host has that machines can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HostSize {
    cores: u64,
    memory_mib: u64,
    /// The whole file system of the state folder.
    disk_mib: u64,
    free_disk_mib: u64,
}

impl HostSize {
    /// Of this host, with the disk on which a folder is or will be.
    pub(crate) fn of(state_dir: &Path) -> Result<Self, AdapterError> {
        let unknown = |what: &str, error: io::Error| {
            AdapterError::configuration(
                format!("cannot tell {what}: {error}"),
                "see that /proc and state_dir can be read",
            )
        };
        let cores = std::thread::available_parallelism()
            .map_err(|error| unknown("how many cores there are", error))?;
        let there = state_dir.ancestors().find(|dir| dir.exists()).unwrap_or(Path::new("."));
        let disk =
            rustix::fs::statvfs(there).map_err(|error| unknown("how large the disk is", error.into()))?;
        let system = rustix::system::sysinfo();
        let memory = system.totalram.saturating_mul(system.mem_unit.into());
        Ok(Self {
            cores: u64::try_from(cores.get()).unwrap_or(u64::MAX),
            memory_mib: memory >> 20,
            disk_mib: disk.f_blocks.saturating_mul(disk.f_frsize) >> 20,
            free_disk_mib: disk.f_bavail.saturating_mul(disk.f_frsize) >> 20,
        })
    }

    fn spare(&self, available_mib: u64) -> Resources {
        let number = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
        let memory = available_mib.saturating_sub((self.memory_mib / 10).max(KEPT_MIB));
        // At worst each vCPU is a machine, and QEMU's memory for them must not leave the guests without any.
        let machines = memory / (limits::overhead_mib(1, 1, 0) + 2 * STEP_MIB);
        let vcpus = number(self.cores.saturating_sub(self.cores.div_ceil(8)).min(machines).max(1));
        let memory = memory.saturating_sub(limits::overhead_mib(vcpus, vcpus, number(memory)));
        let disk = (self.free_disk_mib << 20).saturating_sub(space::reserve(self.disk_mib << 20));
        Resources {
            vcpus,
            memory_mib: number(memory - memory % STEP_MIB),
            disk_gib: number(disk >> 30),
            ..Resources::default()
        }
    }

    fn memory_warning(&self, capacity: &Resources, overcommit: u32) -> Option<AdapterError> {
        // At worst each processor is a machine of its own.
        let overhead = limits::overhead_mib(capacity.vcpus, capacity.vcpus, capacity.memory_mib);
        let needed = u64::from(capacity.memory_mib).saturating_add(overhead);
        let excess = needed.saturating_sub(self.memory_mib.saturating_mul(overcommit.into()));
        (excess > 0).then(|| {
            AdapterError::configuration(
                format!("a full host may run out of memory: QEMU and page tables take up to {overhead} MiB"),
                format!("lower memory_mib of capacity by {excess}"),
            )
        })
    }

    /// Whether it has so much, each core, byte of memory and of disk being leased so many times.
    pub(crate) fn check(&self, capacity: &Resources, overcommit: u32) -> Result<(), AdapterError> {
        // Each machine has a processor at least, and QEMU's own memory beside its guest's.
        let overhead = u64::from(capacity.vcpus).saturating_mul(OVERHEAD_MIB.into());
        let memory = u64::from(capacity.memory_mib).saturating_add(overhead);
        let disk = u64::from(capacity.disk_gib) << 10;
        let wants = [(capacity.vcpus.into(), self.cores), (memory, self.memory_mib), (disk, self.disk_mib)];
        let needed = wants.iter().map(|(want, have)| want.div_ceil((*have).max(1))).max().unwrap_or(0);
        if needed <= overcommit.into() {
            return Ok(());
        }
        let problem = format!(
            "capacity has {} vcpus, {} MiB of memory (and QEMU takes {overhead} MiB beside it) and {} GiB of disk, more than \
             this host has: {} cores, {} MiB and {} GiB",
            capacity.vcpus,
            capacity.memory_mib,
            capacity.disk_gib,
            self.cores,
            self.memory_mib,
            self.disk_mib >> 10
        );
        let remedy = format!(
            "lower it; or set overcommit = {needed}, and offers will say that each core, byte of memory and of disk may be \
             leased so many times"
        );
        Err(AdapterError::configuration(problem, remedy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: HostSize =
        HostSize { cores: 2, memory_mib: 24_105, disk_mib: 252 << 10, free_disk_mib: 54 << 10 };

    fn capacity(vcpus: u32, memory_mib: u32, disk_gib: u32) -> Resources {
        Resources { vcpus, memory_mib, disk_gib, ..Resources::default() }
    }

    #[test]
    fn what_is_spare_passes_the_checks_and_leaves_the_host_its_share() {
        for (cores, available_mib, vcpus) in
            [(1, 20_000, 1), (2, 20_000, 1), (16, 24_105, 14), (64, 5_000, 3)]
        {
            let host = HostSize { cores, ..HOST };
            let spare = host.spare(available_mib);
            assert_eq!((spare.vcpus, spare.disk_gib), (vcpus, 50), "{spare:?}");
            assert!((1_024..available_mib - 2_410).contains(&u64::from(spare.memory_mib)), "{spare:?}");
            host.check(&spare, 1).unwrap();
            assert!(host.memory_warning(&spare, 1).is_none());
        }
        assert_eq!(HostSize { free_disk_mib: 1_024, ..HOST }.spare(1_000), capacity(1, 0, 0));
    }

    #[test]
    fn a_host_sells_what_it_has() {
        HOST.check(&capacity(2, 24_105 - 2 * OVERHEAD_MIB, 252), 1).unwrap();
        for more in [capacity(3, 1024, 10), capacity(2, 24_105, 10), capacity(2, 1024, 253)] {
            let error = HOST.check(&more, 1).unwrap_err();
            assert!(error.remedy().contains("overcommit = 2"), "{error}");
            HOST.check(&more, 2).unwrap();
        }
    }

    #[test]
    fn a_capacity_without_room_for_page_tables_sells_with_a_warning() {
        let tight = capacity(2, 24_105 - 2 * OVERHEAD_MIB, 10);
        HOST.check(&tight, 1).unwrap();
        assert_eq!(HOST.memory_warning(&tight, 1).unwrap().remedy(), "lower memory_mib of capacity by 237");
        assert!(HOST.memory_warning(&capacity(2, tight.memory_mib - 237, 10), 1).is_none());
        assert!(HOST.memory_warning(&tight, 2).is_none());
    }

    #[test]
    fn what_is_far_too_much_is_told_with_what_there_is() {
        let error = HOST.check(&capacity(64, 65_536, 9_000), 1).unwrap_err().to_string();
        for part in ["64 vcpus", "9000 GiB", "2 cores", "24105 MiB", "252 GiB", "overcommit = 36"] {
            assert!(error.contains(part), "{part} in {error}");
        }
    }

    #[test]
    fn this_host_can_be_measured_before_there_is_a_folder() {
        let size = HostSize::of(Path::new("/nonexistent/machines")).unwrap();
        assert!(size.cores > 0 && size.memory_mib > 0 && size.disk_mib > 0, "{size:?}");
    }
}
