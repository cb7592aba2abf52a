//! The measured speed of a host, which an offer states in one trait: `speed-v1=SINGLE:ALL:VCPUS:MEMORY:DISK`.
//!
//! The key has the version of the test, because the figures of two versions cannot be compared.
//!
//! ```
//! use sublet_market::{Traits, speed::Speed};
//!
//! let speed = Speed::of(&Traits::new(["speed-v1=500:1400:4:9000:300"])?);
//! assert_eq!(speed.map(|speed| (speed.single, speed.of_machine(2))), Some((500, 800)));
//! # Ok::<(), sublet_market::TraitError>(())
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{amount::BASE_UNITS_PER_CTK, rate_card::numbers, terms::OfferTerms, traits::Traits};

/// The key of the trait.
pub const SPEED: &str = "speed-v1";
/// The highest figure. No machine comes near it, and five of them fit into a trait.
pub const MAX_FIGURE: u32 = 9_999_999;
/// A machine that delivers this part of its offer's claim has kept it, in percent. Repeated tests differ by less.
pub const KEPT_PERCENT: u32 = 80;
/// A machine that delivers less than this part of the claim is far below it, in percent.
pub const FAR_BELOW_PERCENT: u32 = 50;

/// The result of the speed test. All speeds are MiB a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Speed {
    /// What one vCPU generates of the kernel's ChaCha20 stream.
    pub single: u32,
    /// What `vcpus` generate together.
    pub all: u32,
    /// How many vCPUs worked together.
    pub vcpus: u32,
    /// What one vCPU writes to memory; 0 if that was not measured.
    pub memory: u32,
    /// What is written and flushed to the disk; 0 if that was not measured.
    pub disk: u32,
}

impl Speed {
    /// The speed of the processors alone. Each figure is brought between 1 and [`MAX_FIGURE`].
    #[must_use]
    pub fn new(single: u32, all: u32, vcpus: u32) -> Self {
        let [single, all, vcpus] = [single, all, vcpus].map(|figure| figure.clamp(1, MAX_FIGURE));
        Self { single, all, vcpus, memory: 0, disk: 0 }
    }

    /// The same with the speeds of memory and disk.
    #[must_use]
    pub fn with_memory_and_disk(self, memory: u32, disk: u32) -> Self {
        Self { memory: memory.min(MAX_FIGURE), disk: disk.min(MAX_FIGURE), ..self }
    }

    /// The speed that these traits state. A malformed trait states none, and `all` counts as at most `vcpus` times `single`.
    #[must_use]
    pub fn of(traits: &Traits) -> Option<Self> {
        let [single, all, vcpus, memory, disk] = numbers(traits.value(SPEED)?)?;
        let stated = Self { single, all, vcpus, memory, disk };
        let is_valid = stated == Self::new(single, all, vcpus).with_memory_and_disk(memory, disk);
        is_valid.then_some(Self { all: all.min(single.saturating_mul(vcpus)), ..stated })
    }

    /// The trait that states it.
    #[must_use]
    pub fn to_trait(self) -> String {
        let Self { single, all, vcpus, memory, disk } = self;
        format!("{SPEED}={single}:{all}:{vcpus}:{memory}:{disk}")
    }

    /// What so many vCPUs do together: interpolated below the number that was measured, and in proportion above it.
    #[must_use]
    pub fn of_machine(self, vcpus: u32) -> u64 {
        let [single, all, measured, wanted] = [self.single, self.all, self.vcpus, vcpus].map(u64::from);
        if wanted >= measured || wanted == 0 {
            return all.saturating_mul(wanted).checked_div(measured).unwrap_or(0);
        }
        let of_single = single.saturating_mul(measured.saturating_sub(wanted));
        let of_all = all.saturating_mul(wanted.saturating_sub(1));
        of_single.saturating_add(of_all).checked_div(measured.saturating_sub(1)).unwrap_or(0)
    }

    /// The speed for the price: what all vCPUs of one unit do for one token an hour. `None` for an offer without a price.
    #[must_use]
    pub fn value(self, terms: &OfferTerms) -> Option<f64> {
        let hourly = terms.price_per_second as f64 * 3_600.0 / BASE_UNITS_PER_CTK as f64;
        (hourly > 0.0).then(|| self.of_machine(terms.unit.vcpus) as f64 / hourly)
    }

    /// How much of a claim these processors deliver, in percent: alone or together, whichever is less.
    #[must_use]
    pub fn percent_of(self, claim: Self) -> u32 {
        let percent = |part: u32, whole: u64| {
            let percent = u64::from(part).saturating_mul(100).checked_div(whole);
            percent.and_then(|percent| u32::try_from(percent).ok()).unwrap_or(u32::MAX)
        };
        percent(self.single, claim.single.into()).min(percent(self.all, claim.of_machine(self.vcpus)))
    }

