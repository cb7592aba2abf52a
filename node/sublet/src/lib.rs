//! The `sublet` binary's own parts: what puts the node's crates together and talks to people.
//!
//! [`cli`] parses and talks to a running node over its local API; [`node`] puts a running node together out
//! of peers (`sublet-p2p`), the chain (`sublet-chain`), the store (`sublet-store`) and what the node does by
//! itself (`sublet-engine`), by its [`config`]. [`http`] serves the local API, [`metrics`] the metrics page.
//! [`ingress`] leads the public to machines whose buyers want that. [`setup`] makes a home, [`network`] says which market it joins, [`backup`] keeps a copy of it, [`devnet`] runs a whole network on one machine.

mod alarms;
mod applications;
pub mod backend;
pub mod backup;
mod bill;
pub mod cli;
mod conditions;
pub mod config;
pub mod devnet;
pub mod doctor;
mod faucet;
pub mod http;
pub mod identity;
pub mod ingress;
pub mod integrity;
mod log;
pub mod metrics;
pub mod network;
pub mod node;
pub mod notify;
pub mod precautions;
pub mod setup;
#[cfg(feature = "aws")]
pub mod spot_host;
mod tls;
mod waiting;
