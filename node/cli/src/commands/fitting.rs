//! Which offers of the book would do for a machine, what they cost, and why none does: full is another thing than not sold,
//! and an image that nobody has another than no peers.

mod criteria;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use alloy_primitives::Address;
use sublet_api::types::OfferInfo;
use sublet_infra::confidential::TEE;
use sublet_market::{
    DEFAULT_BOND_SECONDS, Resources, TraitError, Traits,
    amount::format_duration,
    limits::MAX_RAISED_BOND_SECONDS,
    manifest::{image_trait, is_own},
    sla::SlaTerms,
};

pub(crate) use self::criteria::Criteria;
use crate::values::describe;

/// Offers that the top rate covers when none is given: enough to get past one or two that decline.
const OFFERS_COVERED: usize = 3;
/// Without a top rate nobody pays more than this many times the usual price, whatever is left in the book.
const MOST_TIMES_USUAL: u64 = 3;
/// Values that an error names.
const NAMED: usize = 8;
/// [`Wish::image_hint`] of a command that has this option.
pub(crate) const CHOOSE_IMAGE: &str = " (--image NAME)";

/// What somebody wants to rent.
#[derive(Clone)]
pub(crate) struct Wish {
    pub(crate) unit: Resources,
    /// What the offer must say, beside the image.
    pub(crate) traits: Traits,
    /// As the manifest names it.
    pub(crate) image: String,
    /// Ends the message if no offer has the image.
    pub(crate) image_hint: &'static str,
    /// Seconds.
    pub(crate) duration: u32,
}

/// What it will cost.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Estimate {
    /// Providers with a fitting offer up to the top rate.
    pub(crate) providers: usize,
    /// The cheapest, base units a second.
    pub(crate) cheapest: u64,
    /// The bid's top rate.
    pub(crate) top: u64,
    /// That rate is the ceiling: there are dearer offers that the bid would have covered.
    pub(crate) is_ceiling: bool,
    /// The bid's minimum bond, in base units. Offers that cannot lock it are not counted above.
    pub(crate) bond: u128,
}

impl Wish {
    /// The prices of those who could serve it, each provider's lowest: one with many dear offers does not move the median.
    /// Only offers that can lock `bond` base units count.
    fn prices(&self, offers: &[OfferInfo], bond: u128) -> Vec<u64> {
        let mut lowest: BTreeMap<Address, u64> = BTreeMap::new();
        let fitting = offers.iter().filter(|offer| offer.terms.units > 0 && self.is_met(offer, None));
        for offer in fitting.filter(|offer| largest_bond(offer) >= bond) {
            let price = offer.terms.price_per_second;
            lowest.entry(offer.provider).and_modify(|least| *least = price.min(*least)).or_insert(price);
        }
        let mut prices: Vec<u64> = lowest.into_values().collect();
        prices.sort_unstable();
        prices
    }

    /// What it costs; `None` if no offer fits.
    pub(crate) fn estimate(&self, offers: &[OfferInfo], max_rate: Option<u64>) -> Option<Estimate> {
        let prices = self.prices(offers, 0);
        let covered = *prices.get(OFFERS_COVERED - 1).or(prices.last())?;
        let usual = *prices.get((prices.len() - 1) / 2)?;
        let ceiling = usual.saturating_mul(MOST_TIMES_USUAL);
        let top = max_rate.unwrap_or(covered.min(ceiling));
        // A generous `max_rate` does not raise the bond: that would shut out the offers at the usual price.
        let bond_at = |price: u64| u128::from(price) * u128::from(DEFAULT_BOND_SECONDS);
        let mut bond = bond_at(top.min(covered).min(ceiling));
        // Nor does a limit below the usual price shut out the only offers that are within it.
        if max_rate.is_some() && self.prices(offers, bond).first().is_none_or(|price| *price > top) {
            bond = prices.iter().copied().rfind(|price| *price <= top).map_or(bond, bond_at);
        }
        let prices = self.prices(offers, bond);
        let cheapest = *prices.first()?;
        let providers = prices.iter().filter(|price| **price <= top).count();
        Some(Estimate { providers, cheapest, top, is_ceiling: max_rate.is_none() && covered > ceiling, bond })
    }

    /// Whether an offer within `max_rate` would fit if it had a unit left.
    pub(crate) fn has_unavailable_offer(&self, offers: &[OfferInfo], max_rate: u64) -> bool {
        offers
            .iter()
            .any(|it| it.terms.units == 0 && it.terms.price_per_second <= max_rate && self.is_met(it, None))
    }

    /// The price of the cheapest offer that was left out of an estimate because it cannot lock the bond.
    pub(crate) fn too_cheap_for_bond(&self, offers: &[OfferInfo], estimate: &Estimate) -> Option<u64> {
        self.prices(offers, 0).first().copied().filter(|price| *price < estimate.cheapest)
    }

