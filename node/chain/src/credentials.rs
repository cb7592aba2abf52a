//! What issuers of credentials have revoked: the companion `Credentials`.

use alloy_primitives::{Address, Bytes};
use sublet_contracts::Credentials;

use super::{client::Chain, deployment::Deployment, error::ChainError};

/// Its name in `deployment.json`.
const NAME: &str = "credentials";

impl Deployment {
    /// The contract that keeps issuers' status lists.
    ///
    /// # Errors
    /// The network has none yet.
    pub fn credentials(&self) -> Result<Address, ChainError> {
        self.companion(NAME)
    }
}

impl Chain {
    /// The bits of the credentials that an issuer has revoked, compressed by GZIP; nothing for an issuer that has revoked
    /// none.
    ///
    /// # Errors
    /// The network has no such contract, or the RPC does not answer.
    pub async fn status_list(&self, issuer: Address) -> Result<Bytes, ChainError> {
        let contract = self.deployment().credentials()?;
        self.rpc().view("Credentials.statusList", contract, Credentials::statusListCall { issuer }).await
    }
}
