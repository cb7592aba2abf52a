//! What one bid or lease has cost, and can still cost. Amounts are base units.

use sublet_market::{LeaseState, MarketEvent};
use sublet_store::{ChainLease, Purchase};

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    /// A second's; never 0.
    pub(crate) rate: u64,
    /// So far.
    pub(crate) spent: u128,
    /// The most that it can come to without another order. The node rejects a lease only if the refund covers the penalty.
    pub(crate) committed: u128,
}

impl Cost {
    /// `now` is chain time.
    pub(crate) fn of(purchase: &Purchase, lease: Option<&ChainLease>, now: u64) -> Self {
        let (bid, lease) = (&purchase.bid.order, lease.filter(|it| it.view.state != LeaseState::None));
        let rate = lease.map_or(bid.max_rate, |it| it.view.rate).max(1);
        let price = |seconds: u64| u128::from(rate) * u128::from(seconds);
        let (mut spent, mut funded) = (0, u64::from(bid.duration));
        if let Some(lease) = lease.filter(|it| it.view.funded_until > 0) {
            // Until its first claim, a lease is paid up to its start.
            let (start, until) =
                (lease.started_at().unwrap_or(lease.view.paid_until.into()), lease.view.funded_until.into());
            let end = lease.end.as_ref().map_or(now, |end| end.at).min(until);
            spent = price(end.saturating_sub(start)).saturating_add(penalty(lease));
            funded = funded.max(purchase.topped_up_to.max(until).saturating_sub(start));
        }
        let granted = price(bid.duration.into()).saturating_add(purchase.top_up_granted);
        let open = granted.max(price(funded).saturating_add(purchase.policy.top_up_budget));
        Self { rate, spent, committed: if purchase.is_open() { open } else { spent } }
    }
}

/// What a reject has cost beside the rent.
pub(crate) fn penalty(lease: &ChainLease) -> u128 {
    let of_end = lease.events.iter().find_map(|logged| match logged.event {
        MarketEvent::LeaseEnded { penalty, .. } => Some(penalty),
        _ => None,
    });
    of_end.unwrap_or(0)
}
