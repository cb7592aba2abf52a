//! Requests for an early check of the [obstacles](super::obstacles).

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// Set by whoever changes an offer or declines an ask.
#[derive(Default)]
pub(super) struct Recheck {
    /// Whether the next check reads gas and balance. An idle node does not ask the chain for them.
    doubts_funds: AtomicBool,
    wake: Notify,
}

impl Recheck {
    pub(super) fn check_soon(&self) {
        self.wake.notify_one();
    }

    pub(super) fn check_funds_soon(&self) {
        self.set_doubts_funds(true);
        self.check_soon();
    }

    pub(super) fn doubts_funds(&self) -> bool {
        self.doubts_funds.load(Ordering::Relaxed)
    }

    pub(super) fn set_doubts_funds(&self, doubts: bool) {
        self.doubts_funds.store(doubts, Ordering::Relaxed);
    }

    pub(super) fn wake(&self) -> &Notify {
        &self.wake
    }
}
