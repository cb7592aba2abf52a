//! Why a host's offers do not fit a bid.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_market::{BidEntry, MatchContext, Offer, Resources, Rule, first_miss, misses, text_number};

/// Traits of one bid that are remembered.
const MAX_TRAITS: usize = 3;

/// One reason why a bid could not be served, apart from its price.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// No machines were offered.
    NoOffer,
    /// The host has the size, and no offer does.
    Size,
    /// The whole host is smaller.
    HostTooSmall,
    /// The offer lacks this trait.
    Trait(String),
    /// The lease would be too short or too long.
    Duration,
    /// The buyer wants its machine sooner than the offer promises.
    Activation,
    /// The buyer wants more bond than an hour of the price.
    Bond,
    /// The free balance does not cover the bond.
    Funds,
    /// The buyer wants more points.
    Points,
    /// The offer was sold out or paused.
    Unavailable,
    /// This node does not sell to that buyer.
    Refused,
}

/// A bid, and how this node's nearest offer stood to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SeenBid {
    pub(super) id: B256,
    pub(super) buyer: Address,
    /// When it was first seen, and its last second, chain time.
    pub(super) at: u64,
    pub(super) valid_until: u64,
    /// Of all its units together.
    pub(super) size: Resources,
    pub(super) units: u32,
    pub(super) duration: u32,
    /// Its price limit, base units a second.
    #[serde(with = "text_number")]
    pub(super) max_rate: u64,
    /// The list price here, if an offer has the size.
    #[serde(with = "text_number::option")]
    pub(super) own_rate: Option<u64>,
    pub(super) causes: Vec<Cause>,
}

/// What a provider sells at one moment.
pub(super) struct Host {
    pub(super) total: Resources,
    /// Its offers as they would be with nothing leased.
    pub(super) posted: Vec<Offer>,
    /// Those that buyers see.
    pub(super) live: Vec<Offer>,
}

impl Host {
    /// Judges a bid by the offer with the fewest faults, and among those the cheapest.
    pub(super) fn judge(&self, entry: &BidEntry, context: &MatchContext<'_>, is_refused: bool) -> SeenBid {
        let spec = &entry.spec;
        let bid = &entry.bid.order;
        let size = spec.total().unwrap_or(spec.unit);
        let judged = self.posted.iter().map(|offer| {
            let has_size = offer.unit_for(spec).covers(&spec.unit);
            (self.causes(offer, entry, context), offer.rate_for(spec).filter(|_| has_size))
        });
        let nearest = judged.min_by_key(|(causes, rate)| (causes.len(), rate.unwrap_or(u64::MAX)));
        let (mut causes, own_rate) = nearest.unwrap_or((vec![Cause::NoOffer], None));
        let at_any_price = sublet_market::Bid { max_rate: u64::MAX, ..bid.clone() };
        let is_on_sale = |offer: &Offer| {
            first_miss(offer, &at_any_price, spec, context).is_none_or(|rule| rule == Rule::BuyerFunded)
        };
        if is_refused {
            causes = vec![Cause::Refused];
        } else if causes.is_empty() && !self.live.iter().any(is_on_sale) {
            causes.push(Cause::Unavailable);
        }
        SeenBid {
            id: entry.digest,
            buyer: bid.buyer,
            at: context.now,
            valid_until: bid.valid_until,
            size,
            units: spec.units,
            duration: bid.duration,
            max_rate: bid.max_rate,
            own_rate,
            causes,
        }
    }

    fn causes(&self, offer: &Offer, entry: &BidEntry, context: &MatchContext<'_>) -> Vec<Cause> {
        let spec = &entry.spec;
        let has_room = spec.total().is_some_and(|size| self.total.covers(&size));
        let mut causes = Vec::new();
        for rule in misses(offer, &entry.bid.order, spec, context) {
            match rule {
                Rule::Resources | Rule::Units if has_room => causes.push(Cause::Size),
                Rule::Resources | Rule::Units => causes.push(Cause::HostTooSmall),
                Rule::Traits => {
                    let missing = spec.traits.iter().filter(|one| !offer.traits.contains(one));
                    causes.extend(missing.take(MAX_TRAITS).map(|one| Cause::Trait(one.to_owned())));
                }
                Rule::Duration => causes.push(Cause::Duration),
                Rule::Activation => causes.push(Cause::Activation),
                Rule::Bond => causes.push(Cause::Bond),
                Rule::ProviderFunded => causes.push(Cause::Funds),
                Rule::Points => causes.push(Cause::Points),
                // The price is judged with the outcome. The other rules are not the provider's to meet.
                _ => {}
            }
        }
        causes.sort();
        causes.dedup();
        causes
    }
}
