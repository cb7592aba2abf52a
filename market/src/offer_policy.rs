//! What a provider's node decides about an offer by itself: its price, and when it is for sale. Peers never see this.

use serde::{Deserialize, Serialize};

use crate::{availability::Timetable, pricing::PriceRule};

/// The default leaves an offer as it was posted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OfferPolicy {
    /// Replaces the offer's fixed price in tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<PriceRule>,
    /// The offer is for sale only inside these windows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timetable: Option<Timetable>,
    /// The IANA name of the timetable's zone, such as `Europe/Berlin`; by default the host's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The offer is for sale only while the host is idle.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub when_idle: bool,
}

impl OfferPolicy {
    /// A policy with only a rule for the price.
    #[must_use]
    pub fn priced(price: Option<PriceRule>) -> Self {
        Self { price, ..Self::default() }
    }

    /// Whether it decides nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether it needs a price feed.
    #[must_use]
    pub fn is_in_dollars(&self) -> bool {
        self.price.is_some_and(PriceRule::is_in_dollars)
    }
}
