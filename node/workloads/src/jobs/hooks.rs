//! How jobs take part in the buyer's decisions.

use alloy_primitives::B256;
use sublet_buyer::hooks::BuyerHook;
use sublet_core::EngineError;
use sublet_store::{Job, JobHalt, JobMachine, Store};

use super::error::JobError;

/// Pauses the jobs of a restored home, and notes which of their machines must leave.
pub struct JobHook(pub Store);

impl BuyerHook for JobHook {
    /// A restored job would spend its budget again.
    fn on_restore(&self) -> Result<(), EngineError> {
        for mut job in self.0.all::<Job>()?.into_iter().filter(|job| job.progress.is_running()) {
            job.progress.halt = Some(JobHalt::Paused(JobError::Restored.to_string()));
            self.0.put(&job)?;
        }
        Ok(())
    }

    fn on_notice(&self, lease: B256) -> Result<(), EngineError> {
        Ok(self.0.update::<JobMachine>(lease.as_slice(), |machine| machine.has_notice = true).map(drop)?)
    }
}
