//! Everything that the command line does without the node's API: it uses the home, the keys, the chain or a backend directly.
//!
//! That covers commands that set a node up, start or diagnose it, reports read from the chain, and the fallbacks that let users
//! reach their money and leases while no node runs. Under a context, reports read the chain through that context's node.

pub(crate) mod aws;
mod background;
pub mod backup;
pub(crate) mod bill;
pub(crate) mod chain;
pub(crate) mod console_log;
pub(crate) mod credentials;
pub(crate) mod devnet;
pub(crate) mod doctor;
pub(crate) mod error_code;
pub(crate) mod faucet;
pub(crate) mod history;
pub(crate) mod home;
pub(crate) mod host;
pub(crate) mod image;
pub(crate) mod incus;
pub(crate) mod infra;
pub(crate) mod init;
mod join;
pub(crate) mod keyfile;
pub(crate) mod keystore;
pub(crate) mod machines;
pub(crate) mod market;
pub(crate) mod native;
pub(crate) mod network;
pub mod network_file;
mod network_source;
mod network_update;
pub(crate) mod node;
mod node_rpc;
pub(crate) mod notify;
pub(crate) mod provide;
mod public_faucet;
pub(crate) mod reach;
mod reader;
pub(crate) mod rented;
mod restart;
mod sender;
#[cfg(target_os = "linux")]
mod service;
pub mod setup;
pub(crate) mod stored_leases;
pub(crate) mod unlock;
pub(crate) mod up;
mod usage_verifier;
pub(crate) mod voucher_code;
pub(crate) mod weights;

pub use sublet_adapter_hypervisor::starts_machine;
pub(crate) use sublet_adapter_hypervisor::{KEEPER_COMMAND, keep_machine};
pub(crate) use sublet_embedded::check_name;

#[cfg(target_os = "linux")]
pub use self::devnet::how_to_play;
pub use self::reader::adopt_token;
pub(crate) use self::{
    reader::adopt_token_of, sender::Sender, stored_leases::StoredLeases, usage_verifier::UsageVerifier,
};
