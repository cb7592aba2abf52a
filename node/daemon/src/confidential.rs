//! What confidential machines need of the node's host: its images, the processor vendor's certificates, and workers' artifacts.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use async_trait::async_trait;
use sublet_adapter_hypervisor::{HypervisorSection, fetch_artifact};
use sublet_attestation::Images;
use sublet_market::manifest::is_own;
use sublet_trust::confidential::{ConfidentialSettings, Outside};

use crate::{
    backend::{DEVELOPMENT_CHAIN_ID, default_images},
    config::Config,
    error::NodeError,
};

/// A buyer waits for its provider only a little longer.
const FETCH_LIMIT: Duration = Duration::from_secs(15);
/// A server that trickles must not hold a worker up for ever.
const DOWNLOAD_LIMIT: Duration = Duration::from_secs(3_600);
/// A certificate chain has about 5 KiB.
const MAX_FETCHED_BYTES: usize = 16_384;

struct Host {
    images_dir: PathBuf,
    key_service: String,
    hypervisor: Option<HypervisorSection>,
}

/// The service's settings. Emulation is refused wherever money may be real.
pub(crate) fn settings(
    config: &Config,
    chain_id: u64,
    outside: Arc<dyn Outside>,
) -> Result<ConfidentialSettings, NodeError> {
    let section = &config.confidential;
    let hypervisor = config.hypervisor();
    if chain_id != DEVELOPMENT_CHAIN_ID {
        if section.trust_emulated {
            return Err(NodeError::Emulated { key: "confidential.trust_emulated", chain_id });
        }
        if hypervisor.is_some_and(|host| host.confidential.is_emulated()) {
            return Err(NodeError::Emulated { key: "provider.hypervisor.confidential", chain_id });
        }
    }
    Ok(ConfidentialSettings { trust: section.trust(), hold_keys: section.hold_keys, outside })
}

pub(crate) fn outside(config: &Config) -> Arc<dyn Outside> {
    let section = &config.confidential;
    let hypervisor = config.hypervisor();
    let images_dir = section.images_dir.as_ref().or(hypervisor.map(|host| &host.images_dir));
    Arc::new(Host {
        hypervisor: hypervisor.cloned(),
        images_dir: images_dir.cloned().unwrap_or_else(default_images),
        key_service: section.key_service.trim_end_matches('/').to_owned(),
    })
}

#[async_trait]
impl Outside for Host {
    async fn measure(&self, image: &str) -> io::Result<Images> {
        let dir = self.images_dir.join(image);
        if is_own(image) || !dir.is_dir() {
            return Err(io::Error::other(format!(
                "{} has no such image, and no provider's word can replace it: run `sublet image build {image}`, or set \
                 confidential.images_dir",
                self.images_dir.display()
            )));
        }
        let measured = tokio::task::spawn_blocking(move || sublet_adapter_hypervisor::measure(&dir)).await;
        measured.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    async fn download(&self, url: &str, max_bytes: u64) -> io::Result<tokio::fs::File> {
        let host = self.hypervisor.as_ref().ok_or_else(|| io::Error::other("this host runs no QEMU"))?;
        let file = fetch_artifact(host, url, max_bytes);
        tokio::time::timeout(DOWNLOAD_LIMIT, file)
            .await
            .map_err(|_| io::Error::other("its download takes more than an hour"))?
            .map_err(io::Error::other)
    }

    async fn fetch(&self, path: &str) -> io::Result<Vec<u8>> {
        let url = format!("{}{path}", self.key_service);
        let failed = |error: reqwest::Error| {
            io::Error::other(format!("{}: {}", self.key_service, error.without_url()))
        };
        let client =
            reqwest::Client::builder().timeout(FETCH_LIMIT).user_agent("sublet").build().map_err(failed)?;
        let mut response =
            client.get(url).send().await.and_then(reqwest::Response::error_for_status).map_err(failed)?;
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > MAX_FETCHED_BYTES {
                return Err(io::Error::other(format!(
                    "{} sent more than {MAX_FETCHED_BYTES} bytes",
                    self.key_service
                )));
            }
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use axum::{Router, routing::get};

    use super::*;

    #[test]
    fn the_test_root_is_refused_outside_a_development_chain() {
        let text = "[chain]\nrpc_url = \"http://127.0.0.1:1\"\n[confidential]\ntrust_emulated = true\n";
        let config = Config::parse(Path::new("node.toml"), text).unwrap();
        assert!(settings(&config, DEVELOPMENT_CHAIN_ID, outside(&config)).unwrap().trust.emulated);
        let refusal = settings(&config, 8453, outside(&config)).err().unwrap().to_string();
        assert!(refusal.contains("confidential.trust_emulated") && refusal.contains("8453"), "{refusal}");
    }

    #[tokio::test]
    async fn a_key_service_is_read_within_bounds() {
        let fake_service = Router::new()
            .route("/crl", get(async || "list"))
            .route("/flood", get(async || vec![0; MAX_FETCHED_BYTES + 1]));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let key_service = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async { axum::serve(listener, fake_service).await });
        let host = Host { images_dir: PathBuf::new(), key_service, hypervisor: None };
        assert_eq!(host.fetch("/crl").await.unwrap(), b"list");
        assert!(host.fetch("/flood").await.unwrap_err().to_string().contains("more than"));
        assert!(host.fetch("/none").await.unwrap_err().to_string().contains("404"));
    }
}
