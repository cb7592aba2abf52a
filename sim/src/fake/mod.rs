//! Stand-ins for everything outside a node.

pub(crate) mod backend;
mod call;
pub(crate) mod chain;
pub(crate) mod disk;
pub(crate) mod enclave;
pub(crate) mod evm;
mod function;
mod guest;
pub(crate) mod job;
mod job_session;
pub(crate) mod machines;
mod migration;
pub(crate) mod network;
pub(crate) mod restic;
pub(crate) mod rpc;
mod sandbox_session;
pub(crate) mod sandboxes;
pub(crate) mod ssh;
mod volume;
pub(crate) mod workload;
