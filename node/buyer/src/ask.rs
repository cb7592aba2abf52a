//! One question to one provider, and whether its answer can be relied on.

use std::time::Duration;

use alloy_primitives::B256;
use futures::future::join_all;
use sublet_core::{EngineError, pace::SETTLE_MARGIN};
use sublet_infra::BidPolicy;
use sublet_market::{Accept, DeclineCode, Quote, Rule, Signed, TradeRequest, TradeResponse, check_accept};
use sublet_store::{DeclineReason, Purchase};

use super::Buyer;

/// A provider that accepts answers within milliseconds where its endpoint of the chain is near.
pub const ASK_LIMIT: Duration = Duration::from_secs(8);
/// Offers whose credentials are verified before there is a bid.
const MAX_VERIFIED: usize = 32;
/// How long that may take.
const VERIFY_LIMIT: Duration = Duration::from_secs(5);

/// What an ask came to.
pub enum Answer {
    Accepted(Box<Signed<Accept>>),
    Declined { code: DeclineReason, detail: String },
}

impl Buyer {
    /// Those of the best offers whose credentials are verified in time; all of them if none are required.
    pub async fn verified(&self, policy: &BidPolicy, quotes: Vec<Quote>) -> Vec<Quote> {
        if policy.require.is_empty() {
            return quotes;
        }
        let checks = quotes.into_iter().take(MAX_VERIFIED).map(|quote| async move {
            let lacks = tokio::time::timeout(VERIFY_LIMIT, self.vet(policy, &quote)).await;
            matches!(lacks, Ok(Ok(None))).then_some(quote)
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    async fn vet(&self, policy: &BidPolicy, quote: &Quote) -> Result<Option<Answer>, EngineError> {
        for hook in &self.hooks {
            if let Some(no) = hook.vet(policy, quote).await? {
                return Ok(Some(no));
            }
        }
        Ok(None)
    }

    async fn proof_for(&self, node: B256) -> Result<Option<String>, EngineError> {
        for hook in &self.hooks {
            if let Some(proof) = hook.proof_for(node).await? {
                return Ok(Some(proof));
            }
        }
        Ok(None)
    }

    /// Asks the provider of an offer to accept the bid.
    pub(super) async fn ask(&self, purchase: &Purchase, quote: &Quote) -> Result<Answer, EngineError> {
        if let Some(no) = self.vet(&purchase.policy, quote).await? {
            return Ok(no);
        }
        for hook in &self.hooks {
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
            Err(problem) => declined(DeclineReason::Unreachable, problem),
        }
    }

    /// Asks, and asks once more when the answer was lost: the provider gives the same one again.
    async fn request(&self, quote: &Quote, request: TradeRequest) -> Result<TradeResponse, String> {
        let node = quote.offer.order.node;
        let asked = async {
            match self.core.p2p.request(node, Vec::new(), request.clone()).await {
                Err(error) if error.is_retryable() => self.core.p2p.request(node, Vec::new(), request).await,
                answer => answer,
            }
        };
        match tokio::time::timeout(ASK_LIMIT, asked).await {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no answer within {} s", ASK_LIMIT.as_secs())),
        }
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
}
