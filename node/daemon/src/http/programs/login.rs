//! One running command in a machine.

use std::process::Stdio;

use alloy_primitives::B256;
use axum::http::StatusCode;
use sublet_base::ssh;
use sublet_store::Purchase;
use tokio::{
    process::{Child, ChildStderr, ChildStdin, ChildStdout},
    sync::{Semaphore, SemaphorePermit},
};

use crate::{http::error::ApiError, state::ApiState};

/// Half of the connections that one address may have to the API.
const MAX_LOGINS: usize = 32;
/// What ssh exits with when it fails itself.
pub(super) const SSH_FAILED: u8 = 255;

static LOGINS: Semaphore = Semaphore::const_new(MAX_LOGINS);

/// ssh ends when this is dropped.
pub(super) struct Login {
    ssh: Child,
    _tunnel: Box<dyn Send>,
    _permit: SemaphorePermit<'static>,
}

pub(super) type Pipes = (ChildStdin, ChildStdout, ChildStderr);

impl Login {
    /// Runs a script for `sh` with these arguments.
    pub(super) async fn start(
        state: &ApiState,
        lease: B256,
        script: &str,
        arguments: &[String],
    ) -> Result<(Self, Pipes), ApiError> {
        if arguments.iter().any(|word| word.contains('\0')) {
            return Err(ApiError::invalid("an argument or path has a null character: remove it"));
        }
        if state.core.store.get::<Purchase>(lease.as_slice())?.is_some_and(|purchase| purchase.stopped) {
            return Err(ApiError::invalid(&format!("the machine is stopped: run `sublet start {lease}`")));
        }
        let permit = LOGINS.try_acquire().map_err(|_| {
            let text = format!("{MAX_LOGINS} commands and transfers are running: wait for one to end");
            ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &text)
        })?;
        let line = format!("sh -c {} sublet {}", ssh::quoted(script), ssh::shell_words(arguments));
        let (mut command, tunnel) = state.buyer.ssh_as_root(lease, &line).await?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut ssh =
            command.spawn().map_err(|error| ApiError::internal(&format!("{}: {error}", ssh::MISSING)))?;
        let (Some(input), Some(output), Some(errors)) =
            (ssh.stdin.take(), ssh.stdout.take(), ssh.stderr.take())
        else {
            return Err(ApiError::internal(&"ssh has no pipes"));
        };
        Ok((Self { ssh, _tunnel: Box::new(tunnel), _permit: permit }, (input, output, errors)))
    }

    pub(super) async fn exit_code(mut self) -> u8 {
        self.ssh.wait().await.ok().and_then(|status| status.code()?.try_into().ok()).unwrap_or(SSH_FAILED)
    }
}
