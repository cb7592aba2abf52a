//! Reads the companion `Reclaims`, and says what a buyer signs for it.

use alloy_primitives::B256;
use sublet_contracts::Reclaims;
use sublet_market::interruptible::Consent;

use crate::{
    client::Chain,
    deployment::Deployment,
    error::ChainError,
    payment_call::{RECLAIMS, closing},
};

impl Deployment {
    /// Fails unless leases on this market can be interruptible.
    ///
    /// # Errors
    /// It has no `Reclaims`.
    pub fn require_reclaims(&self) -> Result<(), ChainError> {
        self.companion(RECLAIMS).map(drop)
    }
}

impl Chain {
    /// What a buyer signs to consent.
    ///
    /// # Errors
    /// The market has no `Reclaims`.
    pub fn consent_digest(&self, consent: &Consent) -> Result<B256, ChainError> {
        Ok(closing(consent, self.deployment().companion(RECLAIMS)?).digest(&self.domain()))
    }

    /// When the last notice of each lease was given, in chain time; 0 for none.
    ///
    /// # Errors
    /// The market has no `Reclaims`, or the RPC does not answer.
    pub async fn notices_of(&self, leases: Vec<B256>) -> Result<Vec<u64>, ChainError> {
        let reclaims = self.deployment().companion(RECLAIMS)?;
        self.rpc().view("Reclaims.noticesOf", reclaims, Reclaims::noticesOfCall { leases }).await
    }
}
