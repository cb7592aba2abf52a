//! The ledger's maximum cost, held against what the buyer can spend on a lease.

use alloy_primitives::{Address, B256};
use proptest::{prelude::*, test_runner::TestRunner};
use sublet_base::phase::BuyerPhase;
use sublet_chain::LeaseView;
use sublet_core::{
    ledger::{Cost, Renewal},
    samples::{PARAMS, purchase, view},
};
use sublet_market::{
    EndReason, LeaseState, LoggedEvent, MarketEvent, Traits,
    lease::{Action, Flows, Lease, Party},
    sla::SlaTerms,
};
use sublet_store::{ChainLease, LeaseEnd, Purchase};

use crate::{end::leave::refund_covers_reject, rebid::like};

const START: u32 = 1_000_050;
const NOW: u64 = START as u64;

/// A bid that looks for its provider, and the cost that was quoted for it.
fn bid(max_rate: u64, duration: u32, top_up_budget: u128, promise: Option<&str>) -> (Purchase, Cost) {
    let mut bought = purchase(BuyerPhase::Seeking);
    bought.bid.order.max_rate = max_rate;
    bought.bid.order.duration = duration;
    bought.policy.top_up_budget = top_up_budget;
    bought.spec.traits =
        Traits::new(promise.map(|it| it.parse::<SlaTerms>().unwrap().uptime_trait())).unwrap();
    let quote = Cost::of_bid(&like(&bought, duration).terms, Renewal::UpTo(top_up_budget), &PARAMS, NOW);
    bought.validators_deposit = Some(quote.deposit);
    (bought, quote)
}

fn logged(event: MarketEvent) -> LoggedEvent {
    LoggedEvent { block: 1, timestamp: NOW, tx: B256::ZERO, log_index: 0, event }
}

#[test]
fn a_lease_that_ends_before_a_slot_can_count_needs_no_deposit() {
    let deposit = |duration, budget| bid(1_000, duration, budget, Some("99.5")).1.deposit;
    let pay = SlaTerms::default().pay(1_000);
    assert_eq!([deposit(1_199, 0), deposit(1_200, 0), deposit(300, 1)], [0, pay, pay]);
    assert_eq!(bid(1_000, 1_200, 1, None).1.validators(), 0);
}

/// Ends a lease in one of four ways, as the node or its provider would.
fn end(market: &Lease, lease: &mut ChainLease, before_end: u32, ending: i32) -> Flows {
    let funded = u64::from(lease.view.funded_until);
    let now = funded - u64::from(before_end);
    let noticed = funded.min(now + u64::from(PARAMS.notice));
    let (action, party, now, at) = match ending {
        0 => (Action::Finish, Party::Buyer, funded + u64::from(PARAMS.hold), funded),
        1 => (Action::ProviderClose, Party::Provider, now, now),
        2 if refund_covers_reject(&lease.view, &PARAMS, now) => (Action::Reject, Party::Buyer, now, noticed),
        _ => (Action::Close, Party::Buyer, now, noticed),
    };
    let flows = market.apply(action, party, now, &PARAMS).unwrap().1;
    let reason = EndReason::Closed;
    lease.end = Some(LeaseEnd { reason, at });
    lease.events.push(logged(MarketEvent::LeaseEnded {
        id: lease.id,
        provider: Address::ZERO,
        reason,
        ended_at: 0,
        paid_to_provider: 0,
        fee: 0,
        burned: 0,
        refunded: flows.to_buyer,
        bond_to_provider: 0,
        penalty: flows.penalty,
    }));
    flows
}

/// The Market's own rules say what is paid.
#[test]
fn no_life_of_a_lease_costs_more_than_its_quote() {
    let promises = [None, Some("99.5"), Some("99.5/1h/1m/3of5/5000ms/50%/1")];
    let terms = (1..10_u64.pow(15), 300..7_200_u32, 0..3_u128, prop::sample::select(promises.to_vec()));
    let life = (1..=100_u64, prop::collection::vec(1..4_000_u32, 0..4), 1..200_u32, 0..4);
    let outcome = TestRunner::deterministic().run(
        &(terms, life),
        |((max_rate, duration, periods, promise), (percent, top_ups, before_end, ending))| {
            let budget = u128::from(max_rate) * u128::from(duration) * periods;
            let (mut bought, quote) = bid(max_rate, duration, budget, promise);
            prop_assert_eq!(Cost::of(&bought, None, &PARAMS, NOW).maximum(), quote.maximum());

            let rate = u64::div_ceil(max_rate * percent, 100);
            let mut accept = purchase(BuyerPhase::Leased).accept.unwrap().order;
            accept.rate = rate;
            let (opened, flows) = Lease::open(&bought.bid.order, &accept, NOW).unwrap();
            let mut paid = flows.escrow_in;
            let mut market = opened.apply(Action::Activate, Party::Provider, NOW, &PARAMS).unwrap().0;
            let view = LeaseView {
                rate,
                paid_until: START,
                funded_until: START + duration,
                ..view(LeaseState::Active)
            };
            let id = bought.id;
            let started = MarketEvent::LeaseActivated { id, started_at: START, funded_until: 0, max_end: 0 };
            let mut lease =
                ChainLease { id, view, changed_at: None, events: vec![logged(started)], end: None };
            bought.phase = BuyerPhase::Leased;
            let running = Cost::of(&bought, Some(&lease), &PARAMS, NOW);
            prop_assert!(running.maximum() <= quote.maximum());
            prop_assert!(running.by_day().total() >= running.maximum() + running.penalty);

            for seconds in top_ups {
                let (longer, flows) =
                    market.apply(Action::TopUp(seconds), Party::Buyer, NOW, &PARAMS).unwrap();
                let Some(left) = bought.policy.top_up_budget.checked_sub(flows.escrow_in) else { break };
                market = longer;
                paid += flows.escrow_in;
                bought.policy.top_up_budget = left;
                // The chain does not show it yet.
                bought.topped_up_to = u64::from(lease.view.funded_until + seconds);
                prop_assert_eq!(Cost::of(&bought, Some(&lease), &PARAMS, NOW).maximum(), running.maximum());
                lease.view.funded_until += seconds;
            }

            let flows = end(&market, &mut lease, before_end, ending);
            bought.phase = BuyerPhase::Done;
            let ended = Cost::of(&bought, Some(&lease), &PARAMS, u64::MAX);
            prop_assert_eq!(ended.spent, paid - flows.to_buyer + flows.penalty);
            prop_assert_eq!(ended.maximum(), ended.spent + ended.validators());
            prop_assert!(ended.maximum() <= running.maximum());
            Ok(())
        },
    );
    outcome.unwrap();
}
