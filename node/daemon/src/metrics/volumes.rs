//! Volumes and their backups.

use prometheus::IntGauge;
use sublet_engine::{Core, EngineError, counters::Register, services::volumes::copies_of};
use sublet_store::Volume;

use super::values::whole;

pub(super) struct VolumeMetrics {
    all: IntGauge,
    failing: IntGauge,
    age: IntGauge,
    copies: IntGauge,
    wanted_copies: IntGauge,
    paid: IntGauge,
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
            copies: new.gauge("sublet_volume_copies", "Rented copies that have their volume's newest backup.")?,
            wanted_copies: new.gauge("sublet_volume_copies_wanted", "Rented copies that the volumes' settings ask for.")?,
            paid: new.gauge("sublet_volume_storage_paid_seconds", "The shortest time for which a rented copy is still paid; 0 without one.")?,
        })
    }

    pub(super) fn refresh(&self, core: &Core) -> Result<(), EngineError> {
        let all = core.store.all::<Volume>()?;
        let copies = all.iter().map(|volume| copies_of(core, volume)).collect::<Result<Vec<_>, _>>()?;
        let paid_until = copies.iter().flatten().filter_map(|copy| copy.paid_until).min();
        self.copies.set(whole(copies.iter().flatten().filter(|copy| copy.is_current()).count()));
        self.wanted_copies.set(all.iter().filter_map(Volume::plan).map(|plan| i64::from(plan.copies)).sum());
        self.paid.set(whole(paid_until.map_or(0, |until| until.saturating_sub(core.now()))));
        let oldest = all.iter().filter_map(Volume::unsaved_since).min();
        self.all.set(whole(all.len()));
        self.failing.set(whole(
            all.iter().filter(|one| one.problem.is_some() || one.check_problem.is_some()).count(),
        ));
        self.age.set(whole(oldest.map_or(0, |since| core.now().saturating_sub(since))));
        Ok(())
    }
}
