//! Transactions to the companion `Reservations`.

use alloy::sol_types::{SolCall as _, SolValue as _};
use alloy_primitives::{Address, B256, Bytes, U256, Uint};
use serde::{Deserialize, Serialize};
use sublet_contracts::{CloudToken, IMarket, IReservations, Reservations};
use sublet_market::{
    Bid, Token,
    reserved::{ReservationId, Sale, SeriesTerms, SignedSale},
};

use crate::{calldata::signature_bytes, deployment::Deployment, error::ChainError};

pub(crate) fn solidity_sale(sale: &Sale) -> IReservations::Sale {
    IReservations::Sale {
        seller: sale.seller,
        id: sale.id.token(),
        from: sale.from,
        until: sale.until,
        units: sale.units,
        price: Uint::saturating_from(sale.price),
        validUntil: sale.valid_until,
        salt: sale.salt,
    }
}

/// One such transaction. `IReservations.sol` says what each does. Amounts are base units.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the variants and their fields are the contract's functions and arguments")]
pub enum ReservationCall {
    /// Lets the contract take so much from the wallet.
    Approve {
        amount: u128,
    },
    Issue(SeriesTerms),
    Retire {
        id: ReservationId,
        units: u32,
    },
    Buy {
        source: ReservationId,
        hours: ReservationId,
        units: u32,
    },
    Split {
        id: ReservationId,
        hour: u16,
        units: u32,
    },
    Transfer {
        from: Address,
        to: Address,
        id: ReservationId,
        units: u32,
    },
    Fill {
        order: SignedSale,
        units: u32,
    },
    CancelSale {
        salt: u64,
    },
    Redeem {
        id: ReservationId,
        units: u32,
        bid: Box<Bid>,
    },
    Answer {
        bid: B256,
    },
    Release {
        bid: B256,
    },
    Refund {
        bid: B256,
    },
    GiveBack {
        id: ReservationId,
        units: u32,
    },
    Claim {
        series: u32,
    },
}

impl ReservationCall {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Approve { .. } => "approve",
            Self::Issue(_) => "issueReservations",
            Self::Retire { .. } => "retireReservations",
            Self::Buy { .. } | Self::Fill { .. } => "buyReservation",
            Self::Split { .. } => "splitReservation",
            Self::Transfer { .. } => "transferReservation",
            Self::CancelSale { .. } => "cancelSale",
            Self::Redeem { .. } => "redeemReservation",
            Self::Answer { .. } => "answerRedemption",
            Self::Release { .. } => "releaseReservation",
            Self::Refund { .. } => "refundReservation",
            Self::GiveBack { .. } => "returnReservation",
            Self::Claim { .. } => "claimReservations",
        }
    }

    /// The contract that is called, and the call data.
    pub(crate) fn encode(&self, deployment: &Deployment) -> Result<(Address, Bytes), ChainError> {
        let (contract, token) = (deployment.reservations()?, deployment.unit());
        let word = |id: ReservationId| U256::from(id.token());
        let data = match *self {
            Self::Approve { amount } => {
                let call =
                    CloudToken::approveCall { spender: contract, value: U256::from(token.coins(amount)) };
                return Ok((deployment.token, call.abi_encode().into()));
            }
            Self::Issue(ref terms) => {
                Reservations::issueCall { terms: solidity_terms(terms, &token) }.abi_encode()
            }
            Self::Retire { id, units } => Reservations::retireCall { id: word(id), units }.abi_encode(),
            Self::Buy { source, hours, units } => {
                Reservations::buyCall::new((word(source), hours.from, hours.until, units)).abi_encode()
            }
            Self::Split { id, hour, units } => {
                Reservations::splitCall { id: word(id), hour, units }.abi_encode()
            }
            Self::Transfer { from, to, id, units } => {
                Reservations::safeTransferFromCall::new((from, to, word(id), U256::from(units), Bytes::new()))
                    .abi_encode()
            }
            Self::Fill { ref order, units } => {
                let (sale, signature) = (solidity_sale(&order.sale), signature_bytes(&order.signature));
                Reservations::fillCall { sale, signature, units }.abi_encode()
            }
            Self::CancelSale { salt } => Reservations::cancelSaleCall { salt }.abi_encode(),
            // The bindings of this contract have a type of their own for the Market's bid.
            Self::Redeem { id, units, ref bid } => {
                let arguments = (word(id), units, IMarket::Bid::from(&**bid)).abi_encode_params();
                [Reservations::redeemCall::SELECTOR.as_slice(), &arguments].concat()
            }
            Self::Answer { bid } => Reservations::answerCall { bid }.abi_encode(),
            Self::Release { bid } => Reservations::releaseCall { bid }.abi_encode(),
            Self::Refund { bid } => Reservations::refundCall { bid }.abi_encode(),
            Self::GiveBack { id, units } => Reservations::giveBackCall { id: word(id), units }.abi_encode(),
            Self::Claim { series } => Reservations::claimCall::new((series,)).abi_encode(),
        };
        Ok((contract, data.into()))
    }
}

fn solidity_terms(terms: &SeriesTerms, token: &Token) -> IReservations::Terms {
    let unit = terms.unit;
    IReservations::Terms {
        node: terms.node,
        start: terms.start,
        length: terms.length,
        units: terms.units,
        returnBps: terms.return_bps,
        price: Uint::saturating_from(token.coins(terms.price)),
        bond: Uint::saturating_from(token.coins(terms.bond)),
        unit: IReservations::Size {
            vcpus: unit.vcpus,
            memoryMib: unit.memory_mib,
            diskGib: unit.disk_gib,
            gpus: unit.gpus,
            diskIops: unit.disk_iops,
            netMbps: unit.net_mbps,
        },
        traits: terms.traits.iter().collect::<Vec<_>>().join(" "),
    }
}
