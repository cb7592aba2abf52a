//! What a buyer notes in the history of partners, and how providers that were silent are found to be back.

use std::{sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_base::history::{Outcome, Role};
use sublet_core::{Core, EngineError, pace::Pace};
use sublet_market::{EndReason, MarketEvent, TradeRequest};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Purchase};
use tokio::time::Instant;

use crate::purchases::Purchases;

/// How often one of the silent is asked whether it is back.
const PROBE_EVERY: Duration = Duration::from_secs(20);

/// Whose turn it is to be asked whether it is back.
#[derive(Debug, Default)]
pub(super) struct Probes(Mutex<(Option<Instant>, usize)>);

impl Probes {
    /// The next of the silent, if it is time.
    fn next(&self, now: Instant, silent: impl FnOnce() -> Vec<(Address, B256)>) -> Option<(Address, B256)> {
        let mut probes = self.0.lock();
        let (last, turn) = &mut *probes;
        if last.is_some_and(|at| now < at + PROBE_EVERY) {
            return None;
        }
        let silent = silent();
        let next = silent.get(turn.checked_rem(silent.len())?).copied();
        *last = Some(now);
        *turn = turn.wrapping_add(1);
        next
    }

    /// Asks one of the silent providers something that costs it nothing, now and then: one that is back takes part in
    /// the next bid as if nothing had been.
    pub(super) fn probe_the_silent(&self, core: &Arc<Core>, jobs: &Arc<Jobs>) {
        let silent = || core.partners.silent(core.now());
        let Some((provider, node)) = self.next(Instant::now(), silent) else { return };
        let core = Arc::clone(core);
        jobs.start(node, async move {
            let question = TradeRequest::Console { lease: B256::ZERO };
            if core.p2p.request(node, Vec::new(), question).await.is_ok() {
                tracing::debug!(%provider, "a provider that was silent answers again");
                core.partners.note_answer(provider, node, core.now());
            }
            JobEnd::Done
        });
    }
}

/// What a lease that is over says of its provider, if it failed: by the end on chain, and by why this node ended it.
/// A provider that says in time that it cannot go on has not.
fn failure(purchase: &Purchase, lease: &ChainLease, pace: &Pace) -> Option<(Outcome, u64)> {
    let end = lease.end.as_ref()?;
    let outcome = match end.reason {
        EndReason::Rejected => Outcome::Rejected,
        EndReason::Closed if purchase.failure.is_some() => Outcome::Closed,
        EndReason::Aborted => {
            let (opened, activate_by) = lease.events.iter().find_map(|logged| match logged.event {
                MarketEvent::LeaseOpened { activate_by, .. } => {
                    Some((logged.timestamp, u64::from(activate_by)))
                }
                _ => None,
            })?;
            // While the chain stands still nobody can activate anything.
            if end.at <= activate_by || pace.stood_still(opened, activate_by) {
                return None;
            }
            Outcome::NeverCame
        }
        EndReason::Closed | EndReason::Finished | EndReason::ProviderClosed | EndReason::Cancelled => {
            return None;
        }
    };
    Some((outcome, end.at))
}

/// The lease is over: who failed is remembered.
pub(super) fn note_end(core: &Core, purchases: &Purchases, id: B256) -> Result<(), EngineError> {
    let Some(lease) = core.store.get::<ChainLease>(id.as_slice())? else { return Ok(()) };
    let Some(node) = lease.provider_node() else { return Ok(()) };
    if let Some((outcome, at)) = failure(&purchases.get(id)?, &lease, &core.pace) {
        core.partners.note(Role::Provider, lease.view.provider, node, outcome, at);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_market::{LeaseState, LoggedEvent};
    use sublet_store::LeaseEnd;

    use super::*;
    use sublet_core::samples::{purchase, view};

    const OPENED: u64 = 1_000;
    const ACTIVATE_BY: u32 = 1_300;

    #[test]
    fn the_silent_are_asked_in_turn_whether_they_are_back() {
        let silent = || (1..4).map(|n| (Address::repeat_byte(n), B256::repeat_byte(n))).collect();
        let (probes, now) = (Probes::default(), Instant::now());
        assert_eq!(probes.next(now, Vec::new), None);
        let asked = (0..4).filter_map(|n| probes.next(now + n * PROBE_EVERY, silent));
        assert_eq!(asked.map(|(account, _)| account.0[0]).collect::<Vec<_>>(), [1, 2, 3, 1]);
        assert_eq!(probes.next(now + 3 * PROBE_EVERY, silent), None, "one at a time");
    }

    fn ended(reason: EndReason, at: u64) -> ChainLease {
        let opened = MarketEvent::LeaseOpened {
            id: B256::ZERO,
            buyer: Address::ZERO,
            provider: Address::ZERO,
            offer: B256::ZERO,
            buyer_node: B256::ZERO,
            provider_node: B256::ZERO,
            rate: 1,
            duration: 600,
            max_duration: 600,
            bond_seconds: 0,
            activate_by: ACTIVATE_BY,
            burn: false,
        };
        let opened = LoggedEvent { block: 1, timestamp: OPENED, tx: B256::ZERO, log_index: 0, event: opened };
        let (end, events) = (Some(LeaseEnd { reason, at }), vec![opened]);
        ChainLease { id: B256::ZERO, view: view(LeaseState::Ended), changed_at: None, events, end }
    }

    #[test]
    fn only_who_failed_is_remembered_for_it() {
        let (wanted, pace) = (purchase(BuyerPhase::Leased), Pace::default());
        let left = Purchase { failure: Some("the machine is gone".into()), ..wanted.clone() };
        let (late, early) = (u64::from(ACTIVATE_BY) + 9, u64::from(ACTIVATE_BY));
        let came_to =
            |purchase, reason, at| failure(purchase, &ended(reason, at), &pace).map(|(outcome, _)| outcome);
        assert_eq!(came_to(&wanted, EndReason::Rejected, late), Some(Outcome::Rejected));
        assert_eq!(came_to(&left, EndReason::Closed, late), Some(Outcome::Closed));
        assert_eq!(came_to(&wanted, EndReason::Aborted, late), Some(Outcome::NeverCame));
        assert_eq!(came_to(&wanted, EndReason::Aborted, early), None, "it said so in time");
        for reason in [EndReason::Closed, EndReason::Finished, EndReason::ProviderClosed] {
            assert_eq!(came_to(&wanted, reason, late), None);
        }
        pace.note(1, OPENED);
        pace.note(2, late);
        assert_eq!(came_to(&wanted, EndReason::Aborted, late), None, "there was no block to activate in");
    }
}
