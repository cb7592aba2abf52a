//! The two versions of the contracts for uptime and applications. A market may have both; what is new uses the newest.

use alloy_primitives::Address;

use super::{deployment::Deployment, error::ChainError};

/// A version of `Validators`, `Sla`, `Treasury` and `Infra`, which belong together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Version {
    /// Draws by the randomness of blocks.
    First,
    /// Draws by validators' reveals.
    Second,
}

impl Version {
    /// As people count it.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::First => 1,
            Self::Second => 2,
        }
    }

    /// Chooses between a contract's two names in `deployment.json`.
    const fn pick(self, first: &'static str, second: &'static str) -> &'static str {
        match self {
            Self::First => first,
            Self::Second => second,
        }
    }
}

impl Deployment {
    /// The version that new leases, stakes and applications use. `sla2` is deployed last, so it stands for all of its version.
    #[must_use]
    pub fn newest(&self) -> Version {
        if self.sla(Version::Second).is_ok() { Version::Second } else { Version::First }
    }

    /// The versions that this market has, the oldest first.
    #[must_use]
    pub fn versions(&self) -> &'static [Version] {
        match self.newest() {
            Version::First => &[Version::First],
            Version::Second => &[Version::First, Version::Second],
        }
    }

    /// What a validator's signature is bound to: the chain and the first contract, for both versions.
    ///
    /// # Errors
    /// The network has no validators.
    pub fn attesting(&self) -> Result<(u64, Address), ChainError> {
        Ok((self.chain_id, self.validators(Version::First)?))
    }

    pub(crate) fn validators(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.pick("validators", "validators2"))
    }

    pub(crate) fn sla(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.pick("sla", "sla2"))
    }

    pub(crate) fn treasury(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.pick("treasury", "treasury2"))
    }

    pub(crate) fn infra(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.pick("infra", "infra2"))
    }
}
