//! Runs commands as root in this node's machines, through the tunnel.

use std::path::Path;

use alloy_primitives::B256;
use sublet_base::ssh;
use sublet_market::{Access, limits::SSH_PORT, text::clean};
use tokio::sync::Semaphore;

use super::{Buyer, inspect};
use crate::{EngineError, error::AccessError};

/// Scripts that run at a time: each is a process of ssh.
const MAX_SCRIPTS: usize = 8;
/// The first lines of a failed upload's errors name the cause.
const ERROR_LINES: usize = 2;

static SCRIPTS: Semaphore = Semaphore::const_new(MAX_SCRIPTS);

impl Buyer {
    /// What a short script for `sh` prints.
    pub(crate) async fn run_script(&self, lease: B256, script: &str) -> Result<String, EngineError> {
        let access = self.own_access(lease)?;
        let _permit = SCRIPTS.acquire().await;
        let listener = self.tunnels.door(lease, SSH_PORT).await?;
        let output = inspect::run(&*self.core.ssh, lease, &access, listener.place, script).await;
        Ok(output.map_err(|output| AccessError::Command { output })?)
    }

    /// Runs a command with a file as its input.
    pub(crate) async fn upload(&self, lease: B256, command: &str, file: &Path) -> Result<(), EngineError> {
        let access = self.own_access(lease)?;
        let listener = self.tunnels.door(lease, SSH_PORT).await?;
        let (command, access) = (inspect::as_root(&access, command), inspect::at(&access, listener.place));
        self.core.ssh.upload(&ssh::known_hosts(lease), &access, &command, file).await.map_err(|error| {
            let lines: Vec<String> = error.to_string().lines().take(ERROR_LINES).map(clean).collect();
            AccessError::Command { output: lines.join("; ") }.into()
        })
    }

    fn own_access(&self, lease: B256) -> Result<Access, EngineError> {
        let purchase = self.purchase_of(lease)?;
        if !ssh::may_log_in(&self.home, &purchase.manifest) {
            return Err(AccessError::NoLoginKey.into());
        }
        Ok(purchase.access.ok_or(AccessError::NoLoginNow)?)
    }
}
