//! `[orchestrator]`: the application on chain whose workers this node runs on its seats.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};
use sublet_market::{Resources, Traits};

use super::problem::{Problem, is_http, wrong};

/// `[orchestrator]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrchestratorConfig {
    /// The application, as `sublet infra create` has printed it.
    pub application: Address,
    /// All that its workers may use together on a hypervisor, beside what `[provider.hypervisor]` sells.
    pub capacity: Resources,
    /// Where content of IPFS is had over HTTP, if images are there.
    #[serde(default)]
    pub ipfs_gateway: Option<String>,
    /// What this host is, beside what its backend says: `region=eu`.
    #[serde(default)]
    pub traits: Traits,
}

impl OrchestratorConfig {
    pub(super) fn check(&self, sells: bool) -> Result<(), Problem> {
        if !sells {
            return wrong(
                "orchestrator",
                "needs a backend for its machines: add [provider.hypervisor], [provider.incus] or [provider.aws]",
            );
        }
        if self.ipfs_gateway.as_ref().is_some_and(|url| !is_http(url)) {
            return wrong(
                "orchestrator.ipfs_gateway",
                "must be an HTTP URL, for example \"https://ipfs.example.org\"",
            );
        }
        Ok(())
    }
}
