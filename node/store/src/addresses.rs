//! Public addresses: those that this node wants for its machines, and those that its ingress serves for buyers.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_market::{
    function::ReplicaSet,
    route::{Route, RouteStatus},
};

use crate::row;

/// A public HTTP address of one of this node's machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicAddress {
    /// What the ingress is asked for, without a ticket. Its lease follows the machine.
    pub route: Route,
    /// The node whose ingress its owner has chosen.
    pub via: Option<B256>,
    /// The workload or function that it lasts as long as. Without one, it ends with its machine.
    pub workload: Option<String>,
    /// It is removed, once the ingress no longer serves it.
    pub ending: bool,
    /// The nodes whose ingress may have the route, each noted before it is asked.
    pub asked: Vec<B256>,
    /// The ingress that has taken it last, and its answer.
    pub served: Option<(B256, RouteStatus)>,
    /// Since when no ingress takes it, in chain time, and why.
    pub failure: Option<(u64, String)>,
}

impl PublicAddress {
    /// Where it answers, its owner's domain first.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        let Some((_, status)) = &self.served else { return Vec::new() };
        let domain = self.route.domain.iter().filter(|_| status.has_domain);
        domain.chain((!self.route.passthrough).then_some(&status.host)).map(|host| status.url(host)).collect()
    }

    /// What keeps it from working, with the remedy.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        let failure = self.failure.as_ref().map(|(_, why)| why.as_str());
        failure.or_else(|| self.served.as_ref()?.1.problem.as_deref())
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
