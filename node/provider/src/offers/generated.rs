//! Offers that the backend generates, as it knows what its machines cost and how many there may be.
//!
//! Each has one template, whose series is derived from its name, so that a lost store finds the same series again. The
//! operator's own offers are never touched.

use std::collections::BTreeSet;

use alloy_primitives::keccak256;
use sublet_adapter::Ware;
use sublet_core::EngineError;
use sublet_market::offer_policy::OfferPolicy;
use sublet_store::{OfferTemplate, is_sublet};

use super::{Offers, trait_limit::within_limit};

/// The series of a generated offer.
fn series_of(name: &str) -> u64 {
    let hash = keccak256(format!("sublet ware {name}"));
    let mut first = [0; 8];
    first.copy_from_slice(hash.split_at(8).0);
    u64::from_be_bytes(first)
}

impl Offers {
    /// Gives each generated offer its template as it is to be now, and withdraws what the backend does not sell any more.
    pub(crate) async fn update_generated(&self) -> Result<(), EngineError> {
        if self.core.chain.deployment().is_market_v1() {
            return Ok(());
        }
        let mut sold = BTreeSet::new();
        for generated in self.adapter.capabilities().catalog()?.wares().await? {
            let series = series_of(&generated.name);
            sold.insert(series);
            let name = generated.name.clone();
            if let Err(error) = self.offer_generated(series, generated).await {
                tracing::warn!(ware = name, %error, "cannot be offered");
            }
        }
        for template in self.core.store.all::<OfferTemplate>()? {
            if template.ware && !template.cancelled && !sold.contains(&template.series) {
                self.cancel(template.series)?;
            }
        }
        Ok(())
    }

    async fn offer_generated(&self, series: u64, generated: Ware) -> Result<(), EngineError> {
        let mut terms = generated.terms;
        let own = terms.traits.iter().map(ToOwned::to_owned);
        // What a counterparty keeps is not ours to promise.
        let kept = self.disks.offered().filter(|_| !is_sublet(&terms.traits));
        terms.traits = within_limit(own.chain(kept).chain(self.ingress_offered()))?;
        let known = self.core.store.get::<OfferTemplate>(&series.to_be_bytes())?;
        let units = terms.units;
        let price = terms.price_per_second;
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
                template.terms = terms;
                template.policy = policy;
                template.cancelled = false;
            };
            self.core.store.update(&series.to_be_bytes(), change)?;
        } else if units > 0 {
            let template = OfferTemplate { ware: true, ..OfferTemplate::new(series, terms, policy) };
            self.capacity.check_size(&template.terms).await?;
            self.check_template(&template).await?;
            self.core.store.put(&template)?;
        } else {
            // Nothing to sell yet.
            return Ok(());
        }
        self.note_changed();
        tracing::info!(
            ware = generated.name,
            units,
            price_per_second = price,
            "offered by the backend's prices"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_offer_keeps_its_series() {
        assert_eq!(series_of("aws/eu-north-1/t3.micro"), series_of("aws/eu-north-1/t3.micro"));
        assert_ne!(series_of("aws/eu-north-1/t3.micro"), series_of("aws/us-east-1/t3.micro"));
    }
}
