//! The pass over all volumes.

use std::sync::Arc;

use alloy_primitives::keccak256;
use sublet_runtime::{JobEnd, Jobs, Runner};
use sublet_store::Volume;
use tokio_util::sync::CancellationToken;

use super::{
    decide::{Step, Work},
    error::VolumeError,
    machines::{self, Machine},
    worker::Worker,
};
use crate::PASS_INTERVAL;

pub(super) struct Reconciler<'a> {
    pub(super) worker: &'a Arc<Worker>,
    pub(super) jobs: &'a Arc<Jobs>,
    pub(super) stop: CancellationToken,
}

impl Reconciler<'_> {
    pub(super) async fn run(self) {
        let mut runner = Runner::every(PASS_INTERVAL, &self.stop).draining(self.jobs);
        while runner.next().await {
            if let Err(error) = self.pass() {
                tracing::warn!(%error, "a pass over the volumes failed; the next one tries again");
            }
        }
    }

    fn pass(&self) -> Result<(), VolumeError> {
        let store = &self.worker.records.0.store;
        let volumes = store.all::<Volume>()?;
        let machines = machines::all(store, &volumes)?;
        let wanted = machines.iter().filter(|one| !one.state.is_ending()).flat_map(|one| one.mounts.keys());
        for name in wanted.filter(|name| volumes.iter().all(|volume| volume.name != **name)) {
            self.start(name, true);
        }
        for volume in &volumes {
            if let Err(error) = self.tend(volume, &machines) {
                tracing::warn!(volume = volume.name, %error, "cannot record a volume's machine; trying again");
            }
        }
        Ok(())
    }

    fn tend(&self, volume: &Volume, machines: &[Machine]) -> Result<(), VolumeError> {
        let (records, name) = (&self.worker.records, &volume.name);
        match self.worker.next_step(volume, machines) {
            Step::Wait => return Ok(()),
            Step::Run(work) => {
                // A closing lease does not wait out the pause after an earlier failure.
                if work == Work::Close && volume.holder.as_ref().is_some_and(|holder| holder.failed_for == 0)
                {
                    self.jobs.hurry(keccak256(name));
                }
                self.start(name, false);
                return Ok(());
            }
            Step::Abandon(lease) => records.abandon(name, lease)?,
            Step::Assign(holder) => records.update(name, |stored| {
                if stored.holder == volume.holder {
                    (stored.holder, stored.problem) = (Some(holder), None);
                }
            })?,
        };
        self.jobs.hurry(keccak256(name));
        Ok(())
    }

    fn start(&self, name: &str, is_new: bool) {
        let (worker, name, stop) = (Arc::clone(self.worker), name.to_owned(), self.stop.clone());
        self.jobs.start(keccak256(&name), async move {
            let step = async { if is_new { worker.declare(&name).await } else { worker.step(&name).await } };
            stop.run_until_cancelled(step).await.unwrap_or(Ok(JobEnd::Done)).unwrap_or_else(|error| {
                tracing::warn!(volume = name, %error, "cannot record a step of a volume");
                JobEnd::Failed
            })
        });
    }
}
