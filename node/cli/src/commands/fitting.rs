//! Which offers of the book would do for a machine, what they cost, and why none does: full is another thing than not sold,
//! and an image that nobody has another than no peers.

mod criteria;
mod demand;
mod estimate;

use std::cmp::Reverse;

use sublet_api::types::OfferInfo;
use sublet_infra::confidential::TEE;
use sublet_market::{
    Resources, TradeTerms, TraitError, Traits, amount::format_duration, manifest::image_trait, sla::SlaTerms,
};

pub(crate) use self::{
    criteria::Criteria,
    estimate::{Estimate, median},
};
use self::{
    demand::Demand,
    estimate::{Machine, default_limit},
};
use crate::{formats::units, values::describe};

/// [`Wish::image_hint`] of a command that has this option.
pub(crate) const CHOOSE_IMAGE: &str = " (--image NAME)";

/// What somebody wants to rent.
#[derive(Clone)]
pub(crate) struct Wish {
    /// The whole machine, which several units of an offer may make up.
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

impl Wish {
    /// The whole machine that a bid on these terms asks for.
    pub(crate) fn of_bid(terms: &TradeTerms, image: &str) -> Self {
        Self {
            unit: units::whole(terms),
            traits: terms.traits.clone(),
            image: image.to_owned(),
            image_hint: "",
            duration: terms.duration,
        }
    }

    /// The free machines that fit, the cheapest first: of `count` units each, or of as few as will do.
    fn machines(&self, offers: &[OfferInfo], count: Option<u32>, without: Option<Demand>) -> Vec<Machine> {
        let machine = |OfferInfo { provider, terms, .. }: &OfferInfo| {
            let needed = units::needed(&self.unit, &terms.unit)?;
            let count = count.unwrap_or(needed);
            let rate = terms.price_per_second.checked_mul(count.into())?;
            let fits = (needed..=units::available(terms.units, &terms.traits)).contains(&count);
            fits.then(|| Machine { provider: *provider, terms: terms.clone(), units: count, rate })
        };
        let mut all: Vec<Machine> =
            offers.iter().filter(|offer| self.is_met(offer, without)).filter_map(machine).collect();
        all.sort_by_key(|one| one.rate);
        all
    }

    /// What it costs; `None` if no offer fits.
    pub(crate) fn estimate(&self, offers: &[OfferInfo], max_rate: Option<u64>) -> Option<Estimate> {
        let all = self.machines(offers, None, None);
        let limit = max_rate.unwrap_or(default_limit(&all)?.0);
        let within = all.iter().filter(|one| one.rate <= limit).map(|one| (one.units, one.rate));
        let count = units::choose(within).unwrap_or(all.first()?.units);
        Estimate::choose(self.machines(offers, Some(count), None), max_rate)
    }

    /// What a bid costs whose units, top rate and bond are given. The caller has dropped the offers that start too slowly for it.
    pub(crate) fn estimate_bid(&self, offers: &[OfferInfo], terms: &TradeTerms) -> Option<Estimate> {
        let machines = self.machines(offers, Some(terms.units), Some(Demand::Start));
        Estimate::of_bid(machines, terms.max_rate, terms.least_bond())
    }

    /// Whether an offer within `max_rate` would fit if it had a unit left.
    pub(crate) fn has_unavailable_offer(&self, offers: &[OfferInfo], max_rate: u64) -> bool {
        offers
            .iter()
            .any(|it| it.terms.units == 0 && it.terms.price_per_second <= max_rate && self.is_met(it, None))
    }

    /// A bid must name an offer's uptime terms exactly. Unless a free offer has those that are wanted, this takes the terms of the
    /// cheapest one that fits and promises more.
    pub(crate) fn take_offered_uptime(&mut self, offers: &[OfferInfo]) -> Result<(), TraitError> {
        self.take_uptime(offers, None)
    }

    /// The same for a bid whose [`Criteria`] have dropped the offers that start too slowly for it.
    pub(crate) fn take_offered_uptime_for_bid(&mut self, offers: &[OfferInfo]) -> Result<(), TraitError> {
        self.take_uptime(offers, Some(Demand::Start))
    }

