//! Metrics of batch jobs, functions and volumes.

use prometheus::Result;
use sublet_store::{Function, FunctionReplica, Job, ReplicaPhase, Volume};
use sublet_volumes::volumes::CopyStatus;

use super::samples::Samples;

pub(super) fn show_jobs(samples: &Samples, jobs: &[Job]) -> Result<()> {
    let progress = || jobs.iter().map(|job| &job.progress);
    let paused = progress().filter(|it| it.is_paused()).count();
    samples.gauge("sublet_jobs_paused", "Batch jobs that wait for their owner.", paused as f64)?;
    let left: i64 = progress().filter(|it| it.is_running()).map(|it| i64::from(it.left())).sum();
    samples.gauge("sublet_job_tasks_left", "Tasks of running jobs that wait or run.", left as f64)
}

pub(super) fn show_functions(
    samples: &Samples,
    replicas: &[FunctionReplica],
    functions: &[Function],
) -> Result<()> {
    let ready = replicas.iter().filter(|it| it.phase == ReplicaPhase::Ready).count();
    samples.gauge(
        "sublet_function_machines_ready",
        "Machines of functions that take requests.",
        ready as f64,
    )?;
    samples.gauge(
        "sublet_functions_failing",
        "Functions that have given up a machine, and have not recovered since.",
        functions.iter().filter(|it| it.failure.is_some()).count() as f64,
    )
}

/// `copies` are those of each volume, and `now` is chain time.
pub(super) fn show_volumes(
    samples: &Samples,
    volumes: &[Volume],
    copies: &[Vec<CopyStatus>],
    now: u64,
) -> Result<()> {
    samples.gauge("sublet_volumes", "Volumes of this node.", volumes.len() as f64)?;
    samples.gauge(
        "sublet_volumes_failing",
        "Volumes whose last backup, restore or check has failed.",
        volumes.iter().filter(|one| one.problem.is_some() || one.check_problem.is_some()).count() as f64,
    )?;
    let oldest = volumes.iter().filter_map(Volume::unsaved_since).min();
    samples.gauge(
        "sublet_volume_backup_age_seconds",
        "The longest time for which the writes to a mounted volume are in no backup; 0 if none is mounted.",
        oldest.map_or(0, |since| now.saturating_sub(since)) as f64,
    )?;
    samples.gauge(
        "sublet_volume_copies",
        "Rented copies that have their volume's newest backup.",
        copies.iter().flatten().filter(|copy| copy.is_current()).count() as f64,
    )?;
    samples.gauge(
        "sublet_volume_copies_wanted",
        "Rented copies that the volumes' settings ask for.",
        volumes.iter().filter_map(Volume::plan).map(|plan| i64::from(plan.copies)).sum::<i64>() as f64,
    )?;
    let paid_until = copies.iter().flatten().filter_map(|copy| copy.paid_until).min();
    samples.gauge(
        "sublet_volume_storage_paid_seconds",
        "The shortest time for which a rented copy is still paid; 0 without one.",
        paid_until.map_or(0, |until| until.saturating_sub(now)) as f64,
    )
}
