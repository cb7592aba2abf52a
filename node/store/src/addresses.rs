//! Public addresses: those that this node wants for its machines, and those that its ingress serves for buyers.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_market::{
    function::ReplicaSet,
    route::{Route, RouteStatus},
};

use crate::row;

/// A public HTTP address of one of this node's machines, of a function, or of a service with replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicAddress {
    /// What the ingress is asked for, without a ticket. Its lease follows the machine.
    pub route: Route,
    /// The node whose ingress its owner has chosen.
    pub via: Option<B256>,
    /// Another node whose ingress serves it too.
    #[serde(default)]
    pub second_via: Option<B256>,
    /// The workload or function that it lasts as long as. Without one, it ends with its machine.
    pub workload: Option<String>,
    /// The machines of a service, whose route has no lease.
    #[serde(default)]
    pub replicas: Option<Vec<ServiceReplica>>,
    /// It is removed, once the ingress no longer serves it.
    pub ending: bool,
    /// The nodes whose ingress may have the route, each noted before it is asked.
    pub asked: Vec<B256>,
    /// How it stands at `via`, or at a provider's ingress.
    #[serde(flatten)]
    pub first: Registration,
    /// How it stands at `second_via`.
    #[serde(default)]
    pub second: Registration,
}

/// One of the two ingresses that an address can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IngressSlot {
    /// Every address has it.
    First,
    /// For a domain that is to outlast the first.
    Second,
}

/// How an address stands at one ingress.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The ingress that has taken it last, and its answer.
    pub served: Option<(B256, RouteStatus)>,
    /// Since when no ingress takes it, in chain time, and why.
    pub failure: Option<(u64, String)>,
    /// Whether that is because the ingress does not answer.
    #[serde(default)]
    pub is_silent: bool,
    /// The replicas that are leaving, and in which this ingress has no request any more.
    #[serde(default)]
    pub drained: Vec<B256>,
}

/// One machine behind a service's address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceReplica {
    /// Its lease.
    pub lease: B256,
    /// Its containers are to get no requests.
    pub is_paused: bool,
    /// Since when its lease is ending, in chain time. It only finishes its requests.
    pub leaving_since: Option<u64>,
}

impl Registration {
    /// What keeps it from working, with the remedy.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        let failure = self.failure.as_ref().map(|(_, why)| why.as_str());
        failure.or_else(|| self.served.as_ref()?.1.problem.as_deref())
    }
}

impl PublicAddress {
    /// Whether it is a function's. A service's route has no lease either.
    #[must_use]
    pub fn is_function(&self) -> bool {
        self.route.is_function() && self.replicas.is_none()
    }

    /// The leases that it leads to. A function's are not known here.
    #[must_use]
    pub fn leases(&self) -> Vec<B256> {
        let replicas = self.replicas.iter().flatten().map(|it| it.lease);
        replicas.chain((!self.route.is_function()).then_some(self.route.lease)).collect()
    }

    /// The ingresses that it is to have.
    pub fn slots(&self) -> impl Iterator<Item = IngressSlot> + use<> {
        [IngressSlot::First].into_iter().chain(self.second_via.map(|_| IngressSlot::Second))
    }

    /// The node that its owner has chosen for a slot.
    #[must_use]
    pub const fn gateway(&self, slot: IngressSlot) -> Option<B256> {
        match slot {
            IngressSlot::First => self.via,
            IngressSlot::Second => self.second_via,
        }
    }

    /// The node that its owner has chosen for the other slot.
    #[must_use]
    pub const fn sibling(&self, slot: IngressSlot) -> Option<B256> {
        match slot {
            IngressSlot::First => self.second_via,
            IngressSlot::Second => self.via,
        }
    }

    /// How it stands at one ingress.
    #[must_use]
    pub const fn at(&self, slot: IngressSlot) -> &Registration {
        match slot {
            IngressSlot::First => &self.first,
            IngressSlot::Second => &self.second,
        }
    }

    /// The last answer of each ingress.
    pub fn statuses(&self) -> impl Iterator<Item = &RouteStatus> {
        [&self.first, &self.second].into_iter().filter_map(|it| Some(&it.served.as_ref()?.1))
    }

    /// Where it answers, its owner's domain first.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        let verified = self.statuses().filter(|status| status.has_domain);
        let domain = verified.filter_map(|status| Some(status.url(self.route.domain.as_ref()?)));
        let own = self.statuses().filter(|_| !self.route.passthrough).map(|status| status.url(&status.host));
        let mut urls: Vec<String> = domain.chain(own).collect();
        urls.dedup();
        urls
    }

    /// What keeps it from working at either ingress, with the remedy.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        self.first.problem().or_else(|| self.second.problem())
    }
}

row!(PublicAddress, "addresses", |row| row.route.label.as_bytes().to_vec());

/// A route that this node's ingress serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostedRoute {
    /// The first label of its host name.
    pub name: String,
    /// It has a domain only once that is verified.
    pub route: Route,
    /// For a function's route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<HostedFunction>,
    /// The node of the other ingress that serves its domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sibling: Option<B256>,
    /// The buyer of its lease. Older releases did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buyer: Option<Address>,
}

impl HostedRoute {
    /// The account that has set it.
    #[must_use]
    pub fn account(&self) -> Option<Address> {
        self.function.as_ref().map(|function| function.account).or(self.buyer)
    }
}

/// A function that this node's ingress serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostedFunction {
    /// Its owner.
    pub account: Address,
    /// The replicas that were verified.
    pub set: ReplicaSet,
}

row!(HostedRoute, "routes", |row| row.name.as_bytes().to_vec());

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_of_version_0_2_is_read_as_one_with_one_ingress() {
        let node = B256::repeat_byte(1);
        let address: PublicAddress = serde_json::from_value(serde_json::json!({
            "route": { "label": "web", "lease": node, "port": 80, "ticket": null, "domain": "a.test", "passthrough": false },
            "via": null, "workload": null, "ending": false, "asked": [node], "failure": [7, "it is full"],
            "served": [node, { "host": "web.b.test", "tls": true, "port": 443, "is_gateway": true, "has_domain": true }],
        }))
        .unwrap();
        assert_eq!(address.urls(), ["https://a.test", "https://web.b.test"]);
        assert_eq!(address.problem(), Some("it is full"));
        assert_eq!(Vec::from_iter(address.slots()), [IngressSlot::First]);
        assert_eq!(address.leases(), [node]);
    }
}