    /// The same with processors that are slowed in proportion until one does at most `single`.
    #[must_use]
    pub fn at_most(self, single: u32) -> Self {
        if single >= self.single {
            return self;
        }
        let all = u64::from(self.all).saturating_mul(single.into()).checked_div(self.single.into());
        let all = all.and_then(|all| u32::try_from(all).ok()).unwrap_or(0);
        Self::new(single, all, self.vcpus).with_memory_and_disk(self.memory, self.disk)
    }
}

/// `500 on one vCPU, 1400 on 4, memory 9000 MiB/s, disk 300 MiB/s`
impl fmt::Display for Speed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on one vCPU", self.single)?;
        if self.vcpus > 1 {
            write!(f, ", {} on {}", self.all, self.vcpus)?;
        }
        let others = [("memory", self.memory), ("disk", self.disk)];
        let mut measured = others.into_iter().filter(|(_, figure)| *figure > 0);
        measured.try_for_each(|(name, figure)| write!(f, ", {name} {figure} MiB/s"))
    }
}

/// Whether a `key=value` states a result of any version of the test.
#[must_use]
pub fn is_speed_trait(text: &str) -> bool {
    let version = text.split_once('=').and_then(|(key, _)| key.strip_prefix("speed-v"));
    version.is_some_and(|version| version.parse::<u32>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{resources::Resources, samples};

    fn stated(value: &str) -> Option<Speed> {
        Speed::of(&Traits::new([format!("{SPEED}={value}")]).unwrap())
    }

    #[test]
    fn a_speed_is_read_as_it_is_stated() {
        let highest = Speed::new(u32::MAX, u32::MAX, u32::MAX).with_memory_and_disk(u32::MAX, u32::MAX);
        for speed in [Speed::new(500, 1_400, 4).with_memory_and_disk(9_000, 0), Speed::new(0, 0, 0), highest]
        {
            assert_eq!(Speed::of(&Traits::new([speed.to_trait()]).unwrap()), Some(speed));
        }
        let text = stated("500:1400:4:9000:0").unwrap().to_string();
        assert_eq!(text, "500 on one vCPU, 1400 on 4, memory 9000 MiB/s");
    }

    #[test]
    fn a_malformed_trait_or_another_version_states_no_speed() {
        for value in
            ["fast", "1:1:1:1", "1:1:1:1:1:1", "0:1:1:1:1", "1:1:0:1:1", "+1:1:1:1:1", "10000000:1:1:1:1"]
        {
            assert_eq!(stated(value), None, "{value}");
        }
        assert_eq!(Speed::of(&Traits::new(["speed-v2=1:1:1:1:1"]).unwrap()), None);
        assert!(
            is_speed_trait("speed-v2=1") && !is_speed_trait("speed=fast") && !is_speed_trait("speed-vip=1")
        );
    }

    #[test]
    fn vcpus_together_count_as_no_faster_than_each_alone() {
        assert_eq!(stated("100:9000:2:0:0"), Some(Speed::new(100, 200, 2)));
    }

    #[test]
    fn a_machine_of_another_size_is_estimated() {
        let speed = Speed::new(500, 1_400, 4);
        assert_eq!([0, 1, 2, 4, 8].map(|vcpus| speed.of_machine(vcpus)), [0, 500, 800, 1_400, 2_800]);
        assert_eq!(Speed::default().of_machine(2), 0);
    }

    #[test]
    fn value_is_the_speed_of_a_unit_for_a_token_an_hour() {
        let unit = Resources { vcpus: 2, ..Resources::default() };
        let offer = samples::offer_of(&samples::key(1), 1);
        let at = |price_per_second| OfferTerms { unit, price_per_second, ..offer.terms() };
        let speed = Speed::new(450, 450, 1);
        assert_eq!(speed.value(&at(2_500_000_000_000_000)).map(f64::round), Some(100.0));
        assert_eq!(speed.value(&at(0)), None);
    }

    #[test]
    fn the_weaker_of_one_and_all_vcpus_is_what_was_delivered() {
        let claim = Speed::new(500, 1_400, 4);
        assert_eq!(Speed::new(550, 880, 2).percent_of(claim), 110);
        assert_eq!(Speed::new(500, 500, 4).percent_of(claim), 35, "four vCPUs that share a core");
        assert_eq!(Speed::new(100, 100, 1).percent_of(claim), 20);
        assert_eq!([claim.at_most(100), claim.at_most(600)], [Speed::new(100, 280, 4), claim]);
    }
}
