use alloy_primitives::B256;
use sublet_core::samples::{ACTIVATE_BY, FUNDED_UNTIL, PARAMS, SETTLE_BY, access, promise, view};
use sublet_market::reserved::PRIVATE_SERIES;
use sublet_store::Arrival;

use super::*;

const WORTH: Worth = Worth { seconds: 100, amount: 1_000 };
const RUNNING: Option<InstanceState> = Some(InstanceState::Running);

struct Case {
    phase: ProviderPhase,
    state: Option<LeaseState>,
    instance: Option<InstanceState>,
    unconfirmed: bool,
    now: u64,
    give_up: bool,
    closing: bool,
    power: Power,
    ended: bool,
    offline: bool,
    series: u64,
}

impl Default for Case {
    fn default() -> Self {
        Self {
            phase: ProviderPhase::Leased,
            state: None,
            instance: None,
            unconfirmed: false,
            now: SETTLE_BY,
            give_up: false,
            closing: false,
            power: Power::Start,
            ended: false,
            offline: false,
            series: 7,
        }
    }
}

/// What is known in most cases.
fn facts<'a>(promise: &'a Promise, lease: Option<&'a LeaseView>, now: u64) -> Facts<'a> {
    Facts {
        promise,
        lease,
        instance: None,
        unconfirmed: false,
        now,
        watched_until: now,
        offline: false,
        params: &PARAMS,
        ended: false,
        worth: WORTH,
        lapsed_for: 300,
        leaving: None,
    }
}

fn step(case: Case) -> Step {
    let mut promise = promise(case.phase);
    promise.instance = Some("qemu-1".into());
    promise.access = Some(access());
    promise.power = case.power;
    promise.give_up = case.give_up;
    promise.closing = case.closing;
    promise.series = case.series;
    let lease = case.state.map(view);
    decide(&Facts {
        instance: case.instance.as_ref(),
        unconfirmed: case.unconfirmed,
        offline: case.offline,
        ended: case.ended,
        ..facts(&promise, lease.as_ref(), case.now)
    })
}

#[test]
fn capacity_is_held_until_the_watcher_has_read_past_the_deadline() {
    let held = |now| step(Case { phase: ProviderPhase::Held, now, ..Case::default() });
    assert_eq!(held(SETTLE_BY), Step::Wait);
    assert_eq!(held(SETTLE_BY + 1), Step::Lapse);
    let promise = promise(ProviderPhase::Held);
    let behind = Facts { watched_until: SETTLE_BY, ..facts(&promise, None, SETTLE_BY + 1_000) };
    assert_eq!(decide(&behind), Step::Wait, "the settlement may be in a block not yet read");
}

#[test]
fn what_its_buyer_has_ordered_is_settled_here_until_the_chain_shows_it() {
    let mut promise = promise(ProviderPhase::Held);
    promise.mandate = Some(promise.accept.clone());
    let at =
        |promise: &Promise, now, watched_until| decide(&Facts { watched_until, ..facts(promise, None, now) });
    let early = SETTLE_BY - 50;
    assert_eq!(at(&promise, early, 0), Step::Settle);
    assert_eq!(at(&promise, SETTLE_BY - SETTLE_MARGIN, 0), Step::Wait, "too late to be mined");
    let sent = Promise { settled_at: early, ..promise.clone() };
    assert_eq!(at(&sent, early + 2, early), Step::Wait, "its block was not read yet");
    assert_eq!(at(&sent, early + 2, early + 1), Step::Settle, "a reorganisation has taken it back");
    let refused = Promise { refused: true, ..promise };
    assert_eq!(at(&refused, early, 0), Step::Wait, "its buyer may still settle");
    assert_eq!(at(&refused, SETTLE_BY + 1, SETTLE_BY + 1), Step::Lapse);
}

