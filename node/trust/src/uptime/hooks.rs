//! What uptime promises add to bids, offers and tunnels.

use std::collections::HashMap;

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use sublet_buyer::hooks::{BuyerHook, Draft, Screen};
use sublet_chain::{ChainError, TrustCall};
use sublet_core::{Core, EngineError};
use sublet_infra::BidPolicy;
use sublet_market::{
    Bid, Decline, Offer, Rule, Traits, TunnelRefusal, Voucher,
    sla::{Percent, SlaTerms, arbiter_of, arbiter_trait},
};
use sublet_provider::hooks::ProviderHook;

use super::{UptimeService, error::UptimeError, warnings};

#[async_trait]
impl BuyerHook for UptimeService {
    /// Adds the arbiter of the terms of service that the traits name.
    async fn bid_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        let Some((terms, arbiter)) = arbiter_for(&self.core, &traits).await? else { return Ok(traits) };
        // A bid that continues an old lease names the arbiter of the first version, and would fit no offer with both.
        let former = arbiter_of(&traits);
        let is_same = self.registry.terms_of(former).await?.is_some_and(|judged| judged.terms == terms);
        let kept = traits.iter().filter(|one| !is_same || *one != arbiter_trait(former));
        with_arbiter(&Traits::new(kept).map_err(EngineError::input)?, arbiter)
    }

    async fn warnings(&self, draft: &Draft<'_>) -> Result<Vec<String>, EngineError> {
        let mut all = warnings::of_promise(&self.core, &self.registry, draft).await;
        all.extend(warnings::of_deposit(&self.core, draft).await?);
        Ok(all)
    }

    /// The minimum uptime stays on this node, because each node has heard other attestations.
    fn screen<'a>(&self, policy: &'a BidPolicy) -> Option<Screen<'a>> {
        let minimum = Some(Percent(policy.min_uptime_bps)).filter(|minimum| *minimum != Percent(0))?;
        let uptimes = self.uptimes().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read which providers were found up");
            HashMap::new()
        });
        Some((
            Rule::Uptime,
            Box::new(move |quote, _| {
                let known = uptimes.get(&quote.offer.order.provider).copied().unwrap_or_default();
                (!known.proves(minimum)).then(|| match known.slots {
                    0 => "nobody has attested anything of its provider's machines".to_owned(),
                    _ => format!(
                        "its provider's machines were up {known} slots, which does not prove {minimum}%"
                    ),
                })
            }),
        ))
    }

    async fn keep_until(&self, lease: B256, since: u64) -> Result<Option<u64>, EngineError> {
        self.credits().due_by(lease, since).await
    }
}

#[async_trait]
impl ProviderHook for UptimeService {
    /// Adds the arbiter of the terms of service that the traits name, and deploys it if there is none.
    async fn offer_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        let Some((terms, arbiter)) = arbiter_for(&self.core, &traits).await? else { return Ok(traits) };
        let version = self.core.chain.deployment().newest();
        if self.core.chain.uptime().terms_of(version, arbiter).await?.is_none() {
            let made = self.core.account.execute(version.call(TrustCall::Offer { terms })).await?;
            tracing::info!(%terms, %arbiter, tx = %made.hash, "made the arbiter of new terms of service");
        }
        with_arbiter(&traits, arbiter)
    }

    async fn admit_to(&self, offer: &Offer, bid: &Bid) -> Result<(), Decline> {
        // A bid without an arbiter takes the offer without its promise.
        if bid.arbiter.is_zero() { Ok(()) } else { self.exposure.check(&self.core, offer).await }
    }

    async fn inspector(
        &self,
        node: B256,
        voucher: &Voucher,
        lease: Option<B256>,
    ) -> Result<Option<Address>, TunnelRefusal> {
        let validator = self.registry.validator(node, voucher).await?;
        let Some(lease) = lease else { return Ok(Some(validator)) };
        let is_drawn = async {
            // The provider refuses probes of a lease without terms.
            let Some(terms) = self.registry.terms_of_ours(lease).await? else { return Ok(true) };
            self.registry.is_drawn_now(lease, &terms, validator).await
        };
        is_drawn.await.map(|is_drawn| is_drawn.then_some(validator)).map_err(|error| {
            tracing::debug!(%node, %error, "cannot tell whether a validator is drawn");
            TunnelRefusal::Busy
        })
    }
}

async fn arbiter_for(core: &Core, traits: &Traits) -> Result<Option<(SlaTerms, Address)>, EngineError> {
    let Some(terms) = SlaTerms::of(traits).map_err(EngineError::input)? else { return Ok(None) };
    match core.chain.uptime().arbiter_of(&terms).await {
        Ok(arbiter) => Ok(Some((terms, arbiter))),
        Err(error @ ChainError::NoCompanion { .. }) => Err(UptimeError::NoArbiter(error).into()),
        Err(error) => Err(error.into()),
    }
}

fn with_arbiter(traits: &Traits, arbiter: Address) -> Result<Traits, EngineError> {
    let wanted = arbiter_trait(arbiter);
    let all = traits.iter().chain([wanted.as_str()]);
    Traits::new(all).map_err(EngineError::input)
}
