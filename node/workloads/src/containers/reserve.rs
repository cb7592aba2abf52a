//! What a workload's budget needs beside the rent.

use sublet_core::ledger::cost::{price_of_reject, promise_of};
use sublet_market::Traits;

use super::Workloads;

impl Workloads {
    /// What a budget holds back for a machine with these traits and this top rate, in base units: the price of a reject, and the
    /// deposit for validators.
    #[must_use]
    pub fn reserve(&self, traits: &Traits, rate: u64) -> u128 {
        let deposit = promise_of(traits).map_or(0, |promise| promise.pay(rate));
        price_of_reject(rate, self.core.chain.params()).saturating_add(deposit)
    }
}
