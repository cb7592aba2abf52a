//! One request to a machine, and its answer (RFC 9110, section 7.6).

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use axum::{body::Body, response::IntoResponse as _};
use hyper::{
    HeaderMap, Request, Response, StatusCode, Uri, Version,
    body::Incoming,
    client::conn::http1::{self, SendRequest},
    header::{self, HeaderName, HeaderValue},
};
use hyper_util::rt::TokioIo;
use sublet_adapter::Connection;
use sublet_base::reach::customer;
use sublet_market::{TunnelRefusal, route};
use sublet_network::routes::{Invocation, Rejection, Routes, Site};
use tokio::io::copy_bidirectional;

use super::{
    forwarding,
    pool::{Destination, Pool},
    room::{Place, Room},
};

/// What concerns one connection alone, beside what `Connection` names.
static HOP_BY_HOP: [HeaderName; 5] = [
    header::CONNECTION,
    header::PROXY_AUTHENTICATE,
    header::PROXY_AUTHORIZATION,
    header::TE,
    header::TRAILER,
];

/// Where requests of one connection go.
pub(super) struct Proxy {
    routes: Arc<Routes>,
    scheme: &'static str,
    from: IpAddr,
    requests: Arc<Room>,
    pool: Arc<Pool>,
    /// Set by each request, which holds a reference to it until its answer is complete.
    activity: Arc<AtomicBool>,
}

/// The head of an answer, and the connection that its body comes by.
struct Exchange {
    /// Where the connection leads, if that is certain.
    destination: Option<Destination>,
    sender: SendRequest<Incoming>,
    response: Response<Incoming>,
}

impl Proxy {
    pub(super) fn new(
        routes: Arc<Routes>,
        scheme: &'static str,
        from: IpAddr,
        requests: Arc<Room>,
        pool: Arc<Pool>,
    ) -> Arc<Self> {
        Arc::new(Self { routes, scheme, from, requests, pool, activity: Arc::default() })
    }

    /// Whether a request was under way at any time since the last call.
    pub(super) fn was_busy(&self) -> bool {
        let is_busy = Arc::strong_count(&self.activity) > 1;
        self.activity.swap(is_busy, Ordering::Relaxed) || is_busy
    }

    /// The answer of the machine whose name is asked for, or why there is none.
    pub(super) async fn pass_on(&self, mut request: Request<Incoming>) -> Response<Body> {
        let activity = Arc::clone(&self.activity);
        activity.store(true, Ordering::Relaxed);
        let Some(place) = self.requests.enter(customer(self.from)) else {
            return plain(StatusCode::TOO_MANY_REQUESTS, "too many requests are under way");
        };
        let asked = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
        let name = canonical(request.uri().host().or(asked).unwrap_or_default());
        let visitor = hyper::upgrade::on(&mut request);
        self.prepare(&mut request, &name);
        let mut invocation = match self.routes.invoke(&name) {
            Ok(invocation) => invocation,
            Err(rejection) => return rejected(rejection),
        };
        let Exchange { destination, sender, mut response } =
            match self.send(&name, invocation.as_mut(), request).await {
                Ok(exchange) => exchange,
                Err(failure) => return failure,
            };
        invocation.iter_mut().for_each(Invocation::answered);
        let under_way = (activity, place, invocation);
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            let machine = hyper::upgrade::on(&mut response);
            tokio::spawn(async move {
                let _held = under_way;
                let Ok((visitor, machine)) = tokio::try_join!(visitor, machine) else { return };
                let _ = copy_bidirectional(&mut TokioIo::new(visitor), &mut TokioIo::new(machine)).await;
            });
        } else {
            strip(response.headers_mut());
            tokio::spawn(keep(Arc::clone(&self.pool), destination, sender, under_way));
        }
        response.map(Body::new)
    }

    /// Uses an idle connection if there is one. The error is the answer for the visitor.
    async fn send(
        &self,
        name: &str,
        mut invocation: Option<&mut Invocation>,
        mut request: Request<Incoming>,
    ) -> Result<Exchange, Response<Body>> {
        let silent = |error: hyper::Error| {
            tracing::debug!(%error, name, "a machine's web server does not answer");
            plain(StatusCode::BAD_GATEWAY, "no web server of the machine answers on this port")
        };
        let (stream, destination): (Connection, _) = loop {
            let destination = match &mut invocation {
                Some(invocation) => invocation.assign().await.map_err(rejected)?,
                None => self.routes.destination(name).ok_or_else(|| refused(TunnelRefusal::Closed))?,
            };
            while let Some(mut sender) = self.pool.take(destination) {
                match sender.try_send_request(request).await {
                    Ok(response) => return Ok(Exchange { destination: Some(destination), sender, response }),
                    Err(mut error) => {
                        request = error.take_message().ok_or_else(|| silent(error.into_error()))?
                    }
                }
            }
            let Some(invocation) = &invocation else {
                let stream = self.routes.connect(name, Site::Http).await.map_err(refused)?;
                // The name may have moved meanwhile.
                break (stream, self.routes.destination(name).filter(|now| *now == destination));
            };
            // Nothing was sent yet, so after a failure another replica may get the request.
            if let Ok(stream) = self.routes.connect_replica(invocation, destination.0).await {
                break (stream, Some(destination));
            }
            if !self.routes.serves(invocation) {
                return Err(refused(TunnelRefusal::Closed));
            }
        };
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(silent)?;
        tokio::spawn(connection.with_upgrades());
        // Otherwise the connection's first signal of readiness could come after the request, and pass for the answer's end.
        sender.ready().await.map_err(silent)?;
        let response = sender.send_request(request).await.map_err(silent)?;
        Ok(Exchange { destination, sender, response })
    }

    /// The request as the machine is to see it.
    fn prepare(&self, request: &mut Request<Incoming>, name: &str) {
        if let Some(host) = request.uri().authority().and_then(|it| HeaderValue::from_str(it.as_str()).ok()) {
            request.headers_mut().insert(header::HOST, host);
        }
        let path = request.uri().path_and_query().cloned();
        *request.uri_mut() = path.map_or_else(|| Uri::from_static("/"), Uri::from);
        *request.version_mut() = Version::HTTP_11;
        let headers = request.headers_mut();
        let upgrade = headers.get(header::UPGRADE).cloned();
        strip(headers);
        join_cookies(headers);
        if let Some(upgrade) = upgrade {
            headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
            headers.insert(header::UPGRADE, upgrade);
        }
        forwarding::replace(headers, self.from, self.scheme, name);
    }
}

