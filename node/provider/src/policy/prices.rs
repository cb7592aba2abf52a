//! The price of an offer under its rule.

use std::time::Duration;

use sublet_core::EngineError;
use sublet_market::pricing::{
    PriceRule,
    auto::{self, Bounds},
};
use sublet_runtime::Runner;
use sublet_store::{OfferTemplate, Row as _};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Pause, Policies, PolicyError};
use crate::commitments::Commitments;

/// How often the rules are checked, unless the feed is polled more often.
const INTERVAL: Duration = Duration::from_secs(5);

impl Policies {
    pub(super) async fn keep_prices(&self, stop: &CancellationToken) {
        let mut stepped_at = Instant::now();
        let pass = || {
            let steps = stepped_at.elapsed().as_secs() >= auto::STEP_SECONDS;
            if steps {
                stepped_at = Instant::now();
            }
            self.reprice(steps)
        };
        Runner::every(INTERVAL.min(self.config.policies.feed.poll), stop).run("prices", pass).await;
    }

    /// Reads the feed if an offer needs it, and stores each price. With `steps`, automatic ones move.
    async fn reprice(&self, steps: bool) -> Result<(), EngineError> {
        let templates = self.with_policies()?;
        let settings = &self.config.policies.feed;
        if templates.iter().any(|one| one.policy.is_in_dollars()) && self.feed.is_due(settings) {
            self.feed.refresh(&self.core, settings).await;
        }
        for template in templates {
            let Some(bounds) = template.policy.price.and_then(|rule| self.bounds(rule).ok()) else {
                continue;
            };
            let mut price = bounds.clamp(template.terms.price_per_second);
            if steps {
                price = auto::step(price, self.target(&template, bounds)?);
            }
            if price != template.terms.price_per_second {
                self.core.store.update::<OfferTemplate>(&template.key(), |stored| {
                    // The operator may have set another price meanwhile.
                    if stored.policy.price == template.policy.price {
                        stored.terms.price_per_second = price;
                    }
                })?;
            }
        }
        Ok(())
    }

    /// What a unit costs now, in base units a second.
    pub(super) fn price_of(&self, template: &OfferTemplate) -> Result<u64, Pause> {
        let stored = template.terms.price_per_second;
        template.policy.price.map_or(Ok(stored), |rule| Ok(self.bounds(rule)?.clamp(stored)))
    }

    /// A new rule starts at its target.
    pub(super) async fn first_price(
        &self,
        template: &OfferTemplate,
        rule: PriceRule,
    ) -> Result<u64, EngineError> {
        rule.check().map_err(EngineError::input)?;
        if rule.is_in_dollars() {
            self.feed.refresh(&self.core, &self.config.policies.feed).await;
        }
        self.target(template, self.bounds(rule).map_err(PolicyError::Unusable)?)
    }

    fn bounds(&self, rule: PriceRule) -> Result<Bounds, Pause> {
        let rate = rule.is_in_dollars().then(|| self.feed.rate(&self.core, &self.config.policies.feed));
        rule.bounds(rate.transpose()?).ok_or(Pause::PriceTooLarge)
    }

    fn target(&self, template: &OfferTemplate, bounds: Bounds) -> Result<u64, EngineError> {
        let core = &self.core;
        let terms = &template.terms;
        let commitments = Commitments::read(&core.store)?;
        // A hold costs its buyer nothing, so it must not move the price.
        let holds = commitments.unsettled().filter(|promise| promise.series == template.series);
        let leased = holds.fold(commitments.units_held(template.series), |units, promise| {
            units.saturating_sub(promise.spec.units)
        });
        let market = auto::market_price(&core.prices.trades(), &terms.unit, core.account.maker(), core.now());
        Ok(bounds.target(leased, terms.units, market))
    }
}