    /// A bid must name an offer's uptime terms exactly. Unless a free offer has those that are wanted, this takes the terms of the
    /// cheapest one that fits and promises more.
    pub(crate) fn take_offered_uptime(&mut self, offers: &[OfferInfo]) -> Result<(), TraitError> {
        let Ok(Some(wanted)) = SlaTerms::of(&self.traits) else { return Ok(()) };
        if offers.iter().any(|offer| offer.terms.units > 0 && self.is_met(offer, None)) {
            return Ok(());
        }
        let is_other =
            |one: &&str| Traits::new([*one]).is_ok_and(|one| matches!(SlaTerms::of(&one), Ok(None)));
        let others = self.traits.iter().filter(is_other);
        let rest = Self { traits: Traits::new(others)?, ..self.clone() };
        let promises = offers.iter().filter(|offer| rest.is_met(offer, None)).filter_map(|offer| {
            let terms = SlaTerms::of(&offer.terms.traits).ok()??;
            terms.satisfies(&wanted).then_some((offer, terms))
        });
        let best = promises.min_by_key(|(offer, terms)| {
            (offer.terms.units == 0, offer.terms.price_per_second, Reverse(terms.uptime_bps))
        });
        if let Some((_, terms)) = best {
            self.traits = Traits::new(rest.traits.iter().chain([terms.uptime_trait().as_str()]))?;
        }
        Ok(())
    }

    /// Whether an offer meets all that is wanted, but for one demand that is left out.
    fn is_met(&self, offer: &OfferInfo, without: Option<Demand>) -> bool {
        !offer.mine
            && offer.digest.is_some()
            && Demand::ALL.iter().all(|demand| Some(*demand) == without || demand.is_met(self, offer))
    }

    /// Why no offer fits, and what would help. `peers` are connected.
    pub(crate) fn why_none(&self, offers: &[OfferInfo], peers: usize) -> String {
        let others: Vec<&OfferInfo> = offers.iter().filter(|offer| !offer.mine).collect();
        let live: Vec<&OfferInfo> = others.iter().filter(|offer| offer.terms.units > 0).copied().collect();
        if others.iter().any(|offer| offer.terms.units == 0 && self.is_met(offer, None)) {
            return "every machine that would fit is taken: try again later, ask for less, or let `sublet bid post` wait for \
                    one"
                .into();
        }
        if live.is_empty() {
            return match peers {
                0 => "this node has met no peer yet, so it knows no offers: see `sublet node reach`, and whether the market's \
                      network file is up to date"
                    .into(),
                peers => format!("nobody sells on this market now, as far as {peers} peers know: try again later"),
            };
        }
        // The advice of a single demand would lead to a machine that its provider can read.
        if self.traits.value(TEE).is_some()
            && live.iter().all(|offer| offer.terms.traits.value(TEE).is_none())
        {
            return "nobody has a free confidential machine on this market now: try again later".into();
        }
        let missed =
            Demand::ALL.iter().find(|demand| live.iter().any(|offer| self.is_met(offer, Some(**demand))));
        // Several demands are in the way: what nobody has comes first.
        let unheard =
            || Demand::ALL.iter().find(|demand| !live.iter().any(|offer| demand.is_met(self, offer)));
        match missed.or_else(unheard) {
            Some(demand) => demand.remedy(self, &live),
            None => format!(
                "none of {} offers has {} with {} for {}: see `sublet offer list`, and ask for less",
                live.len(),
                describe(&self.unit),
                self.traits.iter().chain([image_trait(&self.image).as_str()]).collect::<Vec<_>>().join(" "),
                format_duration(self.duration.into())
            ),
        }
    }
}

/// The largest bond that an offer's provider locks for one unit, in base units.
fn largest_bond(offer: &OfferInfo) -> u128 {
    let seconds = offer.terms.bond_seconds.max(MAX_RAISED_BOND_SECONDS);
    u128::from(offer.terms.price_per_second) * u128::from(seconds)
}

/// One thing that an offer may fail on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Demand {
    Image,
    Traits,
    Size,
    Duration,
}

impl Demand {
    const ALL: [Self; 4] = [Self::Image, Self::Traits, Self::Size, Self::Duration];

    fn is_met(self, wish: &Wish, offer: &OfferInfo) -> bool {
        let terms = &offer.terms;
        match self {
            Self::Image => terms.traits.iter().any(|fact| fact == image_trait(&wish.image)),
            Self::Traits => terms.traits.contains_all(&wish.traits),
            Self::Size => terms.unit.covers(&wish.unit),
            Self::Duration => (terms.min_duration..=terms.max_duration).contains(&wish.duration),
        }
    }

