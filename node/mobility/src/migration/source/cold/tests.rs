use alloy_primitives::B512;
use sublet_market::{OrderSignature, Packed};

use super::*;

fn departure() -> Departure {
    let word = B256::repeat_byte;
    let order =
        MoveOrder { from: word(1), to: word(2), giver: word(3), taker: word(4), signature: B512::ZERO };
    Departure {
        order,
        start_by: 1_000,
        heard_at: 500,
        stopped_at: 0,
        packed: None,
        fault: None,
        performance: B256::ZERO,
        release: None,
        has_moved: false,
        live: false,
    }
}

#[test]
fn a_machine_that_leaves_while_it_runs_is_left_alone_until_it_stands_still_and_nobody_takes_it() {
    let live = Departure { live: true, ..departure() };
    let (running, paused) = (Some(&InstanceState::Running), Some(&InstanceState::Stopped));
    assert_eq!(while_leaving(&live, running, false, 510), Step::Wait, "its destination makes ready");
    assert_eq!(while_leaving(&live, running, false, 561), Step::TakeBack);
    assert_eq!(while_leaving(&live, paused, true, 900), Step::Wait);
    let heard = Departure { heard_at: 999, ..live.clone() };
    assert_eq!(while_leaving(&heard, running, false, 999), Step::Wait);
    assert_eq!(while_leaving(&heard, running, false, 1_000), Step::TakeBack, "it can begin nowhere else");
    assert_eq!(while_leaving(&live, paused, false, 510), Step::TakeBack, "this node was started again");
}

#[test]
fn a_machine_that_leaves_stands_still_until_its_destination_is_lost_or_the_chain_says_that_it_never_began() {
    let running = Some(&InstanceState::Running);
    assert_eq!(while_leaving(&departure(), running, false, 510), Step::SwitchOff);
    assert_eq!(while_leaving(&departure(), Some(&InstanceState::Stopped), false, 510), Step::Pack);
    let packed = Departure { packed: Some(Packed { bytes: 1, sha256: B256::ZERO }), ..departure() };
    assert_eq!(while_leaving(&packed, Some(&InstanceState::Stopped), false, 560), Step::Wait);
    assert_eq!(while_leaving(&packed, Some(&InstanceState::Stopped), false, 561), Step::TakeBack);
    let asked_for = Departure { heard_at: 999, ..packed.clone() };
    assert_eq!(while_leaving(&asked_for, Some(&InstanceState::Stopped), false, 999), Step::Wait);
    assert_eq!(
        while_leaving(&asked_for, Some(&InstanceState::Stopped), false, 1_000),
        Step::TakeBack,
        "however often its destination asks"
    );
    let broken = Departure { fault: Some("no space".into()), ..departure() };
    assert_eq!(
        while_leaving(&broken, Some(&InstanceState::Stopped), false, 560),
        Step::Wait,
        "until its destination knows"
    );
    assert_eq!(while_leaving(&Departure { heard_at: 0, ..broken }, None, false, 560), Step::TakeBack);
    let mut signature = [1; 65];
    signature[64] = 27;
    let left = Left { machine: B256::ZERO, stopped_at: 1, performance: B256::ZERO, charge: B256::ZERO };
    let release = Release { left, signature: OrderSignature::from_bytes(signature).unwrap(), still_ms: 0 };
    let released = Departure { release: Some(release), ..packed };
    assert_eq!(while_leaving(&released, Some(&InstanceState::Stopped), false, 510), Step::Wait);
    assert_eq!(while_leaving(&released, Some(&InstanceState::Stopped), false, 511), Step::TakeBack, "if so");
    let moved = Departure { has_moved: true, ..released };
    assert_eq!(while_leaving(&moved, Some(&InstanceState::Stopped), false, u64::MAX), Step::Wait);
}

#[test]
fn a_machine_that_was_let_go_comes_back_only_when_it_can_run_nowhere_else() {
    let outcome = |state, reason, now| outcome_of(state, reason, 1_000, now);
    assert_eq!(outcome(LeaseState::Opened, None, 1_060), Outcome::Open, "silence is no proof");
    assert_eq!(outcome(LeaseState::Opened, None, 1_061), Outcome::Never);
    let aborted = Some(EndReason::Aborted);
    assert_eq!(outcome(LeaseState::Ended, aborted, 1_000), Outcome::Never, "its destination has given up");
    assert_eq!(outcome(LeaseState::Ended, aborted, 1_001), Outcome::Open, "its buyer may have ended it");
    assert_eq!(outcome(LeaseState::Ended, aborted, 1_061), Outcome::Never);
    for reason in [EndReason::Closed, EndReason::Rejected, EndReason::Finished, EndReason::ProviderClosed] {
        assert_eq!(outcome(LeaseState::Ended, Some(reason), u64::MAX), Outcome::Begun, "{reason:?}");
    }
    assert_eq!(outcome(LeaseState::Active, None, u64::MAX), Outcome::Begun);
}
