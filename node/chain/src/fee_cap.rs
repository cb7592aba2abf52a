//! Tracks which transactions wait because of the node's own caps on fees.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// What is not observed again for so long is over. Engines retry, and stuck transactions are bumped, every 30 s.
const LASTS: Duration = Duration::from_secs(120);
/// The calls whose delay can cost a provider's bond, or the stake or pay of a validator or an application's host.
const GUARDING: [&str; 11] = [
    "activate",
    "activateAndRecord",
    "providerClose",
    "answerRedemption",
    "confirm",
    "reveal",
    "quit",
    "report",
    "reportIn",
    "attest",
    "resign",
];

/// How a cap holds transactions back. Amounts are in wei per gas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FeeHold {
    /// Nothing is sent, because the base fee is above the cap.
    BaseFee {
        /// That of the newest block.
        base_fee: u128,
        /// The cap on the whole fee.
        cap: u128,
    },
    /// A transaction is not mined, and a replacement would exceed the cap.
    StuckAtFee {
        /// The cap on the whole fee.
        cap: u128,
    },
    /// The same for its tip.
    StuckAtTip {
        /// The cap on the tip.
        cap: u128,
    },
}

/// The transactions that wait because of a cap.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeldBack {
    /// Why.
    pub hold: FeeHold,
    /// Their functions, each once and in alphabetical order. There are none if the node has only declined work.
    pub calls: Vec<String>,
}

impl HeldBack {
    /// Those of the calls whose delay can cost a bond or stake.
    #[must_use]
    pub fn guarding(&self) -> Vec<&str> {
        self.calls.iter().map(String::as_str).filter(|call| GUARDING.contains(call)).collect()
    }
}

/// What the sender has observed of the caps.
#[derive(Debug, Default)]
pub(crate) struct FeeCap(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    too_high: Option<(FeeHold, Instant)>,
    stuck: Option<(FeeHold, Instant)>,
    /// The calls that are being sent, or wait for their turn.
    sending: Vec<&'static str>,
    /// The calls that have failed or were stuck during a hold, and when.
    delayed: BTreeMap<String, Instant>,
}

impl State {
    fn hold(&mut self) -> Option<FeeHold> {
        let mut observed = [self.too_high, self.stuck].into_iter().flatten();
        let hold = observed.find(|(_, at)| at.elapsed() < LASTS).map(|(hold, _)| hold);
        self.delayed.retain(|_, at| hold.is_some() && at.elapsed() < LASTS);
        hold
    }
}

/// Counts a call as being sent until it is dropped.
pub(crate) struct Sending<'a> {
    cap: &'a FeeCap,
    call: &'static str,
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        let mut state = self.cap.0.lock();
        if let Some(index) = state.sending.iter().position(|call| *call == self.call) {
            state.sending.swap_remove(index);
        }
        if state.hold().is_some() {
            state.delayed.insert(self.call.to_owned(), Instant::now());
        }
    }
}

impl FeeCap {
    pub(crate) fn sending(&self, call: &'static str) -> Sending<'_> {
        self.0.lock().sending.push(call);
        Sending { cap: self, call }
    }

    pub(crate) fn note_base_fee(&self, base_fee: u128, cap: u128) {
        self.0.lock().too_high =
            (base_fee > cap).then(|| (FeeHold::BaseFee { base_fee, cap }, Instant::now()));
    }

    /// `call` may be that of an earlier process.
    pub(crate) fn note_stuck(&self, call: &str, hold: FeeHold) {
        let mut state = self.0.lock();
        state.stuck = Some((hold, Instant::now()));
        state.delayed.insert(call.to_owned(), Instant::now());
    }

    /// A transaction has left the pool, so whatever was observed before is out of date.
    pub(crate) fn clear(&self) {
        let mut state = self.0.lock();
        state.too_high = None;
        state.stuck = None;
        state.delayed.clear();
    }

    pub(crate) fn held_back(&self) -> Option<HeldBack> {
        let mut state = self.0.lock();
        let hold = state.hold()?;
        let sending = state.sending.iter().map(|call| (*call).to_owned());
        let mut calls: Vec<String> = sending.chain(state.delayed.keys().cloned()).collect();
        calls.sort();
        calls.dedup();
        Some(HeldBack { hold, calls })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_high_base_fee_holds_back_only_what_was_to_be_sent() {
        let cap = FeeCap::default();
        drop(cap.sending("claim"));
        cap.note_base_fee(9, 5);
        assert!(cap.held_back().unwrap().calls.is_empty());
        drop(cap.sending("activate"));
        assert_eq!(cap.held_back().unwrap().calls, ["activate"]);
        cap.note_base_fee(5, 5);
        assert_eq!(cap.held_back(), None);
    }

    #[test]
    fn a_stuck_transaction_holds_back_those_behind_it() {
        let cap = FeeCap::default();
        cap.note_stuck("claim", FeeHold::StuckAtFee { cap: 5 });
        assert!(cap.held_back().unwrap().guarding().is_empty());
        let _behind = cap.sending("reveal");
        assert_eq!(cap.held_back().unwrap().guarding(), ["reveal"]);
        cap.clear();
        assert_eq!(cap.held_back(), None);
    }
}
