//! TLS to a remote server, with a client certificate and a pinned server certificate.
//!
//! A server's self-signed certificate names only its host name and loopback, and a cluster's members share one. So the pinned
//! certificate is accepted under any name. If the file holds a certificate authority instead, the usual checks apply.

use std::{fmt::Display, path::Path, sync::Arc};

use sublet_adapter::AdapterError;
use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
};

/// Reads the PEM files `client` (certificate and key) and `server`.
pub(crate) fn config(client: &Path, server: &Path) -> Result<ClientConfig, AdapterError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let pinned = certificates(server)?;
    let mut roots = RootCertStore::empty();
    for certificate in &pinned {
        roots.add(certificate.clone()).map_err(|error| unusable(server, error))?;
    }
    let standard = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone())
        .build()
        .map_err(|error| unusable(server, error))?;
    let chain = certificates(client)?;
    let key = PrivateKeyDer::from_pem_file(client)
        .map_err(|error| unusable(client, format!("it has no private key ({error})")))?;
    ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| unusable(client, error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Pinned { pinned, standard }))
        .with_client_auth_cert(chain, key)
        .map_err(|error| unusable(client, error))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, AdapterError> {
    let all: Vec<_> = CertificateDer::pem_file_iter(file)
        .and_then(Iterator::collect)
        .map_err(|error| unusable(file, error))?;
    if all.is_empty() { Err(unusable(file, "it has no PEM certificate")) } else { Ok(all) }
}

fn unusable(file: &Path, reason: impl Display) -> AdapterError {
    AdapterError::configuration(
        format!("{} cannot be used: {reason}", file.display()),
        "see docs/providing/incus.md for how to make the certificates",
    )
}

#[derive(Debug)]
struct Pinned {
    pinned: Vec<CertificateDer<'static>>,
    /// Verifies all other certificates, and always that the server holds its certificate's key.
    standard: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.pinned.iter().any(|pinned| pinned.as_ref() == certificate.as_ref()) {
            return Ok(ServerCertVerified::assertion());
        }
        self.standard.verify_server_cert(certificate, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}
