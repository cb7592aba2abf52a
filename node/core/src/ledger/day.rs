//! The node's daily budget. It counts time once it is bid or paid for, so each automatic top-up is checked when it is due.

use sublet_base::phase::BuyerPhase;
use sublet_infra::budget::DAY;
use sublet_market::{
    Bid, LeaseState,
    budget::{Budget, Spending},
};
use sublet_store::{ChainLease, Purchase};

use super::{
    Ledger,
    cost::{billed_time, penalties},
};
use crate::{
    EngineError,
    error::{BidError, WalletError},
};

/// The store's key of the budget.
const BUDGET_KEY: &str = "budget";

impl Ledger {
    /// The budget, if there is one, and what leases and bids cost today at the most.
    pub fn budget(&self) -> Result<(Option<Budget>, u128), EngineError> {
        let today = Budget { per_day: 0 }.spent_on(&self.spendings()?, self.chain.now());
        Ok((self.daily_limit()?, today))
    }

    /// Sets the budget for what is bid for and topped up from now on, or removes it.
    pub fn set_budget(&self, budget: Option<Budget>) -> Result<(), EngineError> {
        Ok(self.store.put_meta(BUDGET_KEY, &budget)?)
    }

    fn daily_limit(&self) -> Result<Option<Budget>, EngineError> {
        Ok(self.store.meta::<Option<Budget>>(BUDGET_KEY)?.flatten())
    }

    /// Checks more time against the daily budget.
    pub fn check_day(&self, new: &Spending) -> Result<(), EngineError> {
        let Some(budget) = self.daily_limit()? else { return Ok(()) };
        Ok(budget.check(&self.spendings()?, new).map_err(WalletError::OverBudget)?)
    }

    /// Checks a bid and its deposit against the daily budget, beside the `renewals` that running machines need soon.
    pub fn check_day_of_bid(
        &self,
        bid: &Bid,
        deposit: u128,
        renewals: impl FnOnce() -> Result<Vec<Spending>, EngineError>,
    ) -> Result<(), EngineError> {
        let Some(budget) = self.daily_limit()? else { return Ok(()) };
        let mut others = self.spendings()?;
        others.extend(renewals()?);
        let rent = self.spending_of(bid);
        budget.check(&others, &rent).map_err(WalletError::OverBudget)?;
        others.push(rent);
        let deposit = today(deposit, self.chain.now());
        Ok(budget.check(&others, &deposit).map_err(|over| BidError::DepositOverBudget { over })?)
    }

    /// What a bid comes to at its top rate, whenever its machine starts.
    fn spending_of(&self, bid: &Bid) -> Spending {
        let starts = bid.valid_until.saturating_add(bid.max_activate_within.into());
        let seconds = u64::from(bid.duration);
        Spending {
            rate: bid.max_rate,
            from: self.chain.now(),
            until: starts.saturating_add(seconds),
            seconds,
        }
    }

    /// What this node's leases cost from yesterday on, and all its bids may.
    fn spendings(&self) -> Result<Vec<Spending>, EngineError> {
        let mut all = Vec::new();
        for lease in self.store.leases_since(self.chain.now().saturating_sub(2 * DAY))? {
            if lease.view.buyer == self.account {
                all.extend(of_lease(&lease, self.chain.now()));
                all.extend(penalties(&lease).map(|(penalty, at)| today(penalty, at)));
            }
        }
        for purchase in self.store.all::<Purchase>()?.iter().filter(|purchase| purchase.is_open()) {
            // Validators may earn all of it on any day.
            all.extend(purchase.validators_deposit.map(|deposit| today(deposit, self.chain.now())));
            let lease = self.store.get::<ChainLease>(purchase.id.as_slice())?;
            if let Some(view) =
                lease.as_ref().map(|lease| &lease.view).filter(|view| view.is_paid(self.chain.now()))
                && purchase.topped_up_to > view.funded_until.into()
            {
                all.push(Spending::between(view.rate, view.funded_until.into(), purchase.topped_up_to));
            }
            // The lease stands for it once it is known.
            if lease.is_none() && purchase.phase != BuyerPhase::Leased {
                let mut spending = self.spending_of(&purchase.bid.order);
                if let Some(accept) = &purchase.accept {
                    spending.rate = accept.order.rate;
                }
                all.push(spending);
            }
        }
        Ok(all)
    }
}

/// An amount that may be spent on the day of `now`, rounded up to whole base units a second.
fn today(amount: u128, now: u64) -> Spending {
    let rate = u64::try_from(amount.div_ceil(DAY.into())).unwrap_or(u64::MAX);
    let midnight = now - now % DAY;
    Spending::between(rate, midnight, midnight.saturating_add(DAY))
}

fn of_lease(lease: &ChainLease, now: u64) -> Option<Spending> {
    let view = &lease.view;
    if view.state == LeaseState::Opened {
        let seconds = u64::from(view.duration);
        let until = u64::from(view.activate_by).saturating_add(seconds);
        return Some(Spending { rate: view.rate, from: now, until, seconds });
    }
    // The event may be unconfirmed, or in pruned blocks.
    let has_started = view.state == LeaseState::Active || lease.started_at().is_some();
    has_started.then(|| billed_time(lease, u64::MAX))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use sublet_chain::LeaseView;

    use super::*;
    use crate::samples::view;

    #[test]
    fn a_running_lease_counts_although_its_activation_was_not_read() {
        let view = LeaseView { paid_until: 100, funded_until: 700, ..view(LeaseState::Active) };
        let lease = ChainLease { id: B256::ZERO, view, changed_at: None, events: Vec::new(), end: None };
        assert_eq!(of_lease(&lease, 400).map(|spending| (spending.from, spending.seconds)), Some((100, 600)));
    }
}
