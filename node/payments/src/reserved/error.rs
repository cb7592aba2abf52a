//! Why something cannot be done with reservations.

use alloy_primitives::Address;
use sublet_core::{
    EngineError,
    error::{Kind, ServiceError},
};
use sublet_market::{
    amount::{format_amount, format_duration},
    reserved::{MAX_HOURS, ReservationId},
};

/// Each message ends with the remedy.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum ReservationError {
    #[error("this account holds no reservation with the hours {id}: see `sublet reserve list`")]
    NotHeld { id: ReservationId },
    #[error(
        "the reservation {id} has {free} free unit(s), and this needs {wanted}: close a machine that uses it, or take it off sale \
         with `sublet reserve unlist`"
    )]
    NotFree { id: ReservationId, free: u32, wanted: u32 },
    #[error("the hours of the reservation {id} have not begun: see `sublet reserve list`")]
    NotBegun { id: ReservationId },
    #[error("the reservation {id} is in its last hour, which cannot be given back: use it, or sell it")]
    LastHour { id: ReservationId },
    #[error("the reservation {id} has time for a lease of {}: ask for less", format_duration(u64::from(*.left)))]
    TooShort { id: ReservationId, left: u32 },
    #[error(
        "the reservation {id} does not have the size, image, traits or provider of this bid: rent without it"
    )]
    Unfit { id: ReservationId },
    #[error(
        "a reservation pays only for a machine of its own, not for a migration or a deployment: rent this one without it"
    )]
    NotSingle,
    #[error("hour {hour} does not divide the reservation {id}: give one between its two numbers")]
    NoSplit { id: ReservationId, hour: u16 },
    #[error("no reservation on sale fits{why}: see `sublet reserve offers`")]
    NoneFits { why: String },
    #[error("these hours are not for sale at that price any more: ask again")]
    Gone,
    #[error("the reservation {id} is not on sale: see `sublet reserve list`")]
    NotListed { id: ReservationId },
    #[error("an account can have {max} sales at once: take one off with `sublet reserve unlist`")]
    TooManySales { max: usize },
    #[error(
        "peers pass on a sale only if its seller has {} free in the Market: add it with `sublet wallet deposit`",
        format_amount(*.floor)
    )]
    BelowFloor { floor: u128 },
    #[error("this price is more than the contract can count: ask for less")]
    PriceTooHigh,
    #[error(
        "a series lasts from 1 to {MAX_HOURS} whole hours, and starts within 366 days: change --for or --from"
    )]
    Period,
    #[error(
        "the bond is from 10 % to 100 % of the price, and at most 100 % can be returned: change --bond or --return"
    )]
    Shares,
    #[error("reserved machines cannot have the trait {name}: issue them without it")]
    Trait { name: String },
    #[error(
        "this host has room for {fitting} such unit(s) in that time, beside its other series and the leases that can last so long: \
         issue fewer, or for a later time"
    )]
    NoRoom { fitting: u32 },
    #[error("this node has issued no series {number}: see `sublet reserve issued`")]
    NoSeries { number: u32 },
    #[error(
        "the transaction is mined, and the endpoint does not show it yet: see `sublet reserve issued` in a moment"
    )]
    NotShown,
    #[error("an account cannot trade with itself, or send to this contract or to nobody: name another one")]
    OwnAccount,
    #[error("the token blocks {account}, which provides or sells these hours: buy others")]
    Blocked { account: Address },
    #[error(
        "the token refuses the payment ({reason}), as it does while it is paused or blocks one of the parties: try again when that is over"
    )]
    TokenRefuses { reason: String },
}

impl ReservationError {
    /// Explains the failure of an order if the token has caused it.
    pub(super) fn of_payment(error: EngineError) -> EngineError {
        error.token_refusal().map_or(error, |reason| Self::TokenRefuses { reason }.into())
    }
}

impl ServiceError for ReservationError {
    fn kind(&self) -> Kind {
        match self {
            Self::NotHeld { .. } | Self::NotListed { .. } | Self::NoSeries { .. } => Kind::NotFound,
            Self::NoneFits { .. } | Self::Gone | Self::Blocked { .. } | Self::TokenRefuses { .. } => {
                Kind::Refused
            }
            Self::BelowFloor { .. } => Kind::Funds,
            Self::NotShown => Kind::Chain,
            _ => Kind::Invalid,
        }
    }
}
