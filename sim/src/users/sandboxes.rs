//! The pool of sandboxes, and its clients.

use anyhow::Context as _;
use serde_json::{Value, json};
use sublet_api::sandboxes::SandboxPoolInfo;

use super::{act, buyer::Buyer, merged, pool_machine};

impl Buyer<'_> {
    /// Serves a pool with two sandboxes in each machine. Its budget is in seconds at the usual price.
    pub async fn serve_sandboxes(&self, image: &str, budget: u64, limits: Value) -> anyhow::Result<()> {
        let request = json!({
            "machine": pool_machine(),
            "options": { "templates": { "base": { "image": image } }, "per_machine": 2 },
            "limits": merged(json!({ "budget": self.allow("sandboxes", budget) }), &limits),
            "bundle": self.node.upload("templates")?,
        });
        act(&self.node, "sandboxes", limits, self.node.call("PUT", "sandbox-pool", request)).await.map(drop)
    }

    /// Creates a sandbox that ends after so many seconds, and returns its id.
    pub async fn create_sandbox(&self, timeout: u32) -> anyhow::Result<String> {
        let created =
            act(&self.node, "sandbox", timeout, self.node.post("sandboxes", json!({ "timeout": timeout })));
        Ok(created.await?["id"].as_str().context("no id")?.to_owned())
    }

    /// How the pool stands.
    pub async fn sandbox_pool(&self) -> anyhow::Result<SandboxPoolInfo> {
        self.node.get("sandbox-pool").await
    }
}
