//! `[provider.ingress]`: ports and names of this host by which everybody reaches machines whose buyers want that.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::Arc,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{function::FUNCTIONS, is_host, ports::MAX_PUBLISHED, route};
use sublet_network::routes::{Domains, RouteSettings};
use sublet_provider::IngressSettings;

use super::problem::{Problem, number, wrong};

/// `[provider.ingress]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IngressConfig {
    /// This host's public name or address, such as `"203.0.113.7"`.
    pub host: String,
    /// The bind address of the public ports; `"::"` for both IPv4 and IPv6.
    #[serde(default = "everywhere")]
    #[schemars(extend("format" = "IP address"))]
    pub listen: IpAddr,
    /// The public ports available to machines, such as `"30000-30999"`.
    pub ports: String,
    /// Maximum published ports, and maximum addresses, per machine; 1 to 16.
    #[serde(default = "default_per_machine")]
    pub per_machine: usize,
    /// Subdomains for HTTP.
    pub http: Option<HttpIngressConfig>,
}

/// `[provider.ingress.http]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpIngressConfig {
    /// The domain below which machines get names, such as `"apps.example.org"`. `*.DOMAIN` must resolve to this host.
    #[schemars(extend("format" = "host name"))]
    pub domain: String,
    /// The listen address for requests, such as `"0.0.0.0:443"`.
    #[schemars(extend("format" = "IP address and port"))]
    pub listen: SocketAddr,
    /// A PEM file with the certificate chain for `*.DOMAIN`. Without it and without `acme`, TLS is off.
    #[schemars(extend("format" = "path"))]
    pub certificate: Option<PathBuf>,
    /// A PEM file with the certificate's private key.
    #[schemars(extend("format" = "path"))]
    pub key: Option<PathBuf>,
    /// How many addresses this host serves, unpaid, as a gateway for other providers' machines.
    #[serde(default)]
    pub gateway_routes: usize,
    /// How many functions this host serves, unpaid, as a gateway.
    #[serde(default)]
    pub functions: usize,
    /// Names and buyers' domains that this host does not serve.
    #[serde(default)]
    #[schemars(extend("format" = "host name"))]
    pub blocked_names: Vec<String>,
    /// Certificates from an ACME authority, for buyers' domains and for all names that `certificate` does not cover.
    pub acme: Option<AcmeConfig>,
}

/// `[provider.ingress.http.acme]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AcmeConfig {
    /// Must be `true`: you accept the authority's terms of service.
    #[serde(default)]
    pub agree_to_terms: bool,
    /// The authority's ACME directory.
    #[serde(default = "lets_encrypt")]
    #[schemars(extend("format" = "URL"))]
    pub directory: String,
    /// The contact address that is given to the authority when the account is created.
    pub email: Option<String>,
    /// A PEM certificate by which a private authority's directory is trusted.
    #[schemars(extend("format" = "path"))]
    pub root_certificate: Option<PathBuf>,
    /// The DNS server that is asked for the TXT records of buyers' domains, such as `"127.0.0.1:53"`. Without it, the
    /// system's is asked.
    #[schemars(extend("format" = "IP address and port"))]
    pub dns_server: Option<SocketAddr>,
}

fn lets_encrypt() -> String {
    instant_acme::LetsEncrypt::Production.url().to_owned()
}

fn everywhere() -> IpAddr {
    Ipv4Addr::UNSPECIFIED.into()
}

fn default_per_machine() -> usize {
    4
}

/// `30000-30999`
fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-')?;
    let (first, last) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
    (first > 0 && first <= last).then_some(first..=last)
}

