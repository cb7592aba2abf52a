//! Runs commands as root in this node's machines, through the tunnel.

use std::path::Path;

use alloy_primitives::B256;
use sublet_adapter::Connection;
use sublet_base::ssh;
use sublet_market::{Access, TunnelRefusal, limits::SSH_PORT, text::clean};
use tokio::sync::Semaphore;

use super::{Buyer, inspect, tunnel::Door};
use crate::{
    EngineError,
    error::AccessError,
    ssh_client::{OpenSsh, ReverseForward, SshError},
};

/// Scripts that run at a time: each is a process of ssh.
const MAX_SCRIPTS: usize = 8;
/// The first lines of a failed command's errors name the cause.
const ERROR_LINES: usize = 2;

static SCRIPTS: Semaphore = Semaphore::const_new(MAX_SCRIPTS);

impl Buyer {
    /// What a short script for `sh` prints.
    pub(crate) async fn run_script(&self, lease: B256, script: &str) -> Result<String, EngineError> {
        self.run_script_at(lease, &self.own_access(lease)?, script).await
    }

    /// The same in a machine whose address is not recorded yet.
    pub(crate) async fn run_script_at(
        &self,
        lease: B256,
        access: &Access,
        script: &str,
    ) -> Result<String, EngineError> {
        let _permit = SCRIPTS.acquire().await;
        let listener = self.ssh_listener(lease).await?;
        let output = inspect::run(&*self.core.ssh, lease, access, listener.place, script).await;
        Ok(output.map_err(|output| AccessError::Command { output })?)
    }

    /// Runs a command with a file as its input.
    pub(crate) async fn upload(&self, lease: B256, command: &str, file: &Path) -> Result<(), EngineError> {
        let (_listener, command, access) = self.root_login(lease, command).await?;
        self.core.ssh.upload(&ssh::known_hosts(lease), &access, &command, file).await.map_err(failed)
    }

    /// What a script for `sh` prints that uses a forward. The caller limits its time.
    pub(crate) async fn run_forwarding(
        &self,
        lease: B256,
        script: &str,
        forward: ReverseForward,
    ) -> Result<String, EngineError> {
        let (_listener, command, access) = self.root_login(lease, "sh").await?;
        self.core
            .ssh
            .run_forwarding(&ssh::known_hosts(lease), &access, &command, script.as_bytes(), forward)
            .await
            .map_err(failed)
    }

    /// Runs a command whose input and output are a stream, and returns its errors. The caller limits its time.
    pub(crate) async fn run_piped(
        &self,
        lease: B256,
        command: &str,
        stream: Connection,
    ) -> Result<String, EngineError> {
        let (_listener, command, access) = self.root_login(lease, command).await?;
        self.core.ssh.run_piped(&ssh::known_hosts(lease), &access, &command, stream).await.map_err(failed)
    }

    /// The system's ssh, ready to run a command as root. It reaches the machine while the second value is held.
    pub async fn ssh_as_root(
        &self,
        lease: B256,
        command: &str,
    ) -> Result<(tokio::process::Command, impl Send + use<>), EngineError> {
        super::adopt::require_machine(&self.purchase_of(lease)?)?;
        let (listener, command, access) = self.root_login(lease, command).await?;
        Ok((
            OpenSsh(self.home.clone())
                .lasting(&ssh::known_hosts(lease), &access, &command)
                .map_err(failed)?,
            listener,
        ))
    }

    /// A command and an address for ssh. The address works while the listener is held.
    async fn root_login(&self, lease: B256, command: &str) -> Result<(Door, String, Access), EngineError> {
        let (access, listener) = (self.own_access(lease)?, Box::pin(self.ssh_listener(lease)).await?);
        let through = inspect::at(&access, listener.place);
        Ok((listener, inspect::as_root(&access, command), through))
    }

    /// A local port that leads to the machine's ssh server, for a login that does not wait for other scripts.
    pub(crate) async fn ssh_listener(&self, lease: B256) -> Result<Door, EngineError> {
        self.tunnels.door(lease, SSH_PORT).await.map_err(about_login)
    }

    fn own_access(&self, lease: B256) -> Result<Access, EngineError> {
        let purchase = self.purchase_of(lease)?;
        if !ssh::may_log_in(&self.home, &purchase.manifest) {
            return Err(AccessError::NoLoginKey.into());
        }
        Ok(purchase.access.ok_or(AccessError::NoLoginNow)?)
    }
}

fn failed(error: SshError) -> EngineError {
    let lines: Vec<String> = error.to_string().lines().take(ERROR_LINES).map(clean).collect();
    AccessError::Command { output: lines.join("; ") }.into()
}

/// The refusal's own advice is for a port of the user's.
fn about_login(error: EngineError) -> EngineError {
    match error {
        EngineError::Access(AccessError::TunnelNotReady(TunnelRefusal::NoAnswer)) => {
            AccessError::LoginUnanswered.into()
        }
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_does_not_answer_is_not_blamed_on_the_users_service() {
        let problem = |refusal| about_login(AccessError::TunnelNotReady(refusal).into()).to_string();
        assert!(problem(TunnelRefusal::NoAnswer).contains("booting or migrating"));
        assert!(problem(TunnelRefusal::Busy).contains("too many connections"));
    }
}
