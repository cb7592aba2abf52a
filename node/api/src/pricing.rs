//! Prices in dollars, and offers whose price or hours the node decides.

use alloy_primitives::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{
    OfferTerms, offer_policy::OfferPolicy, pricing::DollarRate, rate_card::Rates, text_number,
};

use crate::{
    client::{ApiClient, ClientError},
    extended::Extended,
    schema,
    types::OfferInfo,
};

/// `GET /v1/price-feed`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct PriceFeedInfo {
    /// The feed's contract; null if neither the market nor this node names one.
    #[schemars(with = "Option<schema::Address>")]
    pub feed: Option<Address>,
    /// The price of one token in US dollars; null without a usable answer.
    #[schemars(with = "Option<schema::Usd>")]
    pub usd_per_token: Option<DollarRate>,
    /// When the feed was last updated, Unix seconds.
    pub updated_at: Option<u64>,
    /// Why the feed gives no rate.
    pub problem: Option<String>,
}

/// `GET /v1/offers`, and the answers that post and change an offer.
pub type FullOffer = Extended<OfferInfo, OfferExtras>;

/// Of an [`OfferInfo`]. Only this node's own offers have a policy.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OfferExtras {
    /// What the node decides about it by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::OfferPolicy>")]
    pub policy: Option<OfferPolicy>,
    /// Why that keeps it off the market now, in words. `refused` has the code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<String>,
    /// Its measured speed, if it states one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed: Option<crate::speed::OfferSpeed>,
}

/// The body of `POST /v1/offers`: [`PostOffer`](crate::types::PostOffer) with a policy.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OfferRequest {
    /// What is offered. Under a rule for the price, `price_per_second` is 0.
    #[serde(flatten)]
    pub terms: OfferTerms,
    /// What the node decides by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<OfferPolicy>,
}

impl OfferRequest {
    /// Without a policy, it is what every release takes.
    #[must_use]
    pub fn new(terms: OfferTerms, policy: OfferPolicy) -> Self {
        Self { terms, policy: Some(policy).filter(|policy| !policy.is_empty()) }
    }
}

/// The body of `POST /v1/offers/{series}`: [`ChangeOffer`](crate::types::ChangeOffer) with a policy.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OfferChange {
    /// A fixed price of one unit, base units a second. It ends a rule for the price.
    #[serde(with = "text_number::option", default, skip_serializing_if = "Option::is_none")]
    pub price_per_second: Option<u64>,
    /// How many units there are when nothing is leased.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub units: Option<u32>,
    /// Replaces the whole policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<OfferPolicy>,
    /// Replaces the rate card's prices, or gives the offer a card.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

/// Describes what only [`OfferChange`] has beyond its released body.
#[derive(JsonSchema)]
#[non_exhaustive]
pub struct OfferChangeExtras {
    /// Replaces the rate card's prices, or gives the offer a card. They set its price, unless a policy does: then they are
    /// proportions.
    pub rates: Option<schema::Rates>,
}

/// Describes what [`OfferRequest`] and [`OfferChange`] have beyond the released bodies.
#[derive(JsonSchema)]
#[non_exhaustive]
pub struct OfferRequestExtras {
    /// What the node decides by itself. With a `price` in it, `price_per_second` is `"0"` in a new offer, and absent from a
    /// change. A change replaces the whole policy.
    pub policy: Option<schema::OfferPolicy>,
}

impl ApiClient {
    /// [`Self::offers`] with their policies.
    pub async fn full_offers(&self) -> Result<Vec<FullOffer>, ClientError> {
        self.get("/v1/offers").await
    }

    /// [`Self::storage_offers`] with their policies.
    pub async fn full_storage_offers(&self) -> Result<Vec<FullOffer>, ClientError> {
        self.get("/v1/storage/offers").await
    }

    /// [`Self::post_offer`] with a policy.
    pub async fn post_full_offer(&self, body: &OfferRequest) -> Result<FullOffer, ClientError> {
        self.post("/v1/offers", body).await
    }

    /// [`Self::change_offer`] with a policy.
    pub async fn change_full_offer(&self, series: u64, body: &OfferChange) -> Result<FullOffer, ClientError> {
        self.post(&format!("/v1/offers/{series:016x}"), body).await
    }
}

/// Reads something that may have prices in dollars, such as a deployment's document. The price feed's `rate` is awaited only if
/// `read` fails without one, so that prices in tokens cost no request to the chain.
///
/// # Errors
/// That of `read`: with the rate, if there is one.
pub async fn with_rate_if_needed<T, E, F: Future<Output = Result<T, E>>>(
    read: impl Fn(Option<DollarRate>) -> F,
    rate: impl Future<Output = Option<DollarRate>>,
) -> Result<T, E> {
    let error = match read(None).await {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    let rate = rate.await.ok_or(error)?;
    read(Some(rate)).await
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready};

    use sublet_market::pricing::Price;

    use super::*;

    #[tokio::test]
    async fn the_price_feed_is_asked_only_for_dollars() {
        let five_cents = DollarRate::new("0.05".parse().unwrap());
        for (text, rate, expected, asks) in [
            ("3.6 CTK/h", five_cents, Ok(10_u64.pow(15)), false),
            ("$0.18/h", five_cents, Ok(10_u64.pow(15)), true),
            ("$0.18/h", None, Err("no rate"), true),
        ] {
            let price: Price = text.parse().unwrap();
            let has_asked = Cell::new(false);
            let feed = async {
                has_asked.set(true);
                rate
            };
            let read = with_rate_if_needed(|rate| ready(price.per_second(rate).ok_or("no rate")), feed).await;
            assert_eq!((read, has_asked.get()), (expected, asks), "{text}");
        }
    }
}
