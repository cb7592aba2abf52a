//! What uptime promises add to bids, offers and tunnels.

use std::collections::HashMap;

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use sublet_buyer::hooks::{BuyerHook, Draft, Screen};
use sublet_core::EngineError;
use sublet_infra::BidPolicy;
use sublet_market::{
    Bid, Decline, Offer, Rule, Traits, TunnelRefusal, Voucher,
    sla::{EPOCH, Percent},
};
use sublet_provider::hooks::ProviderHook;

use super::UptimeService;

#[async_trait]
impl BuyerHook for UptimeService {
    async fn bid_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        self.want_service_levels(&traits).await
    }

    async fn warnings(&self, draft: &Draft<'_>) -> Result<Vec<String>, EngineError> {
        let mut warnings = self.doubts_about_promise(draft.traits, draft.max_rate, draft.deposit).await;
        warnings.extend(self.doubt_about_deposit(draft.deposit, draft.free, draft.needed).await?);
        Ok(warnings)
    }

    /// The minimum uptime stays on this node, because each node has heard other attestations.
    fn screen<'a>(&self, policy: &'a BidPolicy) -> Option<Screen<'a>> {
        let least = Some(Percent(policy.min_uptime_bps)).filter(|least| *least != Percent(0))?;
        let uptimes = self.uptimes().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read which providers were found up");
            HashMap::new()
        });
        Some((
            Rule::Uptime,
            Box::new(move |quote, _| {
                let known = uptimes.get(&quote.offer.order.provider).copied().unwrap_or_default();
                (!known.proves(least)).then(|| match known.slots {
                    0 => "nobody has attested anything of its provider's machines".to_owned(),
                    _ => format!(
                        "its provider's machines were up {known} slots, which does not prove {least}%"
                    ),
                })
            }),
        ))
    }

    async fn keep_until(&self, lease: B256, since: u64) -> Result<Option<u64>, EngineError> {
        self.credit_due_by(lease, since).await
    }
}

#[async_trait]
impl ProviderHook for UptimeService {
    async fn offer_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        self.offer_service_levels(&traits).await
    }

    async fn admit_to(&self, offer: &Offer, bid: &Bid) -> Result<(), Decline> {
        // A bid without an arbiter takes the offer without its promise.
        if bid.arbiter.is_zero() { Ok(()) } else { self.check_exposure(offer).await }
    }

    async fn inspector(
        &self,
        node: B256,
        voucher: &Voucher,
        lease: Option<B256>,
    ) -> Result<Option<Address>, TunnelRefusal> {
        let validator = self.validator(node, voucher).await?;
        let Some(lease) = lease else { return Ok(Some(validator)) };
        let is_drawn = async {
            // The provider refuses probes of a lease without terms.
            let Some(terms) = self.terms_of_ours(lease).await? else { return Ok(true) };
            self.is_drawn_now((lease, terms.slot), &terms, validator).await
        };
        is_drawn.await.map(|is_drawn| is_drawn.then_some(validator)).map_err(|error| {
            tracing::debug!(%node, %error, "cannot tell whether a validator is drawn");
            TunnelRefusal::Busy
        })
    }
}

impl UptimeService {
    /// The validator for whom the peer `node` speaks.
    pub(crate) async fn validator(&self, node: B256, voucher: &Voucher) -> Result<Address, TunnelRefusal> {
        let core = &self.core;
        let signer = voucher.signer(node, &core.chain.domain()).ok().filter(|_| voucher.until >= core.now());
        let signer = signer.ok_or(TunnelRefusal::NotGranted)?;
        let is_validator = self.is_validator(signer, core.now() / EPOCH).await.map_err(|error| {
            tracing::debug!(%node, %error, "cannot tell whether a visitor is a validator");
            TunnelRefusal::Busy
        })?;
        is_validator.then_some(signer).ok_or(TunnelRefusal::NotGranted)
    }
}