    fn take_uptime(&mut self, offers: &[OfferInfo], without: Option<Demand>) -> Result<(), TraitError> {
        let Ok(Some(wanted)) = SlaTerms::of(&self.traits) else { return Ok(()) };
        if offers.iter().any(|offer| offer.terms.units > 0 && self.is_met(offer, without)) {
            return Ok(());
        }
        let is_other =
            |one: &&str| Traits::new([*one]).is_ok_and(|one| matches!(SlaTerms::of(&one), Ok(None)));
        let others = self.traits.iter().filter(is_other);
        let rest = Self { traits: Traits::new(others)?, ..self.clone() };
        let promises = offers.iter().filter(|offer| rest.is_met(offer, without)).filter_map(|offer| {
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
        // Several demands are in the way: what nobody has comes first. A laxer policy alone would not help.
        let unheard = || {
            let is_unheard = |demand: &Demand| !live.iter().any(|offer| demand.is_met(self, offer));
            Demand::ALL.iter().find(|demand| **demand != Demand::Policy && is_unheard(demand))
        };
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

#[cfg(test)]
pub(super) mod tests {
    use alloy_primitives::{Address, B256};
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
        assert_eq!((usual.cheapest, usual.too_cheap), (90, Some(10)));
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

    #[test]
    fn several_units_make_a_machine_where_no_single_one_is_within_the_limit() {
        let two = Wish { unit: Resources { vcpus: 2, ..wish().unit }, ..wish() };
        let small = offer(1, 10, 2, &["image=debian-12"]);
        let large = |price| {
            let mut large = offer(2, price, 1, &["image=debian-12"]);
            large.terms.unit.vcpus = 16;
            large
        };
        let quote =
            |offers: &[OfferInfo], max| two.estimate(offers, max).map(|it| (it.units(), it.cheapest, it.top));
        assert_eq!(quote(std::slice::from_ref(&small), None), Some((2, 20, 20)));
        assert_eq!(quote(&[small.clone(), large(25)], None), Some((1, 25, 25)));
        assert_eq!(quote(&[small.clone(), large(25)], Some(22)), Some((2, 20, 22)));
        assert_eq!(quote(&[small.clone(), large(160)], None), Some((2, 20, 20)));
        assert_eq!(quote(&at(&[10, 10]), None), None, "one machine has one provider");
        let three = Wish { unit: Resources { vcpus: 3, ..wish().unit }, ..wish() };
        assert!(three.why_none(&[small], 1).contains("the largest has 2 vCPU"));
    }

    #[test]
    fn the_wish_of_a_bid_is_for_all_of_its_units() {
        let terms = TradeTerms {
            unit: wish().unit,
            units: 2,
            traits: Traits::new(["region=eu"]).unwrap(),
            max_rate: 20,
            min_bond: Some(0),
            min_points: 0,
            duration: 600,
            max_activate_within: 600,
            provider: None,
            valid_for: 60,
        };
        let whole = Wish::of_bid(&terms, "tiny");
        assert_eq!((whole.unit.vcpus, whole.unit.memory_mib, whole.duration), (2, 1_024, 600));
        let offers = [offer(1, 5, 2, &["image=tiny"]), offer(2, 10, 2, &["image=tiny", "region=eu"])];
        assert_eq!(whole.estimate_bid(&offers, &terms).map(|it| (it.providers, it.cheapest)), Some((1, 20)));
    }

    #[test]
    fn a_deployment_with_a_generous_limit_is_quoted_the_offers_that_can_lock_its_bond() {
        let quote = |prices: &[u64]| {
            let estimate = wish().estimate(&at(prices), Some(100)).unwrap().deployed();
            (estimate.providers, estimate.cheapest, estimate.too_cheap)
        };
        assert_eq!(quote(&[10, 50]), (1, 50, Some(10)));
        assert_eq!(quote(&[10, 11]), (2, 10, None));
    }

    #[test]
    fn a_refusal_is_true_of_all_offers_and_names_what_the_nearest_lacks() {
        let refusal = |wish: &Wish, offers: &[OfferInfo]| {
            assert_eq!(wish.estimate(offers, None), None);
            wish.why_none(offers, 1)
        };
        let mut slow = at(&[10]);
        slow[0].terms.activate_within = 1_800;
        assert!(refusal(&wish(), &slow).contains("--max-activate-within 30m"));

        let mut small = offer(1, 10, 1, &["image=debian-12"]);
        small.terms.unit.memory_mib = 128;
        let said = refusal(&wish(), &[small, offer(2, 10, 1, &["image=tiny"])]);
        assert!(said.starts_with("no machine that fits otherwise boots the image 'debian-12'"), "{said}");

        let both = Wish { traits: Traits::new(["a=1", "b=1"]).unwrap(), ..wish() };
        let halves =
            [offer(1, 10, 1, &["a=1", "image=debian-12"]), offer(2, 10, 1, &["b=1", "image=debian-12"])];
        assert!(refusal(&both, &halves).contains("has all of a=1 b=1"));

        let mut apart = at(&[10, 10]);
        apart[0].terms.max_duration = 1_800;
        apart[1].terms.min_duration = 43_200;
        assert!(refusal(&wish(), &apart).contains("between 5m and 30m"));
    }
}
