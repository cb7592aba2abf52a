//! Batch jobs: many independent tasks on a pool of leases. See docs/design/workloads.md.

mod archive;
mod bundle;
mod changes;
mod command;
mod error;
mod exits;
pub mod hooks;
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
mod retry;
mod scheduler;
mod session;
mod sizing;
mod status;
mod tally;
mod worker;

use std::{fs, sync::Arc};

use sublet_buyer::Buyer;
use sublet_core::EngineError;
use sublet_store::{Job, JobHalt, Store};
use tokio_util::sync::CancellationToken;

use self::{error::JobError, loaded::Files, reconciler::Reconciler};
pub use self::{
    order::NewJob,
    retry::Retry,
    status::{JobStatus, JobViews},
};
use crate::containers::bundles::Bundles;

/// Takes an owner's orders about jobs.
pub struct BatchJobs {
    buyer: Arc<Buyer>,
    reconciler: Arc<Reconciler>,
}

impl BatchJobs {
    /// Nothing happens before [`BatchJobs::run`].
    pub fn new(buyer: Arc<Buyer>, stop: CancellationToken) -> Arc<Self> {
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
        let buyer = Arc::clone(&self.buyer);
        let bundle = new.bundle.clone();
        let (job, tasks) = reconciler::blocking(move || new.checked(&buyer)).await?;
        // Each bid has its offer's price, by which the daily budget then judges it.
        let mut bid = renter::bid_of(&job);
        (bid.terms.max_rate, bid.terms.min_bond) = (1, None);
        self.buyer.bids.check_bid(&bid).await?;
        self.check_folder(&job)?;
        let buyer = Arc::clone(&self.buyer);
        let status = self.views().status(job.clone())?;
        let create = move || {
            let files = Files::of(buyer.home(), &job);
            fs::create_dir_all(&job.out).map_err(JobError::at(&job.out))?;
            results::remove(&files.0)
                .and_then(|()| fs::create_dir_all(&files.0))
                .map_err(JobError::at(&files.0))?;
            bundle.map(|upload| Bundles::of(buyer.home()).move_to(&upload, &files.bundle())).transpose()?;
            Ok(buyer.core().store.jobs().put(&job, &tasks.iter().collect::<Vec<_>>(), &[])?)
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

    /// Changes a job, lets it go on if it has halted, and runs its failed tasks again. Its results stay.
    pub async fn retry(&self, name: &str, retry: Retry) -> Result<JobStatus, EngineError> {
        let _lock = self.reconciler.lock(name).await;
        let old = self.views().one(name)?;
        if old.job.last_restore != self.buyer.funding.last_restore()? {
            return Err(JobError::Restored.into());
        }
        let new = retry.applied_to(&old.job)?;
        let Retry { skip_failed, dry_run, bundle: upload, .. } = retry;
        let progress = &new.progress;
        if progress.halt.is_none() && progress.left() == 0 && (skip_failed || progress.failed == 0) {
            return Err(JobError::NothingLeft { name: new.name }.into());
        }
        self.check_folder(&new)?;
        let buyer = Arc::clone(&self.buyer);
        let reviewed = move || retry::review(&buyer, &old, &new, skip_failed).map(|changes| (changes, new));
        let (changes, new) = reconciler::blocking(reviewed).await?;
        if !dry_run {
            Box::pin(self.resume(new, upload, skip_failed)).await?;
        }
        Ok(JobStatus { changes, ..self.views().one(name)? })
    }

    /// `upload` has the new shared files.
    async fn resume(&self, new: Job, upload: Option<String>, skip_failed: bool) -> Result<(), EngineError> {
        let name = new.name.clone();
        let limits = new.limits;
        let buyer = Arc::clone(&self.buyer);
        let reconciler = Arc::clone(&self.reconciler);
        reconciler::blocking(move || {
            let files = Files::of(buyer.home(), &new);
            let next = upload.map(|upload| bundle::renewed(buyer.home(), &files, &upload)).transpose()?;
            // Its sessions end, and the pool forgets what has failed. Machines of its revision keep their tasks.
            reconciler.unload(&new.name);
            // Before the record, so that after a crash the files still count as changed.
            next.map(|path| bundle::replace(&files, &path)).transpose().map_err(JobError::at(&files.0))?;
            retry::record(&buyer.core().store, new)
        })
        .await?;
        let loaded = self.reconciler.load(&name).await?;
        let buyer = Arc::clone(&self.buyer);
        reconciler::blocking(move || {
            loaded.change(|scheduler| {
                loaded.prepare(&mut scheduler.tally)?;
                scheduler.tally.resume(limits);
                retry::reopen(&buyer, &mut scheduler.tally, skip_failed);
                scheduler.place_all();
                Ok(())
            })?
        })
        .await
    }

    /// Deletes a job's records, logs and bundle. Its results stay.
    pub async fn remove(&self, name: &str) -> Result<JobStatus, EngineError> {
        let _lock = self.reconciler.lock(name).await;
        let status = self.views().one(name)?;
        if status.job.progress.is_running() || status.leases > 0 {
            return Err(JobError::StillRuns { name: name.to_owned() }.into());
        }
        self.reconciler.put_away(name).await?;
        let buyer = Arc::clone(&self.buyer);
        let job = status.job.clone();
        reconciler::blocking(move || {
            let files = Files::of(buyer.home(), &job);
            results::remove(&files.0).map_err(JobError::at(&files.0))?;
            Ok(buyer.core().store.jobs().remove(&job)?)
        })
        .await?;
        Ok(status)
    }
}