#[test]
fn a_machine_boots_while_its_settlement_gets_deep_and_goes_if_that_is_undone() {
    let held = |unconfirmed, instance, now| {
        step(Case { phase: ProviderPhase::Held, unconfirmed, instance, now, ..Case::default() })
    };
    assert_eq!(held(false, None, SETTLE_BY), Step::Wait);
    assert_eq!(held(true, None, SETTLE_BY), Step::Prepare);
    assert_eq!(held(true, Some(InstanceState::Starting), SETTLE_BY), Step::Wait);
    assert_eq!(held(false, Some(InstanceState::Starting), SETTLE_BY), Step::Wait, "it may come back");
    assert_eq!(held(false, Some(InstanceState::Starting), SETTLE_BY + 1), Step::Remove);
    let lapsed = Case { phase: ProviderPhase::Lapsed, unconfirmed: true, ..Case::default() };
    assert_eq!(step(lapsed), Step::Wait, "its capacity may be another's");
}

#[test]
fn what_its_operator_gives_up_ends_whatever_runs() {
    let closing =
        |state, instance| step(Case { state: Some(state), instance, closing: true, ..Case::default() });
    assert_eq!(closing(LeaseState::Opened, RUNNING), Step::Remove);
    assert_eq!(closing(LeaseState::Opened, None), Step::Abort);
    assert_eq!(closing(LeaseState::Active, RUNNING), Step::GiveUp);
    assert_eq!(closing(LeaseState::Active, None), Step::GiveUp);
    let unseen = Case {
        state: Some(LeaseState::Active),
        instance: RUNNING,
        closing: true,
        offline: true,
        ..Case::default()
    };
    assert_eq!(step(unseen), Step::Pause, "the chain cannot be told");
}

#[test]
fn a_machine_that_is_taken_away_runs_for_its_time_and_is_not_made_anew() {
    let by = SETTLE_BY + 10;
    let (instance, access) = (Some("i-1".into()), Some(access()));
    let promise = Promise { give_up_by: Some(by), instance, access, ..promise(ProviderPhase::Leased) };
    let lease = view(LeaseState::Active);
    let at = |now, instance: Option<InstanceState>| {
        decide(&Facts { instance: instance.as_ref(), ..facts(&promise, Some(&lease), now) })
    };
    assert_ne!(at(by - 1, RUNNING), Step::GiveUp);
    assert_eq!((at(by, RUNNING), at(by - 1, None)), (Step::GiveUp, Step::GiveUp));
}

#[test]
fn a_settled_lease_gets_a_machine_and_then_billing() {
    let opened =
        |phase, instance| step(Case { phase, state: Some(LeaseState::Opened), instance, ..Case::default() });
    assert_eq!(opened(ProviderPhase::Held, None), Step::NoteLeased);
    assert_eq!(opened(ProviderPhase::Leased, None), Step::Provision);
    assert_eq!(opened(ProviderPhase::Leased, Some(InstanceState::Starting)), Step::Provision);
    assert_eq!(opened(ProviderPhase::Leased, RUNNING), Step::Activate);
}

#[test]
fn a_machine_that_nobody_noted_is_asked_for_before_anything_is_billed() {
    let promise = promise(ProviderPhase::Leased);
    for state in [LeaseState::Opened, LeaseState::Active] {
        let lease = view(state);
        let facts = Facts { instance: RUNNING.as_ref(), ..facts(&promise, Some(&lease), SETTLE_BY) };
        assert_eq!(decide(&facts), Step::Provision);
    }
}

#[test]
fn a_lease_that_cannot_start_is_given_up_without_its_machine() {
    let late = |instance, give_up, now| {
        step(Case { state: Some(LeaseState::Opened), instance, give_up, now, ..Case::default() })
    };
    let deadline = u64::from(ACTIVATE_BY);
    assert_eq!(late(None, true, SETTLE_BY), Step::Abort);
    assert_eq!(late(RUNNING, false, deadline), Step::Activate, "the deadline includes its last second");
    assert_eq!(late(RUNNING, false, deadline + 1), Step::Remove);
    assert_eq!(late(None, false, deadline + 1), Step::Abort);
}

