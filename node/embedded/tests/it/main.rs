//! The embedded chain without peers: its copies, its JSON-RPC, its file, and anvil as the reference for its results.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "these are tests")]

#[cfg(target_os = "linux")]
mod anvil;
mod copies;
#[cfg(target_os = "linux")]
mod development;
mod durability;
mod members;
mod rpc;
mod support;
