//! `[api]` and `[api.tls]`: where the local API is reached.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use sublet_market::is_host;

use super::problem::{Problem, wrong};

/// `[api]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ApiConfig {
    /// Loopback address; port 0 takes a free one, the command line finds it by the file `api.address`.
    pub listen: SocketAddr,
    /// Where it is reached from elsewhere too; nowhere without this.
    pub tls: Option<ApiTlsConfig>,
}

/// `[api.tls]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiTlsConfig {
    /// Any address.
    pub listen: SocketAddr,
    /// The host name by which others ask for it, as in the certificate.
    pub name: String,
    /// The certificate and those above it, PEM.
    pub certificate: PathBuf,
    /// The certificate's private key, PEM.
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