#[test]
fn no_second_is_worked_unpaid_and_no_machine_outlives_its_funds() {
    let active =
        |instance, now| step(Case { state: Some(LeaseState::Active), instance, now, ..Case::default() });
    let end = u64::from(FUNDED_UNTIL);
    assert_eq!(active(RUNNING, end), Step::Remove);
    assert_eq!(active(None, end), Step::Wait);
    assert_eq!(active(None, end + 59), Step::Wait);
    assert_eq!(active(None, end + 60), Step::Finish);
}

#[test]
fn a_paid_machine_that_stopped_is_started_again() {
    for instance in [None, Some(InstanceState::Stopped), Some(InstanceState::Failed { reason: "x".into() })] {
        let seen = step(Case {
            state: Some(LeaseState::Active),
            instance,
            now: u64::from(FUNDED_UNTIL) - 1,
            ..Case::default()
        });
        assert_eq!(seen, Step::Provision);
    }
}

#[test]
fn what_its_buyer_has_stopped_stays_so_is_paid_and_ends_as_others() {
    let now = u64::from(FUNDED_UNTIL) - 1;
    let stopped = |instance, now| {
        step(Case { state: Some(LeaseState::Active), instance, now, power: Power::Stop, ..Case::default() })
    };
    assert_eq!(stopped(RUNNING, SETTLE_BY), Step::SwitchOff);
    assert_eq!(stopped(Some(InstanceState::Starting), SETTLE_BY), Step::SwitchOff);
    for instance in [None, Some(InstanceState::Stopped), Some(InstanceState::Failed { reason: "x".into() })] {
        assert_eq!(stopped(instance.clone(), SETTLE_BY), Step::Wait, "{instance:?}");
        assert_eq!(stopped(instance, now), Step::Claim);
    }
    assert_eq!(stopped(Some(InstanceState::Stopped), now + 1), Step::Remove);
}

#[test]
fn a_reboot_is_done_once_and_on_what_runs() {
    let asked = |instance| {
        let power = Power::Reboot;
        step(Case { state: Some(LeaseState::Active), instance, power, ..Case::default() })
    };
    assert_eq!(asked(RUNNING), Step::Reboot);
    assert_eq!(asked(Some(InstanceState::Stopped)), Step::Provision, "it starts anew by that");
}

#[test]
fn while_the_chain_is_unreachable_a_machine_is_stopped_not_removed_and_comes_back() {
    let now = u64::from(FUNDED_UNTIL) - 1;
    let active = |instance, offline| {
        step(Case { state: Some(LeaseState::Active), instance, now, offline, ..Case::default() })
    };
    assert_eq!(active(RUNNING, true), Step::Pause);
    assert_eq!(active(Some(InstanceState::Starting), true), Step::Pause);
    assert_eq!(active(Some(InstanceState::Stopped), true), Step::Wait);
    assert_eq!(active(Some(InstanceState::Stopped), false), Step::Provision);
    let over = step(Case {
        state: Some(LeaseState::Active),
        instance: RUNNING,
        now: u64::from(FUNDED_UNTIL),
        offline: true,
        ..Case::default()
    });
    assert_eq!(over, Step::Remove, "unpaid is unpaid");
}

#[test]
fn a_machine_that_cannot_be_brought_back_is_not_billed() {
    let now = u64::from(FUNDED_UNTIL) - 1;
    let broken = |instance| {
        step(Case { state: Some(LeaseState::Active), instance, now, give_up: true, ..Case::default() })
    };
    assert_eq!(broken(None), Step::GiveUp);
    assert_ne!(broken(RUNNING), Step::GiveUp);
}

#[test]
fn a_lapsed_promise_goes_when_its_buyer_may_ask_again_and_serves_a_late_settlement() {
    let lapsed = |state, now| step(Case { phase: ProviderPhase::Lapsed, state, now, ..Case::default() });
    assert_eq!(lapsed(None, SETTLE_BY + 300), Step::Wait);
    assert_eq!(lapsed(None, SETTLE_BY + 301), Step::Retire);
    assert_eq!(lapsed(Some(LeaseState::Opened), SETTLE_BY + 10), Step::NoteLeased);
}

