//! `sublet rent`: the one command for a newcomer with a funded wallet.
//!
//! It reads the book, shows the highest cost, asks to confirm, deposits what is missing, posts the bid and
//! follows it to the ssh command. Everything that it does can be done in single steps with `wallet` and `bid`.

mod funds;
mod reserved;

use alloy_primitives::Address;
use clap::{ArgGroup, Args};
use sublet_api::{client::ApiClient, types::BidRequest};
use sublet_infra::{
    BidPolicy,
    confidential::SEV_SNP,
    quote::{QuoteInfo, QuoteRequest, WarningKind},
};
use sublet_market::{
    amount::{format_at_least, format_duration},
    pricing::Price,
    reserved::ReservationId,
    sla::{Percent, SlaTerms},
    sponsor::VoucherRefusal,
};

use self::{funds::Funds, reserved::Paid};
use super::{
    bid_text, default_image,
    follow::{self, Wait},
    from_snapshot::{FirstDisk, FromSnapshot},
    price_limit,
    quote::{self, cost},
    start::StartArgs,
    volumes,
};
use crate::{
    ask::confirm,
    context::Context,
    errors::{Refused, refuse},
    explicit::Explicit,
    formats::{Cost, Renewal, price, promise_of},
    output::note,
    values::{self, UnitArgs, describe},
};

/// Rent a machine: estimate the price, ask to confirm, deposit, bid, wait, print the ssh command.
#[derive(Debug, Args)]
// A new disk would replace what was restored into the volumes.
#[command(group(ArgGroup::new("first_disk").args(["from_snapshot", "volumes"])))]
#[command(group(ArgGroup::new("own_disk").args(["from_snapshot", "confidential"])))]
pub(crate) struct Rent {
    #[command(flatten)]
    unit: UnitArgs,
    /// Length of the lease, from 5m to 366d. It is prepaid, and unused time is refunded.
    #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    duration: u32,
    /// Maximum price, for example 9/h or 0.05USD/h; by default the price of the third cheapest
    /// provider that fits, and never more than three times the median.
    #[arg(long, value_parser = price_limit::parse, value_name = "PRICE", help_heading = "Price and funds")]
    max_rate: Option<Price>,
    /// The reservation to use [default: one that fits, of those that this node has bought].
    #[arg(long, value_name = "ID", help_heading = "Price and funds")]
    #[arg(conflicts_with_all = ["no_reservation", "from_snapshot", "uptime", "min_uptime", "confidential"])]
    #[arg(conflicts_with_all = ["min_speed", "gpu_memory"])]
    reservation: Option<ReservationId>,
    /// Rent on demand even if a reservation fits.
    #[arg(long, help_heading = "Price and funds")]
    no_reservation: bool,
    /// A trait that the offer must have; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait)]
    #[arg(value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// Minimum uptime that the provider must promise, in percent of each day. Downtime beyond its promise is refunded from its
    /// bond.
    #[arg(long, value_name = "PERCENT", help_heading = "Machine")]
    uptime: Option<SlaTerms>,
    /// The only account that may provide it.
    #[arg(long, value_parser = values::provider, value_name = "ADDRESS", help_heading = "Machine")]
    provider: Option<Address>,
    #[command(flatten)]
    explicit: Explicit,
    #[command(flatten)]
    from_snapshot: FromSnapshot,
    #[command(flatten)]
    start: StartArgs,
    /// Skip the confirmation. Without --image and --volume the machine then boots tiny, and otherwise Debian where an offer has it.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

impl Rent {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        // Before the offers are looked at: a version 1 Market has none, and waiting would not help.
        context.deployment()?.require_current()?;
        let (policy, mut traits) = (self.start.policy()?, self.traits.clone());
        traits.extend(policy.key_holders.is_some().then(|| SEV_SNP.to_owned()));
        traits.extend(self.start.gpu.model_trait());
        let traits = values::with_uptime(traits, self.uptime)?;
        let unit = self.start.gpu.unit(self.unit.resources());
        let mut request = QuoteRequest::new(unit, self.start.image().await?, traits, self.duration);
        let snapshot = self.from_snapshot.open(context, &mut request).await?;
        let (bid, funds) = match self.reservation(&client, &request, snapshot.as_ref(), &policy).await? {
            Some(paid) => self.plan_reserved(context, &client, &paid).await?,
            None => self.plan_on_demand(context, &client, request, snapshot.as_ref(), &policy).await?,
        };
        confirm(self.yes)?;
        quote::deposit(&client, funds.deposit).await?;
        let name = bid.machine.name.as_deref();
        let posted = follow::post(&client, client.post_bid(&bid), name, Wait::WhileThereIsHope).await?;
        if let Some(snapshot) = snapshot {
            snapshot.upload(&client, posted.id).await?;
        }
        volumes::wait::until_mounted(&client, posted.id, name, &policy.volumes).await?;
        context.output.print(&posted, |posted| bid_text::running(context, posted, name))
    }

