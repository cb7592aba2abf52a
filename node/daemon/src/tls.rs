//! A certificate of the operator's, read again when it was renewed.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio_rustls::rustls::{
    self, ConfigBuilder, ServerConfig, crypto,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    server::WantsServerCert,
};

/// Certificates are renewed weeks before they end.
const READ_EVERY: Duration = Duration::from_secs(3_600);

/// The certificate or its key cannot be used: which file, and why.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}; PEM is expected", .file.display())]
pub struct TlsError {
    file: PathBuf,
    problem: String,
}

/// A certificate and the files that it came from.
#[derive(Clone)]
pub(crate) struct Tls {
    certificate: PathBuf,
    key: PathBuf,
    /// What it offers by ALPN.
    protocols: &'static [&'static [u8]],
    config: Arc<ServerConfig>,
    read: Instant,
}

impl Tls {
    pub(crate) fn read(
        certificate: &Path,
        key: &Path,
        protocols: &'static [&'static [u8]],
    ) -> Result<Self, TlsError> {
        let config = load(certificate, key, protocols)?;
        Ok(Self { certificate: certificate.into(), key: key.into(), protocols, config, read: Instant::now() })
    }

    /// The current certificate.
    pub(crate) fn config(&mut self) -> Arc<ServerConfig> {
        if self.read.elapsed() >= READ_EVERY {
            self.read = Instant::now();
            match load(&self.certificate, &self.key, self.protocols) {
                Ok(config) => self.config = config,
                Err(error) => {
                    tracing::warn!(%error, "cannot read a renewed certificate: the old one goes on")
                }
            }
        }
        Arc::clone(&self.config)
    }
}

/// The settings of all of the node's TLS servers.
pub(crate) fn builder() -> Result<ConfigBuilder<ServerConfig, WantsServerCert>, rustls::Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(crypto::aws_lc_rs::default_provider()));
    Ok(builder.with_safe_default_protocol_versions()?.with_no_client_auth())
}

fn load(certificate: &Path, key: &Path, protocols: &[&[u8]]) -> Result<Arc<ServerConfig>, TlsError> {
    let wrong = |file: &Path, error: &dyn std::fmt::Display| TlsError {
        file: file.into(),
        problem: error.to_string(),
    };
    let chain = CertificateDer::pem_file_iter(certificate).map_err(|error| wrong(certificate, &error))?;
    let chain: Vec<_> = chain.collect::<Result<_, _>>().map_err(|error| wrong(certificate, &error))?;
    let private = PrivateKeyDer::from_pem_file(key).map_err(|error| wrong(key, &error))?;
    let mut config = builder()
        .and_then(|config| config.with_single_cert(chain, private))
        .map_err(|error| wrong(certificate, &error))?;
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Arc::new(config))
}
