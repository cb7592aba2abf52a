//! The rate card that `provide` sells by: the node's proposal, changed by the flags.

use anyhow::Context as _;
use clap::Args;
use sublet_api::{
    client::{ApiClient, if_supported},
    pricing::{FullOffer, OfferChange, OfferRequest},
    proposal::{OwnCard, PriceBasis, Proposal, ProposalWanted},
    types::Amount,
};
use sublet_market::{
    OfferTerms, Resources, Traits,
    offer_policy::OfferPolicy,
    pricing::Price,
    rate_card::{self as card, Rates},
};

use super::announced;
use crate::{
    commands::{
        dollars,
        market_price::FAR,
        rate_card::{self, RateArgs},
    },
    errors::refuse,
    output::note,
    table::Facts,
    values::{self, describe},
};

/// The offer. What is not given stays as it is, or comes from the market.
#[derive(Debug, Args)]
pub(super) struct CardArgs {
    #[command(flatten)]
    rates: RateArgs,
    /// Replace the offer's prices by the market's of today.
    #[arg(long, help_heading = "Price and funds")]
    reprice: bool,
    /// A trait of the machines, such as region=eu-north-1 (repeatable).
    #[arg(long = "trait", value_parser = values::one_trait)]
    #[arg(value_name = "KEY=VALUE", help_heading = "Provider")]
    traits: Vec<String>,
}

/// What becomes of the node's rate card.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Keep,
    Change,
    /// Also in place of one, because an offer's unit and traits cannot change.
    Post,
}

/// The offer that is to be.
pub(super) struct Card {
    proposal: Proposal,
    /// Its traits are only the rates and those that the provider states.
    terms: OfferTerms,
    policy: OfferPolicy,
    /// Whether its prices are set anew.
    is_priced: bool,
    step: Step,
}

impl CardArgs {
    pub(super) fn is_given(&self) -> bool {
        self.sets_prices() || !self.traits.is_empty()
    }

    fn sets_prices(&self) -> bool {
        self.reprice || self.rates.prices().iter().any(Option::is_some)
    }

    /// For a `capacity` other than the node's. The offer is to have the traits `of_host`, which the node adds.
    pub(super) async fn plan(
        &self,
        client: &ApiClient,
        capacity: Option<Resources>,
        of_host: Vec<String>,
    ) -> anyhow::Result<Card> {
        dollars::learn(client).await;
        let proposal = if_supported(client.proposal(&self.wanted(capacity)?).await)?;
        let proposal =
            proposal.context("the running node is of an older release: run `sublet node restart`")?;
        if let [first, second, ..] = proposal.cards.as_slice() {
            refuse!(
                "this node has several rate cards, such as {} and {}: change them with `sublet offer change`, or cancel all \
                 but one",
                first.series,
                second.series
            );
        }
        let current = proposal.cards.first();
        let listed =
            announced::own(client, Some(current.map_or("", |card| card.series.as_str()))).await?.pop();
        let before = listed.and_then(|offer| offer.extras.policy).unwrap_or_default();
        let mut terms = proposal.offer.clone();
        let mut policy = before.clone();
        let kept = current.filter(|card| !self.sets_prices() && card.terms.unit == terms.unit);
        let rates = match kept {
            Some(OwnCard { terms: old, .. }) => {
                terms.price_per_second = if policy.price.is_some() { 0 } else { old.price_per_second };
                Rates::of(&old.traits).unwrap_or_default()
            }
            None => {
                let (rates, price, rule) =
                    rate_card::resolve(self.prices(proposal.rates.into()), &terms.unit)?;
                terms.price_per_second = price;
                policy.price = rule;
                rates
            }
        };
        terms.traits = self.traits(rates, current)?;
        let step = current.map_or(Step::Post, |old| step((&old.terms, &before), (&terms, &policy), &of_host));
        let is_priced = kept.is_none();
        Ok(Card { proposal, terms, policy, is_priced, step })
    }

    fn wanted(&self, capacity: Option<Resources>) -> anyhow::Result<ProposalWanted> {
        let in_tokens = |price: Price| {
            let rate = price.per_second(dollars::rate()).map(|rate| Amount(rate.into()));
            rate.with_context(|| {
                format!("{price} needs a price feed, and this market has none that works: use tokens")
            })
        };
        let [vcpu, memory, disk] = self.rates.prices().map(|price| price.map(in_tokens).transpose());
        let mut wanted = ProposalWanted::default();
        wanted.vcpus = capacity.map(|it| it.vcpus);
        wanted.memory_mib = capacity.map(|it| it.memory_mib);
        wanted.disk_gib = capacity.map(|it| it.disk_gib);
        wanted.vcpu_price = vcpu?;
        wanted.memory_price = memory?;
        wanted.disk_price = disk?;
        wanted.reprice = self.reprice;
        Ok(wanted)
    }

