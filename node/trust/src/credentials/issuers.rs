//! The keys of issuers that are named by a web address.

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_identity::{Did, WebDid, WebKeys, web_issuers};
use tokio::time::Instant;

use super::error::CredentialError;

/// A key that its issuer has removed counts for at most so long.
const KEPT_FOR: Duration = Duration::from_secs(300);
/// A server that has failed is not asked again for so long, however many peers name it.
const FAILURE_KEPT_FOR: Duration = Duration::from_secs(10);

/// Fetches DID documents.
#[async_trait]
pub trait Documents: Send + Sync {
    /// The bytes at an HTTPS address, or why there are none.
    async fn fetch(&self, url: &str) -> io::Result<Vec<u8>>;
}

type Fetched = Result<Vec<u8>, Arc<io::Error>>;

/// Resolves `did:web` issuers, and remembers their documents for a while.
pub struct Issuers {
    documents: Box<dyn Documents>,
    kept: Mutex<HashMap<WebDid, (Instant, Fetched)>>,
}

impl Issuers {
    /// With nothing remembered.
    #[must_use]
    pub fn new(documents: Box<dyn Documents>) -> Self {
        Self { documents, kept: Mutex::default() }
    }

    /// The keys that a credential or presentation needs. Only issuers in `trusted` are asked, or any if it is empty, which is
    /// for what the node's owner supplies.
    ///
    /// # Errors
    /// Which document cannot be had, and why.
    pub async fn keys_for(&self, text: &str, trusted: &[Did]) -> Result<WebKeys, CredentialError> {
        let mut keys = WebKeys::default();
        for issuer in web_issuers(text) {
            if trusted.is_empty() || trusted.contains(&issuer.did()) {
                let failed = |error| CredentialError::IssuerKeys { issuer: issuer.clone(), error };
                let document = self.document(&issuer).await.map_err(failed)?;
                keys.add(&issuer, &document).map_err(CredentialError::IssuerDocument)?;
            }
        }
        Ok(keys)
    }

    async fn document(&self, issuer: &WebDid) -> Fetched {
        let kept = || self.kept.lock();
        kept().retain(|_, (at, fetched)| {
            at.elapsed() < if fetched.is_ok() { KEPT_FOR } else { FAILURE_KEPT_FOR }
        });
        if let Some((_, fetched)) = kept().get(issuer) {
            return fetched.clone();
        }
        let fetched = self.documents.fetch(&issuer.url()).await.map_err(Arc::new);
        kept().insert(issuer.clone(), (Instant::now(), fetched.clone()));
        fetched
    }
}
