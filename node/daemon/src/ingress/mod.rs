//! HTTP ingress: a provider's public web server, which leads each request to the machine whose name it asks for.
//!
//! Names are published by buyers and known to the engine; here requests are taken in, over TLS where the operator has a
//! certificate, and passed on by `proxy`. Everybody may come, so everything is bounded: connections, those of one address,
//! and the time for a request's head.

mod proxy;

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use sublet_base::reach::customer;
use sublet_engine::provider::Provider;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;

use self::proxy::Proxy;
use crate::{
    config::{HttpIngressConfig, ProviderConfig},
    tls::{Tls, TlsError},
};

/// Connections at a time.
const MOST_CONNECTIONS: usize = 1_024;
/// Of those, of one customer.
const MOST_FROM_ONE: usize = 64;
/// From the connection, or the last answer, to the end of a request's head, and for the handshake of TLS.
const HEAD_LIMIT: Duration = Duration::from_secs(30);
/// Without descriptors, accepting fails at once, again and again.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// Takes the port for requests and reads the certificate, where a provider offers ingress by name; and makes sure that
/// machines' public ports can be opened at all.
///
/// # Errors
/// See [`IngressError`].
pub(crate) async fn open(provider: Option<&ProviderConfig>) -> Result<Option<HttpIngress>, IngressError> {
    let Some(ingress) = provider.and_then(|provider| provider.ingress.as_ref()) else { return Ok(None) };
    let address = SocketAddr::from((ingress.listen, 0));
    TcpListener::bind(address).await.map_err(|source| IngressError::Listen { address, source })?;
    match &ingress.http {
        Some(http) => HttpIngress::bind(http).await.map(Some),
        None => Ok(None),
    }
}

/// What keeps the ingress from starting.
#[derive(Debug, thiserror::Error)]
pub enum IngressError {
    /// The port is taken, or not for this user.
    #[error(
        "HTTP ingress cannot listen on {address}: {source}; choose another port in provider.ingress.http.listen, or \
         allow the node to open it (AmbientCapabilities=CAP_NET_BIND_SERVICE in its systemd unit)"
    )]
    Bind {
        /// Where.
        address: SocketAddr,
        /// What the system said.
        source: std::io::Error,
    },
    /// No address of this host.
    #[error(
        "public ports cannot be opened at {address}: {source}; set provider.ingress.listen to an address of this host"
    )]
    Listen {
        /// Where.
        address: SocketAddr,
        /// What the system said.
        source: std::io::Error,
    },
    /// The certificate or its key.
    #[error("provider.ingress.http.certificate and .key cannot be used: {0}")]
    Tls(#[from] TlsError),
}

/// The web server, before it serves.
pub(crate) struct HttpIngress {
    listener: TcpListener,
    tls: Option<Tls>,
    domain: String,
}

impl HttpIngress {
    async fn bind(config: &HttpIngressConfig) -> Result<Self, IngressError> {
        let tls = config.certificate.as_deref().zip(config.key.as_deref());
        let tls = tls.map(|(certificate, key)| Tls::read(certificate, key)).transpose()?;
        let address = config.listen;
        let listener =
            TcpListener::bind(address).await.map_err(|source| IngressError::Bind { address, source })?;
        Ok(Self { listener, tls, domain: config.domain.to_ascii_lowercase() })
    }

    /// Serves the machines of `provider` until `stop`.
    pub(crate) async fn serve(self, provider: Arc<Provider>, stop: CancellationToken) {
        let Self { listener, mut tls, domain } = self;
        let scheme = if tls.is_some() { "https" } else { "http" };
        let (room, mut visits) = (Arc::new(Room::default()), JoinSet::new());
        loop {
            let accepted = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(_) = visits.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            let Ok((stream, from)) = accepted else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            // Who finds no place is closed at once.
            let Some(place) = room.enter(customer(from.ip())) else { continue };
            let acceptor = tls.as_mut().map(Tls::acceptor);
            let (provider, domain) = (Arc::clone(&provider), domain.clone());
            let proxy = Arc::new(Proxy { provider, domain, scheme, from: from.ip() });
            visits.spawn(async move {
                let _place = place;
                match acceptor {
                    None => talk(stream, proxy).await,
                    Some(acceptor) => {
                        if let Ok(Ok(stream)) =
                            tokio::time::timeout(HEAD_LIMIT, acceptor.accept(stream)).await
                        {
                            talk(stream, proxy).await;
                        }
                    }
                }
            });
        }
    }
}

/// Answers the requests of one connection. How it ended is of no interest: whoever is at the other end knows.
async fn talk(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, proxy: Arc<Proxy>) {
    let service = service_fn(move |request: Request<Incoming>| {
        let proxy = Arc::clone(&proxy);
        async move { Ok::<_, std::convert::Infallible>(proxy.pass_on(request).await) }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_LIMIT);
    let _ = http.serve_connection(TokioIo::new(stream), service).with_upgrades().await;
}

/// Who is connected, by customer.
#[derive(Default)]
struct Room(Mutex<HashMap<IpAddr, usize>>);

/// A connection's place, free again when this is dropped.
struct Place(Arc<Room>, IpAddr);

impl Room {
    fn enter(self: &Arc<Self>, source: IpAddr) -> Option<Place> {
        let mut all = self.0.lock();
        let from_there = all.get(&source).copied().unwrap_or_default();
        if from_there >= MOST_FROM_ONE || all.values().sum::<usize>() >= MOST_CONNECTIONS {
            return None;
        }
        all.insert(source, from_there + 1);
        Some(Place(Arc::clone(self), source))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        if let Some(count) = all.get_mut(&self.1) {
            *count -= 1;
            if *count == 0 {
                all.remove(&self.1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_takes_its_part_of_the_places_and_gives_them_back() {
        let room = Arc::new(Room::default());
        let source = |last: u8| IpAddr::from([192, 0, 2, last]);
        let crowd: Vec<Place> = (0..MOST_FROM_ONE * 2).filter_map(|_| room.enter(source(1))).collect();
        assert_eq!(crowd.len(), MOST_FROM_ONE);
        let other = room.enter(source(2)).unwrap();
        drop(crowd);
        assert!(room.enter(source(1)).is_some());
        drop(other);
        assert!(room.0.lock().is_empty());
    }
}
