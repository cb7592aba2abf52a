//! Verifiable credentials: those that this node issues and holds, and those that it requires of others.

pub mod error;
mod held;
mod issuers;
mod of_hosts;
mod of_providers;
mod selling;

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_core::Core;
use sublet_identity::Requirements;

pub use self::{
    held::{NewCredential, check_status},
    issuers::{Documents, Issuers},
    of_hosts::HostCredentials,
};

/// The credentials service.
pub struct Credentials {
    core: Arc<Core>,
    issuers: Issuers,
    disclosed: Vec<String>,
    required: Requirements,
    presented: selling::Presented,
    /// The hash of the credential that this node has joined an application with, or zero.
    certificate: parking_lot::Mutex<B256>,
    /// Held while a place in the status list is assigned or revoked.
    issuing: tokio::sync::Mutex<()>,
}

impl Credentials {
    /// `disclosed` names the claims that providers may see. `required` is what buyers' credentials must say.
    pub fn new(core: Arc<Core>, issuers: Issuers, disclosed: Vec<String>, required: Requirements) -> Self {
        Self {
            core,
            issuers,
            disclosed,
            required,
            presented: Default::default(),
            certificate: Default::default(),
            issuing: Default::default(),
        }
    }
}
