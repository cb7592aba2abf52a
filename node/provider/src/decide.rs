//! What to do next for one promise: a pure function of what is known, so that every case has a test.
//!
//! Phases of the promise (on disk) stand left and right, the lease's states (on chain) in between, steps at the arrows:
//!
//! ```text
//!  promise           lease                    steps
//!  ───────           ─────                    ─────
//!  Held ───────────▶ none ── the newest block shows a settlement ── Prepare
//!    │                     ── its buyer has left that to us ── Settle
//!    │                     ── settle_by passed, all blocks up to it read ── Remove?, Lapse ──▶ Lapsed ── an hour later ── Retire
//!    │ NoteLeased
//!    ▼
//!  Leased ─────────▶ Opened ── Provision ── machine runs ── Activate ──▶ Active
//!                      │ activate_by passed, given up, or closing
//!                      └─ Remove?, Abort ──▶ Ended
//!
//!                    Active ── not running ── Provision      (the disk is there)
//!                      │    ── worth its gas ── Claim
//!                      │    ── chain unreachable for max_offline ── Pause
//!                      │    ── its buyer wants it stopped, or started anew ── SwitchOff, Reboot
//!                      │    ── closing, or never to run again ── GiveUp ──▶ Ended
//!                      └─ funded_until passed ── Remove, after HOLD Finish ──▶ Ended
//!
//!  Done ◀─ Conclude ─ Ended, at the wanted depth, the machine gone (Remove)
//! ```
//!
//! `Remove?` is only where there is a machine. The lease's own transitions are those of `sublet_market::lease`.

use sublet_adapter::InstanceState;
use sublet_base::phase::ProviderPhase;
use sublet_chain::LeaseView;
use sublet_core::pace::SETTLE_MARGIN;
use sublet_market::{
    LeaseState, Power,
    lease::{Action, Params, Party},
};
use sublet_store::Promise;

use super::step::Step;

/// All that a decision stands on. Times are chain time in seconds.
pub struct Facts<'a> {
    /// What was promised.
    pub(super) promise: &'a Promise,
    /// What the chain said, if it has said anything at the wanted depth.
    pub(super) lease: Option<&'a LeaseView>,
    /// What the adapter says of the machine.
    pub(super) instance: Option<&'a InstanceState>,
    /// The newest block shows the settlement, and nothing was made of it yet.
    pub(super) unconfirmed: bool,
    /// Now.
    pub(super) now: u64,
    /// All blocks up to this time have been read.
    pub(super) watched_until: u64,
    /// No new block was seen for longer than machines may run on without.
    pub(super) offline: bool,
    /// The market's parameters.
    pub(super) params: &'a Params,
    /// The chain has said at the wanted depth that the lease has ended.
    pub(super) ended: bool,
    /// How many unclaimed seconds, and base units, make a claim worth its gas.
    pub(super) worth: Worth,
    /// Seconds for which a lapsed promise is kept at hand.
    pub(super) lapsed_for: u64,
    /// The next step of its migration, if the machine is leaving.
    pub(super) leaving: Option<Step>,
}

/// What a claim must bring to be worth its gas.
#[derive(Debug, Clone, Copy)]
pub(super) struct Worth {
    /// Seconds.
    pub(super) seconds: u64,
    /// Base units.
    pub(super) amount: u128,
}

impl Worth {
    /// Whether a claim on `lease` brings so much now.
    pub(super) fn is_met(self, view: &LeaseView, now: u64, params: &Params) -> bool {
        let amount = view.lease().map_or(0, |lease| lease.claimable(now, params));
        let seconds = amount.checked_div(view.rate.into()).unwrap_or(0);
        amount > 0 && seconds >= self.seconds.into() && amount >= self.amount
    }

    /// What is taken along when another claim pays for the transaction: a further lease costs a quarter of the gas.
    pub(super) fn beside_another(self) -> Self {
        Self { seconds: self.seconds / 4, amount: self.amount / 4 }
    }
}

/// The next step.
pub fn decide(facts: &Facts<'_>) -> Step {
    let Some(lease) = facts.lease else { return before_settlement(facts) };
    match lease.state {
        LeaseState::None => before_settlement(facts),
        LeaseState::Opened => before_activation(facts, lease),
        LeaseState::Active => while_active(facts, lease),
        LeaseState::Ended if facts.instance.is_some() => Step::Remove,
        // A block that a reorganisation drops must not close the file.
        LeaseState::Ended if !facts.ended => Step::Wait,
        LeaseState::Ended => Step::Conclude,
    }
}

