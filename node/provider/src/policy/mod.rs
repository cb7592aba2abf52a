//! Carries out the [`OfferPolicy`] of each offer: a price in dollars or an automatic one, a timetable, an idle host.
//!
//! What an offer may be sold for is derived from the feed's last answer, the host's load and the time whenever it is announced
//! or asked for. The loops here only keep those inputs fresh, step automatic prices and reclaim machines.

mod error;
mod feed;
mod hours;
mod load;
mod pause;
mod prices;
mod zones;

use std::{collections::HashMap, sync::Arc};

use sublet_adapter::backend::Backend;
use sublet_core::{Core, EngineError};
use sublet_market::{
    Decline, DeclineCode, Offer, OfferTerms,
    availability::idle::IdleLimits,
    offer_policy::OfferPolicy,
    pricing::{Price, PriceRule, Usd},
    storage,
};
use sublet_store::OfferTemplate;
use tokio_util::sync::CancellationToken;

use self::{error::PolicyError, feed::FeedWatch, load::HostLoad, zones::Zones};
use super::{
    ProviderSettings,
    declines::{busy, decline},
};

pub use self::{feed::FeedSettings, pause::Pause};

/// What the configuration says about policies.
#[derive(Debug, Clone)]
pub struct PolicySettings {
    /// Where the price of the token comes from, and when it is believed.
    pub feed: FeedSettings,
    /// What counts as idle; `None` where the machines do not run on this host.
    pub idle: Option<IdleLimits>,
    /// How the offers that the backend generates are priced.
    pub catalog: CatalogPricing,
}

/// How the backend's prices become those of its offers.
#[derive(Debug, Clone, Copy, Default)]
pub struct CatalogPricing {
    /// The backend counts a dollar as one token, and the price feed converts.
    pub is_in_dollars: bool,
    /// Prices are automatic, from the backend's price up to so many percent of it.
    pub ceiling_percent: Option<u16>,
}

impl CatalogPricing {
    /// The policy of an offer for which the backend asks so much.
    pub(super) fn policy(self, price_per_second: u64) -> OfferPolicy {
        let floor = if self.is_in_dollars {
            Price::UsdPerHour(Usd(u128::from(price_per_second).saturating_mul(3_600)))
        } else {
            Price::PerSecond(price_per_second)
        };
        OfferPolicy::priced(match self.ceiling_percent {
            Some(percent) => Some(PriceRule::Auto { floor, ceiling: floor.times_percent(percent) }),
            None => self.is_in_dollars.then_some(PriceRule::Fixed(floor)),
        })
    }
}

/// The inputs of all policies.
pub(super) struct Policies {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    config: Arc<ProviderSettings>,
    feed: FeedWatch,
    load: HostLoad,
    zones: Zones,
}

impl Policies {
    pub(super) fn new(core: &Arc<Core>, adapter: &Arc<dyn Backend>, config: &Arc<ProviderSettings>) -> Self {
        Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            config: Arc::clone(config),
            feed: FeedWatch::default(),
            load: HostLoad::default(),
            zones: Zones::default(),
        }
    }

    /// Apart, so that an endpoint or a backend that hangs delays no notice.
    pub(super) async fn run(&self, stop: &CancellationToken) {
        tokio::join!(self.keep_prices(stop), self.keep_measuring(stop), self.keep_hours(stop));
    }

    /// The templates that have a policy. A cancelled one has none.
    fn with_policies(&self) -> Result<Vec<OfferTemplate>, EngineError> {
        Ok(self.core.store.all_where(|template: &OfferTemplate| !template.policy.is_empty())?)
    }

    /// Checks a template's policy. Under another rule than `earlier`, the template gets a new price.
    pub(super) async fn adopt(
        &self,
        template: &mut OfferTemplate,
        earlier: Option<PriceRule>,
    ) -> Result<(), EngineError> {
        let policy = &template.policy;
        if template.terms.unit == storage::UNIT && (policy.when_idle || policy.timetable.is_some()) {
            return Err(PolicyError::PartTimeStorage.into());
        }
        if policy.when_idle && self.config.policies.idle.is_none() {
            return Err(PolicyError::MachinesElsewhere.into());
        }
        self.check_timetable(template)?;
        if let Some(rule) = policy.price.filter(|rule| Some(*rule) != earlier) {
            template.terms.price_per_second = self.first_price(template, rule).await?;
        }
        Ok(())
    }

    /// Why an offer is not for sale now, if its policy says so.
    pub(super) fn pause_of(&self, template: &OfferTemplate) -> Option<Pause> {
        self.price_of(template)
            .err()
            .or_else(|| self.outside_hours(template))
            .or_else(|| self.before_maintenance(template))
            .or_else(|| self.not_idle(template))
    }

    pub(super) fn pauses(&self) -> Result<HashMap<u64, Pause>, EngineError> {
        let templates = self.core.store.all_where(|template: &OfferTemplate| !template.cancelled)?;
        Ok(templates.iter().filter_map(|one| Some((one.series, self.pause_of(one)?))).collect())
    }

    /// Sets the price and the longest lease of a version that can be asked for until `valid_until`.
    pub(super) fn apply(&self, template: &OfferTemplate, terms: &mut OfferTerms, valid_until: u64) {
        // A paused offer has no units, so its price does not matter.
        terms.price_per_second = self.price_of(template).unwrap_or(terms.price_per_second);
        if let Ok(Some(longest)) = self.longest_lease(template, valid_until) {
            terms.max_duration = terms.max_duration.min(longest.max(terms.min_duration));
        }
    }

    /// Declines a version that its policy has overtaken. Other offers honour each version until it expires.
    pub(super) fn check_version(&self, offer: &Offer) -> Result<(), Decline> {
        let template = self.core.store.get::<OfferTemplate>(&offer.series.to_be_bytes());
        let Some(template) = template.map_err(|e| busy(&e))? else { return Ok(()) };
        let is_too_cheap = template.policy.price.is_some()
            && !self.price_of(&template).is_ok_and(|price| price <= offer.price_per_second);
        let longest = self.longest_lease(&template, self.core.now());
        let is_too_long = !longest.is_ok_and(|it| it.is_none_or(|longest| offer.max_duration <= longest));
        if is_too_cheap || is_too_long || self.pause_of(&template).is_some() {
            let text = "this offer has changed or is paused: use its newest version";
            return Err(decline(DeclineCode::UnknownOffer, text));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use sublet_market::pricing::{DollarRate, auto::Bounds};

    use super::*;

    #[test]
    fn a_backends_price_is_converted_by_the_feed_and_is_the_floor_of_an_automatic_one() {
        let half_a_dollar = DollarRate::new("0.5".parse().unwrap());
        let bounds = |is_in_dollars, ceiling_percent| {
            CatalogPricing { is_in_dollars, ceiling_percent }.policy(100).price?.bounds(half_a_dollar)
        };
        assert_eq!(bounds(false, None), None);
        assert_eq!(bounds(true, None), Bounds::new(200, 200));
        assert_eq!(bounds(false, Some(150)), Bounds::new(100, 150));
        assert_eq!(bounds(true, Some(150)), Bounds::new(200, 300));
    }
}
