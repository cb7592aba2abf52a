//! Reserved capacity, as the contract `Reservations` keeps it: a provider issues a series of hours, and a token is one unit
//! for a range of them. Amounts are base units, times Unix seconds of chain time.

mod id;
mod lot;
mod owed;
mod sale;

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

pub use self::{
    id::{IdError, ReservationId},
    lot::{Lot, Wish},
    owed::{Owed, peak},
    sale::{MAX_SALE_LIFE_SECONDS, SALE_BYTES, SALE_TYPE, Sale, SignedSale},
};
use crate::{Resources, Traits, text_number};

/// Seconds of an hour.
pub const HOUR: u64 = 3_600;
/// The most hours of a series: 366 days.
pub const MAX_HOURS: u16 = 8_784;
/// Seconds from a redemption in which its provider must activate the lease, or answer.
pub const ANSWER_WITHIN: u64 = HOUR;
/// Seconds after its end from which an hour can be claimed.
pub const CLAIM_AFTER: u64 = 86_400;
/// What a unit of a reserved lease costs in the Market, base units a second: the Market takes no rate of zero.
pub const NOMINAL_RATE: u64 = 1;
/// The [series](crate::Offer::series) of the offers that a provider signs for single redemptions. No book takes them.
pub const PRIVATE_SERIES: u64 = u64::MAX;
/// Seconds that a lease leaves of its reservation when it is asked for: the redemption and the settlement take them.
const START_MARGIN: u64 = 120;

/// The rate of a reserved lease, base units a second.
pub fn nominal_rate(units: u32) -> u64 {
    NOMINAL_RATE.saturating_mul(units.into())
}

/// Whether a rate could be the [`nominal_rate`] of up to 65,536 units, so that what the lease holds says nothing of its worth.
///
/// This is for who sees only the chain. An ordinary offer may be as cheap, so a party to the lease goes by its own record.
pub fn is_nominal(rate: u64) -> bool {
    (nominal_rate(1)..=nominal_rate(1 << 16)).contains(&rate)
}

/// What a provider issues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesTerms {
    /// ed25519 key of the provider's node.
    pub node: B256,
    /// When hour 0 begins.
    pub start: u64,
    /// How many hours there are.
    pub length: u16,
    /// How many units each hour has.
    pub units: u32,
    /// The part of the price that a holder gets for hours that it gives back, in 1/10,000.
    pub return_bps: u16,
    /// Of one unit-hour.
    #[serde(with = "text_number")]
    pub price: u128,
    /// Of one unit-hour.
    #[serde(with = "text_number")]
    pub bond: u128,
    /// What one unit has.
    pub unit: Resources,
    /// What its machines are like.
    pub traits: Traits,
}

impl SeriesTerms {
    /// When an hour begins.
    pub fn time_of(&self, hour: u16) -> u64 {
        self.start.saturating_add(u64::from(hour).saturating_mul(HOUR))
    }

    /// The hour that has this second; 0 before the start.
    pub fn hour_at(&self, time: u64) -> u16 {
        u16::try_from(time.saturating_sub(self.start) / HOUR).unwrap_or(u16::MAX)
    }

    /// The first hour that begins at this second or later.
    pub fn hour_after(&self, time: u64) -> u16 {
        self.hour_at(time.saturating_add(HOUR - 1))
    }

    /// When the last hour ends.
    pub fn end(&self) -> u64 {
        self.time_of(self.length)
    }

    /// What its provider locks.
    pub fn total_bond(&self) -> u128 {
        self.bond.saturating_mul(self.units.into()).saturating_mul(self.length.into())
    }

    /// Whether its machines are at least so large, and have these traits.
    pub fn serves(&self, unit: &Resources, traits: &Traits) -> bool {
        self.unit.covers(unit) && self.traits.contains_all(traits)
    }
}

/// A series on chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Series {
    /// From 1.
    pub number: u32,
    /// Who has issued it.
    pub provider: Address,
    /// The hours before this one are paid out.
    pub claimed: u16,
    /// How often tokens were retired, refunded or given back.
    pub voided: u32,
    /// What it is.
    pub terms: SeriesTerms,
}

impl Series {
    /// The hours before this one can be claimed at `now`.
    pub fn claimable(&self, now: u64) -> u16 {
        self.terms.hour_at(now.saturating_sub(CLAIM_AFTER)).min(self.terms.length)
    }

    /// The seconds of the longest lease that a token can pay for at `now`; 0 before its first hour.
    pub fn longest_lease(&self, id: ReservationId, now: u64) -> u32 {
        let left = self.terms.time_of(id.until).saturating_sub(now.saturating_add(START_MARGIN));
        if now < self.terms.time_of(id.from) { 0 } else { u32::try_from(left).unwrap_or(u32::MAX) }
    }

    /// The hours of a token that are not over at `now`, if any.
    pub fn rest_of(&self, id: ReservationId, now: u64) -> Option<ReservationId> {
        id.part(id.from.max(self.terms.hour_at(now)), id.until)
    }
}

/// An account's tokens of one id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// Which hours.
    pub id: ReservationId,
    /// How many units.
    pub units: u32,
    /// What they are of.
    pub series: Series,
}

/// Tokens that stand behind a bid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redemption {
    /// The bid, and so its lease.
    pub bid: B256,
    /// Whose they are.
    pub holder: Address,
    /// Which hours.
    pub id: ReservationId,
    /// How many units.
    pub units: u32,
    /// When it was made.
    pub made_at: u64,
    /// Last second in which the bid may be settled.
    pub valid_until: u64,
    /// Whether the provider has said on chain that it is ready.
    pub answered: bool,
}

impl Redemption {
    /// Last second in which its provider can answer.
    pub fn deadline(&self) -> u64 {
        self.made_at.saturating_add(ANSWER_WITHIN)
    }
}
