//! What the backend decides by itself: offers, as it knows what its machines cost and how many there may be; and which
//! machines it takes away.
//!
//! Each of its wares has one template, whose series is derived from the ware's name, so that a lost store finds the same
//! line of offers again. The operator's own offers stand beside them and are never touched.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use alloy_primitives::keccak256;
use sublet_adapter::Ware;
use sublet_market::offer_policy::OfferPolicy;
use sublet_runtime::Runner;
use sublet_store::{OfferTemplate, is_sublet};
use tokio_util::sync::CancellationToken;

use super::{Provider, offers::within_limit};
use crate::EngineError;

/// How often the backend is asked: it remembers prices, and looks at what runs.
const WARES_INTERVAL: Duration = Duration::from_secs(10);

/// Names the line of offers of a ware.
fn series_of(name: &str) -> u64 {
    let hash = keccak256(format!("sublet ware {name}"));
    let mut first = [0; 8];
    first.copy_from_slice(hash.split_at(8).0);
    u64::from_be_bytes(first)
}

impl Provider {
    pub(super) async fn keep_wares(self: &Arc<Self>, stop: &CancellationToken) {
        let mut runner = Runner::every(WARES_INTERVAL, stop);
        while runner.next().await {
            if let Err(error) = self.give_up_leaving().await {
                tracing::warn!(%error, "cannot tell which machines the backend takes away; trying again");
            }
            if let Err(error) = self.tend_wares().await {
                tracing::warn!(%error, "the backend's own offers stay as they are; trying again");
            }
        }
    }

    /// Gives each ware its template as it is to be now, and withdraws what the backend does not sell any more.
    async fn tend_wares(&self) -> Result<(), EngineError> {
        if self.core.chain.deployment().is_market_v1() {
            return Ok(());
        }
        let mut sold = BTreeSet::new();
        for ware in self.adapter.capabilities().catalog()?.wares().await? {
            let series = series_of(&ware.name);
            sold.insert(series);
            let name = ware.name.clone();
            if let Err(error) = self.offer_ware(series, ware).await {
                tracing::warn!(ware = name, %error, "cannot be offered");
            }
        }
        for template in self.core.store.all::<OfferTemplate>()? {
            if template.ware && !template.cancelled && !sold.contains(&template.series) {
                self.cancel_offer(template.series)?;
            }
        }
        Ok(())
    }

    async fn offer_ware(&self, series: u64, ware: Ware) -> Result<(), EngineError> {
        let mut terms = ware.terms;
        let own = terms.traits.iter().map(ToOwned::to_owned);
        // What a partner keeps is not ours to promise.
        let kept = self.disks.offered().filter(|_| !is_sublet(&terms.traits));
        terms.traits = within_limit(own.chain(kept).chain(self.ingress.offered()))?;
        let known = self.core.store.get::<OfferTemplate>(&series.to_be_bytes())?;
        let (units, price) = (terms.units, terms.price_per_second);
        let is_resold = is_sublet(&terms.traits);
        let policy =
            if is_resold { OfferPolicy::default() } else { self.config.policies.catalog.policy(price) };
        if policy.price.is_some() {
            // The rule keeps the price within its bounds, so a new offer starts at its floor.
            terms.price_per_second = known.as_ref().map_or(1, |template| template.terms.price_per_second);
        }
        if known.as_ref().is_some_and(|it| it.terms == terms && it.policy == policy && !it.cancelled) {
            return Ok(());
        }
        if known.is_some() {
            // In one step: a renewal counts the versions of the same record up.
            let change = |template: &mut OfferTemplate| {
                (template.terms, template.policy) = (terms, policy);
                template.cancelled = false;
            };
            self.core.store.update(&series.to_be_bytes(), change)?;
        } else if units > 0 {
            let template = OfferTemplate { ware: true, ..OfferTemplate::new(series, terms, policy) };
            self.check_template(&template).await?;
            self.core.store.put(&template)?;
        } else {
            // Nothing to sell yet.
            return Ok(());
        }
        self.note_offers_changed();
        tracing::info!(ware = ware.name, units, price_per_second = price, "offered by the backend's prices");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ware_keeps_its_series() {
        assert_eq!(series_of("aws/eu-north-1/t3.micro"), series_of("aws/eu-north-1/t3.micro"));
        assert_ne!(series_of("aws/eu-north-1/t3.micro"), series_of("aws/us-east-1/t3.micro"));
    }
}
