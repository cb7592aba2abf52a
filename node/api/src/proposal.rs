//! What a node proposes to a provider: a rate card for its whole capacity, at the market's prices.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{OfferTerms, Resources, Traits, rate_card::Rates};

use crate::{schema, types::Amount};

/// The query of `GET /v1/provider/proposal`. The node proposes what is left out.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ProposalWanted {
    /// The vCPUs to sell, in place of those of the node's capacity.
    #[schemars(with = "u32")]
    pub vcpus: Option<u32>,
    /// The memory to sell, MiB.
    #[schemars(with = "u32")]
    pub memory_mib: Option<u32>,
    /// The disk to sell, GiB.
    #[schemars(with = "u32")]
    pub disk_gib: Option<u32>,
    /// The price of a vCPU, base units a second.
    #[schemars(with = "Amount")]
    pub vcpu_price: Option<Amount>,
    /// The price of a GiB of memory, base units a second.
    #[schemars(with = "Amount")]
    pub memory_price: Option<Amount>,
    /// The price of a GiB of disk, base units a second.
    #[schemars(with = "Amount")]
    pub disk_price: Option<Amount>,
    /// Takes the market's prices, also if the node has a rate card already.
    pub reprice: bool,
}

/// The prices of resources, in base units a second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ProposedRates {
    /// Of one vCPU.
    pub vcpu: Amount,
    /// Of one GiB of memory.
    pub memory_gib: Amount,
    /// Of one GiB of disk.
    pub disk_gib: Amount,
}

impl From<Rates> for ProposedRates {
    fn from(rates: Rates) -> Self {
        let amount = |rate: u64| Amount(rate.into());
        Self {
            vcpu: amount(rates.vcpu),
            memory_gib: amount(rates.memory_gib),
            disk_gib: amount(rates.disk_gib),
        }
    }
}

impl From<ProposedRates> for Rates {
    fn from(rates: ProposedRates) -> Self {
        let rate = |amount: Amount| u64::try_from(amount.0).unwrap_or(u64::MAX);
        Self::new(rate(rates.vcpu), rate(rates.memory_gib), rate(rates.disk_gib))
    }
}

/// Where the market's prices come from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PriceBasis {
    /// The medians of other providers' rate cards.
    RateCards,
    /// The median of other providers' fixed offers and their trades of the last week, in the proportions of public clouds.
    OffersAndTrades,
    /// Nobody else sells: a cent for an hour of a vCPU if the market has a price feed, and otherwise one token.
    #[default]
    Default,
}

/// What others ask.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MarketRates {
    /// The prices.
    pub rates: ProposedRates,
    /// Where they come from.
    pub basis: PriceBasis,
    /// How many providers that is. Each counts once.
    pub providers: usize,
}

impl MarketRates {
    /// Rates from so many providers.
    #[must_use]
    pub fn new(rates: Rates, basis: PriceBasis, providers: usize) -> Self {
        Self { rates: rates.into(), basis, providers }
    }
}

/// A rate card that the node sells by.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OwnCard {
    /// Its series, in hexadecimal.
    pub series: String,
    /// Its terms, with all of its units.
    #[schemars(with = "schema::OfferTerms")]
    pub terms: OfferTerms,
    /// The traits that it was posted with. The node has added the others.
    pub stated_traits: Vec<String>,
}

impl OwnCard {
    /// The offer with this series.
    #[must_use]
    pub fn new(series: u64, terms: OfferTerms, stated: &Traits) -> Self {
        Self {
            series: format!("{series:016x}"),
            terms,
            stated_traits: stated.iter().map(str::to_owned).collect(),
        }
    }
}

/// `GET /v1/provider/proposal`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Proposal {
    /// What is to be sold. On a node that is no provider yet, it is what the host can spare.
    #[schemars(with = "schema::Resources")]
    pub capacity: Resources,
    /// What leases and accepted bids hold now. They keep it, also if that is more than `capacity`.
    #[schemars(with = "schema::Resources")]
    pub held: Resources,
    /// The body of `POST /v1/offers` that sells it. Its unit is the smallest machine, and `units` the most machines.
    #[schemars(with = "schema::OfferTerms")]
    pub offer: OfferTerms,
    /// The prices in `offer`: those of the query, or else of the node's only rate card, or else the market's.
    pub rates: ProposedRates,
    /// What others ask.
    pub market: MarketRates,
    /// The rate cards that the node has already. Change one of them in place of posting `offer`.
    pub cards: Vec<OwnCard>,
    /// The free balance in the Market with which all of the capacity can be leased: the largest bonds that bids can ask
    /// for, and the floor.
    pub deposit: Amount,
    /// The free balance with which the smallest machine can be leased, at the offer's own bond.
    pub min_deposit: Amount,
    /// What 30 days bring with all of the capacity leased, after the market's fee and before gas.
    pub monthly_earnings: Amount,
}

impl Proposal {
    /// A proposal without amounts.
    #[must_use]
    pub fn new(capacity: Resources, offer: OfferTerms, market: MarketRates) -> Self {
        Self {
            capacity,
            held: Resources::default(),
            rates: Rates::of(&offer.traits).unwrap_or_default().into(),
            offer,
            market,
            cards: Vec::new(),
            deposit: Amount(0),
            min_deposit: Amount(0),
            monthly_earnings: Amount(0),
        }
    }
}
