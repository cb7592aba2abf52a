//! Contracts beside the Market: they read it, and it knows nothing of them. Each is one line of [`COMPANIONS`].
//!
//! A network may have been deployed before one of them existed: `deployment.json` names those that are there, and
//! [`extend`] adds the others.

use alloy::sol_types::SolValue as _;
use alloy_primitives::{Address, Bytes};

use super::deployment::Deployment;

/// A contract whose constructor takes the Market's address, and maybe those of companions before it.
pub(crate) struct Companion {
    /// Its name in `deployment.json`.
    pub(crate) name: &'static str,
    /// Its name in Solidity.
    pub(crate) contract: &'static str,
    /// What its deployment is called in reports.
    pub(crate) deploying: &'static str,
    /// What is compared when it is verified.
    pub(crate) compared: &'static str,
    pub(crate) creation: &'static Bytes,
    /// The companions whose addresses it takes, in this order.
    pub(crate) takes: &'static [&'static str],
}

macro_rules! companion {
    ($name:literal, $contract:ident $(, $takes:literal)*) => {
        Companion {
            name: $name,
            contract: stringify!($contract),
            deploying: concat!("deploy ", stringify!($contract)),
            compared: concat!("the code of ", stringify!($contract), " by this binary"),
            creation: &sublet_contracts::$contract::BYTECODE,
            takes: &[$($takes),*],
        }
    };
}

/// All that this binary knows, in the order in which they are deployed.
pub(crate) static COMPANIONS: &[Companion] = &[
    companion!("ledger", Ledger),
    companion!("migrations", Migrations),
    companion!("credentials", Credentials),
    companion!("access", Access),
    companion!("validators", Validators),
    companion!("treasury", Treasury, "validators"),
    companion!("application", Application, "treasury"),
    companion!("governance", Governance),
    companion!("infra", Infra, "application", "governance"),
    companion!("sla", Sla),
    companion!("validators2", Validators2, "validators"),
    companion!("treasury2", Treasury2, "validators2"),
    companion!("application2", Application2, "treasury2"),
    companion!("infra2", Infra2, "application2", "governance"),
    companion!("sla2", Sla2, "validators2"),
    companion!("deposits", Deposits),
    companion!("vouchers", Vouchers),
    companion!("reclaims", Reclaims, "vouchers"),
    companion!("reservations", Reservations),
    companion!("key_releases", KeyReleases),
];

impl Companion {
    /// The code with its arguments. Where a file does not name what it takes, it is compared with another contract.
    pub(crate) fn creation(&self, deployment: &Deployment) -> Bytes {
        self.creation_by(None, deployment)
    }

    /// The same with a release's bytecode in the place of this binary's.
    pub(crate) fn creation_by(&self, released: Option<Vec<u8>>, deployment: &Deployment) -> Bytes {
        let code = released.unwrap_or_else(|| self.creation.to_vec());
        let named = |name: &&str| deployment.companions.get(*name).copied().unwrap_or_default();
        let taken = self.takes.iter().map(named);
        let arguments =
            std::iter::once(deployment.market).chain(taken).flat_map(|one: Address| one.abi_encode());
        code.into_iter().chain(arguments).collect()
    }
}
