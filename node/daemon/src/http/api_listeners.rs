//! The local API's listeners: one on loopback, and one with TLS for remote clients if that is configured.

use std::{net::SocketAddr, sync::Arc};

use axum::Router;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::{ServeError, listener, visitors::Visitors};
use crate::{
    config::{ApiConfig, ApiTlsConfig},
    tls::Tls,
};

/// The API's listeners. They stay bound for the node's whole life, also while it waits for the chain.
#[derive(Clone)]
pub(crate) struct ApiListeners {
    local: Arc<TcpListener>,
    remote: Option<Remote>,
}

#[derive(Clone)]
struct Remote {
    listener: Arc<TcpListener>,
    tls: Tls,
    name: String,
    url: String,
}

/// Marks requests that came over TLS.
#[derive(Debug, Clone, Copy)]
pub(super) struct OverTls;

impl ApiListeners {
    /// Binds the ports, and reads the certificate.
    pub(crate) async fn open(config: &ApiConfig) -> Result<Self, ServeError> {
        let address = config.listen;
        let local =
            TcpListener::bind(address).await.map_err(|source| ServeError::Bind { address, source })?;
        let remote = match &config.tls {
            Some(tls) => Some(Remote::open(tls).await?),
            None => None,
        };
        Ok(Self { local: Arc::new(local), remote })
    }

    /// The address on loopback.
    pub(super) fn address(&self) -> Result<SocketAddr, ServeError> {
        let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
        self.local.local_addr().map_err(|source| ServeError::Bind { address: nowhere, source })
    }

    /// The URL for remote clients, such as `https://node.example.org:8443`.
    pub(super) fn url(&self) -> Option<String> {
        self.remote.as_ref().map(|remote| remote.url.clone())
    }

    /// Serves `local` on loopback and `remote` over TLS, until `stop`.
    pub(super) async fn serve(
        self,
        local: Router,
        remote: Router,
        visitors: Visitors,
        stop: CancellationToken,
    ) {
        let over_tls = async {
            if let Some(Remote { listener, tls, name, .. }) = self.remote {
                let visitors = visitors.known_as(&name);
                listener::serve_over(listener, Some(tls), remote, visitors, stop.clone()).await;
            }
        };
        tokio::join!(listener::serve(self.local, local, visitors.clone(), stop.clone()), over_tls);
    }
}

impl Remote {
    async fn open(config: &ApiTlsConfig) -> Result<Self, ServeError> {
        let address = config.listen;
        let listener =
            TcpListener::bind(address).await.map_err(|source| ServeError::BindTls { address, source })?;
        let port = listener.local_addr().map_or(address.port(), |address| address.port());
        let port = if port == 443 { String::new() } else { format!(":{port}") };
        Ok(Self {
            listener: Arc::new(listener),
            tls: Tls::read(&config.certificate, &config.key, &[])?,
            url: format!("https://{}{port}", config.name),
            name: config.name.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use axum::{Extension, routing::get};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
    };
    use tokio_rustls::{
        TlsConnector,
        rustls::{
            ClientConfig, RootCertStore, crypto,
            pki_types::{CertificateDer, pem::PemObject as _},
        },
    };

    use super::*;
    use crate::metrics::requests::RequestCounters;

    /// For `node.example.org`, signed by itself, until 2126: `openssl req -x509 -newkey ec …`.
    const CERTIFICATE: &str = include_str!("testdata/certificate.pem");
    const KEY: &str = include_str!("testdata/key.pem");

    async fn ask(listeners: &ApiListeners, host: &str) -> String {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(CERTIFICATE.as_bytes()).unwrap()).unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let address = listeners.remote.as_ref().unwrap().listener.local_addr().unwrap();
        let stream = TcpStream::connect(address).await.unwrap();
        let name = "node.example.org".try_into().unwrap();
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap();
        let request = format!("GET / HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        // Whoever asked to close the connection may find it closed without a farewell.
        let _ = stream.read_to_string(&mut answer).await;
        answer
    }

    #[tokio::test]
    async fn from_elsewhere_the_api_answers_over_tls_only_and_to_its_own_name() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let here = SocketAddr::from(([127, 0, 0, 1], 0));
        let tls = ApiTlsConfig {
            listen: here,
            name: "node.example.org".into(),
            certificate: file("certificate.pem", CERTIFICATE),
            key: file("key.pem", KEY),
        };
        let listeners =
            ApiListeners::open(&ApiConfig { listen: here, tls: Some(tls.clone()) }).await.unwrap();
        assert!(listeners.url().unwrap().starts_with("https://node.example.org:"), "{:?}", listeners.url());
        let stop = CancellationToken::new();
        let remote = Router::new().route("/", get(|Extension(OverTls)| async { "from elsewhere" }));
        let remote = remote.layer(Extension(OverTls));
        let visitors = Visitors::new(&[], RequestCounters::unregistered());
        tokio::spawn(listeners.clone().serve(Router::new(), remote, visitors, stop.clone()));
        let answer = ask(&listeners, "node.example.org").await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("from elsewhere"), "{answer}");
        assert!(ask(&listeners, "evil.example").await.starts_with("HTTP/1.1 421"), "DNS rebinding");
        let mut plain = TcpStream::connect(listeners.remote.as_ref().unwrap().listener.local_addr().unwrap())
            .await
            .unwrap();
        plain.write_all(b"GET / HTTP/1.1\r\nhost: node.example.org\r\n\r\n").await.unwrap();
        let mut answer = Vec::new();
        let _ = plain.read_to_end(&mut answer).await;
        assert!(!answer.starts_with(b"HTTP"), "nothing is said without TLS");
        stop.cancel();
        let wrong = ApiTlsConfig { key: tls.certificate.clone(), ..tls };
        let error = ApiListeners::open(&ApiConfig { listen: here, tls: Some(wrong) })
            .await
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("certificate.pem") && error.contains("api.tls"), "{error}");
    }
}
