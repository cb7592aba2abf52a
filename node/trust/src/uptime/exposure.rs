//! Bounds what false outages can cost a provider.
//!
//! The contract limits the credits of each buyer, and accounts are free. Only the provider knows that they are not its own, so
//! its node stops selling promises once it has paid more than its machines explain.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_chain::Version;
use sublet_core::{Core, EngineError};
use sublet_market::{
    Decline, DeclineCode, Offer,
    amount::format_about,
    sla::{SlaTerms, arbiter_of},
};
use sublet_provider::declines::busy;
use sublet_store::Promise;

const DAY: u64 = 86_400;
/// Seconds in which a buyer's allowance refills.
const WEEK: u64 = 7 * DAY;
/// A buyer that stays takes at most its full allowance and one refill in a week.
const ALLOWANCES_PER_MACHINE: u128 = 2;
const READINGS_KEY: &str = "uptime_credit_readings";

/// The total of this provider's credits at a chain time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Reading {
    at: u64,
    /// Base units.
    credited: u128,
}

/// While asks are declined, it has the chain time at which that may end, and the base units that were paid.
#[derive(Debug, Default)]
pub(super) struct Exposure(Mutex<Option<(u64, u128)>>);

/// The readings of the last week, the oldest first, and one for each day at most.
fn with_reading(mut readings: Vec<Reading>, new: Reading) -> Vec<Reading> {
    // A contract that has replaced another counts from zero.
    readings.retain(|old| old.at.saturating_add(WEEK) > new.at && old.credited <= new.credited);
    if readings.last().is_none_or(|last| last.at.saturating_add(DAY) <= new.at) {
        readings.push(new);
    }
    readings
}

impl Exposure {
    /// Why this provider declines new leases under an uptime promise.
    pub(super) fn pause_reason(&self, now: u64) -> Option<String> {
        let pause = *self.0.lock();
        let (_, paid) = pause.filter(|(until, _)| now < *until)?;
        Some(format!(
            "new leases with an uptime promise are declined for up to a week: their credits have cost {}, more than one \
             buyer for each machine can claim",
            format_about(paid)
        ))
    }

    /// Declines a lease of an offer with a promise while the last week's credits are too high.
    pub(super) async fn check(&self, core: &Core, offer: &Offer) -> Result<(), Decline> {
        let Ok(Some(terms)) = SlaTerms::of(&offer.traits) else { return Ok(()) };
        if core.chain.deployment().newest() == Version::First {
            return Ok(());
        }
        let pause = Self::excess(core, &terms, offer.units).await.map_err(|error| busy(&error))?;
        *self.0.lock() = pause;
        match pause {
            Some(_) => {
                Err(Decline::new(DeclineCode::Unable, "the provider makes no new uptime promises this week"))
            }
            None => Ok(()),
        }
    }

    /// The content of an [`Exposure`], if a pause is due. `unsold` are the units that the offer has left.
    async fn excess(core: &Core, terms: &SlaTerms, unsold: u32) -> Result<Option<(u64, u128)>, EngineError> {
        let credited = core.chain.uptime().record_of(core.account.maker()).await?.credited;
        let stored = core.store.meta::<Vec<Reading>>(READINGS_KEY)?.unwrap_or_default();
        let readings = with_reading(stored.clone(), Reading { at: core.now(), credited });
        if readings != stored {
            core.store.put_meta(READINGS_KEY, &readings)?;
        }
        let Some(first) = readings.first().copied().filter(|first| first.credited < credited) else {
            return Ok(None);
        };
        let is_promised =
            |one: &Promise| one.holds_capacity() && !arbiter_of(&one.offer.order.traits).is_zero();
        let sold = u128::try_from(core.store.all_where(is_promised)?.len()).unwrap_or(u128::MAX);
        let allowances = sold.saturating_add(unsold.into()).saturating_mul(ALLOWANCES_PER_MACHINE);
        let max = core.chain.uptime().backing(terms).await?.saturating_mul(allowances);
        let paid = credited.saturating_sub(first.credited);
        // Without validators, a new lease can cost nothing.
        Ok((max > 0 && paid > max).then(|| (first.at.saturating_add(WEEK), paid)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credits_count_for_a_week_and_not_across_a_replaced_contract() {
        let read = |at, credited| Reading { at, credited };
        let first = with_reading(Vec::new(), read(0, 5));
        assert_eq!(with_reading(first.clone(), read(DAY - 1, 9)), [read(0, 5)]);
        let both = with_reading(first, read(DAY, 9));
        assert_eq!(with_reading(both.clone(), read(WEEK - 1, 9))[0], read(0, 5));
        assert_eq!(with_reading(both.clone(), read(WEEK, 9)), [read(DAY, 9), read(WEEK, 9)]);
        assert_eq!(with_reading(both, read(DAY + 1, 0)), [read(DAY + 1, 0)]);
    }
}
