//! What committees of validators have found of providers' machines, as far as this node has heard: a row for each provider and day.

use std::collections::HashMap;

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};
use sublet_market::sla::Uptime;

use super::{Row as _, Store, StoreError, row};

/// Days that count.
const DAYS: u32 = 30;
const DAY: u64 = 86_400;

/// The length of a slot in which uptimes are stated, seconds.
const USUAL_SLOT: u64 = 600;

/// Time that was attested, weighted by its rent: short slots and cheap leases prove little.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WeightedTime {
    seconds: u64,
    /// Base units.
    #[serde(with = "sublet_market::text_number")]
    rent: u128,
    /// The part of the rent in which machines were down.
    #[serde(with = "sublet_market::text_number")]
    rent_down: u128,
}

impl WeightedTime {
    /// A slot of a lease at `rate` base units a second, in which `down` of `votes` probes failed.
    #[must_use]
    pub fn of_slot(seconds: u32, rate: u64, (down, votes): (u8, u8)) -> Self {
        let rent = u128::from(rate.max(1)) * u128::from(seconds);
        let rent_down = (rent * u128::from(down)).checked_div(votes.into()).unwrap_or_default();
        Self { seconds: seconds.into(), rent, rent_down }
    }

    /// This and another one.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            seconds: self.seconds.saturating_add(other.seconds),
            rent: self.rent.saturating_add(other.rent),
            rent_down: self.rent_down.saturating_add(other.rent_down),
        }
    }

    /// As so many usual slots, of which the nearest number was up.
    fn in_slots(self) -> Uptime {
        let slots = u32::try_from(self.seconds.div_ceil(USUAL_SLOT)).unwrap_or(u32::MAX);
        let down =
            self.rent_down.saturating_mul(slots.into()).saturating_add(self.rent / 2).checked_div(self.rent);
        Uptime { up: slots.saturating_sub(down.unwrap_or_default().try_into().unwrap_or(u32::MAX)), slots }
    }
}

/// The slots of one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UptimeDay {
    provider: Address,
    /// Days since 1970, of chain time.
    day: u32,
    /// Slots that 34d856f3 counted without weights.
    #[serde(flatten)]
    uptime: Uptime,
    #[serde(default)]
    weighted: WeightedTime,
}

row!(UptimeDay, "uptime", |row| key(row.provider, row.day));

fn key(provider: Address, day: u32) -> Vec<u8> {
    [provider.as_slice(), &day.to_be_bytes()].concat()
}

fn day_of(second: u64) -> u32 {
    u32::try_from(second / DAY).unwrap_or(u32::MAX)
}

/// The uptime of providers, by day. Its methods fail only when the store does.
#[derive(Debug, Clone, Copy)]
pub struct UptimeHistory<'a>(pub(crate) &'a Store);

impl UptimeHistory<'_> {
    /// Counts slots of a provider, found at `now`.
    pub fn count(&self, provider: Address, found: WeightedTime, now: u64) -> Result<(), StoreError> {
        let day = day_of(now);
        let known = self.0.get::<UptimeDay>(&key(provider, day))?;
        let (uptime, before) = known.map(|row| (row.uptime, row.weighted)).unwrap_or_default();
        self.0.put(&UptimeDay { provider, day, uptime, weighted: before.plus(found) })
    }

    /// The uptime of each provider in the thirty days before `now`. What is older is forgotten.
    pub fn totals(&self, now: u64) -> Result<HashMap<Address, Uptime>, StoreError> {
        let first = day_of(now).saturating_sub(DAYS);
        let mut all = HashMap::<Address, (Uptime, WeightedTime)>::new();
        for row in self.0.all::<UptimeDay>()? {
            if row.day < first {
                self.0.remove::<UptimeDay>(&row.key())?;
            } else {
                let sum = all.entry(row.provider).or_default();
                *sum = (sum.0.plus(row.uptime), sum.1.plus(row.weighted));
            }
        }
        Ok(all.into_iter().map(|(provider, (old, new))| (provider, old.plus(new.in_slots()))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_found_counts_for_thirty_days() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        let (one, other) = (Address::repeat_byte(1), Address::repeat_byte(2));
        let slots = |up, slots| Uptime { up, slots };
        let found = |up: u8, all: u8| WeightedTime::of_slot(u32::from(all) * 600, 7, (all - up, all));
        store
            .put(&UptimeDay { provider: one, day: 100, uptime: slots(1, 2), weighted: found(0, 0) })
            .unwrap();
        store.uptime().count(one, found(3, 3), 100 * DAY + 5).unwrap();
        store.uptime().count(one, found(5, 5), 120 * DAY).unwrap();
        store.uptime().count(other, found(0, 1), 120 * DAY).unwrap();
        assert_eq!(
            store.uptime().totals(130 * DAY).unwrap(),
            [(one, slots(9, 10)), (other, slots(0, 1))].into()
        );
        assert_eq!(store.uptime().totals(131 * DAY).unwrap()[&one], slots(5, 5));
        assert_eq!(store.all::<UptimeDay>().unwrap().len(), 2, "the rest is forgotten");
    }

    #[test]
    fn uptime_is_weighted_by_time_rent_and_votes() {
        let many = |count, slot| (0..count).fold(WeightedTime::default(), |sum, _| sum.plus(slot));
        let flaky = many(100, WeightedTime::of_slot(600, 1_000, (21, 70)));
        assert_eq!(flaky.in_slots(), Uptime { up: 70, slots: 100 }, "down for 3 minutes in every 10");
        let self_lease = many(3_000, WeightedTime::of_slot(20, 1, (0, 70)));
        assert_eq!(self_lease.in_slots().slots, 100, "thirty short slots make one");
        assert_eq!(
            flaky.plus(self_lease).in_slots(),
            Uptime { up: 140, slots: 200 },
            "a cheap lease hides nothing"
        );
    }
}
