//! `sublet budget`

use anyhow::Context as _;
use clap::Subcommand;
use sublet_api::types::{Amount, BudgetInfo, SetBudget};

use super::dollars;
use crate::{context::Context, values};

/// Set, show, remove.
#[derive(Debug, Subcommand)]
pub(crate) enum BudgetCommand {
    /// Set a daily spending limit.
    ///
    /// The limit covers the cost of leases on one day (UTC). Bids and top-ups that would exceed it are refused, and
    /// running machines keep running.
    Set {
        /// The limit, for example 20/day.
        #[arg(value_parser = per_day, value_name = "AMOUNT/day")]
        budget: u128,
    },
    /// Show the budget and the cost of today's leases.
    Show,
    /// Remove the budget.
    Clear,
}

fn per_day(text: &str) -> anyhow::Result<u128> {
    let amount = text.strip_suffix("/day").or_else(|| text.strip_suffix("/d"));
    let amount =
        amount.with_context(|| format!("'{text}' is not a daily budget: put /day behind the amount"))?;
    let amount = Some(values::amount(amount.trim())?).filter(|amount| *amount > 0);
    amount.context("a budget must be greater than zero, such as 20/day; `sublet budget clear` removes it")
}

impl BudgetCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let set = async |per_day| client.set_budget(&SetBudget { per_day }).await;
        let now: BudgetInfo = match self {
            Self::Set { budget } => set(Some(Amount(budget))).await?,
            Self::Clear => set(None).await?,
            Self::Show => client.budget().await?,
        };
        dollars::learn(&client).await;
        context.output.print(&now, |now| {
            let budget = match now.per_day {
                Some(budget) => format!("{budget}{} a day", dollars::beside(budget.0)),
                None => "there is no budget".to_owned(),
            };
            let today = now.today.about() + &dollars::beside(now.today.0);
            format!("{budget}; today's leases and bids cost up to {today}{}", dollars::footnote("\n"))
        })
    }
}
