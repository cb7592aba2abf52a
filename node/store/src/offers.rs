//! The templates of a provider's offers.

use serde::{Deserialize, Serialize};
use sublet_market::{OfferTerms, Traits, offer_policy::OfferPolicy};

use crate::row;

/// What the operator wants to sell. The engine keeps a live, signed offer of it in gossip.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct OfferTemplate {
    /// Names the line of offers that replace each other.
    pub series: u64,
    /// What it offers when nothing is leased, with the adapter's traits beside the operator's. Under a rule for the price,
    /// that is the last one found.
    pub terms: OfferTerms,
    /// The highest sequence number ever signed for this series.
    pub seq: u64,
    /// Withdrawn by the operator; kept until every older offer of the series has expired.
    pub cancelled: bool,
    /// The latest end of life of any version that had units.
    pub live_until: u64,
    /// Made by the backend, which also changes its terms; otherwise by the operator.
    pub ware: bool,
    /// What the node decides about it by itself.
    pub policy: OfferPolicy,
    /// The traits that the operator has posted it with. Empty for those of 0.2.0 and older.
    pub stated: Traits,
}

impl OfferTemplate {
    /// One of the operator's that was never signed.
    #[must_use]
    pub fn new(series: u64, terms: OfferTerms, policy: OfferPolicy) -> Self {
        Self {
            series,
            terms,
            seq: 0,
            cancelled: false,
            live_until: 0,
            ware: false,
            policy,
            stated: Traits::default(),
        }
    }
}

row!(OfferTemplate, "offers", |row| row.series.to_be_bytes().to_vec());

/// A template on disk. A release that knows no policies would sell at the last price, around the clock. So a template with one
/// is written as cancelled, and such a release withdraws it.
#[derive(Serialize, Deserialize)]
struct Stored {
    series: u64,
    #[serde(flatten)]
    terms: OfferTerms,
    seq: u64,
    cancelled: bool,
    live_until: u64,
    #[serde(default)]
    ware: bool,
    /// Only on a template that is not really cancelled.
    #[serde(default, skip_serializing_if = "OfferPolicy::is_empty")]
    live_with_policy: OfferPolicy,
    #[serde(default, skip_serializing_if = "Traits::is_empty")]
    stated: Traits,
}

impl From<OfferTemplate> for Stored {
    fn from(template: OfferTemplate) -> Self {
        let OfferTemplate { series, terms, seq, cancelled, live_until, ware, policy, stated } = template;
        let live_with_policy = if cancelled { OfferPolicy::default() } else { policy };
        let cancelled = cancelled || !live_with_policy.is_empty();
        Self { series, terms, seq, cancelled, live_until, ware, live_with_policy, stated }
    }
}

impl From<Stored> for OfferTemplate {
    fn from(stored: Stored) -> Self {
        let Stored { series, terms, seq, cancelled, live_until, ware, live_with_policy: policy, stated } =
            stored;
        Self {
            series,
            terms,
            seq,
            cancelled: cancelled && policy.is_empty(),
            live_until,
            ware,
            policy,
            stated,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};
    use sublet_market::pricing::PriceRule;

    use super::*;

    fn released() -> Value {
        json!({
            "series": 7, "unit": sublet_market::storage::UNIT, "units": 1, "price_per_second": "5", "bond_seconds": 0,
            "min_duration": 300, "max_duration": 300, "activate_within": 60, "burn": false, "traits": [], "seq": 1,
            "cancelled": false, "live_until": 9, "ware": false,
        })
    }

    #[test]
    fn a_template_without_a_policy_is_stored_as_released() {
        assert_eq!(json!(from_value::<OfferTemplate>(released()).unwrap()), released());
    }

    #[test]
    fn to_an_earlier_release_a_template_with_a_policy_is_cancelled() {
        let policy = OfferPolicy::priced(Some(PriceRule::Fixed("$1/h".parse().unwrap())));
        let template = OfferTemplate { policy: policy.clone(), ..from_value(released()).unwrap() };
        assert_eq!(json!(template)["cancelled"], true);
        let read: OfferTemplate = from_value(json!(template)).unwrap();
        assert_eq!((read.cancelled, read.policy), (false, policy));
        let cancelled: OfferTemplate =
            from_value(json!(OfferTemplate { cancelled: true, ..template })).unwrap();
        assert!(cancelled.cancelled);
    }
}