impl IngressConfig {
    /// Relative paths are meant from the home.
    pub(super) fn resolve(&mut self, home: &Path) {
        if let Some(http) = &mut self.http {
            http.certificate = http.certificate.as_ref().map(|file| home.join(file));
            http.key = http.key.as_ref().map(|file| home.join(file));
            if let Some(file) = http.acme.as_mut().and_then(|acme| acme.root_certificate.as_mut()) {
                *file = home.join(&*file);
            }
        }
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        if !is_host(&self.host) {
            return wrong(
                "provider.ingress.host",
                "must be a host name or an address, for example \"203.0.113.7\"",
            );
        }
        if range(&self.ports).is_none() {
            return wrong("provider.ingress.ports", "must be a range of ports, for example \"30000-30999\"");
        }
        number(
            "provider.ingress.per_machine",
            self.per_machine,
            1,
            MAX_PUBLISHED.try_into().unwrap_or(1),
            4,
        )?;
        let Some(http) = &self.http else { return Ok(()) };
        if !is_host(&http.domain) || http.domain.parse::<IpAddr>().is_ok() {
            let problem = "must be a domain whose names lead to this host, for example \"apps.example.org\"";
            return wrong("provider.ingress.http.domain", problem);
        }
        if http.listen.port() == 0 {
            return wrong("provider.ingress.http.listen", "must name a port, for example \"0.0.0.0:443\"");
        }
        if http.certificate.is_some() != http.key.is_some() {
            let problem =
                "must be there exactly when provider.ingress.http.key is, for example \"tls/fullchain.pem\"";
            return wrong("provider.ingress.http.certificate", problem);
        }
        if !http.blocked_names.iter().all(|name| is_host(name)) {
            let problem = "must be host names, for example [\"shop.example.org\"]";
            return wrong("provider.ingress.http.blocked_names", problem);
        }
        let Some(acme) = &http.acme else { return Ok(()) };
        if !acme.agree_to_terms {
            let problem = "must be true: read the authority's terms of service, and accept them with it";
            return wrong("provider.ingress.http.acme.agree_to_terms", problem);
        }
        if !reqwest::Url::parse(&acme.directory).is_ok_and(|url| url.scheme() == "https") {
            let problem = format!("must be an HTTPS address, for example \"{}\"", lets_encrypt());
            return wrong("provider.ingress.http.acme.directory", problem);
        }
        Ok(())
    }

    /// The traits by which offers state it.
    pub fn traits(&self) -> impl Iterator<Item = String> {
        let of_http = self.http.iter().flat_map(HttpIngressConfig::traits);
        std::iter::once("ingress=tcp").chain(of_http).map(str::to_owned)
    }

    /// The same as the engine takes it.
    pub(super) fn settings(&self) -> Option<IngressSettings> {
        Some(IngressSettings {
            host: self.host.clone(),
            listen: self.listen,
            ports: range(&self.ports)?,
            most_of_machine: self.per_machine,
            names: self.http.as_ref().map(HttpIngressConfig::names),
            traits: self.traits().collect(),
        })
    }

    /// The same for routes, where there is an HTTP ingress.
    pub(crate) fn routes(&self, domains: Option<Arc<dyn Domains>>) -> Option<RouteSettings> {
        let http = self.http.as_ref()?;
        Some(RouteSettings {
            domain: route::canonical(&http.domain),
            port: http.listen.port(),
            tls: http.has_tls(),
            per_machine: self.per_machine,
            gateway_routes: http.gateway_routes,
            functions: http.functions,
            blocked_names: http.blocked_names.iter().map(|name| route::canonical(name)).collect(),
            domains,
        })
    }
}

impl HttpIngressConfig {
    fn has_tls(&self) -> bool {
        self.certificate.is_some() || self.acme.is_some()
    }

    fn traits(&self) -> impl Iterator<Item = &'static str> {
        let more = [
            self.acme.as_ref().map(|_| route::DOMAINS),
            (self.gateway_routes > 0).then_some(route::GATEWAY),
            (self.functions > 0).then_some(FUNCTIONS),
            (self.functions > 0).then_some(route::KEYS),
        ];
        ["ingress=http", route::ROUTES].into_iter().chain(more.into_iter().flatten())
    }

    /// How a name becomes an address.
    #[must_use]
    pub fn names(&self) -> String {
        route::url(self.has_tls(), &format!("*.{}", self.domain), self.listen.port())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_ports_is_written_from_the_first_to_the_last() {
        assert_eq!(range("30000-30999"), Some(30_000..=30_999));
        assert_eq!(range("1-1"), Some(1..=1));
        for wrong in ["", "30000", "0-5", "5-4", "1-99999", "a-b"] {
            assert_eq!(range(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn names_have_the_scheme_and_port_that_others_need() {
        let http = |listen: &str, certificate: Option<&str>| {
            let config =
                serde_json::json!({ "domain": "example.org", "listen": listen, "certificate": certificate });
            serde_json::from_value::<HttpIngressConfig>(config).unwrap().names()
        };
        assert_eq!(http("0.0.0.0:443", Some("cert.pem")), "https://*.example.org");
        assert_eq!(http("0.0.0.0:443", None), "http://*.example.org:443");
        assert_eq!(http("[::]:80", None), "http://*.example.org");
    }
}
