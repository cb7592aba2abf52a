//! The calls of the uptime contracts, as storable values.

use alloy::sol_types::SolCall as _;
use alloy_primitives::{Address, B256, Bytes, U256};
use serde::{Deserialize, Serialize};
use sublet_contracts::{CloudToken, ISla, IValidators, Sla, SlaVotes, Validators, Validators2};
use sublet_market::sla::{Attestation, SignedAttestation, SlaTerms};

use crate::{calldata::signature_bytes, deployment::Deployment, error::ChainError, version::Version};

/// The first block of an epoch, which draws the committees of the next one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochBlock {
    pub(crate) epoch: u64,
    pub(crate) parent: Bytes,
    pub(crate) header: Bytes,
}

/// A transaction about validators and service levels.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TrustCall {
    /// Lets the contract take the stake from the wallet.
    ApproveStake {
        /// In the token's smallest coins.
        coins: U256,
    },
    /// Becomes a validator of the first version.
    Join,
    /// Is none any more.
    Quit,
    /// Takes the stake back.
    TakeStake,
    /// Makes the arbiter of some terms.
    Offer {
        /// The terms.
        terms: SlaTerms,
    },
    /// Has validators look at the machine of a lease.
    Begin {
        /// The lease.
        lease: B256,
    },
    /// Lets the contract take from the wallet what a buyer's leases may pay to validators.
    ApproveFunds {
        /// In the token's smallest coins.
        coins: U256,
    },
    /// Puts that in.
    Fund {
        /// Whose leases pay.
        account: Address,
        /// In the token's smallest coins.
        coins: U256,
    },
    /// Asks for the balance back.
    Release {
        /// What there is, in base units.
        worth: u128,
    },
    /// Takes it, a day later.
    TakeFunds {
        /// What there is, in base units.
        worth: u128,
    },
    /// Pays the committee of a slot on which the lot has fallen.
    Pay {
        /// The lease.
        lease: B256,
        /// What its committee has found, with all who agree.
        finding: SlotFinding,
        /// What that brings to whoever sends it, in base units.
        worth: u128,
    },
    /// Shows the first block of an epoch.
    Draw(EpochBlock),
    /// Shows that a machine was down.
    Credit {
        /// Its lease.
        lease: B256,
        /// What committees have found, in slots of one window.
        findings: Vec<SlotFinding>,
        /// What that brings, in base units.
        worth: u128,
    },
    /// Shows that a machine was up.
    Confirm {
        /// Its lease.
        lease: B256,
        /// What a committee has found.
        finding: SlotFinding,
    },
    /// Burns the stake of whoever has signed both.
    Slash {
        /// What it says.
        one: SignedAttestation,
        /// What it says of the same slot too.
        other: SignedAttestation,
    },
    /// Becomes a validator of the second version.
    JoinWith {
        /// The end of its [`HashChain`](super::HashChain).
        commitment: B256,
    },
    /// Adds to the random number of an epoch.
    Reveal {
        /// The present epoch.
        epoch: u64,
        /// The next link of the chain.
        link: B256,
    },
}

/// What seats of a committee have said of a slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotFinding {
    /// The slot's first second.
    pub slot: u64,
    /// Seats with their attestations, in the order of the seats.
    pub votes: Vec<(u8, SignedAttestation)>,
}

