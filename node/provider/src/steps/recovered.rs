//! Machines and leases that no promise explains: the store was lost, or put back from an older backup.
//!
//! The chain tells which leases are ours, how long they are paid for and which node their buyer has; the
//! adapter tells what runs. That is enough to let what is paid for run, to start it again, to tell its buyer
//! where it is, to collect the pay, and to end the rest. What cannot be made again without the order (a lease
//! that has not started, a machine that is gone altogether) is given back, or left to its buyer to end.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::B256;
use sublet_adapter::{Instance, InstanceState};
use sublet_core::{EngineError, twin};
use sublet_market::{
    LeaseState,
    lease::{Action, Params, Party},
};
use sublet_store::ChainLease;

use super::Steps;
use crate::{decide::Worth, promises, step::Step};

/// All that a decision about a lease without a promise stands on. Times are chain time in seconds.
struct Facts<'a> {
    lease: &'a ChainLease,
    machine: Option<&'a InstanceState>,
    /// A node with our identity may have agreed to it, and serve it.
    anothers: bool,
    now: u64,
    offline: bool,
    params: &'a Params,
    worth: Worth,
}

impl Steps {
    /// The next step of each lease of ours that no promise explains.
    pub(crate) fn advance_recovered(
        self: &Arc<Self>,
        machines: &HashMap<B256, Instance>,
        offline: bool,
    ) -> Result<(), EngineError> {
        for lease in self.core.store.all::<ChainLease>()? {
            // Looked up now, not at the pass's beginning: a promise may have been given and settled since.
            if lease.view.provider != self.core.account.maker()
                || promises::exists(&self.core.store, lease.id)?
            {
                continue;
            }
            let step = decide(&Facts {
                lease: &lease,
                machine: machines.get(&lease.id).map(|machine| &machine.state),
                anothers: twin::may_be_served(&lease, |time| self.core.seen.has_followed(time)),
                now: self.core.now(),
                offline,
                params: self.core.chain.params(),
                worth: self.claim_worth(),
            });
            if step != Step::Wait {
                self.start(step, lease.id);
            }
        }
        Ok(())
    }
}

fn decide(facts: &Facts<'_>) -> Step {
    let view = &facts.lease.view;
    match view.state {
        // The sweep looks after a machine that may be left.
        LeaseState::None => Step::Wait,
        LeaseState::Opened if facts.anothers && facts.now <= u64::from(view.activate_by) => Step::Wait,
        // It may have come from another provider, who starts it again once the lease is given up.
        LeaseState::Opened if facts.machine.is_some() => Step::Remove,
        LeaseState::Opened => Step::Abort,
        LeaseState::Active => while_active(facts, u64::from(view.funded_until)),
        LeaseState::Ended if facts.machine.is_some() => Step::Remove,
        LeaseState::Ended if facts.lease.end.is_none() => Step::Wait,
        LeaseState::Ended => Step::Conclude,
    }
}

fn while_active(facts: &Facts<'_>, funded_until: u64) -> Step {
    if facts.now >= funded_until {
        let may_finish = facts.lease.view.allows(Action::Finish, Party::Provider, facts.now, facts.params);
        return match facts.machine {
            Some(_) => Step::Remove,
            None if may_finish => Step::Finish,
            None => Step::Wait,
        };
    }
    let runs = facts.machine.is_some_and(InstanceState::is_up);
    match facts.machine {
        _ if facts.offline => return if runs { Step::Pause } else { Step::Wait },
        // Its buyer sees that it is not there, and ends the lease.
        None => return Step::Wait,
        Some(InstanceState::Running) => {}
        Some(_) => return Step::Provision,
    }
    if facts.worth.is_met(&facts.lease.view, facts.now, facts.params) { Step::Claim } else { Step::Wait }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_core::samples::{FUNDED_UNTIL, PARAMS, view};
    use sublet_store::LeaseEnd;

    const END: u64 = FUNDED_UNTIL as u64;

    fn step(state: LeaseState, machine: Option<InstanceState>, now: u64, offline: bool) -> Step {
        step_of(state, machine, now, offline, None)
    }

    fn step_of(
        state: LeaseState,
        machine: Option<InstanceState>,
        now: u64,
        offline: bool,
        end: Option<LeaseEnd>,
    ) -> Step {
        let lease =
            ChainLease { id: B256::ZERO, view: view(state), changed_at: None, events: Vec::new(), end };
        let worth = Worth { seconds: 3_000, amount: 0 };
        let machine = machine.as_ref();
        let anothers = false;
        decide(&Facts { lease: &lease, machine, anothers, now, offline, params: &PARAMS, worth })
    }

    #[test]
    fn what_a_copy_of_this_home_has_agreed_to_is_left_to_it_while_it_may_start() {
        let view = view(LeaseState::Opened);
        let last = u64::from(view.activate_by);
        let id = B256::ZERO;
        let lease = ChainLease { id, view, changed_at: None, events: Vec::new(), end: None };
        assert!(twin::may_be_served(&lease, |_| false), "who opened it is not written down yet");
        let worth = Worth { seconds: 3_000, amount: 0 };
        let step = |now, anothers| {
            let lease = &lease;
            decide(&Facts { lease, machine: None, anothers, now, offline: false, params: &PARAMS, worth })
        };
        assert_eq!(step(last, true), Step::Wait);
        assert_eq!(step(last + 1, true), Step::Abort);
        assert_eq!(step(last, false), Step::Abort, "the store was lost: its buyer gets all back at once");
    }

    #[test]
    fn what_is_paid_for_runs_is_started_again_and_paid() {
        let active = |machine, now| step(LeaseState::Active, machine, now, false);
        assert_eq!(active(Some(InstanceState::Running), END - 1_000), Step::Wait);
        assert_eq!(active(Some(InstanceState::Running), END - 1), Step::Claim);
        assert_eq!(active(Some(InstanceState::Stopped), END - 1), Step::Provision);
        assert_eq!(active(Some(InstanceState::Failed { reason: "x".into() }), END - 1), Step::Provision);
        assert_eq!(active(None, END - 1), Step::Wait, "it cannot be made again");
    }

    #[test]
    fn what_is_not_paid_for_goes_and_the_rest_is_collected() {
        let active = |machine, now| step(LeaseState::Active, machine, now, false);
        assert_eq!(active(Some(InstanceState::Running), END), Step::Remove);
        assert_eq!(active(None, END), Step::Wait);
        assert_eq!(active(None, END + u64::from(PARAMS.hold)), Step::Finish);
        assert_eq!(step(LeaseState::Opened, Some(InstanceState::Running), END, false), Step::Remove);
        assert_eq!(step(LeaseState::Opened, None, END, false), Step::Abort);
        assert_eq!(step(LeaseState::None, Some(InstanceState::Running), END, false), Step::Wait);
        let ended = |machine, end| step_of(LeaseState::Ended, machine, END, false, end);
        let end = || Some(LeaseEnd { reason: sublet_market::EndReason::Closed, at: END });
        assert_eq!(ended(Some(InstanceState::Running), end()), Step::Remove);
        assert_eq!(ended(None, None), Step::Wait, "not yet deep enough");
        assert_eq!(ended(None, end()), Step::Conclude);
    }

    #[test]
    fn while_the_chain_is_unreachable_it_is_stopped() {
        let offline = |machine| step(LeaseState::Active, machine, END - 1, true);
        assert_eq!(offline(Some(InstanceState::Running)), Step::Pause);
        assert_eq!(offline(Some(InstanceState::Stopped)), Step::Wait);
        assert_eq!(step(LeaseState::Active, Some(InstanceState::Running), END, true), Step::Remove);
    }
}
