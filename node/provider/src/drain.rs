//! A host that its operator wants for itself: it sells nothing more, and asks the node of each buyer to take its machine to another
//! provider. That bids for the rest of the time where its owner has allowed it; the other machines stay, and are listed.
//!
//! The buyer's node does it, not this one: it has the money, chooses whom it trusts, and pays nobody twice over.

mod maintenance;
pub(crate) mod schedule;
pub(crate) mod windows;

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_base::{home::Home, phase::ProviderPhase};
use sublet_core::{Core, EngineError, moves::ask};
use sublet_market::{LeaseState, MoveAnswer, MoveRequest};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Promise, Store};
use tokio_util::sync::CancellationToken;

use self::windows::{Answer, Windows};
use super::{promises, recheck::Recheck};

/// What the store calls it: a node that is started again goes on selling nothing.
const DRAINING: &str = "draining";
/// How often a buyer's node is asked again: it may have been away, or has found nobody.
const ASK_EVERY: Duration = Duration::from_secs(30);

/// A lease that still runs on a host that is to be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remaining {
    /// Which.
    pub lease: B256,
    /// Until when it is paid for, chain time; 0 before it is settled.
    pub paid_until: u64,
    /// It is expected to go by itself before that.
    pub leaves: bool,
    /// How it stands, in words.
    pub state: String,
    /// Until when its buyer waits for it during maintenance, chain time; 0 if it has taken no notice.
    pub waits_until: u64,
}

/// Whether a machine is expected to go, and how it stands.
fn prospect(promise: &Promise, answer: Option<&MoveAnswer>) -> (bool, String) {
    match (promise.phase, answer) {
        (ProviderPhase::Held, _) => (true, "its bid is accepted, and not settled yet".to_owned()),
        _ if promise.departure.is_some() => (true, "it is leaving".to_owned()),
        (_, None) => (true, "its buyer's node is being asked to migrate it".to_owned()),
        (_, Some(MoveAnswer::Noted)) => (true, "its buyer's node looks for another provider".to_owned()),
        (_, Some(answer @ MoveAnswer::Refused(_))) => (false, format!("it stays: {answer}")),
        (_, Some(answer)) => (false, format!("it stays for now: {answer}")),
    }
}

/// Whether this host is to be empty, by its operator's order or for a maintenance window.
pub(super) fn is_draining(store: &Store) -> Result<bool, EngineError> {
    Ok(is_ordered(store)? || windows::is_draining(store)?)
}

fn is_ordered(store: &Store) -> Result<bool, EngineError> {
    Ok(store.meta(DRAINING)?.unwrap_or_default())
}

/// Asks the buyers' nodes to leave, and keeps their answers.
pub struct Drain {
    /// Maintenance that is scheduled ahead.
    pub windows: Arc<Windows>,
    core: Arc<Core>,
    home: Home,
    /// Apart: a node that does not answer holds up nothing else of its lease.
    asking: Arc<Jobs>,
    answers: Mutex<HashMap<B256, MoveAnswer>>,
    /// The end of the last maintenance notice that each has taken.
    notices: Mutex<HashMap<B256, u64>>,
}

