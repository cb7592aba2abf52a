//! Simulated users. They act only through their node's API, and record in the model what they have ordered.

pub(crate) mod applications;
pub(crate) mod buyer;
pub(crate) mod deployments;
pub(crate) mod freeloader;
mod functions;
mod jobs;
mod payers;
pub(crate) mod provider;
pub(crate) mod remote;
mod sandboxes;
pub(crate) mod second_account;
pub(crate) mod selfish_holder;
pub(crate) mod shopping;
pub(crate) mod workloads;

use std::fmt::Display;

use serde_json::Value;

use crate::{history, node::Node, world::RATE};

/// Runs a request, and records it with its outcome.
async fn act(
    node: &Node,
    action: &str,
    about: impl Display,
    request: impl Future<Output = anyhow::Result<Value>>,
) -> anyhow::Result<Value> {
    history::note(&node.host.name, format!("{action} {about}"));
    let result = request.await;
    match &result {
        Ok(_) => history::count(format!("action.{action}")),
        Err(error) => history::note(&node.host.name, format!("{action} {about} failed: {error}")),
    }
    result
}

/// `defaults` with the fields of `changes`.
fn merged(mut defaults: Value, changes: &Value) -> Value {
    for (field, value) in changes.as_object().into_iter().flatten() {
        defaults[field] = value.clone();
    }
    defaults
}

/// The bid for a machine of a job or a function.
pub fn pool_machine() -> Value {
    serde_json::json!({
        "image": "tiny", "unit": unit(), "units": 1, "traits": [], "min_points": 0, "min_bond": (600 * RATE).to_string(),
        "max_rate": RATE.to_string(), "duration": 300, "valid_for": 120, "ssh_authorized_keys": [],
    })
}

pub(crate) fn unit() -> Value {
    serde_json::json!({ "vcpus": 1, "memory_mib": 512, "disk_gib": 2 })
}
