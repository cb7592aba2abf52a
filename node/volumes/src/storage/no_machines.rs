//! [`NoMachines`].

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{
    AdapterError, Connection, Instance, LeaseOrder,
    backend::{Backend, Capabilities},
};
use sublet_market::{Manifest, Resources, Spec};

/// The backend of a provider that sells only storage.
pub struct NoMachines;

fn refusal() -> AdapterError {
    AdapterError::permanent("this provider sells only storage", "rent the machine from another one")
}

#[async_trait]
impl Backend for NoMachines {
    fn kind(&self) -> &'static str {
        "storage"
    }

    fn facts(&self, _: Option<&Resources>) -> Vec<String> {
        Vec::new()
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities::default()
    }

    async fn check(&self) -> Result<(), AdapterError> {
        Ok(())
    }

    async fn capacity(&self) -> Result<Resources, AdapterError> {
        Ok(Resources::default())
    }

    async fn validate(&self, _: &Spec, _: &Manifest) -> Result<(), AdapterError> {
        Err(refusal())
    }

    async fn provision(&self, _: &LeaseOrder) -> Result<Instance, AdapterError> {
        Err(refusal())
    }

    async fn resume(&self, _: B256) -> Result<Instance, AdapterError> {
        Err(refusal())
    }

    async fn describe(&self, _: B256) -> Result<Option<Instance>, AdapterError> {
        Ok(None)
    }

    async fn list(&self) -> Result<Vec<Instance>, AdapterError> {
        Ok(Vec::new())
    }

    async fn logs(&self, _: B256, _: usize) -> Result<Vec<String>, AdapterError> {
        Err(refusal())
    }

    async fn connect(&self, _: B256, _: u16) -> Result<Connection, AdapterError> {
        Err(refusal())
    }

    async fn stop(&self, _: B256) -> Result<(), AdapterError> {
        Ok(())
    }

    async fn deprovision(&self, _: B256) -> Result<(), AdapterError> {
        Ok(())
    }
}
