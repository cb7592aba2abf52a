//! Metrics of the disks that a node writes to.

use std::path::PathBuf;

use nix::sys::statvfs::statvfs;
use prometheus::{IntGauge, IntGaugeVec};
use sublet_engine::counters::Register;

use super::values::whole;

/// Where a node writes.
#[derive(Debug, Clone)]
pub struct Places {
    /// The database.
    pub store: PathBuf,
    /// The home.
    pub home: PathBuf,
    /// What the provider's machines leave on this host, on nodes that sell.
    pub machines: Option<PathBuf>,
}

/// The metrics.
pub(super) struct DiskMetrics {
    store: IntGauge,
    free: IntGaugeVec,
    size: IntGaugeVec,
}

impl DiskMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        let metrics = Self {
            store: new.gauge("sublet_store_bytes", "Size of the node's database.")?,
            free: new.gauges(
                "sublet_disk_free_bytes",
                "Free space on the disks that the node writes to. `machines` is 0 without QEMU.",
                &["of"],
            )?,
            size: new.gauges(
                "sublet_disk_size_bytes",
                "Size of the disks that the node writes to. `machines` is 0 without QEMU.",
                &["of"],
            )?,
        };
        metrics.show_disk("home", 0, 0);
        metrics.show_disk("machines", 0, 0);
        Ok(metrics)
    }

    /// Reads everything anew; what cannot be read keeps its value.
    pub(super) fn refresh(&self, places: &Places) {
        if let Ok(store) = places.store.metadata() {
            self.store.set(whole(store.len()));
        }
        for (of, dir) in [("home", Some(&places.home)), ("machines", places.machines.as_ref())] {
            if let Some(disk) = dir.and_then(|dir| statvfs(dir).ok()) {
                let unit = disk.fragment_size();
                self.show_disk(
                    of,
                    disk.blocks_available().saturating_mul(unit),
                    disk.blocks().saturating_mul(unit),
                );
            }
        }
    }

    fn show_disk(&self, of: &str, free: u64, size: u64) {
        self.free.with_label_values(&[of]).set(whole(free));
        self.size.with_label_values(&[of]).set(whole(size));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_of_the_home_is_seen() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().join("db");
        std::fs::write(&store, [0; 100]).unwrap();
        let metrics = DiskMetrics::new(Register(&prometheus::Registry::new())).unwrap();
        metrics.refresh(&Places { store, home: dir.path().into(), machines: None });
        let size = |of| metrics.size.with_label_values(&[of]).get();
        assert_eq!((metrics.store.get(), size("machines")), (100, 0));
        assert!(size("home") >= metrics.free.with_label_values(&["home"]).get() && size("home") > 0);
    }
}
