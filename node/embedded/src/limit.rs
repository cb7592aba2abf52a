//! What a member's node may have executed for free.

use std::collections::HashMap;

use alloy::consensus::Transaction as _;
use alloy_primitives::B256;
use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use crate::{Error, Transaction};

/// About one settlement a second.
const GAS_PER_SECOND: u64 = 250_000;
/// Enough to rent a thousand machines at once.
const BURST: Duration = Duration::from_secs(1_200);
/// Every copy stores a transaction's bytes, for which the EVM takes as little as 4 gas.
const GAS_PER_BYTE: u64 = 64;

/// A token bucket for each node, as the time at which it is full again. Only members are in it.
#[derive(Debug, Default)]
pub(crate) struct Limits(Mutex<HashMap<B256, Instant>>);

impl Limits {
    /// Counts a transaction by its gas limit and its size, unless that is too much.
    pub(crate) fn charge(&self, node: B256, tx: &Transaction, now: Instant) -> Result<(), Error> {
        let gas = tx.envelope.gas_limit() + GAS_PER_BYTE * tx.raw.len() as u64;
        let mut all = self.0.lock();
        let full_at = all.entry(node).or_insert(now);
        let then = (*full_at).max(now) + Duration::from_micros(gas * 1_000_000 / GAS_PER_SECOND);
        match then.checked_duration_since(now + BURST).filter(|wait| !wait.is_zero()) {
            Some(wait) => Err(Error::Refused(format!(
                "rate limit: this member's node may send that in {} s",
                wait.as_secs() + 1
            ))),
            None => {
                *full_at = then;
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, Bytes};
    use sublet_market::OrderKey;

    use super::*;

    #[test]
    fn a_member_that_floods_gets_its_burst_and_then_its_rate_and_holds_up_no_other() {
        let key = OrderKey::from_bytes(&[1; 32]).unwrap();
        let tx = Transaction::sign(&key, 1, 0, (Address::ZERO.into(), Bytes::new()), 24_990_000).unwrap();
        let limits = Limits::default();
        let start = Instant::now();
        let taken = |node: u8, seconds: u64| {
            let now = start + Duration::from_secs(seconds);
            (0..100).filter(|_| limits.charge(B256::repeat_byte(node), &tx, now).is_ok()).count()
        };
        assert_eq!([taken(1, 0), taken(1, 99), taken(1, 100), taken(2, 100)], [12, 0, 1, 12]);
        assert_eq!(taken(1, 1_000_000), 12, "a long pause saves up no more than the burst");
    }
}