    /// The prices of the flags, and the `proposed` ones in the same currency where there is no flag.
    fn prices(&self, proposed: Rates) -> [Price; 3] {
        let given = self.rates.prices();
        let is_in_dollars = given.iter().any(|price| matches!(price, Some(Price::UsdPerHour(_))));
        let convert = |rate: u64| match dollars::rate().filter(|_| is_in_dollars && rate > 0) {
            Some(feed) => Price::UsdPerHour(feed.worth(u128::from(rate).saturating_mul(3_600))),
            None => Price::PerSecond(rate),
        };
        let [vcpu, memory, disk] = given;
        let all = [(vcpu, proposed.vcpu), (memory, proposed.memory_gib), (disk, proposed.disk_gib)];
        all.map(|(given, rate)| given.unwrap_or_else(|| convert(rate)))
    }

    fn traits(&self, rates: Rates, current: Option<&OwnCard>) -> anyhow::Result<Traits> {
        let key = |text: &str| text.split('=').next().unwrap_or_default().to_owned();
        let typed: Vec<String> = self.traits.iter().map(|text| key(text)).collect();
        let earlier = current.into_iter().flat_map(|card| &card.stated_traits);
        let kept = earlier.filter(|text| key(text) != card::RATES && !typed.contains(&key(text)));
        let all = kept.cloned().chain(self.traits.iter().cloned()).chain([rates.to_trait()]);
        Ok(Traits::new(all)?)
    }
}

/// What makes the `old` offer the `new` one, which also has the traits `of_host`.
fn step(old: (&OfferTerms, &OfferPolicy), new: (&OfferTerms, &OfferPolicy), of_host: &[String]) -> Step {
    let ((old, old_policy), (new, policy)) = (old, new);
    let rates = Rates::of(&new.traits).unwrap_or_default().to_trait();
    let mut traits = new.traits.iter().filter(|one| *one != rates).chain(of_host.iter().map(String::as_str));
    let has_lost_ingress =
        old.traits.iter().any(|one| one.starts_with("ingress=") && !of_host.iter().any(|it| it == one));
    if old.unit != new.unit || has_lost_ingress || !traits.all(|one| old.traits.contains(one)) {
        return Step::Post;
    }
    let has_price = policy.price.is_some() || old.price_per_second == new.price_per_second;
    let is_same = has_price && old.traits.contains(&rates) && old_policy == policy && old.units == new.units;
    if is_same { Step::Keep } else { Step::Change }
}

/// The warning for a capacity that is less than what leases hold.
fn overdrawn(capacity: &Resources, held: &Resources) -> Option<String> {
    let held = Resources { gpus: 0, disk_iops: 0, net_mbps: 0, ..*held };
    (!capacity.covers(&held)).then(|| {
        format!(
            "leases hold {} now: they keep it until they end, and nothing more is sold until there is room",
            describe(&held)
        )
    })
}

impl Card {
    pub(super) fn changes(&self) -> bool {
        self.step != Step::Keep
    }

    /// The free balance for the bonds of all machines, and for that of one.
    pub(super) fn bonds(&self) -> (Amount, Amount) {
        (self.proposal.deposit, self.proposal.min_deposit)
    }

    pub(super) fn describe(&self, images: &[String]) -> Facts {
        let Proposal { capacity, rates, monthly_earnings: monthly, cards, .. } = &self.proposal;
        let replaced = cards.first().filter(|_| self.step == Step::Post);
        let traits: Vec<&str> = self.terms.traits.iter().filter(|one| !card::is_card_trait(one)).collect();
        Facts::of("capacity", describe(capacity))
            .rows("warning", overdrawn(capacity, &self.proposal.held))
            .row(
                "machines",
                format!("up to {}, of any size from {}", self.terms.units, describe(&self.terms.unit)),
            )
            .row("images", images.join(", "))
            .rows("traits", (!traits.is_empty()).then(|| traits.join(" ")))
            .row("prices", Rates::from(*rates))
            .rows("smallest", self.policy.price.map(|rule| format!("price {rule}")))
            .row("market", self.market())
            .rows("warning", self.doubt())
            .row(
                "when full",
                format!("{}{} a month, after fees", monthly.about(), dollars::beside(monthly.0)),
            )
            .rows("replaces", replaced.map(|card| format!("series {}; its leases go on", card.series)))
    }

    /// What the proposed prices are based on.
    fn market(&self) -> String {
        let market = &self.proposal.market;
        let is_followed = market.rates == self.proposal.rates;
        let providers =
            format!("{} provider{}", market.providers, if market.providers == 1 { "" } else { "s" });
        let basis = match market.basis {
            PriceBasis::RateCards => format!("the median of the rate cards of {providers}"),
            PriceBasis::OffersAndTrades => format!("estimated from the offers and trades of {providers}"),
            _ if is_followed => {
                return "nobody else sells, so these are defaults: see --vcpu-price".to_owned();
            }
            _ => return "nobody else sells".to_owned(),
        };
        if is_followed {
            format!("these prices are {basis}")
        } else {
            format!("{}, {basis}", Rates::from(market.rates))
        }
    }

