//! A machine's agent for sandboxes. It runs no commands, and cannot prepare an image named `typo`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The part of a disk that belongs to its sandboxes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FakeSandboxes {
    /// With the boot in which it was prepared.
    revision: Option<(u64, Value)>,
    /// Those that have a container.
    pub ids: BTreeSet<String>,
}

impl FakeSandboxes {
    /// The status and the body of its response.
    pub(super) fn obey(&mut self, order: &Value, boot: u64) -> (u16, Value) {
        let id = order["id"].as_str().unwrap_or_default();
        match order["op"].as_str().unwrap_or_default() {
            "report" => {
                let revision = self.revision.as_ref().filter(|(at, _)| *at == boot).map(|(_, it)| it);
                let running: Value = self.ids.iter().map(|id| (id.clone(), true)).collect();
                return (200, json!({ "revision": revision, "sandboxes": running }));
            }
            "configure" if order["templates"]["base"]["image"] == "typo" => {
                return (400, json!({ "message": "the template base cannot be used" }));
            }
            "configure" => self.revision = Some((boot, order["revision"].clone())),
            "create" => _ = self.ids.insert(id.to_owned()),
            "remove" => _ = self.ids.remove(id),
            _ => {}
        }
        (200, json!({}))
    }
}
