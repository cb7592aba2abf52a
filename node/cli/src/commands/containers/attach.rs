//! `sublet run` in the foreground: the container's streams and exit code become the command's.

use std::{process::Stdio, time::Duration};

use anyhow::Context as _;
use sublet_api::{client::ApiClient, workloads::WorkloadState};
use sublet_base::ssh;

use super::{launch::Confirmed, progress, remote};
use crate::{
    commands::volumes::wait,
    context::Context,
    errors::{Exited, Interrupted},
    output::note,
    signals::stop_signal,
};

/// The exit code of `ssh` when the connection breaks.
const SSH_FAILED: u8 = 255;
/// The exit code after SIGKILL, which the kernel sends when memory runs out.
const KILLED: u8 = 137;
/// The node asks a running workload's machine every 15 seconds.
const OUTCOME_LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(250);

/// `-i` and `-t`
#[derive(Debug, Clone, Copy)]
pub(super) struct Streams {
    pub(super) interactive: bool,
    pub(super) tty: bool,
}

/// Runs the container to its end. A signal ends the container and its lease.
pub(super) async fn run(
    context: &Context,
    name: &str,
    launch: &Confirmed,
    streams: Streams,
) -> anyhow::Result<()> {
    let client = context.client()?;
    let stopped = stop_signal()?;
    let code = tokio::select! {
        biased;
        () = stopped => None,
        code = exit_code(context, &client, launch, streams) => Some(code?),
    };
    // An interrupted request may not have made the workload.
    if code.is_some() || client.workloads().await?.iter().any(|one| one.name == name) {
        let ended =
            client.remove_workload(name).await.with_context(|| format!("cannot end the lease of {name}"))?;
        wait::until_saved(&client, &wait::of_lease(&client, ended.lease).await?).await?;
    }
    match code {
        None => Err(Interrupted(format!("{name} was stopped, and its lease ends")).into()),
        Some(0) => Ok(()),
        Some(code) => Err(Exited(code).into()),
    }
}

async fn exit_code(
    context: &Context,
    client: &ApiClient,
    launch: &Confirmed,
    streams: Streams,
) -> anyhow::Result<u8> {
    let workload = progress::start(client, launch).await?;
    workload.addresses.iter().for_each(note);
    let (name, input) = (&workload.name, if streams.interactive { "--interactive" } else { "" });
    // The lock keeps the machine until all output has arrived. Detaching is like a broken connection.
    let script = format!(
        "flock /run/sublet-attached docker start --attach {input} {name}; code=$?
        [ \"$(docker inspect --format '{{{{.State.Running}}}}' {name})\" != true ] || code={SSH_FAILED}; exit $code"
    );
    let mut ssh =
        tokio::process::Command::from(remote::command(context, &workload, &script, streams.tty).await?);
    if !streams.interactive {
        ssh.stdin(Stdio::null());
    }
    let status = ssh.kill_on_drop(true).status().await.context(ssh::MISSING)?;
    match status.code().and_then(|code| u8::try_from(code).ok()) {
        Some(KILLED) => Ok(outcome(client, name).await.unwrap_or(KILLED)),
        Some(SSH_FAILED) | None => outcome(client, name).await,
        Some(code) => Ok(code),
    }
}

/// The exit code as the node has seen it, with its cause.
async fn outcome(client: &ApiClient, name: &str) -> anyhow::Result<u8> {
    let ended = async {
        loop {
            let workload = client.workload(name).await?;
            if let Some(code) = workload.exit_code {
                workload.problem.inspect(|problem| note!("error: {problem}"));
                return Ok(code);
            }
            anyhow::ensure!(
                workload.state != WorkloadState::Ended,
                "the machine of {name} has ended before the container"
            );
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::time::timeout(OUTCOME_LIMIT, ended).await.ok().with_context(|| {
        format!(
            "the connection to {name} has ended, and it may still run: see `sublet container logs {name}`, or end it with \
             `sublet container rm {name}`"
        )
    })?
}