    /// What else there is of it, among offers that fail on nothing else if there are any.
    fn remedy(self, wish: &Wish, live: &[&OfferInfo]) -> String {
        let mut near: Vec<&&OfferInfo> = live.iter().filter(|offer| wish.is_met(offer, Some(self))).collect();
        if near.is_empty() {
            near = live.iter().collect();
        }
        match self {
            Self::Image if is_own(&wish.image) => {
                "nobody whose machines fit boots images of buyers' own (the trait images=any): choose one that is offered".into()
            }
            Self::Image => {
                let there = values(&near, "image");
                format!("no machine boots the image '{}'; there are: {there}{}", wish.image, wish.image_hint)
            }
            Self::Traits => {
                let unmet = wish
                    .traits
                    .iter()
                    .find(|fact| !near.iter().any(|offer| offer.terms.traits.iter().any(|has| has == *fact)));
                let wanted = unmet.or(wish.traits.iter().next()).unwrap_or_default();
                let key = wanted.split_once('=').map_or(wanted, |(key, _)| key);
                match values(&near, key) {
                    none if none.is_empty() => {
                        format!("no offer says anything of '{key}': ask without --trait {wanted}")
                    }
                    there => format!("no offer has {wanted}; there are: {key}={there}"),
                }
            }
            Self::Size => {
                let largest =
                    near.iter().max_by_key(|offer| (offer.terms.unit.memory_mib, offer.terms.unit.vcpus));
                let there = largest.map(|offer| describe(&offer.terms.unit)).unwrap_or_default();
                format!("no machine is as large as {}; the largest has {there}", describe(&wish.unit))
            }
            Self::Duration => {
                let longest = near.iter().map(|offer| offer.terms.max_duration).max().unwrap_or_default();
                let shortest = near.iter().map(|offer| offer.terms.min_duration).min().unwrap_or_default();
                format!(
                    "nobody rents for {}: give --for between {} and {}; a lease can be topped up while it runs",
                    format_duration(wish.duration.into()),
                    format_duration(shortest.into()),
                    format_duration(longest.into())
                )
            }
        }
    }
}

