//! The flags for the pool's scaling and budgets.

use clap::Args;
use sublet_api::sandboxes::SandboxPoolLimits;
use sublet_market::function::MAX_MACHINES;

use crate::{commands::containers::pool::budgets::BudgetArgs, values};

#[derive(Debug, Args)]
#[command(next_help_heading = "Scaling")]
pub(crate) struct LimitArgs {
    /// Free places to keep; 1 by default. With 0, an idle pool costs nothing, and its next sandbox waits for a machine.
    #[arg(long, value_name = "N")]
    spare: Option<u32>,
    /// The most machines; 3 by default.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_MACHINES)), value_name = "N")]
    max: Option<u32>,
    /// How long a machine stays after it was last needed; 5m by default.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    idle: Option<u32>,
    /// How long a request waits for a place before it gets the status 429; 50s by default.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    hold: Option<u32>,
    #[command(flatten)]
    budgets: BudgetArgs,
}

impl LimitArgs {
    /// What no flag names stays.
    pub(super) fn change(&self, mut all: SandboxPoolLimits) -> SandboxPoolLimits {
        all.spare = self.spare.unwrap_or(all.spare);
        all.max = self.max.unwrap_or(all.max);
        all.idle = self.idle.unwrap_or(all.idle);
        all.hold = self.hold.unwrap_or(all.hold);
        self.budgets.change(&mut all.budget, &mut all.daily_budget);
        all
    }
}