/// Counts a request as under way until its answer is complete, and then offers its connection to the next one.
async fn keep(
    pool: Arc<Pool>,
    destination: Option<Destination>,
    mut sender: SendRequest<Incoming>,
    _under_way: (Arc<AtomicBool>, Place, Option<Invocation>),
) {
    if let (Ok(()), Some(destination)) = (sender.ready().await, destination) {
        pool.put(destination, sender);
    }
}

/// Removes what concerns one connection alone.
fn strip(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(header::CONNECTION)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|names| names.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in named.iter().chain(&HOP_BY_HOP).chain([&header::UPGRADE]) {
        headers.remove(name);
    }
}

/// HTTP/2 may send each cookie apart, and HTTP/1.1 has them in one line (RFC 9113, section 8.2.3).
fn join_cookies(headers: &mut HeaderMap) {
    let all: Vec<&[u8]> = headers.get_all(header::COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if let (2.., Ok(joined)) = (all.len(), HeaderValue::from_bytes(&all.join(&b"; "[..]))) {
        headers.insert(header::COOKIE, joined);
    }
}

/// `web1.example.org` of `Web1.example.org.:443`.
fn canonical(host: &str) -> String {
    route::canonical(host.split_once(':').map_or(host, |(host, _)| host))
}

fn refused(refusal: TunnelRefusal) -> Response<Body> {
    match refusal {
        TunnelRefusal::Busy => plain(StatusCode::SERVICE_UNAVAILABLE, "the machine has too many clients"),
        TunnelRefusal::NoAnswer => plain(StatusCode::BAD_GATEWAY, "the machine does not answer on this port"),
        _ => plain(StatusCode::NOT_FOUND, "no machine is published under this name"),
    }
}

fn rejected(rejection: Rejection) -> Response<Body> {
    ([(header::RETRY_AFTER, "10")], plain(StatusCode::SERVICE_UNAVAILABLE, &rejection.to_string()))
        .into_response()
}

fn plain(status: StatusCode, text: &str) -> Response<Body> {
    (status, [(header::CONTENT_TYPE, "text/plain")], format!("{text}\n")).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_has_one_spelling() {
        for host in ["web1.example.org:8443", "WEB1.example.org.", "web1.example.org.:80"] {
            assert_eq!(canonical(host), "web1.example.org");
        }
    }

    #[test]
    fn what_concerns_one_connection_alone_goes_no_further() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("connection", "keep-alive, x-secret"),
            ("x-secret", "1"),
            ("te", "trailers"),
            ("upgrade", "h2c"),
            ("cookie", "stays"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        strip(&mut headers);
        assert_eq!(headers.len(), 1);
        assert!(headers.contains_key("cookie"));
    }
}
