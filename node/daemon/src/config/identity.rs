//! `[identity]`

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_adapter_hypervisor::{Subnet, fetch_document};
use sublet_identity::MAX_DOCUMENT_BYTES;
use sublet_trust::credentials::{Documents, Issuers};

/// Where the documents of `did:web` issuers may be fetched from.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IdentityConfig {
    /// Private networks from which the keys of `did:web` issuers may be fetched. Without an entry, only public
    /// addresses are contacted. See `docs/trust/credentials.md`.
    #[serde(default)]
    #[schemars(with = "Vec<String>", extend("format" = "IPv4 network"))]
    pub allowed_networks: Vec<Subnet>,
}

impl IdentityConfig {
    /// The resolver for the keys of `did:web` issuers.
    pub fn issuers(&self) -> Issuers {
        Issuers::new(Box::new(self.clone()))
    }
}

#[async_trait]
impl Documents for IdentityConfig {
    async fn fetch(&self, url: &str) -> std::io::Result<Vec<u8>> {
        fetch_document(url, &self.allowed_networks, MAX_DOCUMENT_BYTES).await.map_err(std::io::Error::other)
    }
}
