//! What `sublet credential verify` looks up: revocations and issuers' keys.

use sublet_chain::Chain;
use sublet_daemon::config::{Config, IdentityConfig};
use sublet_identity::{Credential, Did, Refusal, WebKeys, web_issuers};
use sublet_trust::credentials::check_status;

use crate::{context::Context, errors::Refused};

/// The status lists on chain.
pub(crate) struct Revocations(Chain);

impl Revocations {
    pub(crate) async fn connect(context: &Context) -> anyhow::Result<Self> {
        Ok(Self(context.reader().await?))
    }

    /// Chain time, in Unix seconds.
    pub(crate) fn now(&self) -> u64 {
        self.0.now()
    }

    pub(crate) async fn check(&self, credential: &Credential) -> anyhow::Result<Result<(), Refusal>> {
        Ok(check_status(&self.0, credential).await?)
    }
}

/// Fetches the keys of `did:web` issuers. A home is needed only for its `[identity]` settings.
pub(crate) async fn web_keys(context: &Context, jwt: &str, issuers: &[Did]) -> anyhow::Result<WebKeys> {
    let has_settings = !web_issuers(jwt).is_empty() && context.home.has_node();
    let settings =
        if has_settings { Config::load(&context.home)?.identity } else { IdentityConfig::default() };
    Ok(settings.issuers().keys_for(jwt, issuers).await.map_err(|error| Refused(error.to_string()))?)
}
