//! Splits the bill's movements of a lease into income, expenses, and money that is only locked or freed.

use sublet_api::{
    earnings::{EarningsItem as Item, EarningsLine},
    extras::FullLease,
    types::{Amount, Change, LeaseInfo, Role},
};
use sublet_core::ledger::cost::price;
use sublet_market::{LoggedEvent, MarketEvent, lease::Params};

use crate::bill::{burns, movements_of};

/// Why the account has a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Sale,
    /// Bought for a lease that it has sold.
    Resale,
    Own,
}

impl Purpose {
    fn of(lease: &FullLease) -> Self {
        match lease.role {
            Role::Provider => Self::Sale,
            Role::Buyer if lease.extras.resold_as.is_some() => Self::Resale,
            Role::Buyer => Self::Own,
        }
    }
}

fn in_market((item, amount): (Item, Change)) -> EarningsLine {
    EarningsLine::new(item, amount, Change::default())
}

/// The lines of an event. They add up to its movements on the bill.
pub(super) fn of_event(lease: &FullLease, event: &MarketEvent) -> Vec<EarningsLine> {
    let (mut amounts, rest) = match Purpose::of(lease) {
        Purpose::Sale => (of_sale(lease, event), Item::Bonds),
        Purpose::Resale => (vec![(Item::Resale, Change::less(used_up(lease, event)))], Item::Prepaid),
        Purpose::Own => (Vec::new(), Item::Purchases),
    };
    let moved = movements_of(lease, event).into_iter().map(|(_, amount)| amount);
    let explained = amounts.iter().map(|(_, amount)| amount.0.saturating_neg());
    amounts.push((rest, Change(moved.chain(explained).fold(0, i128::saturating_add))));
    amounts.into_iter().filter(|(_, amount)| amount.0 != 0).map(in_market).collect()
}

fn of_sale(lease: &LeaseInfo, event: &MarketEvent) -> Vec<(Item, Change)> {
    let (pay, fee, rent_lost, bond_lost) = match *event {
        MarketEvent::LeaseClaimed { net, fee, .. } => (net, fee, 0, 0),
        MarketEvent::LeaseEnded { paid_to_provider, fee, burned, bond_to_provider, .. } => {
            let bond_lost = lease.forfeited(burned, bond_to_provider);
            (paid_to_provider, fee, burned.saturating_sub(bond_lost), bond_lost)
        }
        _ => return Vec::new(),
    };
    vec![
        (Item::Rent, Change::more(pay.saturating_add(fee).saturating_add(rent_lost))),
        (Item::Fees, Change::less(fee)),
        (Item::RentForfeited, Change::less(rent_lost)),
        (Item::RentBurned, Change::less(if burns(lease) { pay } else { 0 })),
        (Item::BondsForfeited, Change::less(bond_lost)),
    ]
}

/// What an event takes from a buyer for good.
fn used_up(lease: &LeaseInfo, event: &MarketEvent) -> u128 {
    match *event {
        MarketEvent::LeaseClaimed { net, fee, .. } => net.saturating_add(fee),
        MarketEvent::LeaseEnded { paid_to_provider, fee, burned, bond_to_provider, penalty, .. } => {
            let parts = [paid_to_provider, fee, lease.forfeited(burned, bond_to_provider), penalty];
            parts.into_iter().fold(0, u128::saturating_add)
        }
        _ => 0,
    }
}

/// The lines of an uptime credit. It comes out of the bond, which had left the provider's balance before.
pub(super) fn of_credit(lease: &FullLease, amount: u128) -> Vec<EarningsLine> {
    let amounts = match Purpose::of(lease) {
        Purpose::Sale => vec![(Item::Credits, Change::less(amount)), (Item::Bonds, Change::more(amount))],
        Purpose::Resale => vec![(Item::Resale, Change::more(amount))],
        Purpose::Own => vec![(Item::Purchases, Change::more(amount))],
    };
    amounts.into_iter().map(in_market).collect()
}

/// The net earnings of a lease so far; `None` for one that the account rents for itself.
pub(crate) fn net_of(lease: &FullLease) -> Option<Change> {
    let first_bond = lease.events.iter().find_map(|logged| match logged.event {
        MarketEvent::LeaseOpened { rate, bond_seconds, .. } => Some(price(rate, bond_seconds.into())),
        _ => None,
    });
    // Only credits lower the bond.
    let credits = of_credit(lease, first_bond.unwrap_or_default().saturating_sub(lease.bond.0));
    let lines = lease.events.iter().flat_map(|logged| of_event(lease, &logged.event)).chain(credits);
    let net = lines.filter(|line| line.in_net).fold(Change::default(), |sum, line| sum.and(line.total()));
    (Purpose::of(lease) != Purpose::Own).then_some(net)
}

