//! One request to a machine, and its answer (RFC 9110, section 7.6).

use std::{net::IpAddr, sync::Arc};

use axum::body::Body;
use hyper::{
    HeaderMap, Request, Response, StatusCode, Uri, Version,
    body::Incoming,
    client::conn::http1,
    header::{self, HeaderName, HeaderValue},
};
use hyper_util::rt::TokioIo;
use sublet_engine::provider::Provider;
use sublet_market::TunnelRefusal;
use tokio::io::copy_bidirectional;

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
    pub(super) provider: Arc<Provider>,
    /// In lower case.
    pub(super) domain: String,
    pub(super) scheme: &'static str,
    pub(super) from: IpAddr,
}

impl Proxy {
    /// The answer of the machine whose name is asked for, or why there is none.
    pub(super) async fn pass_on(&self, request: Request<Incoming>) -> Response<Body> {
        let Some(name) = self.name(&request) else {
            return plain(StatusCode::NOT_FOUND, "no machine is published under this name");
        };
        let stream = match self.provider.connect_by_name(&name).await {
            Ok(stream) => stream,
            Err(refusal) => return refused(refusal),
        };
        match self.exchange(request, TokioIo::new(stream)).await {
            Ok(response) => response,
            Err(error) => {
                tracing::debug!(%error, name, "a machine's web server does not answer");
                plain(StatusCode::BAD_GATEWAY, "the machine's web server sends no valid answer")
            }
        }
    }

    /// The part of the host name below the domain.
    fn name(&self, request: &Request<Incoming>) -> Option<String> {
        let asked = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
        let host = request.uri().host().or(asked)?.to_ascii_lowercase();
        below(&host, &self.domain).map(ToOwned::to_owned)
    }

    async fn exchange(
        &self,
        mut request: Request<Incoming>,
        machine: TokioIo<tokio::io::DuplexStream>,
    ) -> hyper::Result<Response<Body>> {
        let (mut sender, connection) = http1::handshake(machine).await?;
        tokio::spawn(connection.with_upgrades());
        let visitor = hyper::upgrade::on(&mut request);
        self.prepare(&mut request);
        let mut response = sender.send_request(request).await?;
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            let machine = hyper::upgrade::on(&mut response);
            tokio::spawn(async move {
                let Ok((visitor, machine)) = tokio::try_join!(visitor, machine) else { return };
                let _ = copy_bidirectional(&mut TokioIo::new(visitor), &mut TokioIo::new(machine)).await;
            });
        } else {
            strip(response.headers_mut());
        }
        Ok(response.map(Body::new))
    }

    /// The request as the machine is to see it.
    fn prepare(&self, request: &mut Request<Incoming>) {
        let path = request.uri().path_and_query().cloned();
        *request.uri_mut() = path.map_or_else(|| Uri::from_static("/"), Uri::from);
        *request.version_mut() = Version::HTTP_11;
        let headers = request.headers_mut();
        let upgrade = headers.get(header::UPGRADE).cloned();
        strip(headers);
        if let Some(upgrade) = upgrade {
            headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
            headers.insert(header::UPGRADE, upgrade);
        }
        // Not appended to what the visitor says: nobody vouches for that.
        if let Ok(from) = HeaderValue::from_str(&self.from.to_string()) {
            headers.insert("x-forwarded-for", from);
        }
        headers.insert("x-forwarded-proto", HeaderValue::from_static(self.scheme));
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

/// `web1` of `web1.example.org:443` below `example.org`.
fn below<'a>(host: &'a str, domain: &str) -> Option<&'a str> {
    let host = host.split_once(':').map_or(host, |(host, _)| host).trim_end_matches('.');
    host.strip_suffix(domain)?.strip_suffix('.').filter(|name| !name.is_empty())
}

fn refused(refusal: TunnelRefusal) -> Response<Body> {
    match refusal {
        TunnelRefusal::Busy => plain(StatusCode::SERVICE_UNAVAILABLE, "the machine has too many visitors"),
        TunnelRefusal::NoAnswer => plain(StatusCode::BAD_GATEWAY, "the machine does not answer on this port"),
        _ => plain(StatusCode::NOT_FOUND, "no machine is published under this name"),
    }
}

fn plain(status: StatusCode, text: &str) -> Response<Body> {
    let mut response = Response::new(Body::from(format!("{text}\n")));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_is_found_by_its_name_below_the_domain_alone() {
        let name = |host| below(host, "example.org");
        assert_eq!(name("web1-1f.example.org:8443"), Some("web1-1f"));
        assert_eq!(name("web1.example.org."), Some("web1"));
        for other in
            ["example.org", ".example.org", "web1example.org", "web1.example.com", "127.0.0.1:80", ""]
        {
            assert_eq!(name(other), None, "{other}");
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
