//! A job's folder has the right result of each task that is done and nothing else, and its cost is the chain's.

use std::{collections::BTreeMap, fs};

use sublet_api::{
    jobs::{JobInfo, JobState, TaskInfo, TaskState},
    types::LeaseInfo,
};

use super::lasting;
use crate::{clock, history::violate, model::deployment_of, node::Node, world::World};

/// For a job without leases.
pub(crate) async fn check_job(world: &World, node: &Node, job: &JobInfo) -> anyhow::Result<()> {
    if has_lost_progress(world, node, job) {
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

/// Whether a job was retried or had a lease between a backup and its restore, so that its node lacks results and costs.
fn has_lost_progress(world: &World, node: &Node, job: &JobInfo) -> bool {
    let model = world.model();
    if model.undone.contains(&job.name) {
        return true;
    }
    world.ledger().leases.iter().any(|(id, lease)| {
        // A lease that never got a machine has no name.
        let name = &model.leases[id].name;
        let from = job.created_at.max(*lease.traded().start());
        let until = lease.end.map_or(clock::now(), |(at, _)| at);
        lease.buyer == node.address
            && (name.is_empty() || deployment_of(name) == job.name)
            && from <= until
            && model.accounts[&node.address].has_lost(&(from..=until))
    })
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