#[test]
fn pay_is_claimed_when_enough_of_it_is_older_than_the_hold() {
    let paid_until = 1_000_400;
    let at = |now| step(Case { state: Some(LeaseState::Active), instance: RUNNING, now, ..Case::default() });
    assert_eq!(at(paid_until + 60 + 99), Step::Wait);
    assert_eq!(at(paid_until + 60 + 100), Step::Claim);
}

#[test]
fn the_dust_of_a_reserved_lease_is_not_claimed() {
    let (state, now) = (Some(LeaseState::Active), u64::from(FUNDED_UNTIL) - 1);
    let at = |series| step(Case { state, instance: RUNNING, now, series, ..Case::default() });
    assert_eq!([at(PRIVATE_SERIES), at(7)], [Step::Wait, Step::Claim]);
}

#[test]
fn an_ended_lease_loses_its_machine_before_the_file_is_closed() {
    let over =
        |instance, ended| step(Case { state: Some(LeaseState::Ended), instance, ended, ..Case::default() });
    assert_eq!(over(RUNNING, true), Step::Remove);
    assert_eq!(over(None, false), Step::Wait, "not yet deep enough");
    assert_eq!(over(None, true), Step::Conclude);
}

#[test]
fn a_settlement_that_a_reorganisation_took_back_loses_its_machine() {
    let none = |instance, now| step(Case { state: Some(LeaseState::None), instance, now, ..Case::default() });
    assert_eq!(none(RUNNING, SETTLE_BY), Step::Wait, "it may come back");
    assert_eq!(none(RUNNING, SETTLE_BY + 1), Step::Remove);
    assert_eq!(none(None, SETTLE_BY + 1), Step::Lapse);
}

#[test]
fn a_claim_is_made_when_it_is_worth_its_gas() {
    let lease = view(LeaseState::Active);
    let after = |seconds: u64| u64::from(lease.paid_until) + u64::from(PARAMS.hold) + seconds;
    let worth = |seconds, amount| Worth { seconds, amount };
    assert!(!worth(100, 0).is_met(&lease, after(99), &PARAMS));
    assert!(worth(100, 0).is_met(&lease, after(100), &PARAMS));
    let rate = u128::from(lease.rate);
    assert!(!worth(0, rate * 200).is_met(&lease, after(199), &PARAMS));
    assert!(worth(0, rate * 200).is_met(&lease, after(200), &PARAMS));
    assert!(!worth(0, 0).is_met(&lease, after(0), &PARAMS), "nothing is never worth it");
    assert!(worth(100, rate * 100).beside_another().is_met(&lease, after(25), &PARAMS));
    assert!(!worth(0, 0).is_met(&view(LeaseState::Opened), after(100), &PARAMS));
}

#[test]
fn a_machine_that_does_not_come_is_given_up_while_that_costs_little() {
    let order = sublet_market::MoveOrder {
        from: B256::repeat_byte(1),
        to: B256::repeat_byte(2),
        giver: B256::repeat_byte(3),
        taker: B256::repeat_byte(4),
        signature: alloy_primitives::B512::ZERO,
    };
    let ordered =
        Arrival { order, packed: None, release: None, recorded: false, live: false, or_cold: false };
    let at = |arrival: Option<Arrival>, instance: Option<InstanceState>, early: u32| {
        let mut promise = promise(ProviderPhase::Leased);
        promise.manifest.migrate_from = Some(order.from);
        promise.arrival = arrival;
        let lease = view(LeaseState::Opened);
        let now = u64::from(ACTIVATE_BY - early);
        decide(&Facts { instance: instance.as_ref(), ..facts(&promise, Some(&lease), now) })
    };
    // The sample has 300 s to begin.
    assert_eq!(at(None, None, 151), Step::Wait, "its buyer has not said from where it comes");
    assert_eq!(at(None, None, 150), Step::Abort);
    assert_eq!(at(Some(ordered.clone()), None, 61), Step::Fetch);
    assert_eq!(at(Some(ordered.clone()), None, 60), Step::Abort);
    let prepared = Some(InstanceState::Stopped);
    assert_eq!(
        at(Some(ordered), prepared, 60),
        Step::Remove,
        "its first provider starts it again after that"
    );
}
