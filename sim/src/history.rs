//! What happened in a run, and which invariants it broke.

use std::{cell::RefCell, collections::BTreeMap, fmt::Display};

use alloy::primitives::B256;
use serde::Serialize;

use crate::clock;

/// The result of one run.
#[derive(Debug, Default, Serialize)]
pub struct History {
    /// Simulated seconds.
    pub seconds: u64,
    /// How often each action succeeded, each fault was injected, and each kind of lease end occurred.
    pub counts: BTreeMap<String, u64>,
    /// Every action, fault, chain event and change of a machine.
    pub lines: Vec<String>,
    /// The first broken invariant, which ends the run.
    pub violation: Option<Violation>,
}

/// A broken invariant.
#[derive(Debug, Serialize)]
pub struct Violation {
    /// Its name.
    pub invariant: &'static str,
    /// What was observed.
    pub detail: String,
}

thread_local! {
    static HISTORY: RefCell<History> = RefCell::default();
}

pub(crate) fn note(who: &str, what: impl Display) {
    let line = format!("{:7.1} {who:6} {what}", clock::elapsed().as_secs_f64());
    HISTORY.with_borrow_mut(|history| history.lines.push(line));
}

pub(crate) fn count(name: impl Into<String>) {
    HISTORY.with_borrow_mut(|history| *history.counts.entry(name.into()).or_default() += 1);
}

pub(crate) fn violate(invariant: &'static str, detail: String) {
    HISTORY.with_borrow_mut(|history| {
        history.violation.get_or_insert(Violation { invariant, detail });
    });
}

pub(crate) fn is_violated() -> bool {
    HISTORY.with_borrow(|history| history.violation.is_some())
}

pub(crate) fn take() -> History {
    History { seconds: clock::elapsed().as_secs(), ..HISTORY.take() }
}

/// A lease as histories name it.
pub(crate) fn short(lease: B256) -> String {
    lease.to_string().chars().take(10).collect()
}
