//! A bid in the parts that the node passes on whole.

use serde::{Deserialize, Serialize};
use sublet_infra::BidPolicy;
use sublet_market::{MachineSpec, TradeTerms};

/// The body of `POST /v1/bids`: the same flat JSON object as [`PostBid`](super::PostBid).
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BidRequest {
    /// What every peer sees.
    #[serde(flatten)]
    pub terms: TradeTerms,
    /// What only the provider sees.
    #[serde(flatten)]
    pub machine: MachineSpec,
    /// What stays on the buyer's node.
    #[serde(flatten)]
    pub policy: BidPolicy,
    /// The private network that the machine joins; it needs a name there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub net: Option<String>,
}

impl BidRequest {
    /// A bid for a machine in no private network.
    #[must_use]
    pub fn new(terms: TradeTerms, machine: MachineSpec, policy: BidPolicy) -> Self {
        Self { terms, machine, policy, net: None }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use sublet_market::manifest::MachineFile;

    use super::*;
    use crate::types::PostBid;

    #[test]
    fn it_has_the_fields_and_defaults_of_the_released_body() {
        let minimal = json!({
            "unit": { "vcpus": 1, "memory_mib": 256, "disk_gib": 1 }, "units": 1, "traits": [], "max_rate": "7",
            "min_points": 0, "duration": 600, "valid_for": 300, "image": "a", "ssh_authorized_keys": ["k"],
        });
        let mut full = json!({
            "min_bond": "5", "max_activate_within": 60, "provider": alloy_primitives::Address::repeat_byte(1),
            "user_data": "#!", "env": { "A": "1" }, "files": { "/a": MachineFile { content: vec![1].into(), mode: 0o600 } },
            "top_up_budget": u128::MAX.to_string(), "on_failure": "rebid", "name": "web", "ports": [80], "udp_ports": [53],
            "net": "shop", "labels": { "a": "b" }, "require": { "claims": ["a=b"], "issuers": ["did:web:a.example"] },
            "min_uptime_bps": 9_950, "allow_evacuation": true, "no_sublet": true,
        });
        full.as_object_mut().unwrap().extend(minimal.as_object().unwrap().clone());
        for body in [minimal, full] {
            let request: BidRequest = from_value(body.clone()).unwrap();
            assert_eq!(json!(request), json!(from_value::<PostBid>(body).unwrap()));
        }
    }
}
