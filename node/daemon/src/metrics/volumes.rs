//! Volumes and their backups.

use prometheus::IntGauge;
use sublet_engine::{Core, EngineError, counters::Register};
use sublet_store::Volume;

use super::values::whole;

pub(super) struct VolumeMetrics {
    all: IntGauge,
    failing: IntGauge,
    age: IntGauge,
}

impl VolumeMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        Ok(Self {
            all: new.gauge("sublet_volumes", "Volumes of this node.")?,
            failing: new.gauge("sublet_volumes_failing", "Volumes whose last backup, restore or check has failed.")?,
            age: new.gauge(
                "sublet_volume_backup_age_seconds",
                "The longest time for which the writes to a mounted volume are in no backup; 0 if none is mounted.",
            )?,
        })
    }

    pub(super) fn refresh(&self, core: &Core) -> Result<(), EngineError> {
        let all = core.store.all::<Volume>()?;
        let oldest = all.iter().filter_map(Volume::unsaved_since).min();
        self.all.set(whole(all.len()));
        self.failing.set(whole(
            all.iter().filter(|one| one.problem.is_some() || one.check_problem.is_some()).count(),
        ));
        self.age.set(whole(oldest.map_or(0, |since| core.now().saturating_sub(since))));
        Ok(())
    }
}