fn before_settlement(facts: &Facts<'_>) -> Step {
    let settle_by = facts.promise.accept.order.settle_by;
    if is_to_settle(facts, settle_by) {
        return Step::Settle;
    }
    // Only what the watcher has read counts: the settlement may sit in a block not yet seen, or come back after a
    // reorganisation took it.
    if facts.watched_until <= settle_by || facts.now <= settle_by {
        // A machine that moves here has another one's disk to wait for.
        let begins_anew = facts.promise.manifest.migrate_from.is_none();
        let is_held = facts.promise.phase == ProviderPhase::Held;
        let prepares = facts.unconfirmed && facts.instance.is_none() && is_held && begins_anew;
        return if prepares { Step::Prepare } else { Step::Wait };
    }
    if facts.instance.is_some() {
        return Step::Remove;
    }
    match facts.promise.phase {
        ProviderPhase::Lapsed if facts.now > settle_by.saturating_add(facts.lapsed_for) => Step::Retire,
        ProviderPhase::Lapsed => Step::Wait,
        _ => Step::Lapse,
    }
}

/// Whether this node is to send the settlement, or to send it again: a reorganisation may have taken it back.
fn is_to_settle(facts: &Facts<'_>, settle_by: u64) -> bool {
    let promise = facts.promise;
    let is_unseen = promise.settled_at == 0 || facts.watched_until > promise.settled_at;
    promise.mandate.is_some()
        && !promise.refused
        && promise.holds_capacity()
        && is_unseen
        && facts.now.saturating_add(SETTLE_MARGIN) < settle_by
}

fn before_activation(facts: &Facts<'_>, lease: &LeaseView) -> Step {
    if facts.promise.phase != ProviderPhase::Leased {
        return Step::NoteLeased;
    }
    let awaits_machine = facts.promise.awaits_machine();
    let in_time = lease.allows(Action::Activate, Party::Provider, facts.now, facts.params)
        && !(awaits_machine && facts.now >= comes_until(facts.promise, lease.activate_by));
    if facts.promise.give_up || facts.promise.closing || !in_time {
        return if facts.instance.is_some() { Step::Remove } else { Step::Abort };
    }
    if awaits_machine {
        // Its buyer says from where it comes.
        return if facts.promise.arrival.is_some() { Step::Fetch } else { Step::Wait };
    }
    match facts.instance {
        Some(InstanceState::Running) if is_noted(facts.promise) => Step::Activate,
        _ => Step::Provision,
    }
}

/// Whether what the adapter said of the machine is on disk: a crash may have come in between, and the buyer could never
/// log in to what it pays for. Provisioning again only asks.
fn is_noted(promise: &Promise) -> bool {
    promise.instance.is_some() && promise.access.is_some()
}

/// Whether a machine that its backend takes away is gone, or its buyer has had the time to rent another one.
fn is_taken_away(facts: &Facts<'_>) -> bool {
    let runs = facts.instance == Some(&InstanceState::Running);
    facts.promise.give_up_by.is_some_and(|by| facts.now >= by || !runs)
}

fn while_active(facts: &Facts<'_>, lease: &LeaseView) -> Step {
    let funded_until = u64::from(lease.funded_until);
    if facts.now >= funded_until {
        if facts.instance.is_some() {
            return Step::Remove;
        }
        let may_finish = lease.allows(Action::Finish, Party::Provider, facts.now, facts.params);
        return if may_finish { Step::Finish } else { Step::Wait };
    }
    if facts.promise.phase == ProviderPhase::Held {
        // The store is older than the activation: it was restored from a backup.
        return Step::NoteLeased;
    }
    if facts.offline {
        return if facts.instance.is_some_and(InstanceState::is_up) { Step::Pause } else { Step::Wait };
    }
    let claims = if !facts.promise.is_reserved() && facts.worth.is_met(lease, facts.now, facts.params) {
        Step::Claim
    } else {
        Step::Wait
    };
    if let Some(step) = facts.leaving.filter(|_| !facts.promise.closing) {
        return if step == Step::Wait { claims } else { step };
    }
    match facts.instance {
        _ if facts.promise.closing || is_taken_away(facts) => return Step::GiveUp,
        // It stands still and is paid for, as its buyer wants it.
        Some(state) if facts.promise.power == Power::Stop && state.is_up() => return Step::SwitchOff,
        _ if facts.promise.power == Power::Stop => {}
        Some(InstanceState::Running) if facts.promise.power == Power::Reboot => return Step::Reboot,
        Some(InstanceState::Running) if is_noted(facts.promise) => {}
        _ if facts.promise.give_up => return Step::GiveUp,
        // Paid for and not running (host restarted, guest powered off): start it again, the disk is there.
        _ => return Step::Provision,
    }
    claims
}

/// How long before its lease can begin no more a machine that has not come is given up, seconds: who gives up in time loses a
/// notice of its bond, who does not all of it.
const IN_TIME: u64 = 60;

/// Until when a machine may come here for a lease that has to begin by `activate_by`. Without its buyer's word from where, it is
/// waited for half as long.
pub fn comes_until(promise: &Promise, activate_by: u32) -> u64 {
    let within = u64::from(promise.accept.order.activate_within);
    let rest = if promise.arrival.is_some() { (within / 4).min(IN_TIME) } else { within / 2 };
    u64::from(activate_by).saturating_sub(rest)
}

#[cfg(test)]
mod tests;
