//! Rate cards: an offer that sells any size between its unit and a limit, at a price for each resource.
//!
//! Two traits state the card, so the offer is an ordinary one of its unit to a node that does not know them:
//! `rates=VCPU:MEMORY:DISK` in base units a second, and `up-to=VCPUS:MIB:GIB`. A bid that wants more than the unit gets exactly what
//! it wants, for the offer's price plus the rates of the additional resources.
//!
//! ```
//! use sublet_market::{Resources, rate_card::{RateCard, Rates}};
//!
//! let size = |vcpus, memory_mib, disk_gib| Resources { vcpus, memory_mib, disk_gib, ..Resources::default() };
//! let card = RateCard::new(Rates::new(100, 20, 1), size(8, 16_384, 200));
//! let unit = size(1, 1_024, 10);
//! assert_eq!(card.rates.price_of(&unit), Some(130));
//! assert_eq!(card.sized(&unit, 130, &size(3, 5_120, 0)), Some((size(3, 5_120, 10), 410)));
//! ```

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{
    amount::format_hourly,
    orders::{Offer, Spec},
    resources::Resources,
    terms::OfferTerms,
    text_number,
    traits::Traits,
};

/// The key of the trait that states the [`Rates`].
pub const RATES: &str = "rates";
/// The key of the trait that states the largest machine.
pub const UP_TO: &str = "up-to";
/// The highest rate of a resource, base units a second. Three numbers of 18 digits fit into a trait.
pub const MAX_RATE: u64 = 999_999_999_999_999_999;

const MIB_PER_GIB: u128 = 1_024;

/// The prices of resources, in base units a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Rates {
    /// Of one vCPU.
    #[serde(with = "text_number")]
    pub vcpu: u64,
    /// Of one GiB of memory.
    #[serde(with = "text_number")]
    pub memory_gib: u64,
    /// Of one GiB of disk.
    #[serde(with = "text_number")]
    pub disk_gib: u64,
}

impl Rates {
    /// Rates for a vCPU, a GiB of memory and a GiB of disk.
    #[must_use]
    pub const fn new(vcpu: u64, memory_gib: u64, disk_gib: u64) -> Self {
        Self { vcpu, memory_gib, disk_gib }
    }

    /// The rates that these traits state.
    #[must_use]
    pub fn of(traits: &Traits) -> Option<Self> {
        let [vcpu, memory_gib, disk_gib] = numbers::<u64, 3>(traits.value(RATES)?)?;
        (vcpu.max(memory_gib).max(disk_gib) <= MAX_RATE).then_some(Self { vcpu, memory_gib, disk_gib })
    }

    /// The trait that states them.
    #[must_use]
    pub fn to_trait(self) -> String {
        format!("{RATES}={}:{}:{}", self.vcpu, self.memory_gib, self.disk_gib)
    }

    /// The price of a size in base units a second, with that of its memory rounded up. `None` above 64 bits.
    #[must_use]
    pub fn price_of(self, size: &Resources) -> Option<u64> {
        let times = |rate: u64, count: u32| u128::from(rate).saturating_mul(count.into());
        let memory = times(self.memory_gib, size.memory_mib).div_ceil(MIB_PER_GIB);
        let others = times(self.vcpu, size.vcpus).saturating_add(times(self.disk_gib, size.disk_gib));
        u64::try_from(memory.saturating_add(others)).ok()
    }

    /// The rates in the same proportions at which `unit` costs `price`, none above [`MAX_RATE`].
    #[must_use]
    pub fn scaled_to(self, unit: &Resources, price: u64) -> Self {
        let Some(now) = self.price_of(unit).filter(|now| *now > 0) else { return self };
        let scale = |rate: u64| {
            let scaled = u128::from(rate).saturating_mul(price.into()).checked_div(now.into());
            scaled.and_then(|scaled| u64::try_from(scaled).ok()).unwrap_or(MAX_RATE).min(MAX_RATE)
        };
        Self::new(scale(self.vcpu), scale(self.memory_gib), scale(self.disk_gib))
    }
}

