//! A certificate of the operator's, read again when it was renewed.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig, crypto,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    },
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
    acceptor: TlsAcceptor,
    read: Instant,
}

impl Tls {
    pub(crate) fn read(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let acceptor = load(certificate, key)?;
        Ok(Self { certificate: certificate.into(), key: key.into(), acceptor, read: Instant::now() })
    }

    /// What takes connections in now.
    pub(crate) fn acceptor(&mut self) -> TlsAcceptor {
        if self.read.elapsed() >= READ_EVERY {
            self.read = Instant::now();
            match load(&self.certificate, &self.key) {
                Ok(acceptor) => self.acceptor = acceptor,
                Err(error) => {
                    tracing::warn!(%error, "cannot read a renewed certificate: the old one goes on")
                }
            }
        }
        self.acceptor.clone()
    }
}

fn load(certificate: &Path, key: &Path) -> Result<TlsAcceptor, TlsError> {
    let wrong = |file: &Path, error: &dyn std::fmt::Display| TlsError {
        file: file.into(),
        problem: error.to_string(),
    };
    let chain = CertificateDer::pem_file_iter(certificate).map_err(|error| wrong(certificate, &error))?;
    let chain: Vec<_> = chain.collect::<Result<_, _>>().map_err(|error| wrong(certificate, &error))?;
    let private = PrivateKeyDer::from_pem_file(key).map_err(|error| wrong(key, &error))?;
    let config = ServerConfig::builder_with_provider(Arc::new(crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain, private))
        .map_err(|error| wrong(certificate, &error))?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}
