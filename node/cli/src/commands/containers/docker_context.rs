//! `sublet docker-context`

use clap::Args;
use serde_json::json;
use sublet_base::ssh;

use super::{docker, workload_name};
use crate::{commands::ssh_config, context::Context, errors::Refused};

#[derive(Debug, Args)]
pub(crate) struct DockerContext {
    /// A container, a Compose project, or a machine that has Docker.
    name: String,
}

impl DockerContext {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (name, all) = (workload_name(&self.name), context.client()?.workloads().await?);
        let lease = match all.into_iter().find(|one| one.name == name) {
            Some(workload) => workload.lease,
            None => Some(context.lease_id(&self.name).await?),
        };
        let (file, machines) = ssh_config::write(context).await?;
        let machine = machines.iter().find(|machine| Some(machine.lease) == lease);
        let host = machine
            .ok_or_else(|| Refused(format!("{} has no running machine: see `sublet ps`", self.name)))?
            .host();
        let docker_context = format!("sublet-{name}");
        let docker = |action: &str, more: &[&str]| {
            docker::output(
                docker::program("docker").args(["context", action, &docker_context]).args(more),
                "",
            )
        };
        let action = if docker("inspect", &[]).is_ok() { "update" } else { "create" };
        docker(action, &["--docker", &format!("host=ssh://{host}")])?;
        // Docker cannot pass options to ssh.
        let settings = docker::output(docker::program(ssh::PROGRAM).args(["-G", &host]), "")?;
        let is_included = String::from_utf8_lossy(&settings).contains(" lease connect ");
        let done =
            json!({ "context": docker_context, "host": host, "ssh_config": file, "included": is_included });
        context.output.print(&done, |_| {
            let include = format!("once, at the top of ~/.ssh/config:\n  Include \"{}\"\n\n", file.display());
            format!("{}docker --context {docker_context} ps", if is_included { "" } else { &include })
        })
    }
}