    /// Most prices that are far from the market's have a wrong unit of time or currency.
    fn doubt(&self) -> Option<String> {
        let Proposal { capacity, rates, market, .. } = &self.proposal;
        let own = Rates::from(*rates).price_of(capacity)?;
        let others = Rates::from(market.rates).price_of(capacity)?;
        let is_far = own > others.saturating_mul(FAR) || own.saturating_mul(FAR) < others;
        (is_far && self.is_priced && market.providers > 0).then(|| {
            format!(
                "this is off the market's by more than {FAR} times: check the currency and the unit of time"
            )
        })
    }

    /// Posts or changes the offer, and waits for its trial boots.
    pub(super) async fn apply(mut self, client: &ApiClient) -> anyhow::Result<Vec<FullOffer>> {
        let mut series = self.proposal.cards.pop().map(|card| card.series).unwrap_or_default();
        // Images may have taken some of the disk since it was measured.
        let room = client.selling().await?.capacity.units_of(&self.terms.unit);
        self.terms.units = self.terms.units.min(room.max(1));
        match self.step {
            Step::Keep => {}
            Step::Change => {
                let mut change = OfferChange::default();
                change.units = Some(self.terms.units);
                if self.is_priced {
                    change.rates = Rates::of(&self.terms.traits);
                    change.policy = Some(self.policy);
                }
                client.change_full_offer(u64::from_str_radix(&series, 16)?, &change).await?;
            }
            Step::Post => {
                let posted = client.post_full_offer(&OfferRequest::new(self.terms, self.policy)).await?;
                let replaced = std::mem::replace(&mut series, posted.base.series);
                if !replaced.is_empty() {
                    client.cancel_offer(&replaced).await?;
                    note!("series {replaced} is withdrawn");
                }
            }
        }
        announced::wait(client, Some(&series)).await
    }
}

#[cfg(test)]
mod tests {
    use sublet_market::pricing::PriceRule;

    use super::*;

    fn terms(price_per_second: u64, units: u32, traits: &[&str]) -> OfferTerms {
        OfferTerms {
            unit: Resources { vcpus: 1, memory_mib: 512, ..Resources::default() },
            units,
            price_per_second,
            bond_seconds: 600,
            min_duration: 300,
            max_duration: 600,
            activate_within: 300,
            burn: false,
            traits: Traits::new(traits.iter().copied()).unwrap(),
        }
    }

    #[test]
    fn a_capacity_below_what_leases_hold_is_warned_of() {
        let size = |vcpus, memory_mib| Resources { vcpus, memory_mib, disk_gib: 9, ..Resources::default() };
        assert_eq!(overdrawn(&size(2, 512), &Resources { net_mbps: 100, ..size(2, 512) }), None);
        let warning = overdrawn(&size(2, 512), &size(1, 1_024)).unwrap();
        assert!(warning.starts_with("leases hold 1 vCPU, 1GiB, 9GiB disk now"), "{warning}");
    }

    #[test]
    fn prices_and_units_change_an_offer_and_a_new_trait_or_image_replaces_it() {
        let fixed = OfferPolicy::default();
        let old = terms(5, 2, &["rates=5:0:0", "image=tiny", "region=eu"]);
        let to =
            |new: OfferTerms, image: &str| step((&old, &fixed), (&new, &fixed), &[format!("image={image}")]);
        assert_eq!(to(terms(5, 2, &["rates=5:0:0", "region=eu"]), "tiny"), Step::Keep);
        assert_eq!(to(terms(5, 3, &["rates=5:0:0"]), "tiny"), Step::Change);
        assert_eq!(to(terms(5, 2, &["rates=5:0:1"]), "tiny"), Step::Change);
        assert_eq!(to(terms(5, 2, &["rates=5:0:0", "region=us"]), "tiny"), Step::Post);
        assert_eq!(to(terms(5, 2, &["rates=5:0:0"]), "docker"), Step::Post);
        let open = terms(5, 2, &["rates=5:0:0", "ingress=tcp"]);
        let plain = terms(5, 2, &["rates=5:0:0"]);
        let ingress = ["ingress=tcp".to_owned()];
        assert_eq!(step((&plain, &fixed), (&plain, &fixed), &ingress), Step::Post);
        assert_eq!(step((&open, &fixed), (&plain, &fixed), &ingress), Step::Keep);
        assert_eq!(step((&open, &fixed), (&plain, &fixed), &[]), Step::Post);

        let mut by_rule = OfferPolicy::default();
        by_rule.price = Some(PriceRule::Fixed("$1/h".parse().unwrap()));
        let new = terms(0, 2, &["rates=5:0:0"]);
        assert_eq!(step((&old, &by_rule), (&new, &by_rule), &[]), Step::Keep, "the feed moves the price");
        assert_eq!(step((&old, &fixed), (&new, &by_rule), &[]), Step::Change);
    }
}
