//! Batch jobs: many independent tasks on a pool of leases. See docs/design/workloads.md.

mod archive;
mod command;
mod error;
mod exits;
pub(crate) mod hooks;
mod inputs;
mod leases;
mod loaded;
mod order;
mod pool;
mod protocol;
mod queue;
mod reconciler;
mod renter;
mod results;
mod scheduler;
mod session;
mod sizing;
mod starts;
mod status;
mod tally;
mod worker;

use std::{fs, sync::Arc};

use sublet_store::{Job, JobHalt, Store, TaskState};
use tokio_util::sync::CancellationToken;

use self::{error::JobError, loaded::Files, reconciler::Reconciler, tally::Tally};
pub use self::{
    order::{NewJob, Retry},
    status::{JobStatus, JobViews},
};
use super::workloads::bundles::Bundles;
use crate::{EngineError, buyer::Buyer};

/// Takes an owner's orders about jobs.
pub struct BatchJobs {
    buyer: Arc<Buyer>,
    reconciler: Arc<Reconciler>,
}

impl BatchJobs {
    pub(crate) fn new(buyer: Arc<Buyer>, stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self { reconciler: Reconciler::new(Arc::clone(&buyer), stop), buyer })
    }

    /// Runs jobs until the node stops.
    pub async fn run(self: Arc<Self>) {
        self.reconciler.run().await;
    }

    /// Reads jobs, tasks and logs.
    #[must_use]
    pub fn views(&self) -> JobViews<'_> {
        JobViews { buyer: &self.buyer, reconciler: &self.reconciler }
    }

    fn store(&self) -> &Store {
        &self.buyer.core().store
    }

    /// Starts a job, or with `dry_run` only checks it.
    pub async fn start(&self, new: NewJob, dry_run: bool) -> Result<JobStatus, EngineError> {
        let _lock = self.reconciler.lock(&new.name).await;
        if self.store().find::<Job>(new.name.as_bytes())?.is_some() {
            return Err(JobError::Exists { name: new.name }.into());
        }
        let (buyer, bundle) = (Arc::clone(&self.buyer), new.bundle.clone());
        let (job, tasks) = reconciler::blocking(move || new.checked(&buyer)).await?;
        // Each bid has its offer's price, by which the daily budget then judges it.
        let mut bid = renter::bid_of(&job);
        (bid.terms.max_rate, bid.terms.min_bond) = (1, None);
        self.buyer.check_bid(&bid).await?;
        if self.buyer.deposit(&job.terms.traits, job.terms.max_rate, None) > 0 {
            return Err(JobError::MachineOption.into());
        }
        self.check_folder(&job)?;
        let (buyer, status) = (Arc::clone(&self.buyer), self.views().status(job.clone())?);
        let create = move || {
            let files = Files::of(buyer.home(), &job);
            fs::create_dir_all(&job.out).map_err(JobError::at(&job.out))?;
            results::remove(&files.0)
                .and_then(|()| fs::create_dir_all(&files.0))
                .map_err(JobError::at(&files.0))?;
            bundle.map(|upload| Bundles::of(buyer.home()).move_to(&upload, &files.bundle())).transpose()?;
            Ok(buyer.core().store.put_job(&job, &tasks.iter().collect::<Vec<_>>(), &[])?)
        };
        if !dry_run {
            reconciler::blocking(create).await?;
        }
        Ok(status)
    }

    fn check_folder(&self, job: &Job) -> Result<(), EngineError> {
        let other = self.store().all::<Job>()?.into_iter().find(|it| it.out == job.out && it.id != job.id);
        other.map_or(Ok(()), |other| Err(JobError::FolderInUse { other: other.name }.into()))
    }

    /// Ends a job's tasks and leases. Its results stay.
    pub async fn cancel(&self, name: &str) -> Result<JobStatus, EngineError> {
        let _lock = self.reconciler.lock(name).await;
        let progress = self.views().job(name)?.progress;
        if progress.is_running() || progress.is_paused() {
            let loaded = self.reconciler.load(name).await?;
            loaded.change(|scheduler| scheduler.tally.progress.halt = Some(JobHalt::Cancelled))?;
        }
        self.views().one(name)
    }

    /// Changes a job's limits, lets it go on if it has halted, and runs its failed tasks again.
    pub async fn retry(&self, name: &str, retry: Retry) -> Result<JobStatus, EngineError> {
        let _lock = self.reconciler.lock(name).await;
        let job = self.views().job(name)?;
        if job.last_restore != self.buyer.last_restore()? {
            return Err(JobError::Restored.into());
        }
        let (limits, progress) = (retry.applied_to(job.limits)?, &job.progress);
        if progress.halt.is_none() && progress.left() == 0 && (retry.skip_failed || progress.failed == 0) {
            return Err(JobError::NothingLeft { name: job.name }.into());
        }
        self.check_folder(&job)?;
        // Its sessions end, and the pool forgets what has failed. Its machines keep their tasks.
        self.reconciler.unload(name);
        let (loaded, buyer) = (self.reconciler.load(name).await?, Arc::clone(&self.buyer));
        reconciler::blocking(move || {
            loaded.change(|scheduler| {
                loaded.prepare(&mut scheduler.tally)?;
                scheduler.tally.resume(limits);
                reopen(&buyer, &mut scheduler.tally, retry.skip_failed);
                scheduler.place_all();
                Ok(())
            })?
        })
        .await?;
        self.views().one(name)
    }

    /// Deletes a job's records, logs and bundle. Its results stay.
    pub async fn remove(&self, name: &str) -> Result<JobStatus, EngineError> {
        let _lock = self.reconciler.lock(name).await;
        let status = self.views().one(name)?;
        if status.job.progress.is_running() || status.leases > 0 {
            return Err(JobError::StillRuns { name: name.to_owned() }.into());
        }
        self.reconciler.put_away(name).await?;
        let (buyer, job) = (Arc::clone(&self.buyer), status.job.clone());
        reconciler::blocking(move || {
            let files = Files::of(buyer.home(), &job);
            results::remove(&files.0).map_err(JobError::at(&files.0))?;
            Ok(buyer.core().store.remove_job(&job)?)
        })
        .await?;
        Ok(status)
    }
}

/// Lets the failed tasks begin again, with their inputs as they are now. One that is still unreadable fails again.
fn reopen(buyer: &Buyer, tally: &mut Tally, skip_failed: bool) {
    for number in 0..tally.progress.tasks {
        let task = &tally.tasks()[number as usize];
        if task.state == TaskState::Done || (task.state == TaskState::Failed && skip_failed) {
            continue;
        }
        let input = task.input.clone().map(|old| inputs::observe(buyer.home(), &old.path).unwrap_or(old));
        if task.state == TaskState::Failed || input != task.input {
            tally.reopen(number, input);
        }
    }
}