impl TrustCall {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::ApproveStake { .. } => "approveStake",
            Self::Join | Self::JoinWith { .. } => "join",
            Self::Reveal { .. } => "reveal",
            Self::Quit => "quit",
            Self::TakeStake => "takeStake",
            Self::Offer { .. } => "offerTerms",
            Self::Begin { .. } => "begin",
            Self::ApproveFunds { .. } => "approveFunds",
            Self::Fund { .. } => "fund",
            Self::Release { .. } => "release",
            Self::TakeFunds { .. } => "takeFunds",
            Self::Pay { .. } => "pay",
            Self::Draw(_) => "draw",
            Self::Credit { .. } => "credit",
            Self::Confirm { .. } => "confirm",
            Self::Slash { .. } => "slash",
        }
    }

    /// What it brings to its sender, base units; 0 if it is sent whatever it costs.
    pub(crate) fn worth(&self) -> u128 {
        match self {
            Self::Credit { worth, .. }
            | Self::Pay { worth, .. }
            | Self::Release { worth }
            | Self::TakeFunds { worth } => *worth,
            _ => 0,
        }
    }

    pub(crate) fn encode(
        &self,
        deployment: &Deployment,
        version: Version,
    ) -> Result<(Address, Bytes), ChainError> {
        let (validators, sla) = (deployment.validators(version)?, deployment.sla(version)?);
        let (to, data) = match self {
            Self::ApproveStake { coins } => {
                let call = CloudToken::approveCall { spender: validators, value: *coins };
                (deployment.token, call.abi_encode())
            }
            Self::Join => (validators, Validators::joinCall {}.abi_encode()),
            &Self::JoinWith { commitment } => (validators, Validators2::joinCall { commitment }.abi_encode()),
            &Self::Reveal { epoch, link } => {
                (validators, Validators2::revealCall { epoch: U256::from(epoch), link }.abi_encode())
            }
            Self::Quit => (validators, Validators::quitCall {}.abi_encode()),
            Self::TakeStake => (validators, Validators::withdrawCall {}.abi_encode()),
            Self::Offer { terms } => {
                (sla, Sla::offerCall { terms: solidity(terms, validators) }.abi_encode())
            }
            Self::Begin { lease } => (sla, Sla::beginCall { lease: *lease }.abi_encode()),
            Self::ApproveFunds { coins } => {
                (deployment.token, CloudToken::approveCall { spender: sla, value: *coins }.abi_encode())
            }
            Self::Fund { account, coins } => {
                (sla, Sla::fundCall { account: *account, coins: *coins }.abi_encode())
            }
            Self::Release { .. } => (sla, Sla::releaseCall {}.abi_encode()),
            Self::TakeFunds { .. } => (sla, Sla::withdrawCall {}.abi_encode()),
            Self::Pay { lease, finding, .. } => {
                (sla, Sla::payCall { lease: *lease, finding: finding.solidity() }.abi_encode())
            }
            Self::Draw(block) => {
                let EpochBlock { epoch, parent, header } = block.clone();
                (validators, Validators::drawCall { epoch: U256::from(epoch), parent, header }.abi_encode())
            }
            Self::Credit { lease, findings, .. } => {
                let findings = findings.iter().map(SlotFinding::solidity).collect();
                (sla, Sla::creditCall { lease: *lease, findings }.abi_encode())
            }
            Self::Confirm { lease, finding } => {
                (sla, Sla::confirmCall { lease: *lease, finding: finding.solidity() }.abi_encode())
            }
            Self::Slash { one, other } => {
                let call = Validators::slashCall {
                    one: said(&one.attestation),
                    signature: signature_bytes(&one.signature),
                    other: said(&other.attestation),
                    second: signature_bytes(&other.signature),
                };
                (validators, call.abi_encode())
            }
        };
        Ok((to, data.into()))
    }
}

fn said(attestation: &Attestation) -> IValidators::Attestation {
    let &Attestation { lease, slot, up, latency_ms } = attestation;
    IValidators::Attestation { lease, slot, up, latencyMs: latency_ms }
}

pub(crate) fn solidity(terms: &SlaTerms, validators: Address) -> ISla::Terms {
    ISla::Terms {
        validators,
        uptimeBps: terms.uptime_bps,
        window: terms.window,
        slot: terms.slot,
        quorum: terms.quorum,
        committee: terms.committee,
        latencyMs: terms.latency_ms,
        payBps: terms.pay_bps,
        lot: terms.lot,
    }
}

impl SlotFinding {
    pub(crate) fn solidity(&self) -> ISla::Finding {
        let votes = self.votes.iter().map(|(seat, signed)| {
            let (r, rest) = signed.signature.as_bytes().split_at(32);
            let (s, v) = rest.split_at(32);
            // ERC-2098: the parity in the highest bit of s, which is free.
            let mut vs = B256::from_slice(s);
            vs[0] |= if v == [28] { 0x80 } else { 0 };
            let Attestation { up, latency_ms, .. } = signed.attestation;
            SlaVotes::Vote { seat: *seat, up, latencyMs: latency_ms, r: B256::from_slice(r), vs }
        });
        ISla::Finding { slot: self.slot, votes: votes.collect() }
    }
}
