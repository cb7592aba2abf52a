//! The bytecode that releases deployed for companions that have been mended since, and the faults that it has.
//!
//! A mended contract keeps its ABI, so a node works with either. To mend a further one, put its released creation code into
//! `released/RELEASE/CONTRACT.hex`, and add a line to [`RELEASED`].

#[cfg(test)]
mod tests;

use std::fmt;

use alloy_primitives::hex;
use serde::Serialize;

use crate::{
    companions::{COMPANIONS, Companion},
    deployment::Deployment,
    error::ChainError,
    rpc::Rpc,
};

/// One contract as one release deployed it.
pub(crate) struct Released {
    release: &'static str,
    contract: &'static str,
    /// The creation code, from `contracts/abi/` of that release.
    hex: &'static str,
    /// Without any, it is replaced only together with a contract whose address it has.
    faults: &'static [&'static str],
}

macro_rules! released {
    ($release:literal, $contract:ident, [$($fault:literal),* $(,)?]) => {
        Released {
            release: $release,
            contract: stringify!($contract),
            hex: include_str!(concat!("released/", $release, "/", stringify!($contract), ".hex")),
            faults: &[$($fault),*],
        }
    };
}

static RELEASED: &[Released] = &[
    released!("0.2.0", Validators2, []),
    released!(
        "0.2.0",
        Treasury2,
        [
            "early epochs multiply the pay of a round",
            "only a host's first miss in a round is judged",
            "an epoch of 2,000 hosts takes more gas than EIP-7825 allows a transaction",
        ]
    ),
    released!(
        "0.2.0",
        Application2,
        [
            "a manager or other hosts can stop a host's pay with early epochs",
            "a host that resigns at once can still forfeit a tenth of its stake",
        ]
    ),
    released!("0.2.0", Infra2, []),
    released!(
        "0.2.0",
        Sla2,
        [
            "a provider can use up its weekly limit of credits on its own lease, so that its buyers get none",
            "credits beyond the weekly limit count against the bond unpaid, so later outages pay nothing",
            "a buyer can claim a whole slot's rent early in the slot, and close",
            "a validator that submits a slot's votes can keep the others from being paid",
            "a buyer that is a validator can take back its deposit for validators almost for free",
        ]
    ),
    released!("0.2.0", Deposits, []),
    released!(
        "0.2.0",
        Vouchers,
        [
            "a sponsor cannot end a voucher while the token is paused or blocks the sponsor",
            "tokens that are frozen at a voucher's own address keep its balance from being refunded",
        ]
    ),
    released!("0.2.0", Reclaims, []),
    released!(
        "0.2.0",
        Reservations,
        [
            "a holder can have a served hour refunded and its bond burned, unless the provider answers at once",
            "a provider that the token blocks can sell hours that can be neither served nor given back",
            "a refund that the token refuses is lost for the hours that the provider claims meanwhile",
        ]
    ),
];

/// A known fault of a deployed contract.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ContractFault {
    /// The contract's name in Solidity.
    pub contract: &'static str,
    /// The release whose bytecode it has.
    pub release: &'static str,
    /// What can go wrong.
    pub fault: &'static str,
}

impl ContractFault {
    /// How a market gets rid of its faults.
    pub const REMEDY: &str = "the market's operator replaces the faulty contracts with `sublet chain extend --replace`, and \
                              each member then runs `sublet network update`: see docs/operating/updates.md";
}

impl fmt::Display for ContractFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of release {}: {}", self.contract, self.release, self.fault)
    }
}

impl Released {
    /// The released builds of a companion, the oldest first.
    pub(crate) fn all_of(companion: &Companion) -> impl Iterator<Item = &'static Self> + use<> {
        let contract = companion.contract;
        RELEASED.iter().filter(move |one| one.contract == contract)
    }

    /// The build that deployed `code` is of, unless that is this binary's own. It does not check the constructor's arguments.
    pub(crate) fn of(companion: &Companion, code: &[u8]) -> Option<&'static Self> {
        if leaves(companion.creation, code) {
            return None;
        }
        Self::all_of(companion).find(|one| leaves(&one.creation(), code))
    }

    /// The creation code without arguments.
    pub(crate) fn creation(&self) -> Vec<u8> {
        // A test compares what each file decodes to with the release.
        hex::decode(self.hex.trim()).unwrap_or_default()
    }

    pub(crate) fn faults(&self) -> Vec<ContractFault> {
        let Self { contract, release, .. } = *self;
        self.faults.iter().map(|&fault| ContractFault { contract, release, fault }).collect()
    }
}

/// Whether creation code contains deployed code, with zeros in the place of its immutables. That needs no `eth_call` with
/// overridden code, which some endpoints refuse.
fn leaves(creation: &[u8], code: &[u8]) -> bool {
    let is_template = |part: &[u8]| part.iter().zip(code).all(|(ours, seen)| ours == seen || *ours == 0);
    code.len() > creation.len() / 2 && creation.windows(code.len()).any(is_template)
}

/// The known faults of a deployment's contracts, in the order of their deployment.
pub(crate) async fn faults_of(rpc: &Rpc, deployment: &Deployment) -> Result<Vec<ContractFault>, ChainError> {
    let mut faults = Vec::new();
    for companion in COMPANIONS {
        let may_be_faulty = Released::all_of(companion).any(|one| !one.faults.is_empty());
        if may_be_faulty && let Some(address) = deployment.companions.get(companion.name) {
            let code = rpc.code(*address).await?;
            faults.extend(Released::of(companion, &code).map(Released::faults).unwrap_or_default());
        }
    }
    Ok(faults)
}
