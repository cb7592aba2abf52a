//! Posts, changes and cancels the templates from which offers are signed.

use sublet_adapter::backend::offer_traits;
use sublet_core::{EngineError, error::ProviderError, random};
use sublet_market::{
    OfferTerms, Order as _, Shard, Traits,
    interruptible::{is_interruptible, notice_of},
    offer_policy::OfferPolicy,
    rate_card::Rates,
    shard::regions_of,
    speed::is_speed_trait,
    storage,
    traits::MAINTENANCE,
};
use sublet_store::{OfferTemplate, is_sublet};

use super::{Offers, rate_card, trait_limit::within_limit};
use crate::gpus::Gpus;

#[derive(Debug, thiserror::Error)]
#[error("the trait {0} states a speed, which this node measures in its trial boots: leave it out")]
struct SpeedByHand(String);

impl Offers {
    /// Takes a new template in, with the adapter's traits beside its own; it is announced after its trial boots.
    ///
    /// # Errors
    /// Terms that make no sense, or that this node cannot keep.
    pub async fn post(&self, terms: OfferTerms, policy: OfferPolicy) -> Result<OfferTemplate, EngineError> {
        self.core.chain.deployment().require_current()?;
        let mut template = OfferTemplate::new(u64::from_be_bytes(random()?), terms, policy);
        self.policies.adopt(&mut template, None).await?;
        let mut terms = template.terms;
        terms.check()?;
        if is_sublet(&terms.traits) {
            return Err(ProviderError::ReservedTrait.into());
        }
        self.check_interruptible(&terms.traits)?;
        rate_card::check(&terms, self.adapter.kind()).map_err(EngineError::input)?;
        Gpus::of(self.adapter.as_ref()).complete(&mut terms).map_err(EngineError::input)?;
        template.stated = terms.traits.clone();
        terms.traits = self.complete_traits(&terms).await?;
        template.terms = terms;
        self.capacity.check_size(&template.terms).await?;
        self.check_template(&template).await?;
        self.core.store.put(&template)?;
        self.note_changed();
        Ok(template)
    }

    /// Changes the price of an offer, its rates, how many units there are, or its policy. A price in tokens ends a rule for the price.
    /// Without such a rule, who has been quoted the old price can have it until that version of the offer expires.
    ///
    /// # Errors
    /// There is no such offer, or this node cannot keep the new terms.
    pub async fn change(
        &self,
        series: u64,
        price_per_second: Option<u64>,
        rates: Option<Rates>,
        units: Option<u32>,
        policy: Option<OfferPolicy>,
    ) -> Result<OfferTemplate, EngineError> {
        let key = series.to_be_bytes();
        let known = self.core.store.get::<OfferTemplate>(&key)?.filter(|template| !template.cancelled);
        let mut wanted = known.ok_or_else(|| no_such_offer(series))?;
        let rule = wanted.policy.price;
        wanted.policy = policy.unwrap_or(wanted.policy);
        // The host may have less than when the offer was posted, which keeps no price from changing.
        let has_more_units = units.is_some_and(|units| units > wanted.terms.units);
        wanted.terms.units = units.unwrap_or(wanted.terms.units);
        if let Some(rates) = rates {
            wanted.terms.traits = rate_card::with_rates(&wanted.terms, rates)?;
            rate_card::check(&wanted.terms, self.adapter.kind()).map_err(EngineError::input)?;
        }
        // Under a rule for the price, rates are only proportions.
        let by_rates =
            rates.filter(|_| wanted.policy.price.is_none()).and_then(|it| it.price_of(&wanted.terms.unit));
        if let Some(price) = price_per_second.or(by_rates) {
            wanted.terms.price_per_second = price;
            wanted.policy.price = None;
        }
        self.policies.adopt(&mut wanted, rule).await?;
        wanted.terms.check()?;
        if has_more_units {
            self.capacity.check_size(&wanted.terms).await?;
            Gpus::of(self.adapter.as_ref()).complete(&mut wanted.terms).map_err(EngineError::input)?;
        }
        self.check_template(&wanted).await?;
        let changed = self.core.store.update::<OfferTemplate>(&key, |template| {
            template.terms.price_per_second = wanted.terms.price_per_second;
            template.terms.units = wanted.terms.units;
            template.terms.activate_within = wanted.terms.activate_within;
            template.terms.traits = wanted.terms.traits;
            template.policy = wanted.policy;
        })?;
        self.note_changed();
        changed.ok_or_else(|| no_such_offer(series))
    }

