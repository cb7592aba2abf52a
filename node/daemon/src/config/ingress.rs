//! `[provider.ingress]`: ports and names of this host by which everybody reaches machines whose buyers want that.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use sublet_engine::provider::IngressSettings;
use sublet_market::{is_host, ports::MAX_PUBLISHED};

use super::problem::{Problem, number};

/// `[provider.ingress]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IngressConfig {
    /// The name or address by which others reach this host.
    pub host: String,
    /// Where public ports are opened.
    #[serde(default = "everywhere")]
    pub listen: IpAddr,
    /// The public ports that machines may have, written as `30000-30999`.
    pub ports: String,
    /// Ports and names of one machine.
    #[serde(default = "default_per_machine")]
    pub per_machine: usize,
    /// Names for HTTP.
    #[serde(default)]
    pub http: Option<HttpIngressConfig>,
}

/// `[provider.ingress.http]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HttpIngressConfig {
    /// The domain below which machines get names; `*.DOMAIN` leads to this host.
    pub domain: String,
    /// Where requests come in.
    pub listen: SocketAddr,
    /// The certificate for `*.DOMAIN` and those above it, PEM. Without one, HTTP is served without TLS.
    #[serde(default)]
    pub certificate: Option<PathBuf>,
    /// The certificate's private key, PEM.
    #[serde(default)]
    pub key: Option<PathBuf>,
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
        }
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        let wrong = |key, problem: &str| Err((key, problem.to_owned()));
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
        Ok(())
    }

    /// The same as the engine takes it.
    pub(super) fn settings(&self) -> Option<IngressSettings> {
        Some(IngressSettings {
            host: self.host.clone(),
            listen: self.listen,
            ports: range(&self.ports)?,
            most_of_machine: self.per_machine,
            names: self.http.as_ref().map(HttpIngressConfig::names),
        })
    }
}

impl HttpIngressConfig {
    /// How a name becomes an address.
    fn names(&self) -> String {
        let (scheme, usual) = if self.certificate.is_some() { ("https", 443) } else { ("http", 80) };
        let port = self.listen.port();
        let port = if port == usual { String::new() } else { format!(":{port}") };
        format!("{scheme}://*.{}{port}", self.domain)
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
            let (domain, listen) = ("example.org".into(), listen.parse().unwrap());
            HttpIngressConfig { domain, listen, certificate: certificate.map(Into::into), key: None }.names()
        };
        assert_eq!(http("0.0.0.0:443", Some("cert.pem")), "https://*.example.org");
        assert_eq!(http("0.0.0.0:443", None), "http://*.example.org:443");
        assert_eq!(http("[::]:80", None), "http://*.example.org");
    }
}
