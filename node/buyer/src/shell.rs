//! The [`Guest`] of each of this node's machines, reached through the tunnel.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_base::ssh;
use sublet_core::{EngineError, error::AccessError, guest::Guest};
use sublet_market::{Access, TunnelRefusal, TunnelTarget, limits::SSH_PORT};

use super::Buyer;

impl Buyer {
    /// The machine of a lease, for running commands in it.
    ///
    /// # Errors
    /// The lease has no machine that this node can log in to now.
    pub fn guest(&self, lease: B256) -> Result<Guest, EngineError> {
        let purchase = self.purchase_of(lease)?;
        super::adopt::require_machine(&purchase)?;
        if !ssh::may_log_in(&self.home, &purchase.manifest) {
            return Err(AccessError::NoLoginKey.into());
        }
        Ok(self.guest_at(lease, purchase.access.ok_or(AccessError::NoLoginNow)?))
    }

    /// The same with a given user and host key, as for a machine whose own are not recorded yet.
    pub fn guest_at(&self, lease: B256, access: Access) -> Guest {
        let tunnels = Arc::clone(&self.tunnels);
        Guest::new(&self.tunnels.guests, lease, access, move || {
            let tunnels = Arc::clone(&tunnels);
            async move { tunnels.open(lease, TunnelTarget::Port(SSH_PORT)).await.map_err(about_login) }
        })
    }

    /// What a short script for `sh` prints as root.
    pub async fn run_script(&self, lease: B256, script: &str) -> Result<String, EngineError> {
        self.guest(lease)?.run(script).await
    }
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
