//! One question to one provider, and whether its answer can be relied on.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_base::{failpoint, phase::BuyerPhase};
use sublet_core::{EngineError, pace::SETTLE_MARGIN};
use sublet_market::{Accept, DeclineCode, Quote, Rule, Signed, TradeRequest, TradeResponse, check_accept};
use sublet_p2p::RequestError;
use sublet_store::{DeclineReason, Purchase};

use super::Seeker;
use crate::mandates::note_mandate;

pub use crate::hooks::Answer;

/// A provider that accepts answers within milliseconds where its endpoint of the chain is near.
pub const ASK_LIMIT: Duration = Duration::from_secs(8);

/// Why a provider's answer has not come.
#[derive(Debug, thiserror::Error)]
enum AskError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("no answer within {} s", ASK_LIMIT.as_secs())]
    TimedOut,
}

impl Seeker {
    async fn proof_for(&self, node: B256) -> Result<Option<String>, EngineError> {
        for hook in self.hooks.iter() {
            if let Some(proof) = hook.proof_for(node).await? {
                return Ok(Some(proof));
            }
        }
        Ok(None)
    }

    /// Asks the provider of an offer to accept the bid.
    pub(super) async fn ask(&self, purchase: &Purchase, quote: &Quote) -> Result<Answer, EngineError> {
        if let Some(no) = self.candidates.vet(&purchase.policy, quote).await? {
            return Ok(no);
        }
        for hook in self.hooks.iter() {
            if let Some(no) = hook.before_ask(purchase, quote).await? {
                return Ok(no);
            }
        }
        let declined = |code, detail| Ok(Answer::Declined { code, detail });
        let manifest = purchase.manifest.canonical_bytes();
        let request = TradeRequest::Ask {
            bid: purchase.bid.clone(),
            spec: purchase.spec.clone(),
            offer: quote.digest,
            manifest: manifest.map_err(EngineError::input)?,
        };
        // Who cannot pay for a settlement asks only for what its provider settles.
        let at_once = if purchase.without_gas { self.buy(purchase, quote).await? } else { None };
        let request = at_once.unwrap_or(request);
        let mut answer = self.request(quote, request.clone()).await;
        if matches!(&answer, Ok(TradeResponse::Declined(no)) if no.code == DeclineCode::Rule(Rule::Credentials))
            && let Some(jwt) = self.proof_for(quote.offer.order.node).await?
        {
            answer = match self.request(quote, TradeRequest::Present(jwt)).await {
                Ok(TradeResponse::Noted) => self.request(quote, request).await,
                other => other,
            };
        }
        if !purchase.without_gas
            && matches!(&answer, Ok(TradeResponse::Declined(no)) if no.code == DeclineCode::Mandate)
            && let Some(request) = self.buy(purchase, quote).await?
        {
            answer = self.request(quote, request).await;
        }
        match answer {
            Ok(TradeResponse::Accept(accept)) => match self.check(purchase, quote, &accept).await? {
                None => Ok(Answer::Accepted(Box::new(accept))),
                Some(problem) => declined(DeclineReason::BadAccept, problem),
            },
            Ok(TradeResponse::Declined(no)) => declined(DeclineReason::Said(no.code), no.detail),
            Ok(_) => declined(DeclineReason::BadAccept, "the answer was not an accept".into()),
            Err(problem) => declined(DeclineReason::Unreachable, problem.to_string()),
        }
    }

    /// Asks, and asks once more when the answer was lost: the provider gives the same one again.
    async fn request(&self, quote: &Quote, request: TradeRequest) -> Result<TradeResponse, AskError> {
        let node = quote.offer.order.node;
        let asked = async {
            match self.core.p2p.request(node, Vec::new(), request.clone()).await {
                Err(error) if error.is_retryable() => self.core.p2p.request(node, Vec::new(), request).await,
                answer => answer,
            }
        };
        Ok(tokio::time::timeout(ASK_LIMIT, asked).await.map_err(|_| AskError::TimedOut)??)
    }

    /// What is wrong with an accept, before any money depends on it.
    async fn check(
        &self,
        purchase: &Purchase,
        quote: &Quote,
        accept: &Signed<Accept>,
    ) -> Result<Option<String>, EngineError> {
        let offer = &quote.offer.order;
        let now = self.core.now();
        let bid = &purchase.bid.order;
        if let Err(e) =
            check_accept(bid, &purchase.spec, offer, purchase.id, quote.digest, &accept.order, now)
        {
            return Ok(Some(e.to_string()));
        }
        if accept.order.rate > quote.rate {
            return Ok(Some(format!(
                "the accept's rate {} is above the {} that were quoted",
                accept.order.rate, quote.rate
            )));
        }
        if accept.order.settle_by <= now + SETTLE_MARGIN {
            return Ok(Some("the accept leaves too little time to settle".into()));
        }
        let signer = match accept.signer(&self.core.chain.domain()) {
            Ok(signer) => signer,
            Err(e) => return Ok(Some(e.to_string())),
        };
        if !self.core.chain.signs_for(offer.provider, signer).await? {
            return Ok(Some("the accept is not signed by the offer's provider".into()));
        }
        Ok(None)
    }

    /// The ask that binds this node, unless the bid was cancelled meanwhile, or another key settles it.
    async fn buy(&self, purchase: &Purchase, quote: &Quote) -> Result<Option<TradeRequest>, EngineError> {
        let bid = &purchase.bid.order;
        let id = purchase.id;
        // What is sold on is settled together with its sale, by this node alone.
        if bid.settler != self.core.account.key() || purchase.serves.is_some() {
            return Ok(None);
        }
        let manifest = purchase.manifest.canonical_bytes().map_err(EngineError::input)?;
        let settle_by = self.core.now().saturating_add(self.core.pace.settlement_time());
        let offer = (&quote.offer.order, quote.digest);
        let accept = Accept::of((bid, id), offer, quote.rate, settle_by.min(bid.valid_until));
        let mandate = self.core.account.sign(accept).await?;
        let mut is_given = false;
        self.purchases.update(id, |p| {
            if p.phase == BuyerPhase::Seeking && p.ending.is_none() {
                note_mandate(p, mandate.clone(), &quote.offer);
                is_given = true;
            }
        })?;
        failpoint::reach(&["buyer.mandate.noted"]);
        let bid = purchase.bid.clone();
        let spec = purchase.spec.clone();
        let mandate = Box::new(mandate);
        Ok(is_given.then_some(TradeRequest::Buy { bid, spec, manifest, mandate }))
    }
}
