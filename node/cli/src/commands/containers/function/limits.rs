//! The flags for a function's scaling and budgets.

use clap::Args;
use sublet_api::{
    functions::{FunctionInfo, FunctionLimits},
    types::Amount,
};

use crate::{commands::containers::terms, values};

/// A value of a budget's flag, which may be `none`.
#[derive(Debug, Clone, Copy)]
struct Limit(Option<Amount>);

fn limit(text: &str, amount: fn(&str) -> anyhow::Result<u128>) -> anyhow::Result<Limit> {
    Ok(Limit(if text == "none" { None } else { Some(Amount(amount(text)?)) }))
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Scaling")]
pub(crate) struct LimitArgs {
    /// Machines that stay without requests; 0 by default.
    #[arg(long, value_name = "N")]
    min: Option<u32>,
    /// The most machines; 3 by default.
    #[arg(long, value_name = "N")]
    max: Option<u32>,
    /// Requests at a time in one machine; 10 by default.
    #[arg(long, value_name = "N")]
    concurrency: Option<u32>,
    /// How long a machine stays after it was last needed; 5m by default.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    idle: Option<u32>,
    /// How long a request waits for a machine; 10m by default.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    hold: Option<u32>,
    /// How long the image's download and the server's start may take; 10m by default.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    start_timeout: Option<u32>,
    /// The most to spend in all; `none` removes the limit.
    #[arg(long, value_parser = |text: &str| limit(text, values::some_amount), value_name = "AMOUNT", help_heading = "Price and funds")]
    budget: Option<Limit>,
    /// The same for one day (UTC).
    #[arg(long, value_parser = |text: &str| limit(text, terms::daily_amount), value_name = "AMOUNT", help_heading = "Price and funds")]
    daily_budget: Option<Limit>,
}

impl LimitArgs {
    /// What no flag names stays.
    pub(super) fn change(&self, before: &FunctionInfo) -> FunctionLimits {
        let (mut limits, mut all) = (FunctionLimits::default(), before.scaling);
        all.min = self.min.unwrap_or(all.min);
        all.max = self.max.unwrap_or(all.max.max(all.min));
        all.concurrency = self.concurrency.unwrap_or(all.concurrency);
        all.idle = self.idle.unwrap_or(all.idle);
        all.hold = self.hold.unwrap_or(all.hold);
        all.start_timeout = self.start_timeout.unwrap_or(all.start_timeout);
        limits.scaling = all;
        limits.budget = self.budget.map_or(before.budget, |it| it.0);
        limits.daily_budget = self.daily_budget.map_or(before.daily_budget, |it| it.0);
        limits
    }
}
