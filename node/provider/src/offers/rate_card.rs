//! The provider's side of [rate cards](sublet_market::rate_card): which templates may have one, and what each version states.
//!
//! A template keeps the rates. Each signed version scales them to its price, so dollars and automatic prices apply to every size,
//! and limits the size to what is free.

use sublet_market::{
    OfferTerms, Resources, Traits,
    rate_card::{self, RATES, RateCard, Rates, UP_TO, is_card_trait},
    storage,
};

use super::trait_limit::within_limit;

/// The backend whose sizes are instance types, each with a price of its own.
const FIXED_SIZES: &str = "aws";

/// Why an offer cannot have a rate card.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CardError {
    #[error(
        "a rate card is one trait rates=VCPU:MEMORY:DISK, in base units a second of at most 18 digits, and at most one trait \
         up-to=VCPUS:MIB:GIB: use --vcpu-price, --memory-price and --disk-price"
    )]
    Malformed,
    #[error("at these rates the smallest machine is free, or too expensive to count: change a price")]
    NoPrice,
    #[error("a rate card sells only vCPUs, memory and disk: post GPUs and storage with --price")]
    OtherResources,
    #[error("AWS sells instance types, not any size: set their prices in [provider.aws.selling]")]
    FixedSizes,
}

/// Checks the card of terms that a backend of this kind is to sell, if they have one.
pub(super) fn check(terms: &OfferTerms, backend: &str) -> Result<(), CardError> {
    let count = terms.traits.iter().filter(|one| is_card_trait(one)).count();
    if count == 0 {
        return Ok(());
    }
    let rates = Rates::of(&terms.traits).ok_or(CardError::Malformed)?;
    if count != 1 + usize::from(rate_card::largest_of(&terms.traits).is_some()) {
        return Err(CardError::Malformed);
    }
    if terms.unit.gpus > 0 || terms.unit == storage::UNIT {
        return Err(CardError::OtherResources);
    }
    if backend == FIXED_SIZES {
        return Err(CardError::FixedSizes);
    }
    rates.price_of(&terms.unit).is_some_and(|price| price > 0).ok_or(CardError::NoPrice)
}

/// The traits of `terms` with other rates.
pub(super) fn with_rates(terms: &OfferTerms, rates: Rates) -> Result<Traits, sublet_core::EngineError> {
    let others = terms.traits.iter().filter(|one| one.split_once('=').is_none_or(|(key, _)| key != RATES));
    within_limit(others.map(ToOwned::to_owned).chain([rates.to_trait()]))
}

/// States the card of a version: its rates at the version's price, and machines up to what is `free` and the operator allows.
pub(super) fn state(terms: &mut OfferTerms, free: &Resources) {
    let Some(rates) = terms.rates() else { return };
    let allowed = rate_card::largest_of(&terms.traits).unwrap_or(*free);
    let largest = Resources {
        vcpus: free.vcpus.min(allowed.vcpus),
        memory_mib: free.memory_mib.min(allowed.memory_mib),
        disk_gib: free.disk_gib.min(allowed.disk_gib),
        ..Resources::default()
    };
    let card = RateCard::new(rates, largest);
    let others = terms.traits.iter().filter(|one| !is_card_trait(one)).map(ToOwned::to_owned);
    match within_limit(others.chain(card.to_traits())) {
        Ok(traits) => terms.traits = traits,
        Err(error) => {
            tracing::debug!(%error, "an offer has no room for the trait {UP_TO}, and sells only its unit")
        }
    }
}

#[cfg(test)]
mod tests {
    use sublet_core::samples::quote;

    use super::*;

    const UNIT: Resources =
        Resources { vcpus: 1, memory_mib: 1_024, disk_gib: 10, gpus: 0, disk_iops: 0, net_mbps: 0 };

    fn terms(traits: &[&str]) -> OfferTerms {
        let traits = Traits::new(traits.iter().copied()).unwrap();
        OfferTerms { unit: UNIT, price_per_second: 130, traits, ..quote().offer.order.terms() }
    }

    #[test]
    fn a_card_that_could_not_be_kept_is_refused() {
        let checked = |traits: &[&str]| check(&terms(traits), "hypervisor");
        assert_eq!([checked(&[]), checked(&["rates=100:20:0", "up-to=4:1:1"])], [Ok(()), Ok(())]);
        for bad in [
            &["rates=1:2"][..],
            &["up-to=1:1:1"],
            &["rates=1:1:1", "rates=2:2:2"],
            &["rates=1:1:1", "up-to=8"],
        ] {
            assert_eq!(checked(bad), Err(CardError::Malformed), "{bad:?}");
        }
        assert_eq!(checked(&["rates=0:0:0"]), Err(CardError::NoPrice));
        let card = terms(&["rates=100:20:1"]);
        assert_eq!(check(&card, "aws"), Err(CardError::FixedSizes));
        let with_gpu = OfferTerms { unit: Resources { gpus: 1, ..UNIT }, ..card };
        assert_eq!(check(&with_gpu, "hypervisor"), Err(CardError::OtherResources));
    }

    #[test]
    fn a_version_states_what_is_free_and_allowed_at_its_own_price() {
        let free = Resources { vcpus: 6, memory_mib: 8_192, disk_gib: 90, ..UNIT };
        let stated = |mut terms: OfferTerms| {
            state(&mut terms, &free);
            terms.traits.to_string()
        };
        assert_eq!(stated(terms(&["rates=100:20:1"])), "rates=100:20:1 up-to=6:8192:90");
        let capped = OfferTerms { price_per_second: 260, ..terms(&["rates=100:20:1", "up-to=4:16384:50"]) };
        assert_eq!(stated(capped), "rates=200:40:2 up-to=4:8192:50");
        assert_eq!(stated(terms(&["region=eu"])), "region=eu");
    }
}
