//! `sublet lease revive`: a new lease with the kept disk of an ended one.

use clap::Args;
use sublet_api::types::Revive as Body;
use sublet_market::amount::{format_duration, format_hourly};

use super::{dollars, follow, quote};
use crate::{
    context::{Context, optional},
    output::note,
    values,
};

/// Which disk is rented again, and for how long.
#[derive(Debug, Args)]
pub(crate) struct Revive {
    /// The ended lease's id, or its first digits.
    #[arg(value_parser = values::id)]
    lease: String,
    /// Length of the lease, from 5m to 366d. It is prepaid, and unused time is refunded.
    #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION")]
    duration: u32,
    /// Maximum price, for example 9/h; by default that of the ended lease's bid, or its reservation.
    #[arg(long, value_parser = values::rate, value_name = "PRICE")]
    max_rate: Option<u64>,
    /// Wait until the machine accepts logins.
    #[arg(long)]
    wait: bool,
    /// Accepted as by `rent`; nothing is asked.
    #[arg(long, short, hide = true)]
    yes: bool,
}

impl Revive {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (id, client) = (context.lease_id(&self.lease).await?, context.client()?);
        if let Some(old) = optional(client.bid(id)).await {
            dollars::learn(&client).await;
            let notice = optional(client.lease(id)).await.and_then(|lease| lease.extras.notice);
            note(self.describe((!old.is_reserved()).then_some(old.max_rate), notice));
        }
        let body = Body { duration: self.duration, max_rate: self.max_rate };
        let waits = follow::Wait::WhileThereIsHope.when(self.wait);
        follow::place(context, &client, client.revive(id, &body), None, waits).await
    }

    /// What it may cost. `old_limit` is the ended lease's maximum rate, unless a reservation paid; `notice` is in seconds.
    fn describe(&self, old_limit: Option<u64>, notice: Option<u32>) -> String {
        let price = match self.max_rate.or(old_limit) {
            Some(rate) => {
                format!(
                    "at most {}, so up to {} is prepaid",
                    format_hourly(rate),
                    quote::cost(rate, self.duration)
                )
            }
            None => "paid by its reservation".to_owned(),
        };
        let interruptible = notice.map(|seconds| {
            format!(
                "\n  it was interruptible, and may be again: after a notice of {}",
                format_duration(seconds.into())
            )
        });
        format!(
            "reviving it for {}: {price}{}",
            format_duration(self.duration.into()),
            interruptible.unwrap_or_default()
        )
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn a_revival_states_what_it_may_cost() {
        let said = |words: &[&str], old_limit, notice| {
            let command = Revive::augment_args(clap::Command::new("revive").no_binary_name(true));
            Revive::from_arg_matches(&command.get_matches_from(words)).unwrap().describe(old_limit, notice)
        };
        let nine = Some(2_500_000_000_000_000);
        assert_eq!(
            said(&["web1", "--for", "2h"], nine, None),
            "reviving it for 2h: at most 9 CTK/h, so up to 18 CTK is prepaid"
        );
        assert_eq!(said(&["web1"], None, None), "reviving it for 1h: paid by its reservation");
        let chosen = said(&["web1", "--max-rate", "36/h"], None, Some(120));
        assert!(chosen.contains("at most 36 CTK/h") && chosen.ends_with("after a notice of 2m"), "{chosen}");
    }
}
