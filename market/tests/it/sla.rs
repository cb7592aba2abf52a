//! The figures of docs/trust/uptime.md: what a part of all validators can do that is hostile and acts as one.

use alloy_primitives::Address;
use sublet_market::{
    Bid, Maker, MatchContext, Offer, Rule, Spec, Traits, misses,
    samples::{bid_of, key, offer_of, spec},
    sla::{SlaTerms, arbiter_of, arbiter_trait},
};

/// The probability that of `seats`, each drawn from all validators, at least `least` go to a part of them.
fn at_least(least: u8, seats: u8, part: f64) -> f64 {
    let ways = |chosen: u8| (0..chosen).fold(1.0, |ways, i| ways * f64::from(seats - i) / f64::from(i + 1));
    let exactly = |n: u8| ways(n) * part.powi(n.into()) * (1.0 - part).powi((seats - n).into());
    (least..=seats).map(exactly).sum()
}

fn in_a_million(probability: f64) -> String {
    match probability * 1e6 {
        n if n >= 999_999.5 => "all".to_owned(),
        n if n >= 10.0 => format!("{n:.0}"),
        n if n >= 0.01 => format!("{n:.2}"),
        _ => "< 0.01".to_owned(),
    }
}

#[test]
fn the_page_says_how_often_hostile_validators_succeed() {
    let page = include_str!("../../../docs/trust/uptime.md");
    let usual = SlaTerms::default();
    let slots = i32::try_from(usual.window / usual.slot).unwrap();
    assert_eq!(usual.owed(1), u64::from(usual.slot), "a single false slot is a false credit");
    for (quorum, committee) in [(3, 5), (17, 25), (34, 51), (usual.quorum, usual.committee)] {
        let day = |part| -(f64::from(slots) * (-at_least(quorum, committee, part)).ln_1p()).exp_m1();
        let false_credits = [0.1, 0.2, 0.25, 1.0 / 3.0].map(day).map(in_a_million).join(" | ");
        let still_counted = 100.0 * at_least(quorum, committee, 2.0 / 3.0);
        let row = format!("| `{quorum}of{committee}` | {false_credits} | {still_counted:.0} % |");
        assert!(page.contains(&row), "docs/trust/uptime.md lacks the row\n{row}");
    }
    let third = -(f64::from(slots) * (-at_least(usual.quorum, usual.committee, 1.0 / 3.0)).ln_1p()).exp_m1();
    assert!(third < 1e-6, "less than one false credit in a million days");
}

#[test]
fn an_offer_fits_a_bid_with_an_arbiter_only_if_both_name_it() {
    let arbiter = Address::repeat_byte(0xab);
    let agreed = Traits::new([arbiter_trait(arbiter)]).unwrap();
    assert_eq!(arbiter_of(&agreed), arbiter);
    let offer = |traits: &Traits| Offer { traits: traits.clone(), ..offer_of(&key(1), 1) };
    let maker = Maker { free: u128::MAX, points: 0, epoch: 0 };
    let context = MatchContext { now: 1, provider: &maker, buyer: &maker, floor: 0 };
    let missed = |offered: &Traits, wanted: &Traits, arbiter| {
        let spec = Spec { traits: wanted.clone(), ..spec() };
        let bid = Bid { arbiter, ..bid_of(&key(2), &spec, 1) };
        misses(&offer(offered), &bid, &spec, &context)
    };
    let none = Traits::default();
    assert_eq!(missed(&agreed, &agreed, arbiter), []);
    assert_eq!(missed(&agreed, &none, Address::ZERO), [], "nobody has to want one");
    assert_eq!(missed(&none, &agreed, arbiter), [Rule::Traits]);
    assert_eq!(missed(&agreed, &agreed, Address::repeat_byte(0xac)), [Rule::Arbiter], "another one");
}
