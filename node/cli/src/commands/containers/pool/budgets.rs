//! The flags for what a function or the pool of sandboxes may spend.

use clap::Args;
use sublet_api::types::Amount;

use crate::{commands::containers::terms, values};

/// A value of a budget's flag, which may be `none`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit(pub(in super::super) Option<Amount>);

pub(in super::super) fn limit(text: &str, amount: fn(&str) -> anyhow::Result<u128>) -> anyhow::Result<Limit> {
    Ok(Limit(if text == "none" { None } else { Some(Amount(amount(text)?)) }))
}

#[derive(Debug, Args)]
pub(in super::super) struct BudgetArgs {
    /// The most to spend in all; `none` removes the limit.
    #[arg(long, value_parser = |text: &str| limit(text, values::some_amount), value_name = "AMOUNT", help_heading = "Price and funds")]
    budget: Option<Limit>,
    /// The same for one day (UTC).
    #[arg(long, value_parser = |text: &str| limit(text, terms::daily_amount), value_name = "AMOUNT", help_heading = "Price and funds")]
    daily_budget: Option<Limit>,
}

impl BudgetArgs {
    /// What no flag names stays.
    pub(in super::super) fn change(&self, total: &mut Option<Amount>, daily: &mut Option<Amount>) {
        *total = self.budget.map_or(*total, |it| it.0);
        *daily = self.daily_budget.map_or(*daily, |it| it.0);
    }
}
