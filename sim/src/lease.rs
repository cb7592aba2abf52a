//! One lease as the final blocks show it.

use std::ops::RangeInclusive;

use alloy::primitives::{Address, B256};
use sublet_market::EndReason;

/// Seconds for which a bid can be settled.
const BID_LIFE: u64 = 120;

/// One lease. Amounts are base units.
#[derive(Debug, Clone, Default)]
pub struct Lease {
    /// Who pays.
    pub buyer: Address,
    /// Who is paid.
    pub provider: Address,
    /// The price of a second.
    pub rate: u64,
    /// When it was settled.
    pub opened_at: u64,
    /// When billing began.
    pub started_at: Option<u64>,
    /// When its funds end.
    pub funded_until: u64,
    /// Until when it was billed, once it has ended. A close bills the Market's notice ahead.
    pub(crate) billed_until: u64,
    /// When and how it ended.
    pub end: Option<(u64, EndReason)>,
    /// What it has taken from the buyer's balance, less refunds and credits.
    pub cost: i128,
    /// What it has added to the provider's balance, less the bond that has not come back.
    pub income: i128,
    /// What the bond has paid for missed uptime.
    pub credits: i128,
    /// If a reseller has bought it: the lease under which that sells its machine.
    pub(crate) sold_as: Option<B256>,
    /// If a reseller has sold it: the provider that runs its machine.
    pub(crate) host: Option<Address>,
}

impl Lease {
    /// Whether it is billed at that time.
    pub fn is_active(&self, now: u64) -> bool {
        self.started_at.is_some() && self.end.is_none() && now < self.funded_until
    }

    /// The time in which its bid was posted, accepted and settled.
    pub(crate) fn traded(&self) -> RangeInclusive<u64> {
        self.opened_at.saturating_sub(BID_LIFE)..=self.opened_at
    }

    /// The rent for the seconds that it has run between two times.
    pub(crate) fn rent_between(&self, from: u64, until: u64) -> i128 {
        let Some(start) = self.started_at else { return 0 };
        let end = self.end.map_or(until, |(at, _)| at.min(until)).min(self.funded_until);
        i128::from(self.rate) * i128::from(end.saturating_sub(start.max(from)))
    }

    /// What of its cost can no longer come back.
    pub(crate) fn spent(&self, now: u64) -> i128 {
        match (self.end, self.started_at) {
            (Some(_), _) => self.cost,
            (None, Some(start)) => i128::from(self.rate) * i128::from(now.min(self.funded_until) - start),
            (None, None) => 0,
        }
    }
}
