//! A workload without a problem runs on its machine.

use sublet_api::{
    types::LeaseInfo,
    workloads::{WorkloadInfo, WorkloadState},
};

use super::lasting;
use crate::{history::violate, world::World};

/// For a market without faults.
pub(crate) async fn check_workloads(world: &World) -> anyhow::Result<()> {
    if let Some(name) = lasting(async || missing(world).await).await? {
        violate(
            "workloads_run",
            format!("{name} has a working machine and no problem, but does not run there"),
        );
    }
    Ok(())
}

async fn missing(world: &World) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for node in world.nodes() {
        let leases: Vec<LeaseInfo> = node.get("leases?role=buyer&open=true").await?;
        for workload in node.get::<Vec<WorkloadInfo>>("workloads").await? {
            let host = format!("{}-web-1", workload.name);
            let mut machines = leases
                .iter()
                .filter(|lease| lease.name.as_ref() == Some(&host))
                .filter_map(|lease| world.machine(lease.id));
            let Some(disk) = machines.find(|machine| machine.answers()).and_then(|machine| machine.disk)
            else {
                continue;
            };
            let runs = workload.state == WorkloadState::Running && disk.workload.bundle.is_some();
            if !runs && workload.problem.is_none() {
                names.push(workload.name);
            }
        }
    }
    Ok(names)
}