/// `0.5 CTK/h a vCPU, 0.1 CTK/h a GiB of memory, 0.002 CTK/h a GiB of disk`
impl fmt::Display for Rates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [vcpu, memory, disk] = [self.vcpu, self.memory_gib, self.disk_gib].map(format_hourly);
        write!(f, "{vcpu} a vCPU, {memory} a GiB of memory, {disk} a GiB of disk")
    }
}

/// What an offer sells beyond its unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RateCard {
    /// What additional resources cost.
    pub rates: Rates,
    /// The largest machine. Only vCPUs, memory and disk are stated.
    pub largest: Resources,
}

impl RateCard {
    /// A card for machines up to `largest`.
    #[must_use]
    pub fn new(rates: Rates, largest: Resources) -> Self {
        let Resources { vcpus, memory_mib, disk_gib, .. } = largest;
        Self { rates, largest: Resources { vcpus, memory_mib, disk_gib, ..Resources::default() } }
    }

    /// The card that these traits state. With a missing or malformed trait, the offer sells only its unit.
    #[must_use]
    pub fn of(traits: &Traits) -> Option<Self> {
        Some(Self { rates: Rates::of(traits)?, largest: largest_of(traits)? })
    }

    /// The traits that state it.
    #[must_use]
    pub fn to_traits(&self) -> [String; 2] {
        [self.rates.to_trait(), up_to_trait(&self.largest)]
    }

    /// The unit that has at least `wanted`, and its price, for an offer of `unit` at `price`. `None` if the card has no such size.
    #[must_use]
    pub fn sized(&self, unit: &Resources, price: u64, wanted: &Resources) -> Option<(Resources, u64)> {
        let sized = unit.at_least(wanted);
        if !unit.at_least(&self.largest).covers(&sized) {
            return None;
        }
        let added = self.rates.price_of(&sized.checked_sub(unit)?)?;
        Some((sized, price.checked_add(added)?))
    }

    /// An offer's unit, units and price for a bid that wants more than the unit. All units together stay within the largest size.
    pub(crate) fn enlarge(
        &self,
        unit: &Resources,
        units: u32,
        price: u64,
        wanted: &Resources,
    ) -> Option<(Resources, u32, u64)> {
        if unit.covers(wanted) {
            return None;
        }
        let (sized, price) = self.sized(unit, price, wanted)?;
        let fitting = unit.at_least(&self.largest).units_of(&Self::new(self.rates, sized).largest);
        Some((sized, units.min(fitting), price))
    }
}

/// The trait that states the largest machine.
#[must_use]
pub fn up_to_trait(largest: &Resources) -> String {
    format!("{UP_TO}={}:{}:{}", largest.vcpus, largest.memory_mib, largest.disk_gib)
}

/// The largest machine that these traits state.
#[must_use]
pub fn largest_of(traits: &Traits) -> Option<Resources> {
    let [vcpus, memory_mib, disk_gib] = numbers(traits.value(UP_TO)?)?;
    Some(Resources { vcpus, memory_mib, disk_gib, ..Resources::default() })
}

/// Whether a `key=value` is part of a card.
#[must_use]
pub fn is_card_trait(text: &str) -> bool {
    text.split_once('=').is_some_and(|(key, _)| key == RATES || key == UP_TO)
}

/// `1:2:3`, in decimal digits alone.
pub(crate) fn numbers<T: FromStr, const N: usize>(text: &str) -> Option<[T; N]> {
    let number = |part: &str| part.bytes().all(|b| b.is_ascii_digit()).then(|| part.parse().ok())?;
    text.split(':').map(number).collect::<Option<Vec<T>>>()?.try_into().ok()
}

impl OfferTerms {
    /// The rates of its card at its present price, if it has one.
    #[must_use]
    pub fn rates(&self) -> Option<Rates> {
        Some(Rates::of(&self.traits)?.scaled_to(&self.unit, self.price_per_second))
    }