    /// Scripts pass --yes, and keep the default that they were written for. That one cannot mount volumes.
    fn prefers_debian(&self, snapshot: Option<&FirstDisk>, policy: &BidPolicy) -> bool {
        !self.explicit.has("image")
            && policy.key_holders.is_none()
            && snapshot.is_none()
            && (!self.yes || !policy.volumes.is_empty())
    }

    /// A snapshot needs a certain build of its image, an uptime an offer with validators' records, and a speed an offer that
    /// states one. A reservation names none of them.
    async fn reservation(
        &self,
        client: &ApiClient,
        request: &QuoteRequest,
        snapshot: Option<&FirstDisk>,
        policy: &BidPolicy,
    ) -> anyhow::Result<Option<Paid>> {
        if self.no_reservation
            || snapshot.is_some()
            || policy.min_uptime_bps > 0
            || policy.min_speed > 0
            || policy.min_gpu_gib > 0
            || policy.key_holders.is_some()
        {
            return Ok(None);
        }
        let debian =
            default_image::debian_requests(request).filter(|_| self.prefers_debian(snapshot, policy));
        let as_given = (self.explicit.has("image") || policy.volumes.is_empty()).then(|| request.clone());
        Paid::find(client, debian.chain(as_given).collect(), self.provider, self.reservation, policy).await
    }

    /// Prints the quote for a machine that a reservation pays for.
    async fn plan_reserved(
        &self,
        context: &Context,
        client: &ApiClient,
        paid: &Paid,
    ) -> anyhow::Result<(BidRequest, Funds)> {
        let mut bid = self.start.bid(context, paid.terms()?, paid.request.image.clone()).await?;
        bid.policy.reservation = Some(paid.reservation.id);
        bid.policy.top_up_budget = bid.policy.top_up_budget.min(paid.top_up_budget());
        let check = quote::check(context, client, &bid).await?;
        let funds = Funds::only(check.missing.0);
        note(paid.describe() + &funds.describe());
        quote::print_extras(&check);
        Ok((bid, funds))
    }

