//! What the speed tests in trial machines have shown, and when the next one is due.
//!
//! A result is stored for each configuration, region and instance type, since a cloud has other processors for each. Offers of
//! all sizes share it, so a new one has a speed also on a host that is too full for a test.

use alloy_primitives::{B256, keccak256};
use serde::{Deserialize, Serialize};
use sublet_market::{
    OfferTerms, Resources,
    rate_card::{Rates, largest_of},
    shard::regions_of,
    speed::Speed,
};
use sublet_store::{Store, StoreError};

/// A result is renewed after so many seconds: hardware changes, and the host may have been busy.
const RENEW_AFTER: u64 = 30 * 86_400;
/// The first result is renewed sooner, as a new host is often busy with its own set-up.
const RENEW_FIRST_AFTER: u64 = 86_400;
/// The pause after a test without a result, seconds. It doubles up to [`RENEW_AFTER`], since a cloud bills each attempt.
const FIRST_PAUSE: u64 = 3_600;
/// A rate card's unit is enlarged to at most so many vCPUs, with so many MiB for each.
const MAX_VCPUS: u32 = 16;
const MIB_PER_VCPU: u32 = 128;

/// The tests of one configuration, region and instance type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Measured {
    /// The last result. It stays while later tests fail.
    pub(super) speed: Option<Speed>,
    /// When the next test is due, Unix seconds of chain time.
    due_at: u64,
    /// Tests without a result since the last that had one.
    failures: u32,
}

impl Measured {
    pub(super) fn key(configuration: B256, terms: &OfferTerms) -> String {
        let regions = regions_of(&terms.traits).collect::<Vec<_>>().join(",");
        let instance_type = terms.traits.value("instance-type").unwrap_or_default();
        let subject = format!("{configuration}\n{regions}\n{instance_type}");
        format!("speed_v1_{}", keccak256(subject))
    }

    pub(super) fn read(store: &Store, key: &str) -> Result<Self, StoreError> {
        Ok(store.meta(key)?.unwrap_or_default())
    }

    /// Whether an offer whose unit has so many `vcpus` needs a test: the result is old, or of fewer vCPUs.
    pub(super) fn is_due(&self, now: u64, vcpus: u32) -> bool {
        now >= self.due_at || (self.failures == 0 && self.speed.is_some_and(|speed| speed.vcpus < vcpus))
    }

    /// What is stored before a test, so that one which fails or crashes the node is not repeated at once.
    pub(super) fn attempted(self, now: u64) -> Self {
        let pause = (FIRST_PAUSE << self.failures.min(16)).min(RENEW_AFTER);
        Self { due_at: now.saturating_add(pause), failures: self.failures.saturating_add(1), ..self }
    }

    pub(super) fn with_result(self, speed: Speed, now: u64) -> Self {
        let pause = if self.speed.is_some() { RENEW_AFTER } else { RENEW_FIRST_AFTER };
        Self { speed: Some(speed), due_at: now.saturating_add(pause), failures: 0 }
    }
}

/// The terms of a rate card for a unit with as many vCPUs as it sells and `room` has. Its own unit usually has one, which says
/// nothing of all cores.
pub(super) fn widened(terms: &OfferTerms, room: &Resources) -> Option<OfferTerms> {
    Rates::of(&terms.traits)?;
    let largest = largest_of(&terms.traits).unwrap_or(*room);
    let by_memory = largest.memory_mib.min(room.memory_mib) / MIB_PER_VCPU;
    let vcpus = largest.vcpus.min(room.vcpus).min(by_memory).min(MAX_VCPUS);
    let unit = terms.unit.at_least(&Resources { vcpus, memory_mib: vcpus * MIB_PER_VCPU, ..terms.unit });
    (unit.vcpus > terms.unit.vcpus).then(|| OfferTerms { unit, units: 1, ..terms.clone() })
}

#[cfg(test)]
mod tests {
    use sublet_core::samples::quote;
    use sublet_market::Traits;

    use super::*;

    fn size(vcpus: u32, memory_mib: u32) -> Resources {
        Resources { vcpus, memory_mib, disk_gib: 10, ..Resources::default() }
    }

    fn terms(traits: &[&str]) -> OfferTerms {
        let traits = Traits::new(traits.iter().copied()).unwrap();
        OfferTerms { unit: size(1, 512), traits, ..quote().offer.order.terms() }
    }

    #[test]
    fn a_result_is_renewed_after_a_day_and_then_every_month() {
        let speed = Speed::new(500, 500, 1);
        let first = Measured::default().with_result(speed, 0);
        assert!(Measured::default().is_due(0, 1) && !first.is_due(86_399, 1) && first.is_due(86_400, 1));
        assert_eq!(first.attempted(0).with_result(speed, 0).due_at, RENEW_AFTER);
    }

    #[test]
    fn a_unit_with_more_vcpus_than_were_measured_is_tested_once() {
        let first = Measured::default().with_result(Speed::new(500, 900, 2), 0);
        assert!(!first.is_due(1, 2) && first.is_due(1, 3));
        assert!(!first.attempted(1).is_due(2, 3), "a failure has its pause");
    }

    #[test]
    fn failed_tests_are_repeated_ever_more_rarely_and_keep_the_last_result() {
        let first = Measured::default().with_result(Speed::new(500, 500, 1), 0);
        let all: Vec<_> = std::iter::successors(Some(first), |it| Some(it.attempted(0))).take(99).collect();
        assert_eq!([1, 2, 3, 98].map(|nth| all[nth].due_at / 3_600), [1, 2, 4, 720]);
        assert_eq!(all[98].speed, first.speed);
    }

    #[test]
    fn offers_share_a_result_unless_their_machines_may_differ() {
        let key = |traits: &[&str]| Measured::key(B256::ZERO, &terms(traits));
        assert_eq!(key(&["image=tiny"]), key(&["image=debian-12", "tier=gold"]));
        assert_eq!(key(&[]), Measured::key(B256::ZERO, &OfferTerms { unit: size(2, 256), ..terms(&[]) }));
        assert_ne!(key(&["region=a"]), key(&["region=b"]));
        assert_ne!(key(&["instance-type=t3.large"]), key(&["instance-type=m7i.large"]));
        assert_ne!(key(&[]), Measured::key(B256::repeat_byte(1), &terms(&[])));
    }

    #[test]
    fn a_rate_card_is_measured_with_the_vcpus_that_it_sells_and_that_are_free() {
        let card = terms(&["rates=1:1:1", "up-to=8:16384:200"]);
        let unit = |room| widened(&card, &room).map(|terms| terms.unit);
        assert_eq!(unit(size(64, 65_536)), Some(size(8, 1_024)));
        assert_eq!(unit(size(3, 65_536)), Some(size(3, 512)));
        assert_eq!(unit(size(64, 640)), Some(size(5, 640)));
        assert_eq!(unit(size(1, 65_536)), None);
        let unlimited = widened(&terms(&["rates=1:1:1"]), &size(64, 65_536));
        assert_eq!(unlimited.map(|terms| terms.unit), Some(size(16, 2_048)));
        assert_eq!(widened(&terms(&[]), &size(64, 65_536)), None);
    }
}
