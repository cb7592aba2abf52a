//! What a deployment is to be, checked and with all inputs put in.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{B256, keccak256};
use serde::{Deserialize, Serialize};
use sublet_market::{Resources, Traits, text_number};

pub use crate::budget::Budget;
pub use crate::instances::Instances;
use crate::{Text, scaling::Scaling};

/// Machines of a group: as many as a private network has room for.
pub const MOST_INSTANCES: u32 = 64;
/// Groups of a deployment.
pub const MOST_GROUPS: usize = 64;
/// Longest name of a deployment or a group: both are part of host names and of the name of a network card.
pub const MAX_NAME_BYTES: usize = 12;

/// A whole deployment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Template {
    /// What it is called: a-z and 0-9, a letter first.
    pub name: String,
    /// What it is for.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Groups of equal machines, by name.
    pub groups: BTreeMap<String, Group>,
    /// What all together may cost.
    #[serde(default)]
    pub budget: Budget,
    /// Sets of groups of whose machines no two run at one provider.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apart: Vec<BTreeSet<String>>,
    /// What it tells of itself once it runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub outputs: BTreeMap<String, Text>,
}

/// Equal machines.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Group {
    /// What each machine is; a change makes new machines.
    pub machine: Machine,
    /// How many there are.
    pub instances: Instances,
    /// The most that one may cost, base units a second.
    #[serde(with = "text_number")]
    pub max_rate: u64,
    /// How long is paid for in advance, seconds.
    pub lease_seconds: u32,
    /// Reputation that a provider must have.
    #[serde(default)]
    pub min_points: u64,
    /// When a machine that is gone gets a successor.
    #[serde(default)]
    pub restart: Restart,
    /// Groups whose machines are there before the first of this one starts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub after: BTreeSet<String>,
    /// What differs between its machines as far as it can: `provider`, or the key of a trait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread: Option<String>,
    /// Which of the offers that fit is taken.
    #[serde(default)]
    pub prefer: Prefer,
    /// When it grows and shrinks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<Scaling>,
    /// How many machines are replaced at once when it has changed.
    pub at_once: u32,
    /// A machine moves to an offer that is so many percent cheaper.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saving_percent: Option<u32>,
    /// A machine that changes its provider takes its disk along, and a provider may ask it to leave.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub migrates: bool,
}

/// One machine of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// Its size.
    pub unit: Resources,
    /// What it boots.
    pub image: String,
    /// What its offer must say.
    #[serde(default, skip_serializing_if = "Traits::is_empty")]
    pub traits: Traits,
    /// What it does at its first start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_data: Option<Text>,
    /// Its environment.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, Text>,
    /// TCP ports that the buyer's node reaches, ascending.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
    /// The same of UDP.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub udp_ports: Vec<u16>,
    /// Who may log in beside the buyer's node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ssh_keys: Vec<String>,
}

/// When a machine that is gone gets a successor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Restart {
    /// Whatever ended it.
    #[default]
    Always,
    /// Not when its owner has ended its lease.
    OnFailure,
    /// Never: it was to do its work once.
    Never,
}

/// Which offer is taken first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Prefer {
    /// The least price.
    #[default]
    Cheapest,
    /// The best reputation.
    Points,
    /// The shortest way to the provider's node.
    Nearest,
}

impl Machine {
    /// The same for equal machines, another one for others.
    #[must_use]
    pub fn revision(&self) -> B256 {
        // A struct of texts and numbers has a JSON form.
        keccak256(serde_json::to_vec(self).unwrap_or_default())
    }
}

impl Template {
    /// Whether the machines of a group take their disks from provider to provider.
    #[must_use]
    pub fn migrates(&self, group: &str) -> bool {
        self.groups.get(group).is_some_and(|group| group.migrates)
    }

    /// The name of a machine of a group; the first has the number 1.
    #[must_use]
    pub fn host_name(&self, group: &str, number: u32) -> String {
        format!("{}-{group}-{number}", self.name)
    }

    /// The names of all machines that a group may have, with spaces between.
    #[must_use]
    pub fn host_names(&self, group: &str) -> String {
        let most = self.groups.get(group).map_or(0, |group| group.instances.max);
        (1..=most).map(|number| self.host_name(group, number)).collect::<Vec<_>>().join(" ")
    }

    /// The groups in an order in which each stands behind those that it waits for.
    #[must_use]
    pub fn order(&self) -> Vec<&str> {
        let mut order: Vec<&str> = Vec::new();
        loop {
            let next = self.groups.iter().find(|(name, group)| {
                !order.contains(&name.as_str()) && group.after.iter().all(|one| order.contains(&one.as_str()))
            });
            match next {
                Some((name, _)) => order.push(name),
                None => return order,
            }
        }
    }

    /// Whether two groups must not meet at a provider.
    #[must_use]
    pub fn are_apart(&self, one: &str, other: &str) -> bool {
        self.apart.iter().any(|set| set.contains(one) && set.contains(other))
    }
}
