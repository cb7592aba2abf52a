//! The terms of a grant on a lease.

use alloy_primitives::{Address, U256};
use serde::{Deserialize, Serialize};
use sublet_contracts::IAccess;
use sublet_market::Roles;

/// What an account may do on a lease, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// What it may do.
    pub roles: Roles,
    /// Last second in which it holds, chain time; 0 for as long as the lease lasts.
    pub until: u64,
    /// The token of which whoever uses it must have some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holding: Option<Holding>,
}

/// So much of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// Its contract.
    pub token: Address,
    /// In its own smallest unit.
    pub at_least: U256,
}

impl Grant {
    pub(crate) fn to_solidity(self) -> IAccess::Grant {
        let Self { roles, until, holding } = self;
        let (token, at_least) = holding.map(|one| (one.token, one.at_least)).unwrap_or_default();
        IAccess::Grant { roles: roles.bits(), until, token, atLeast: at_least }
    }
}