    /// Prints the quote for a machine of the book's offers.
    async fn plan_on_demand(
        &self,
        context: &Context,
        client: &ApiClient,
        mut request: QuoteRequest,
        snapshot: Option<&FirstDisk>,
        policy: &BidPolicy,
    ) -> anyhow::Result<(BidRequest, Funds)> {
        request.max_rate = price_limit::resolve(context, self.max_rate).await?;
        request.providers = self.provider.map(|provider| vec![provider]);
        request.policy = policy.provider_criteria();
        request.higher_uptime = true;
        self.wait_for_offers(client).await?;
        if self.prefers_debian(snapshot, policy)
            && let Some(debian) = default_image::with_debian(client, &request).await?
        {
            if policy.volumes.is_empty() {
                note!(
                    "choosing {0}, which an offer has; with --yes, pass --image {0} to get it",
                    debian.image
                );
            }
            request = debian;
        }
        if let Some(any_build) = snapshot.and_then(|snapshot| snapshot.with_any_build(&request))
            && quote::ask(client, &any_build).await?.refusal.is_none()
        {
            request = any_build;
        }
        let quote = quote::available(quote::ask(client, &request).await?, " (--image NAME)");
        let quote = quote.map_err(|Refused(why)| match self.provider {
            Some(provider) => Refused(format!("at the provider {provider}, {why}")),
            None => Refused(why),
        })?;
        // Before any money is moved: a key file that cannot be read, a name that is taken and a budget are found out here.
        let bid = self.start.bid(context, quote.terms.clone(), request.image.clone()).await?;
        // A slip in the limit explains a lack of funds or budget.
        let far = quote.warning(WarningKind::LimitFarAboveMarket);
        let warn = || far.iter().for_each(|far| note!("warning: {far}"));
        let check = quote::check(context, client, &bid).await.inspect_err(|_| warn())?;
        let funds = Funds::plan(context, client, &bid, check.missing.0).await?;
        let params = context.deployment()?.params;
        note(self.describe(&request, &quote, context, params.notice, &funds));
        quote::print_extras(&check);
        let maximum = Cost::of_bid(&bid.terms, Renewal::UpTo(bid.policy.top_up_budget), &params, 0).maximum();
        if maximum > price(bid.terms.max_rate, bid.terms.duration.into()) {
            note!("  the maximum cost is {} in all, without gas", format_at_least(maximum));
        }
        Ok((bid, funds))
    }

    /// Waits for a new node's first offers, and refuses a provider that has none.
    async fn wait_for_offers(&self, client: &ApiClient) -> anyhow::Result<()> {
        let offers = quote::heard(client).await?;
        if let Some(provider) = self
            .provider
            .filter(|it| offers.iter().all(|offer| offer.provider != *it || offer.refused.is_some()))
        {
            let voucher = super::money::held_voucher(client).await;
            let is_unlisted =
                voucher.is_some_and(|it| !it.providers.is_empty() && !it.providers.contains(&provider));
            if is_unlisted {
                refuse!("{}", VoucherRefusal::Provider(provider));
            }
            refuse!("{provider} has no offer in the book: see `sublet offer list`");
        }
        Ok(())
    }

    /// All that somebody should know before saying yes.
    fn describe(
        &self,
        request: &QuoteRequest,
        quote: &QuoteInfo,
        context: &Context,
        notice: u32,
        funds: &Funds,
    ) -> String {
        let gas = "\n  the transactions that this wallet sends also cost gas";
        let gas = if context.is_private() { "" } else { gas };
        let promise = promise_of(&quote.traits);
        let promise = promise.map(|terms| format!(", and is promised {}% uptime", Percent(terms.uptime_bps)));
        let length = format_duration(u64::from(self.duration));
        let limit = (quote.terms.max_rate != quote.cheapest)
            .then(|| format!(", at most {}", cost(quote.terms.max_rate, self.duration)));
        format!(
            "{} for {length}\n  boots the image {}{}\n{}\n  {length} cost {}{}, paid in advance; what is not used comes back\n  ending it sooner \
             costs the time until then and {} of notice, {}{gas}{}",
            describe(&request.unit),
            request.image,
            promise.unwrap_or_default(),
            quote::prices(quote),
            cost(quote.cheapest, self.duration),
            limit.unwrap_or_default(),
            format_duration(u64::from(notice)),
            cost(quote.cheapest, notice),
            funds.describe(),
        )
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn an_image_that_is_named_is_no_default_even_if_it_is_tiny() {
        let is_default = |words: &[&str]| {
            let matches =
                Rent::augment_args(clap::Command::new("rent").no_binary_name(true)).get_matches_from(words);
            !Rent::from_arg_matches(&matches).unwrap().explicit.has("image")
        };
        assert!(is_default(&[]) && !is_default(&["--image", "tiny"]));
    }
}
