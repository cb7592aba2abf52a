//! The terms of `bid post` that rule offers out, and that the commands which rent in one go choose by themselves.

use alloy_primitives::Address;
use sublet_api::types::OfferInfo;
use sublet_infra::BidPolicy;
use sublet_market::Resources;

use crate::commands::quote;

/// The fields mean what they do in [`sublet_market::TradeTerms`].
pub(crate) struct Criteria {
    pub(crate) provider: Option<Address>,
    pub(crate) min_points: u64,
    pub(crate) max_activate_within: u32,
    pub(crate) unit: Resources,
    pub(crate) units: u32,
}

impl Criteria {
    /// Drops the offers that the bid could not take. A taken offer stays, as it may be free again in a moment.
    pub(crate) fn retain(&self, offers: &mut Vec<OfferInfo>, policy: &BidPolicy) {
        offers.retain(|offer| {
            self.provider.is_none_or(|provider| provider == offer.provider)
                && offer.points >= self.min_points
                && offer.terms.activate_within <= self.max_activate_within
                && offer.terms.unit.covers(&self.unit)
                && !(1..self.units).contains(&offer.terms.units)
        });
        quote::mark_unacceptable(offers, policy);
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::offer, *};

    #[test]
    fn an_offer_that_starts_too_slowly_for_the_bid_is_not_quoted() {
        let mut offers = vec![offer(1, 1, 1, &[]), offer(2, 2, 1, &[]), offer(3, 3, 0, &[])];
        offers[0].terms.activate_within = 601;
        let criteria = Criteria {
            provider: None,
            min_points: 0,
            max_activate_within: 600,
            unit: Resources::default(),
            units: 1,
        };
        criteria.retain(&mut offers, &BidPolicy::default());
        assert_eq!(offers.iter().map(|offer| offer.provider[0]).collect::<Vec<_>>(), [2, 3]);
    }
}
