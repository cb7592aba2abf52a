//! `sublet lease revive`: a new lease with the kept disk of an ended one.

use clap::Args;
use sublet_api::{
    extras::{FullBid, FullLease},
    types::Revive as Body,
};
use sublet_infra::quote::{QuoteInfo, QuoteRequest};
use sublet_market::{
    Traits,
    amount::{format_duration, format_hourly},
    limits::MAX_ACTIVATE_WITHIN_SECONDS,
    pricing::Price,
};

use super::{follow, price_limit, quote};
use crate::{
    ask::confirm_at_terminal,
    context::{Context, optional},
    errors::refuse,
    output::note,
    values::{self, Id},
};

/// Which disk is rented again, and for how long.
#[derive(Debug, Args)]
pub(crate) struct Revive {
    /// The ended lease's id, or its first digits.
    lease: Id,
    /// Length of the lease, from 5m to 366d. It is prepaid, and unused time is refunded.
    #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION")]
    duration: u32,
    /// Maximum price, for example 9/h or 0.05USD/h; by default that of the ended lease's bid, or its reservation.
    #[arg(long, value_parser = price_limit::parse, value_name = "PRICE")]
    max_rate: Option<Price>,
    /// Wait until the machine accepts logins.
    #[arg(long)]
    wait: bool,
    /// Skip the confirmation. Without a terminal, nothing is asked.
    #[arg(long, short)]
    yes: bool,
}

impl Revive {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (id, client) = (context.lease_id(&self.lease).await?, context.client()?);
        let max_rate = price_limit::resolve(context, self.max_rate).await?;
        if let Some((old, lease)) = optional(client.bid(id)).await.zip(optional(client.lease(id)).await) {
            let limit = max_rate.or((!old.is_reserved()).then_some(old.max_rate));
            let mut quote = None;
            if let Some(limit) = limit {
                quote::heard(&client).await?;
                quote = quote::if_any(&client, &self.request(&old, &lease, limit)).await?;
            }
            // Who waits would do so until the bid expires. Without --wait it stands, in case the price falls.
            if let Some(price) = quote.as_ref().and_then(above_limit).filter(|_| self.wait) {
                refuse!("{price}");
            }
            note(self.describe(limit, quote.as_ref(), lease.extras.notice));
        }
        confirm_at_terminal(self.yes)?;
        let body = Body { duration: self.duration, max_rate };
        let waits = follow::Wait::WhileThereIsHope.when(self.wait);
        follow::place(context, &client, client.revive(id, &body), None, waits).await
    }

    /// Such a machine, at the provider that keeps the disk.
    fn request(&self, old: &FullBid, lease: &FullLease, limit: u64) -> QuoteRequest {
        let image = lease.extras.image.clone().unwrap_or_default();
        let mut request = QuoteRequest::new(old.unit, image, Traits::default(), self.duration);
        request.units = Some(old.units);
        request.max_rate = Some(limit);
        request.min_bond = Some(0);
        request.max_activate_within = Some(MAX_ACTIVATE_WITHIN_SECONDS);
        request.providers = Some(vec![lease.provider]);
        request.policy.interruptible = lease.extras.notice.is_some();
        request
    }

    /// What it may cost. There is no `limit` if a reservation pays; `notice` is in seconds.
    fn describe(&self, limit: Option<u64>, quote: Option<&QuoteInfo>, notice: Option<u32>) -> String {
        let length = format_duration(self.duration.into());
        let Some(limit) = limit else { return format!("reviving it for {length}: paid by its reservation") };
        let mut lines = vec![format!(
            "reviving it for {length}: at most {}, so up to {} is prepaid; what is not used comes back",
            format_hourly(limit),
            quote::cost(limit, self.duration)
        )];
        lines.push(match (quote, quote.and_then(above_limit)) {
            (Some(quote), _) if quote.providers > 0 => quote::prices(quote),
            (_, Some(price)) => format!("  warning: {price}"),
            _ => "  warning: no free offer of its provider is known to fit, so the bid may wait: see `sublet offer list`".into(),
        });
        lines.extend(notice.map(|seconds| {
            format!(
                "  it was interruptible, and may be again: after a notice of {}",
                format_duration(seconds.into())
            )
        }));
        lines.join("\n")
    }
}

/// What to say if the provider has a machine, but none within the price limit.
fn above_limit(quote: &QuoteInfo) -> Option<String> {
    (quote.providers == 0 && quote.cheapest > 0).then(|| {
        format!(
            "its provider asks {} now, above the limit of {}: raise --max-rate",
            format_hourly(quote.cheapest),
            format_hourly(quote.terms.max_rate)
        )
    })
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::{
        super::quote::tests::{offer, quoted},
        *,
    };

    #[test]
    fn a_revival_states_what_it_gets_and_may_cost() {
        const NINE: u64 = 2_500_000_000_000_000;
        let command = Revive::augment_args(clap::Command::new("revive").no_binary_name(true));
        let revive = Revive::from_arg_matches(&command.get_matches_from(["web1", "--for", "2h"])).unwrap();
        let said = |price, notice| {
            let quote = quoted(&[offer(1, price, 1, &["image=debian-12"])], NINE);
            revive.describe(Some(NINE), Some(&quote), notice)
        };
        let usual = said(NINE, None);
        assert!(
            usual.starts_with("reviving it for 2h: at most 9 CTK/h, so up to 18 CTK is prepaid"),
            "{usual}"
        );
        assert!(usual.contains("1 provider fits: 9 CTK/h") && usual.contains("you get 1 vCPU"), "{usual}");
        let dearer = said(2 * NINE, Some(120));
        assert!(dearer.contains("asks 18 CTK/h now") && dearer.ends_with("after a notice of 2m"), "{dearer}");
        assert!(revive.describe(Some(NINE), None, None).contains("the bid may wait"));
        assert_eq!(revive.describe(None, None, None), "reviving it for 2h: paid by its reservation");
    }
}
