//! Compose projects.

use serde_json::{Value, json};

use super::{
    act,
    buyer::Buyer,
    deployments::{document, policy},
    merged,
};

impl Buyer<'_> {
    /// Starts or updates a project whose bundle is one word. `options` replace fields of the request, and
    /// their `machine` the machine's properties.
    pub async fn up(&self, name: &str, bundle: &str, mut options: Value) -> anyhow::Result<()> {
        let more = options.as_object_mut().and_then(|options| options.remove("machine")).unwrap_or_default();
        let machine = json!({
            "type": "sublet.nodes.Machine",
            "properties": merged(json!({ "max_price": "3.6 CTK/h", "lease": "5m" }), &more),
            "capabilities": { "host": { "properties": { "num_cpus": 1, "mem_size": "512 MiB", "disk_size": "2 GiB" } } },
        });
        let topology =
            json!({ "node_templates": { "web": machine }, "policies": [policy("Migration", json!({}))] });
        let request = json!({ "document": document(name, &topology), "kind": "compose", "bundle": self.node.upload(bundle)? });
        self.expect(name, None, None);
        let has_end = !options["seconds"].is_null();
        if has_end {
            self.give_up(name);
        }
        let request = self.node.post("workloads", merged(request, &options));
        act(&self.node, "up", format!("{name} {bundle} {options}"), request).await?;
        if !has_end {
            self.expect(name, None, Some(1));
        }
        Ok(())
    }

    /// Ends a project with its machine and disk.
    pub async fn down(&self, name: &str) -> anyhow::Result<()> {
        self.give_up(name);
        act(&self.node, "down", name, self.node.delete(&format!("workloads/{name}"))).await.map(drop)
    }
}
