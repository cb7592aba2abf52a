//! Specifications: what an application's infrastructure is to be, as its hosts agree on it on chain.
//!
//! They are TOSCA documents as deployments are, with types of their own (`examples/infrastructure/infra_types.yaml`): who
//! operates workers, what a group is composed of, what validators test, what a seat is staked with. In: a document in YAML
//! or JSON. Out: what the contract decides by ([`Specification::groups`]), what hosts run, and the canonical text: equal
//! documents have equal texts, whatever order or notation they came in, and that text is what the chain keeps.

mod canonical;
mod probe;
mod read;
mod rent;
mod tee;
mod terms;
#[cfg(test)]
mod tests;
mod worker;

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};

pub use self::{
    probe::{Probe, Work},
    rent::RentTerms,
    tee::{EncryptedArtifact, TeeWorker, over_http},
};
use crate::{Change, allot::Groups, model::Machine};

/// Longest document, bytes: what fits into the code of one contract.
pub const MOST_BYTES: usize = 24_575;
/// Workers of an application.
pub const MOST_WORKERS: u64 = 10_000;
/// Longest name of an application or a group: host names are made of them.
pub const MOST_NAME_BYTES: usize = 24;
/// The types that specifications use, for other tools that read TOSCA.
pub const TYPES: &str = include_str!("../../../examples/infrastructure/infra_types.yaml");

/// A checked specification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Specification {
    /// What the application is called.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// What hosts agree to.
    pub terms: Terms,
    /// Groups of equal workers, by name.
    pub groups: Vec<WorkerGroup>,
    /// The canonical document.
    pub text: String,
}

/// What a host agrees to when it joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The stake of one seat, base units.
    pub seat_stake: u128,
    /// Seats that a host takes at least.
    pub least_seats: u16,
    /// Hosts at the same time.
    pub most_hosts: u16,
    /// How long an allotment lasts, seconds.
    pub epoch_seconds: u32,
    /// From leaving to the stake, seconds.
    pub leave_seconds: u32,
    /// Rounds with a missing worker, soon after each other, that cost a host the stake of a seat and its place; 0 for none.
    pub most_misses: u8,
    /// What a host is paid for each worker and round, base units.
    pub pay: u128,
}

/// Some groups of equal workers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerGroup {
    /// Its name.
    pub name: String,
    /// How many such groups there are, and workers in each.
    pub size: Groups,
    /// What each worker is. Its image is told by `artifact`.
    pub machine: Machine,
    /// What it boots.
    pub artifact: Artifact,
    /// What has to answer before a worker counts as up, and what validators try.
    pub tests: Vec<Probe>,
}

/// An image.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Artifact {
    /// The worker template that names it.
    pub name: String,
    /// What it is: `image`.
    pub kind: String,
    /// `https://…`, `ipfs://…`, or the name of an image that every host has.
    pub uri: String,
    /// SHA-256 of its content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<B256>,
}

/// What makes a new document of an old one: bytes that give way to others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Splice {
    /// Where, bytes.
    pub offset: u32,
    /// How many go.
    pub removed: u32,
    /// What comes.
    pub inserted: Vec<u8>,
}

impl Artifact {
    /// As manifests name images. `gateway` is where content of IPFS is had over HTTP: `https://ipfs.example.org`.
    #[must_use]
    pub fn image(&self, gateway: Option<&str>) -> Option<String> {
        let place = over_http(&self.uri, gateway)?;
        Some(self.sha256.map_or_else(|| place.clone(), |digest| format!("{place}@sha256:{digest:x}")))
    }
}

impl WorkerGroup {
    /// What is tried of each worker: its tests, or whether there is an ssh server.
    #[must_use]
    pub fn probes(&self) -> Vec<Probe> {
        if self.tests.is_empty() { vec![Probe::SSH] } else { self.tests.clone() }
    }

    /// The name that one of its workers calls itself by; numbers count from 1 for people.
    #[must_use]
    pub fn host_name(&self, instance: u32, worker: u32) -> String {
        format!("{}-{}-{}", self.name, instance.saturating_add(1), worker.saturating_add(1))
    }
}

impl Specification {
    /// The workers of all groups.
    #[must_use]
    pub fn workers(&self) -> u64 {
        let workers =
            |group: &WorkerGroup| u64::from(group.size.count).saturating_mul(group.size.workers.into());
        self.groups.iter().map(workers).sum()
    }

    /// The images, each once.
    #[must_use]
    pub fn artifacts(&self) -> Vec<Artifact> {
        let mut all: Vec<_> = self.groups.iter().map(|group| group.artifact.clone()).collect();
        all.sort();
        all.dedup();
        all
    }

    /// What has to be done to come from `before`, or from nothing, to this one.
    #[must_use]
    pub fn changes(&self, before: Option<&Self>) -> Vec<Change> {
        let old =
            |name: &str| before.and_then(|before| before.groups.iter().find(|group| group.name == name));
        let (tees, old_tees) = (self.tee_workers(), before.map(Self::tee_workers).unwrap_or_default());
        let is_resealed = |template: &str| {
            tees.get(template).map(|tee| &tee.seal) != old_tees.get(template).map(|tee| &tee.seal)
        };
        let mut changes = Vec::new();
        for group in &self.groups {
            let name = group.name.clone();
            match old(&name) {
                None => {
                    let machines = group.size.count.saturating_mul(group.size.workers);
                    changes.push(Change::Add { group: name, machines });
                }
                Some(old)
                    if (&old.machine, &old.artifact) != (&group.machine, &group.artifact)
                        || is_resealed(&group.artifact.name) =>
                {
                    changes.push(Change::Replace { group: name });
                }
                Some(old)
                    if old != group || tees.get(&group.artifact.name) != old_tees.get(&old.artifact.name) =>
                {
                    changes.push(Change::Keep { group: name })
                }
                Some(_) => {}
            }
        }
        let Some(before) = before else { return changes };
        let is_gone = |group: &&WorkerGroup| !self.groups.iter().any(|one| one.name == group.name);
        changes.extend(
            before.groups.iter().filter(is_gone).map(|group| Change::Remove { group: group.name.clone() }),
        );
        if changes.is_empty() && before.text != self.text {
            changes.push(Change::Settings);
        }
        changes
    }

    /// The smallest piece that makes this document of another.
    #[must_use]
    pub fn splice(&self, old: &str) -> Splice {
        let (old, new) = (old.as_bytes(), self.text.as_bytes());
        let same = |pair: &(&u8, &u8)| pair.0 == pair.1;
        let head = old.iter().zip(new).take_while(same).count();
        let (old, new) = (old.get(head..).unwrap_or_default(), new.get(head..).unwrap_or_default());
        let tail = old.iter().rev().zip(new.iter().rev()).take_while(same).count();
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        Splice {
            offset: number(head),
            removed: number(old.len().saturating_sub(tail)),
            inserted: new.get(..new.len().saturating_sub(tail)).unwrap_or_default().to_vec(),
        }
    }
}
