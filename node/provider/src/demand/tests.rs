use alloy_primitives::U256;
use sublet_core::prices::Price;
use sublet_market::Resources;

use super::*;

const US: Address = Address::repeat_byte(1);
const THEM: Address = Address::repeat_byte(2);

/// A bid of 10 seconds that this node would serve at 100, and who got it at which rate.
fn bid(number: u64, causes: &[Cause], sale: Option<(Address, u64)>) -> (SeenBid, Option<Price>) {
    let id = B256::from(U256::from(number));
    let size = Resources { vcpus: 1, memory_mib: 512, ..Resources::default() };
    let seen = SeenBid {
        id,
        buyer: Address::repeat_byte(9),
        at: 1_000,
        valid_until: 1_100,
        size,
        units: 1,
        duration: 10,
        max_rate: 150,
        own_rate: Some(100),
        causes: causes.to_vec(),
    };
    let price = |(provider, price_per_second)| Price {
        lease: id,
        block: 1,
        at: 1_001,
        unit: size,
        price_per_second,
        provider: Some(provider),
    };
    (seen, sale.map(price))
}

fn report_of(bids: Vec<(SeenBid, Option<Price>)>) -> Report {
    let (seen, sales): (Vec<_>, Vec<_>) = bids.into_iter().unzip();
    report::of(&seen, &sales.into_iter().flatten().map(|sale| (sale.lease, sale)).collect(), US, 9_000)
}

#[test]
fn every_bid_has_one_outcome() {
    let mut below_the_price = bid(5, &[], None);
    below_the_price.0.max_rate = 99;
    let report = report_of(vec![
        bid(1, &[], Some((US, 100))),
        bid(2, &[], Some((THEM, 80))),
        bid(3, &[], Some((THEM, 120))),
        bid(4, &[Cause::Duration, Cause::Funds], Some((THEM, 10))),
        below_the_price,
    ]);
    assert_eq!(report.outcomes, Outcomes { won: 1, lost_on_price: 2, unfit: 1, passed_over: 1, open: 0 });
    assert_eq!(report.causes, [(Cause::Duration, 1), (Cause::Funds, 1)]);
    let row = &report.sizes[0];
    assert_eq!((row.limit, row.paid, row.own), (150, Some(80), Some(100)));
}

#[test]
fn a_price_cut_is_advised_only_where_it_earns_more_than_it_costs() {
    let with_wins = |wins: u64| {
        let won = (0..wins).map(|number| bid(number, &[], Some((US, 100))));
        report_of(won.chain([bid(100, &[], Some((THEM, 80))), bid(101, &[], Some((THEM, 5)))]).collect())
            .advice
    };
    assert_eq!(with_wins(1), Some(Advice { change: Change::LowerPrices(21), bids: 1, rent: 790 - 210 }));
    assert_eq!(with_wins(4), None);
}

#[test]
fn bids_that_nobody_paid_for_talk_no_price_down() {
    let cheap = (0..50).map(|number| {
        let (seen, sale) = bid(number, &[], None);
        (SeenBid { max_rate: 50, ..seen }, sale)
    });
    assert_eq!(report_of(cheap.collect()).advice, None);
}

#[test]
fn a_cause_counts_only_where_it_alone_lost_the_bid() {
    let docker = Cause::Trait("image=docker".to_owned());
    let report = report_of(vec![
        bid(1, std::slice::from_ref(&docker), Some((THEM, 120))),
        bid(2, std::slice::from_ref(&docker), Some((THEM, 60))),
        bid(3, &[docker.clone(), Cause::Duration], None),
        bid(4, &[Cause::Refused], None),
        bid(5, &[Cause::Refused], None),
    ]);
    assert_eq!(report.advice, Some(Advice { change: Change::Remove(docker), bids: 1, rent: 1_000 }));
}

#[test]
fn a_buyer_with_many_bids_displaces_only_its_own() {
    let mut seen = VecDeque::new();
    remember(&mut seen, SeenBid { buyer: THEM, ..bid(0, &[], None).0 });
    for number in 1..=2 * MAX_BIDS as u64 {
        remember(&mut seen, bid(number, &[], None).0);
    }
    assert_eq!((seen.len(), seen[0].buyer), (MAX_OF_ONE + 1, THEM));
}
