//! Batch jobs.

use prometheus::IntGauge;
use sublet_engine::{Core, EngineError, counters::Register};
use sublet_store::Job;

use super::values::whole;

pub(super) struct JobMetrics {
    paused: IntGauge,
    tasks_left: IntGauge,
}

impl JobMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        Ok(Self {
            paused: new.gauge("sublet_jobs_paused", "Batch jobs that wait for their owner.")?,
            tasks_left: new.gauge("sublet_job_tasks_left", "Tasks of running jobs that wait or run.")?,
        })
    }

    pub(super) fn refresh(&self, core: &Core) -> Result<(), EngineError> {
        let all: Vec<_> = core.store.all::<Job>()?.into_iter().map(|job| job.progress).collect();
        self.paused.set(whole(all.iter().filter(|it| it.is_paused()).count()));
        self.tasks_left.set(all.iter().filter(|it| it.is_running()).map(|it| i64::from(it.left())).sum());
        Ok(())
    }
}
