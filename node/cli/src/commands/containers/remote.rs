//! Runs Docker on a workload's machine, on the user's terminal.

use std::{os::unix::process::CommandExt as _, process::Command};

use anyhow::Context as _;
use sublet_api::workloads::{WorkloadInfo, WorkloadState};
use sublet_base::ssh::{self, quoted, shell_words};
use sublet_infra::container::compose_command;

use crate::{commands::machine::ssh_command, context::Context, errors::refuse};

/// The shell command that runs Compose on the machine's project.
pub(super) fn compose<T: AsRef<str>>(arguments: &[T]) -> String {
    compose_command(&shell_words(arguments))
}

/// The `ssh` that runs a script as root on the workload's machine.
pub(super) async fn command(
    context: &Context,
    workload: &WorkloadInfo,
    script: &str,
    has_terminal: bool,
) -> anyhow::Result<Command> {
    let is_up =
        matches!(workload.state, WorkloadState::Starting | WorkloadState::Running | WorkloadState::Failed);
    let name = &workload.name;
    let Some(lease) = workload.lease.filter(|_| is_up) else {
        refuse!("{name} has no running machine: see `sublet container show {name}`");
    };
    let mut ssh = ssh_command(context, &lease.to_string()).await?;
    ssh.arg(if has_terminal { "-tt" } else { "-T" });
    ssh.arg(format!("exec $([ \"$(id -u)\" = 0 ] || echo sudo -n) sh -c {}", quoted(script)));
    Ok(ssh)
}

/// Replaces this process by that command.
pub(super) async fn exec(
    context: &Context,
    workload: &WorkloadInfo,
    script: &str,
    has_terminal: bool,
) -> anyhow::Result<()> {
    Err(command(context, workload, script, has_terminal).await?.exec()).context(ssh::MISSING)
}