    /// Withdraws an offer. Leases that came of it go on.
    ///
    /// # Errors
    /// There is no such offer.
    pub fn cancel(&self, series: u64) -> Result<(), EngineError> {
        let key = series.to_be_bytes();
        let cancelled =
            self.core.store.update::<OfferTemplate>(&key, |template| template.cancelled = true)?;
        self.note_changed();
        cancelled.map(|_| ()).ok_or_else(|| no_such_offer(series))
    }

    pub(super) fn note_changed(&self) {
        self.recheck.check_soon();
        self.core.wake.provider.notify_one();
        if let Some(boots) = self.capacity.trial_boots() {
            boots.wake();
        }
    }

    /// The operator's traits with those of the host and of the services.
    pub(super) async fn complete_traits(&self, terms: &OfferTerms) -> Result<Traits, EngineError> {
        if let Some(stated) = terms.traits.iter().find(|one| is_speed_trait(one)) {
            return Err(EngineError::input(SpeedByHand(stated.to_owned())));
        }
        let mut traits = self.traits_of(terms)?;
        for hook in &self.hooks {
            traits = hook.offer_traits(traits).await?;
        }
        Ok(traits)
    }

    /// The operator's traits with those of the host.
    fn traits_of(&self, terms: &OfferTerms) -> Result<Traits, EngineError> {
        if terms.unit == storage::UNIT {
            let is_of_machines = |key: &str| terms.traits.value(key).is_some();
            return match ["image", "uptime"].into_iter().find(|key| is_of_machines(key)) {
                Some(key) => Err(ProviderError::NotForStorage { key }.into()),
                None => Ok(terms.traits.clone()),
            };
        }
        let own = terms.traits.iter().map(ToOwned::to_owned);
        let largest = terms.unit.checked_mul(terms.units).unwrap_or(terms.unit);
        let traits =
            offer_traits(self.adapter.as_ref(), Some(&largest)).into_iter().chain(self.disks.offered());
        let traits = traits.chain(self.ingress_offered()).chain(self.maintenance_offered()).chain(own);
        within_limit(traits.chain(Gpus::of(self.adapter.as_ref()).traits(terms)))
    }

    /// The trait by which offers state how long maintenance may take.
    fn maintenance_offered(&self) -> Option<String> {
        let seconds = self.config.maintenance.as_secs();
        (seconds > 0).then(|| format!("{MAINTENANCE}={seconds}s"))
    }

    /// The traits by which offers state that ports can be published.
    pub(super) fn ingress_offered(&self) -> Vec<String> {
        self.config.ingress.as_ref().map(|settings| settings.traits.clone()).unwrap_or_default()
    }

    /// Refuses an offer that says it is interruptible and cannot be.
    fn check_interruptible(&self, traits: &Traits) -> Result<(), EngineError> {
        if !is_interruptible(traits) {
            return Ok(());
        }
        if traits.contains(storage::TRAIT) {
            return Err(ProviderError::NotForStorage { key: "interruptible" }.into());
        }
        notice_of(traits).ok_or(ProviderError::NoticeInvalid)?;
        Ok(self.core.chain.deployment().require_reclaims()?)
    }

    pub(super) async fn check_template(&self, template: &OfferTemplate) -> Result<(), EngineError> {
        self.core.chain.deployment().require_current()?;
        let now = self.core.now();
        let offer = self.offer_of(
            template,
            template.terms.units,
            now.saturating_add(self.config.offer_lifetime.as_secs()),
        );
        offer.check().map_err(EngineError::input)?;
        let unheard = |region: &&str| !self.core.p2p.follows(Shard::of_region(region));
        if let Some(region) = regions_of(&template.terms.traits).find(unheard) {
            return Err(ProviderError::RegionNotFollowed { region: region.to_owned() }.into());
        }
        self.core.account.require_gas().await?;
        let bond = u128::from(template.terms.price_per_second) * u128::from(template.terms.bond_seconds);
        self.require_free(bond.max(self.config.floor)).await
    }

    /// Fails unless the free balance is at least `needed`, in base units.
    pub(super) async fn require_free(&self, needed: u128) -> Result<(), EngineError> {
        let free = self.core.refresh_maker(self.core.account.maker()).await?.free;
        if free < needed {
            return Err(ProviderError::BondUnfunded { needed, free }.into());
        }
        Ok(())
    }
}

fn no_such_offer(series: u64) -> EngineError {
    ProviderError::UnknownSeries { series }.into()
}
