//! A job's folder has the right result of each task that is done and nothing else, and its cost is the chain's.

use std::{collections::BTreeMap, fs};

use sublet_api::{
    jobs::{JobInfo, JobState, TaskInfo, TaskState},
    types::LeaseInfo,
};

use super::lasting;
use crate::{history::violate, node::Node, world::World};

/// For a job without leases.
pub(crate) async fn check_job(world: &World, node: &Node, job: &JobInfo) -> anyhow::Result<()> {
    // It does not know what has happened since its backup.
    if world.model().account(node.address).restored {
        return Ok(());
    }
    let (name, mut found) = (&job.name, BTreeMap::new());
    for entry in fs::read_dir(&job.out)? {
        let entry = entry?;
        found.insert(
            entry.file_name().display().to_string(),
            fs::read_to_string(entry.path()).unwrap_or_default(),
        );
    }
    let mut done: Vec<TaskInfo> = node.get(&format!("jobs/{name}/tasks")).await?;
    done.retain(|task| task.state == TaskState::Done);
    done.retain(|task| found.remove(&format!("{}.out", task.name)) == Some(format!("out/{}.out", task.name)));
    if done.len() != job.done as usize || !found.is_empty() {
        violate(
            "results_once",
            format!("{name} has {} of {} results right, and also {found:?}", done.len(), job.done),
        );
    }
    let leases: Vec<LeaseInfo> = node.get("leases?role=buyer").await?;
    let own: Vec<_> =
        leases.iter().filter(|it| it.labels.get("job") == Some(name)).map(|it| world.lease(it.id)).collect();
    let cost: i128 = own.iter().map(|lease| lease.cost).sum();
    if cost != i128::try_from(job.spent.0)? || own.iter().any(|lease| lease.end.is_none()) {
        violate(
            "bills_equal_chain",
            format!("{name} shows {}, and its leases have cost {cost} base units or are open", job.spent),
        );
    }
    Ok(())
}

/// In a market without faults, a running job has tasks that run, or says why not.
pub(crate) async fn check_jobs_advance(world: &World) -> anyhow::Result<()> {
    let stuck = async || {
        let mut all = Vec::new();
        for node in world.nodes() {
            let jobs = node.get::<Vec<JobInfo>>("jobs").await?.into_iter();
            let idle =
                jobs.filter(|it| it.state == JobState::Running && it.running == 0 && it.problem.is_none());
            all.extend(idle.map(|it| format!("{} with {} results", it.name, it.done)));
        }
        Ok(all)
    };
    lasting(stuck)
        .await?
        .into_iter()
        .for_each(|job| violate("jobs_advance", format!("{job} runs nothing, and has no problem")));
    Ok(())
}
