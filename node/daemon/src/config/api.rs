//! `[api]` and `[api.tls]`: where the local API is reached.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::is_host;

use super::problem::{Problem, wrong};

/// `[api]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ApiConfig {
    /// The listen address; loopback only. Port 0 picks a free port. The file `api.address` holds the address while the
    /// node runs.
    #[schemars(extend("format" = "IP address and port"))]
    pub listen: SocketAddr,
    /// Without this section the API is not reachable from other hosts. See `docs/reference/api.md#remote-access`.
    pub tls: Option<ApiTlsConfig>,
}

/// `[api.tls]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApiTlsConfig {
    /// The listen address for remote clients, such as `"0.0.0.0:8443"`.
    #[schemars(extend("format" = "IP address and port"))]
    pub listen: SocketAddr,
    /// The host name that clients use, as in the certificate.
    #[schemars(extend("format" = "host name"))]
    pub name: String,
    /// A PEM file with the certificate chain. It is reloaded every hour.
    #[schemars(extend("format" = "path"))]
    pub certificate: PathBuf,
    /// A PEM file with the certificate's private key. It is reloaded every hour.
    #[schemars(extend("format" = "path"))]
    pub key: PathBuf,
}

impl Default for ApiConfig {
    fn default() -> Self {
        Self { listen: SocketAddr::from(([127, 0, 0, 1], 0)), tls: None }
    }
}

impl ApiConfig {
    /// Makes paths those of the home.
    pub(super) fn resolve(&mut self, home: &Path) {
        if let Some(tls) = &mut self.tls {
            tls.certificate = home.join(&tls.certificate);
            tls.key = home.join(&tls.key);
        }
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        if !self.listen.ip().is_loopback() {
            let problem = "must be a loopback address, for example \"127.0.0.1:0\": others are served over TLS by [api.tls]";
            return wrong("api.listen", problem);
        }
        match &self.tls {
            Some(tls) if tls.listen.port() == 0 => {
                wrong("api.tls.listen", "must name a port, for example \"0.0.0.0:8443\"")
            }
            Some(tls) if !is_host(&tls.name) => {
                wrong("api.tls.name", "must be a host name, for example \"node.example.org\"")
            }
            _ => Ok(()),
        }
    }
}
