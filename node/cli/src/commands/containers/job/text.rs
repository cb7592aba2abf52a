//! Jobs and tasks as text.

use sublet_api::jobs::{JobInfo, JobState, TaskInfo, TaskLog};
use sublet_market::amount::{format_about, format_duration};

use crate::{
    output::{lower_case, or_empty, provider_cell, short},
    table::{Facts, Table},
    values,
};

fn counts(job: &JobInfo) -> String {
    let failed = if job.failed > 0 { format!(", {} failed", job.failed) } else { String::new() };
    format!("{}/{} done{failed}", job.done, job.tasks)
}

fn machines(job: &JobInfo) -> String {
    match job.state {
        JobState::Closing => format!("closing {} bid(s) or lease(s)", job.leases),
        _ if job.notices.is_empty() => format!("{}/{} machines up", job.machines, job.leases),
        _ => format!("{}/{} machines up, {} under notice", job.machines, job.leases, job.notices.len()),
    }
}

pub(super) fn progress(job: &JobInfo) -> String {
    let left =
        job.seconds_left.map(|seconds| format!(", {} left", format_duration(seconds))).unwrap_or_default();
    format!("{}, {}, {}{left}", counts(job), machines(job), format_about(job.spent.0))
}

pub(super) fn listed(all: &[JobInfo]) -> String {
    Table::of(all)
        .column("name", |job| &job.name)
        .column("state", |job| lower_case(job.state))
        .column("tasks", counts)
        .column("cost", |job| job.spent.about())
        .column("created", |job| values::time(job.created_at))
        .or("no jobs: start one with `sublet job run`")
}

pub(super) fn shown(job: &JobInfo, failed: &[TaskInfo]) -> Facts {
    let notices = job.notices.iter().map(|it| {
        let what = it.ends_at.map(|at| format!("takes it back at {}", values::time(at)));
        let what = what.as_deref().unwrap_or("will stop it");
        format!("{}: its provider {what}, so further tasks run elsewhere", short(&it.lease))
    });
    let avoided = job.avoided.iter().map(|it| {
        let why = if it.wrong_output { "its output was wrong" } else { "it failed where others did not" };
        format!("{}: {why}", it.provider)
    });
    Facts::of("name", &job.name)
        .row("state", lower_case(job.state))
        .row("tasks", counts(job))
        .rows("pool", (job.leases > 0).then(|| format!("{}, {} task(s) running", machines(job), job.running)))
        .rows("time left", job.seconds_left.map(|seconds| format!("about {}", format_duration(seconds))))
        .row("cost", format!("{} of {}", job.spent.about(), job.budget))
        .row(
            "results",
            match job.out.as_str() {
                "" if job.done > 0 && job.unfetched == 0 => "none is left on the node",
                "" => "kept on the node until they are fetched",
                out => out,
            },
        )
        .rows("on the node", (job.unfetched > 0).then(|| format!("{} result(s)", job.unfetched)))
        .rows("bucket", &job.bucket_problem)
        .rows("problem", &job.problem)
        .rows("notice", notices)
        .rows("avoids", avoided)
        .rows("failed", failed.iter().map(|it| format!("{}: {}", it.name, or_empty(it.problem.as_ref()))))
}

pub(super) fn tasks(all: &[TaskInfo]) -> Table<&TaskInfo> {
    Table::of(all)
        .column("task", |task| &task.name)
        .column("state", |task| lower_case(task.state) + if task.verified { ", verified" } else { "" })
        .column("provider", |task| provider_cell(task.provider))
        .column("time", |task| task.millis.map(|it| format_duration(it.div_ceil(1_000))).unwrap_or_default())
        .column("result", |task| task.problem.clone().unwrap_or_else(|| task.outputs.join(" ")))
}

pub(super) fn logs(all: &[TaskLog], with_names: bool) -> String {
    if all.is_empty() {
        return "no task has ended yet".into();
    }
    let one = |TaskLog { task, text, .. }: &TaskLog| {
        if with_names { format!("==> {task} <==\n{text}") } else { text.clone() }
    };
    all.iter().map(one).collect::<Vec<_>>().join("\n")
}
