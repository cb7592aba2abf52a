//! Reservations that are for sale, and which of their hours a buyer needs.

use alloy_primitives::Address;

use super::{ReservationId, Series};
use crate::{Resources, Traits};

/// Hours that can be bought.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lot {
    /// The tokens that they are taken from.
    pub source: ReservationId,
    /// The hours.
    pub hours: ReservationId,
    /// A holder, who sells all of the hours or none. Without one they are unsold, and can be bought singly.
    pub seller: Option<Address>,
    /// How many units are left.
    pub units: u32,
    /// Base units for one unit-hour.
    pub price: u128,
    /// What they are of.
    pub series: Series,
}

/// What somebody wants to reserve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wish {
    /// What one unit must have at least.
    pub unit: Resources,
    /// How many units.
    pub units: u32,
    /// What the series must say.
    pub traits: Traits,
    /// The first second that must be covered.
    pub start: u64,
    /// The second after the last.
    pub end: u64,
    /// The only provider that will do.
    pub provider: Option<Address>,
    /// The highest price of a unit-hour. Without it, that is the issue price, which is all that a default refunds.
    pub max_price: Option<u128>,
    /// The least part of the price that giving hours back must return, in 1/10,000.
    pub min_return_bps: u16,
}

impl Lot {
    /// The hours that have to be bought for a wish at `now`.
    ///
    /// # Errors
    /// Why it does not fit, as the end of a sentence about offers.
    pub fn hours_for(&self, wish: &Wish, now: u64) -> Result<ReservationId, &'static str> {
        let terms = &self.series.terms;
        let require = |holds: bool, otherwise| if holds { Ok(()) } else { Err(otherwise) };
        require(wish.provider.is_none_or(|only| only == self.series.provider), "of another provider")?;
        require(terms.unit.covers(&wish.unit), "too small")?;
        require(terms.traits.contains_all(&wish.traits), "without the image or a trait")?;
        let rest = self.series.rest_of(self.hours, now).filter(|_| wish.start >= terms.start);
        let needed = rest.and_then(|rest| rest.part(terms.hour_at(wish.start), terms.hour_after(wish.end)));
        let (rest, needed) = rest.zip(needed).ok_or("for another time")?;
        require(self.units >= wish.units, "of too few units")?;
        let otherwise = match wish.max_price {
            Some(_) => "too expensive",
            None => "resold above the issue price (--max-rate allows that)",
        };
        require(self.price <= wish.max_price.unwrap_or(terms.price), otherwise)?;
        require(terms.return_bps >= wish.min_return_bps, "returnable for too little (see --min-return)")?;
        Ok(if self.seller.is_some() { rest } else { needed })
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;
    use crate::reserved::{HOUR, SeriesTerms};

    const START: u64 = 1_000_000;

    fn lot() -> (Lot, Wish) {
        let (unit, traits) = (Resources { vcpus: 1, ..Resources::default() }, Traits::default());
        let terms = SeriesTerms {
            node: B256::ZERO,
            start: START,
            length: 24,
            units: 2,
            return_bps: 5_000,
            price: 10,
            bond: 1,
            unit,
            traits: traits.clone(),
        };
        let series = Series { number: 1, provider: Address::ZERO, claimed: 0, voided: 0, terms };
        let hours = "1:0-24".parse().unwrap();
        let (start, end) = (START + 2 * HOUR, START + 4 * HOUR);
        (
            Lot { source: hours, hours, seller: None, units: 2, price: 10, series },
            Wish {
                unit,
                units: 1,
                traits,
                start,
                end,
                provider: None,
                max_price: None,
                min_return_bps: 5_000,
            },
        )
    }

    #[test]
    fn a_buyer_takes_the_hours_that_it_touches_or_all_that_a_holder_sells() {
        let (lot, wish) = lot();
        let hours = |lot: &Lot, wish: &Wish| lot.hours_for(wish, START + HOUR).map(|id| id.to_string());
        assert_eq!(hours(&lot, &wish).as_deref(), Ok("1:2-4"));
        assert_eq!(
            hours(&lot, &Wish { start: wish.start - 1, end: wish.end + 1, ..wish.clone() }).unwrap(),
            "1:1-5"
        );
        assert_eq!(hours(&Lot { seller: Some(Address::ZERO), ..lot }, &wish).as_deref(), Ok("1:1-24"));
    }

    #[test]
    fn what_does_not_cover_the_time_or_protects_too_little_is_not_bought() {
        let (lot, wish) = lot();
        for other in [
            Wish { start: START - 1, ..wish.clone() },
            Wish { end: START + 24 * HOUR + 1, ..wish.clone() },
            Wish { units: 3, ..wish.clone() },
            Wish { min_return_bps: 5_001, ..wish.clone() },
            Wish { max_price: Some(9), ..wish.clone() },
        ] {
            assert!(lot.hours_for(&other, START - HOUR).is_err(), "{other:?}");
        }
        let dear = Lot { seller: Some(Address::ZERO), price: 11, ..lot };
        assert!(dear.hours_for(&wish, START).unwrap_err().contains("above the issue price"));
        assert!(dear.hours_for(&Wish { max_price: Some(11), ..wish }, START).is_ok());
    }
}