    /// These terms for a buyer that wants units of at least `wanted`. They are the same unless a rate card enlarges the unit.
    #[must_use]
    pub fn sized(&self, wanted: &Resources) -> Self {
        let card = RateCard::of(&self.traits);
        match card.and_then(|card| card.enlarge(&self.unit, self.units, self.price_per_second, wanted)) {
            Some((unit, units, price_per_second)) => Self { unit, units, price_per_second, ..self.clone() },
            None => self.clone(),
        }
    }

    /// The largest machine that these terms sell as one unit.
    #[must_use]
    pub fn largest_unit(&self) -> Resources {
        RateCard::of(&self.traits).map_or(self.unit, |card| self.unit.at_least(&card.largest))
    }
}

impl Offer {
    /// The unit that a bid with this spec gets.
    #[must_use]
    pub fn unit_for(&self, spec: &Spec) -> Resources {
        self.terms().sized(&spec.unit).unit
    }

    /// The list price for a bid with this spec, in base units a second; `None` above 64 bits.
    #[must_use]
    pub fn rate_for(&self, spec: &Spec) -> Option<u64> {
        self.terms().sized(&spec.unit).price_per_second.checked_mul(spec.units.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(vcpus: u32, memory_mib: u32, disk_gib: u32) -> Resources {
        Resources { vcpus, memory_mib, disk_gib, ..Resources::default() }
    }

    fn card() -> RateCard {
        RateCard::new(Rates::new(100, 20, 1), size(8, 16_384, 200))
    }

    #[test]
    fn a_card_is_read_as_it_is_stated() {
        let traits = Traits::new(card().to_traits()).unwrap();
        assert_eq!(traits.to_string(), "rates=100:20:1 up-to=8:16384:200");
        assert_eq!(RateCard::of(&traits), Some(card()));
        let dearest =
            RateCard::new(Rates::new(MAX_RATE, MAX_RATE, MAX_RATE), size(u32::MAX, u32::MAX, u32::MAX));
        assert_eq!(RateCard::of(&Traits::new(dearest.to_traits()).unwrap()), Some(dearest));
    }

    #[test]
    fn a_malformed_card_is_none() {
        for rates in ["1:2", "1:2:3:4", "1::3", "+1:2:3", "1:2:x", "1000000000000000000:1:1"] {
            let traits = Traits::new([format!("rates={rates}"), "up-to=1:2:3".to_owned()]).unwrap();
            assert_eq!(RateCard::of(&traits), None, "{rates}");
        }
        assert_eq!(RateCard::of(&Traits::new(["rates=1:2:3"]).unwrap()), None);
    }

    #[test]
    fn only_what_exceeds_the_unit_is_added_to_its_price() {
        let unit = size(1, 1_024, 10);
        let sized = |wanted| card().sized(&unit, 130, &wanted);
        assert_eq!(sized(size(1, 256, 0)), Some((unit, 130)));
        assert_eq!(sized(size(3, 5_120, 40)), Some((size(3, 5_120, 40), 440)));
        assert_eq!(
            sized(size(1, 1_025, 0)),
            Some((size(1, 1_025, 10), 131)),
            "a part of a base unit is a whole one"
        );
        assert_eq!(sized(size(9, 1_024, 0)), None);
        assert_eq!(sized(Resources { gpus: 1, ..unit }), None);
        assert_eq!(card().sized(&unit, u64::MAX, &size(2, 0, 0)), None);
    }

    #[test]
    fn scaling_keeps_the_proportions() {
        let unit = size(1, 1_024, 10);
        assert_eq!(card().rates.scaled_to(&unit, 130), card().rates);
        assert_eq!(card().rates.scaled_to(&unit, 390), Rates::new(300, 60, 3));
        assert_eq!(card().rates.scaled_to(&unit, u64::MAX).vcpu, MAX_RATE);
    }
}
