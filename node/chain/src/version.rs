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

/// The contracts of a version by their names in `deployment.json`.
struct Names {
    validators: &'static str,
    sla: &'static str,
    treasury: &'static str,
    infra: &'static str,
}

impl Version {
    const fn names(self) -> Names {
        match self {
            Self::First => {
                Names { validators: "validators", sla: "sla", treasury: "treasury", infra: "infra" }
            }
            Self::Second => {
                Names { validators: "validators2", sla: "sla2", treasury: "treasury2", infra: "infra2" }
            }
        }
    }

    /// As people count it.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::First => 1,
            Self::Second => 2,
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

    pub(crate) fn validators(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.names().validators)
    }

    pub(crate) fn sla(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.names().sla)
    }

    pub(crate) fn treasury(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.names().treasury)
    }

    pub(crate) fn infra(&self, version: Version) -> Result<Address, ChainError> {
        self.companion(version.names().infra)
    }
}