/// What offers say of a trait.
fn values(offers: &[&&OfferInfo], key: &str) -> String {
    let facts = offers.iter().flat_map(|offer| offer.terms.traits.iter());
    let those = facts.filter_map(|fact| fact.split_once('=').filter(|(name, _)| *name == key));
    let those: BTreeSet<&str> = those.map(|(_, value)| value).collect();
    those.into_iter().take(NAMED).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
pub(super) mod tests {
    use alloy_primitives::B256;
    use serde_json::json;

    use super::*;

    pub(in crate::commands) fn offer(provider: u8, price: u64, units: u32, traits: &[&str]) -> OfferInfo {
        serde_json::from_value(json!({
            "digest": B256::ZERO, "mine": false, "provider": Address::repeat_byte(provider), "node": B256::ZERO,
            "unit": {"vcpus": 1, "memory_mib": 512, "disk_gib": 2}, "units": units, "price_per_second": price.to_string(),
            "bond_seconds": 1, "min_duration": 300, "max_duration": 86_400, "activate_within": 300, "burn": false,
            "traits": traits, "series": "1", "points": 0, "valid_until": 0, "refused": null
        }))
        .unwrap()
    }

    pub(in crate::commands) fn wish() -> Wish {
        Wish {
            image_hint: CHOOSE_IMAGE,
            unit: Resources { vcpus: 1, memory_mib: 512, disk_gib: 1, ..Resources::default() },
            traits: Traits::default(),
            image: "debian-12".into(),
            duration: 3_600,
        }
    }

    fn at(prices: &[u64]) -> Vec<OfferInfo> {
        (1..).zip(prices).map(|(who, price)| offer(who, *price, 1, &["image=debian-12"])).collect()
    }

    #[test]
    fn a_higher_uptime_will_do_but_not_under_other_terms() {
        let promising = |who, price, units, terms: &str| {
            offer(who, price, units, &["image=debian-12", &format!("uptime={terms}")])
        };
        let offers = [
            promising(1, 1, 1, "98"),
            promising(2, 2, 1, "100/1d/10m/1of1/5000ms/100%"),
            promising(3, 3, 0, "99.1"),
            offer(4, 4, 1, &["image=tiny", "uptime=99.2"]),
            promising(5, 5, 1, "99.5"),
            promising(6, 6, 1, "99.9"),
            promising(7, 7, 1, "99.3"),
        ];
        for (wanted, taken) in [
            ("99", "99.5"),
            ("99.5", "99.5"),
            ("99.6", "99.9"),
            ("99.3", "99.3"),
            ("99.99", "99.99"),
            ("90", "98"),
        ] {
            let mut wish = Wish { traits: Traits::new([format!("uptime={wanted}")]).unwrap(), ..wish() };
            wish.take_offered_uptime(&offers).unwrap();
            assert_eq!(wish.traits.iter().collect::<Vec<_>>(), [format!("uptime={taken}")], "{wanted}");
        }
    }

    #[test]
    fn the_quoted_offers_can_lock_the_bond_of_the_bid() {
        let quote = |offers: &[OfferInfo], max| {
            let Estimate { providers, cheapest, bond, .. } = wish().estimate(offers, max).unwrap();
            (providers, cheapest, bond)
        };
        assert_eq!(quote(&at(&[10]), None), (1, 10, 6_000));
        assert_eq!(quote(&at(&[10]), Some(900)), (1, 10, 6_000));
        assert_eq!(quote(&at(&[10, 11, 900]), Some(900)), (3, 10, 19_800));
        assert_eq!(quote(&at(&[10, 11, 12]), Some(11)), (2, 10, 6_600));
        let with_bargain = at(&[10, 90, 90]);
        assert_eq!(quote(&with_bargain, Some(80)), (1, 10, 6_000), "a limit below the others finds it");
        let usual = wish().estimate(&with_bargain, None).unwrap();
        assert_eq!((usual.cheapest, wish().too_cheap_for_bond(&with_bargain, &usual)), (90, Some(10)));
        // Who asks next to nothing cannot lower the bond, and is quoted only if it risks as much as the others.
        let mut bait = at(&[1, 11, 12]);
        assert_eq!(quote(&bait, None), (2, 11, 7_200));
        bait[0].terms.bond_seconds = 7_200;
        assert_eq!(quote(&bait, None), (3, 1, 7_200));
    }

    #[test]
    fn nobody_pays_three_times_the_usual_price_unless_told_to() {
        let seen =
            |estimate: Estimate| (estimate.providers, estimate.cheapest, estimate.top, estimate.is_ceiling);
        let estimate = |prices: &[u64], max| wish().estimate(&at(prices), max).map(seen);
        let expected = |providers, cheapest, top, is_ceiling| Some((providers, cheapest, top, is_ceiling));
        assert_eq!(estimate(&[10, 11, 12, 90], None), expected(3, 10, 12, false));
        assert_eq!(estimate(&[10, 11, 900], None), expected(2, 10, 33, true));
        assert_eq!(estimate(&[10, 900], None), expected(1, 10, 30, true));
        assert_eq!(estimate(&[10, 11, 900], Some(900)), expected(3, 10, 900, false));
        // One who posts many dear offers is one provider.
        let mut flood = at(&[10, 11]);
        flood.extend((0..9).map(|_| offer(9, 900, 1, &["image=debian-12"])));
        assert_eq!(wish().estimate(&flood, None).map(seen), expected(2, 10, 33, true));
        assert_eq!(estimate(&[], None), None);
    }

    #[test]
    fn each_reason_for_no_machine_is_told_apart() {
        let debian = ["image=debian-12", "region=eu"];
        let fits = |units| offer(1, 10, units, &debian);
        let other = |change: fn(&mut Wish)| {
            let mut wish = wish();
            change(&mut wish);
            wish
        };
        let large_arch = other(|wish| {
            wish.image = "arch".into();
            wish.unit.memory_mib = 4_096;
        });
        let rows: [(Wish, Vec<OfferInfo>, usize, &str); 10] = [
            (
                other(|wish| wish.traits = Traits::new(["tee=sev-snp"]).unwrap()),
                vec![fits(1)],
                3,
                "confidential",
            ),
            (large_arch, vec![fits(1)], 3, "there are: debian-12"),
            (wish(), vec![], 0, "has met no peer yet"),
            (wish(), vec![], 3, "nobody sells"),
            (wish(), vec![fits(0)], 3, "is taken"),
            (other(|wish| wish.image = "arch".into()), vec![fits(1)], 3, "there are: debian-12"),
            (other(|wish| wish.traits = Traits::new(["region=us"]).unwrap()), vec![fits(1)], 3, "region=eu"),
            (
                other(|wish| wish.traits = Traits::new(["gpu=yes"]).unwrap()),
                vec![fits(1)],
                3,
                "anything of 'gpu'",
            ),
            (other(|wish| wish.unit.memory_mib = 4_096), vec![fits(1)], 3, "the largest has 1 vCPU, 512MiB"),
            (other(|wish| wish.duration = 100_000), vec![fits(1)], 3, "between 5m and 1d"),
        ];
        for (wish, offers, peers, said) in rows {
            assert_eq!(wish.estimate(&offers, None), None, "{said}");
            let text = wish.why_none(&offers, peers);
            assert!(text.contains(said), "{text}");
        }
    }
}