impl Drain {
    pub(super) fn new(core: &Arc<Core>, home: &Home, stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self {
            windows: Windows::new(core, home, stop.clone()),
            core: Arc::clone(core),
            home: home.clone(),
            asking: Jobs::new(stop),
            answers: Mutex::default(),
            notices: Mutex::default(),
        })
    }

    pub(super) fn set(&self, draining: bool, recheck: &Recheck) -> Result<(), EngineError> {
        self.core.store.put_meta(DRAINING, &draining)?;
        self.answers.lock().clear();
        recheck.check_soon();
        tracing::info!(draining, "the operator has decided whether this host sells");
        self.core.wake.provider.notify_one();
        Ok(())
    }

    /// Whether the operator has drained this host, whatever is scheduled.
    pub fn is_ordered(&self) -> Result<bool, EngineError> {
        is_ordered(&self.core.store)
    }

    /// The leases whose machines are here still.
    pub fn remaining(&self) -> Result<Vec<Remaining>, EngineError> {
        let mut remaining = Vec::new();
        let now = self.core.now();
        let is_draining = is_draining(&self.core.store)?;
        let window = schedule::Schedule::read(&self.core.store)?.pending(now).filter(|it| it.contains(now));
        let affected = if window.is_some() { self.windows.affected()? } else { Vec::new() };
        let waits_out = |id| affected.iter().any(|it| it.lease.id == id && it.answer == Some(Answer::Waits));
        for promise in self.core.store.all::<Promise>()?.iter().filter(|promise| promise.holds_capacity()) {
            let lease = self.core.store.get::<ChainLease>(promise.id.as_slice())?;
            if lease.as_ref().is_some_and(|lease| lease.view.state == LeaseState::Ended) {
                continue;
            }
            let (leaves, state) = prospect(promise, self.answers.lock().get(&promise.id));
            let paid_until = lease.map_or(0, |lease| lease.view.funded_until.into());
            let notice = self.notices.lock().get(&promise.id).copied().filter(|_| is_draining);
            let notice = notice.max(window.filter(|_| waits_out(promise.id)).map(|it| it.until));
            let waits_until = notice.filter(|until| *until > now).unwrap_or_default();
            remaining.push(Remaining { lease: promise.id, paid_until, leaves, state, waits_until });
        }
        let us = self.core.account.maker();
        let runs_here = |one: &ChainLease| one.view.state == LeaseState::Active && one.view.provider == us;
        for lease in self.core.store.all_where(runs_here)? {
            if !promises::exists(&self.core.store, lease.id)? {
                let state = "it stays: this node has lost its order".to_owned();
                let paid_until = lease.view.funded_until.into();
                remaining.push(Remaining {
                    lease: lease.id,
                    paid_until,
                    leaves: false,
                    state,
                    waits_until: 0,
                });
            }
        }
        Ok(remaining)
    }

    /// Announces the maintenance window, and asks for the machines to be moved. `open` are the open promises.
    pub(super) fn ask_buyers(self: &Arc<Self>, open: &[Promise]) -> Result<(), EngineError> {
        self.windows.reconcile(open)?;
        if !is_draining(&self.core.store)? {
            self.answers.lock().clear();
            self.withdraw_notices(open);
            return Ok(());
        }
        // A buyer that waits out the window moves its machine by itself, and a lease that ends before it need not move.
        let unprepared = if self.is_ordered()? { None } else { Some(self.windows.affected()?) };
        let is_asked = |id| {
            unprepared
                .as_ref()
                .is_none_or(|all| all.iter().any(|it| it.lease.id == id && it.answer != Some(Answer::Waits)))
        };
        for promise in open {
            if !is_asked(promise.id) {
                let why = "it ends before the window, or its buyer's node decides when it moves";
                self.answers.lock().insert(promise.id, MoveAnswer::NotNow(why.to_owned()));
                continue;
            }
            if promise.phase != ProviderPhase::Leased || promise.departure.is_some() {
                continue;
            }
            let lease = self.core.store.get::<ChainLease>(promise.id.as_slice())?;
            if lease.is_none_or(|lease| lease.view.state != LeaseState::Active) {
                continue;
            }
            let drain = Arc::clone(self);
            let id = promise.id;
            let node = promise.bid.order.node;
            let promise = promise.clone();
            self.asking.start(id, async move {
                match drain.send_notice(&promise).await {
                    Ok(until) => drain.notices.lock().extend(until.map(|until| (id, until))),
                    Err(error) => {
                        tracing::warn!(lease = %id, %error, "the buyer has not taken the maintenance notice")
                    }
                }
                let answer = match ask(&drain.core, node, id, &MoveRequest::Evacuate { lease: id }).await {
                    Ok((answer, _)) => answer,
                    Err(error) => MoveAnswer::NotNow(error.to_string()),
                };
                drain.answers.lock().insert(id, answer);
                JobEnd::Later(ASK_EVERY)
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_core::samples::promise;

    #[test]
    fn a_machine_stays_whose_buyer_says_no_or_nothing() {
        let leased = promise(ProviderPhase::Leased);
        let refused = MoveAnswer::Refused("no".into());
        let silent = MoveAnswer::NotNow("away".into());
        let leaves = |answer| prospect(&leased, answer).0;
        assert!(leaves(None) && leaves(Some(&MoveAnswer::Noted)));
        assert!(!leaves(Some(&refused)) && !leaves(Some(&silent)));
        assert_eq!(prospect(&leased, Some(&refused)).1, "it stays: no");
        assert!(prospect(&promise(ProviderPhase::Held), None).0, "it lapses, or becomes a lease");
    }
}
