//! Functions of this node, and their machines.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_market::function::Invocations;

use crate::row;

/// A web server that runs on as many machines as its requests need.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Function {
    /// Also the name of its deployment and its address.
    pub name: String,
    /// Changes each time that it is deployed, and names its bundle.
    pub revision: B256,
    /// Whether it was deployed with a bundle.
    pub has_bundle: bool,
    /// What its owner has set.
    pub settings: FunctionSettings,
    /// Why a machine was given up, until it has the machines that it needs.
    pub failure: Option<String>,
    /// The last output of that machine.
    pub log: Vec<String>,
    /// Of all its machines so far.
    pub invocations: Invocations,
    /// Requests that its gateway has turned away.
    pub rejected: u64,
}

/// What a function runs, and how it scales. Times are seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionSettings {
    /// The container image. Without one, the command runs in the machine itself.
    pub image: Option<String>,
    /// Replaces the image's command, unless it is empty.
    pub command: Vec<String>,
    /// As `NAME=VALUE`.
    pub environment: Vec<String>,
    /// Where it listens.
    pub port: u16,
    /// Requests at a time in one machine.
    pub concurrency: u32,
    /// How long a machine stays after it was last needed.
    pub idle: u32,
    /// How long a request waits for a machine.
    pub hold: u32,
    /// From the first login to a machine until its server must answer.
    pub start_timeout: u32,
}

/// One machine of a function. Its archived record keeps its invocations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionReplica {
    /// Its lease.
    pub lease: B256,
    /// The function's name.
    pub function: String,
    /// Where its server listens.
    pub port: u16,
    /// How far it is.
    pub phase: ReplicaPhase,
    /// The revision with which it was last ready.
    pub revision: Option<B256>,
    /// Over its whole lease.
    pub invocations: Invocations,
    /// The gateway's epoch and counters that `invocations` includes.
    pub counted: (u64, Invocations),
}

/// How far a machine of a function is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicaPhase {
    /// Its server does not answer yet. The gateway does not know it.
    #[default]
    Starting,
    /// It takes requests.
    Ready,
    /// Since this chain time it only finishes its requests, before an update or its end.
    Draining(u64),
}

row!(Function, "functions", |row| row.name.as_bytes().to_vec());
row!(FunctionReplica, "function_replicas", |row| row.lease.to_vec());