/// What a lease would add to the net earnings if all its time before `until` (Unix seconds) were paid out.
pub(super) fn unclaimed(lease: &FullLease, until: u64, params: &Params) -> Change {
    let is_end = |logged: &LoggedEvent| matches!(logged.event, MarketEvent::LeaseEnded { .. });
    let ended_at = lease.events.iter().find(|logged| is_end(logged)).map(|logged| logged.timestamp);
    // The endpoint may have pruned the event of the end.
    if ended_at.or(lease.ended.as_ref().map(|end| end.at)).is_some_and(|at| at < until) {
        return Change::default();
    }
    let claims = lease.events.iter().filter_map(|logged| match logged.event {
        MarketEvent::LeaseClaimed { paid_until, .. } if logged.timestamp < until => Some(paid_until.into()),
        _ => None,
    });
    let paid_until = claims.max().unwrap_or(lease.started_at);
    let seconds =
        lease.started_at.saturating_add(lease.metered_seconds).min(until).saturating_sub(paid_until);
    match Purpose::of(lease) {
        Purpose::Sale if !burns(lease) => {
            Change::more(price(lease.rate.saturating_sub(params.fee_per_second(lease.rate)), seconds))
        }
        Purpose::Resale => Change::less(price(lease.rate, seconds)),
        Purpose::Sale | Purpose::Own => Change::default(),
    }
}

/// What all leases have earned so far. It takes no request to the chain, and equals the same lines of a statement of all time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct LeaseEarnings {
    /// Rent that was paid out, less fees, forfeits, credits and the cost of resold machines.
    pub net: Change,
    /// What open leases have earned and not yet paid out; `None` if the Market's fee is unknown.
    pub unclaimed: Option<Change>,
    /// What their bonds lock.
    pub bonds: Amount,
}

impl LeaseEarnings {
    /// Sums a home's leases.
    pub fn of(leases: &[FullLease], params: Option<&Params>) -> Self {
        let open = leases.iter().filter(|lease| lease.role == Role::Provider && lease.ended.is_none());
        let unclaimed = params.map(|params| {
            leases.iter().map(|lease| unclaimed(lease, u64::MAX, params)).fold(Change::default(), Change::and)
        });
        Self {
            net: leases.iter().filter_map(net_of).fold(Change::default(), Change::and),
            unclaimed,
            bonds: Amount(open.map(|lease| lease.bond.0).fold(0, u128::saturating_add)),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;
    use crate::bill::tests::{TOKEN, lease};

    fn thousandths(amount: i128) -> Change {
        Change(amount * i128::try_from(TOKEN).unwrap() / 1_000)
    }

    /// The sample lease, ten minutes after its start.
    fn running(role: &str) -> FullLease {
        let mut lease = lease(1, role, "", 1_000);
        lease.events.pop();
        lease.metered_seconds = 600;
        lease.into()
    }

    #[test]
    fn a_running_lease_has_earned_nothing_before_its_first_claim() {
        let earnings = LeaseEarnings::of(&[running("provider"), running("buyer")], Some(&Params::default()));
        let bonds = Amount(TOKEN * 6 / 10);
        assert_eq!(earnings, LeaseEarnings { net: Change(0), unclaimed: Some(thousandths(594)), bonds });
    }

    #[test]
    fn what_was_unclaimed_at_the_end_of_a_period_stays_so_after_the_lease_has_ended() {
        let ended = lease(1, "provider", "", 1_000).into();
        let at = |until| unclaimed(&ended, until, &Params::default());
        assert_eq!([at(900), at(2_000), at(2_801)], [Change(0), thousandths(990), Change(0)]);
    }

    #[test]
    fn a_machine_for_resale_costs_what_it_has_used_and_an_own_one_is_no_expense() {
        let mut bought = FullLease::from(lease(1, "buyer", "", 1_000));
        assert_eq!(net_of(&bought), None);
        bought.extras.resold_as = Some(B256::ZERO);
        assert_eq!(net_of(&bought), Some(thousandths(-1_800)));
        let opening = of_event(&bought, &bought.events[0].event);
        assert_eq!(opening, [in_market((Item::Prepaid, thousandths(-3_600)))]);
    }

    #[test]
    fn a_bond_that_has_shrunk_has_paid_credits() {
        let mut lease = running("provider");
        lease.base.bond = Amount(TOKEN / 2);
        assert_eq!(net_of(&lease), Some(thousandths(-100)));
    }
}
