//! Capabilities that concern what a host offers.

use async_trait::async_trait;

use crate::{AdapterError, Finding, Ware};

/// Generates offers that the operator does not post.
#[async_trait]
pub trait Catalog: Sync {
    /// The offers, with current prices and quantities. Called every few seconds.
    ///
    /// # Errors
    /// The backend cannot tell. Earlier offers stay as they are.
    async fn wares(&self) -> Result<Vec<Ware>, AdapterError>;
}

/// Has images that can change under the same name.
#[async_trait]
pub trait ImageRevisions: Sync {
    /// A text that changes whenever this image may boot differently. The node then repeats its trial boot.
    ///
    /// # Errors
    /// There is no such image, or the backend cannot be queried.
    async fn image_revision(&self, image: &str) -> Result<String, AdapterError>;
}

/// Checks the host's prerequisites one by one.
#[async_trait]
pub trait Diagnostics: Sync {
    /// Each prerequisite, and whether it is met. Takes no lock, so a node may use the backend meanwhile.
    async fn examine(&self) -> Vec<Finding>;
}
