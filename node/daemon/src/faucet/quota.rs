//! The faucet's limits. Accounts are free and IP addresses are cheap, so only the total bounds what it can lose.

use std::net::IpAddr;

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};
use sublet_base::reach::customer;
use sublet_market::amount::format_duration;

/// Seconds for which a gift counts.
const DAY: u64 = 86_400;

/// Gifts within any 24 hours. An account gets one.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// For one client address.
    pub per_client: usize,
    /// For all clients together.
    pub total: usize,
}

#[derive(Debug, Serialize, Deserialize)]
struct Gift {
    at: u64,
    to: Address,
    client: IpAddr,
}

/// The gifts of the last day, the oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Quota(Vec<Gift>);

#[derive(Debug, thiserror::Error)]
#[error("{whose} has reached its limit for a day: ask again in {}", format_duration(*.wait))]
pub(super) struct Exhausted {
    whose: &'static str,
    wait: u64,
}

impl Quota {
    /// Counts a gift at `now` (Unix seconds), if the limits allow it.
    pub(super) fn take(
        &mut self,
        to: Address,
        client: IpAddr,
        now: u64,
        limits: Limits,
    ) -> Result<(), Exhausted> {
        let client = customer(client);
        self.0.retain(|gift| gift.at.saturating_add(DAY) > now);
        let check = |whose, limit: usize, counts: &dyn Fn(&&Gift) -> bool| {
            let blocking = self.0.iter().rev().filter(counts).nth(limit.saturating_sub(1));
            blocking.map_or(Ok(()), |gift| Err(Exhausted { whose, wait: gift.at.saturating_add(DAY) - now }))
        };
        check("this account", 1, &|gift| gift.to == to)?;
        check("your IP address", limits.per_client, &|gift| gift.client == client)?;
        check("the faucet", limits.total, &|_| true)?;
        self.0.push(Gift { at: now, to, client });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_holds_for_a_day() {
        let (mut quota, limits) = (Quota::default(), Limits { per_client: 2, total: 3 });
        for (account, client, now, refusal) in [
            (1, "2001:db8::1", 0, None),
            (1, "192.0.2.1", 10, Some(("this account", DAY - 10))),
            (2, "2001:db8:0:ff::2", 20, None),
            (3, "2001:db8::3", 30, Some(("your IP address", DAY - 30))),
            (3, "192.0.2.1", 40, None),
            (4, "192.0.2.2", 50, Some(("the faucet", DAY - 50))),
            (1, "2001:db8::1", DAY, None),
            (4, "192.0.2.2", DAY, Some(("the faucet", 20))),
        ] {
            let taken = quota.take(Address::repeat_byte(account), client.parse().unwrap(), now, limits);
            assert_eq!(taken.err().map(|no| (no.whose, no.wait)), refusal, "{account} at {now}");
        }
    }
}
