//! `[orchestrator]`: the application on chain whose workers this node runs on its seats.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{Resources, Traits};

use super::problem::{Problem, is_http, wrong};

/// `[orchestrator]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OrchestratorConfig {
    /// The address that `sublet infra create` printed.
    #[schemars(with = "String", extend("format" = "account address"))]
    pub application: Address,
    /// Total resources for workers on a hypervisor, in addition to what `[provider.hypervisor]` sells.
    #[schemars(with = "BTreeMap<String, u32>", extend("format" = "resources"))]
    pub capacity: Resources,
    /// An HTTP gateway for images with `ipfs://` addresses, such as `"https://ipfs.example.org"`.
    #[schemars(extend("format" = "URL"))]
    pub ipfs_gateway: Option<String>,
    /// Host traits beyond those that the backend reports, for specifications that require them: `["region=eu"]`.
    #[serde(default)]
    #[schemars(with = "Vec<String>", extend("format" = "trait"))]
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
