//! Which bids take interruptible offers, and the consent that they give.

use std::sync::Arc;

use async_trait::async_trait;
use sublet_buyer::{
    ask::{ASK_LIMIT, Answer},
    hooks::{BuyerHook, Draft, Screen},
};
use sublet_core::{Core, EngineError, moves::inquire};
use sublet_infra::BidPolicy;
use sublet_market::{
    Quote, Rule,
    amount::{format_duration, format_hourly},
    inquiry::{Inquiry, Reply},
    interruptible::{Consent, SignedConsent, is_interruptible, notice_of},
};
use sublet_store::{DeclineReason, Purchase};

pub(crate) struct InterruptionHook(pub(crate) Arc<Core>);

#[async_trait]
impl BuyerHook for InterruptionHook {
    fn screen<'a>(&self, policy: &'a BidPolicy) -> Option<Screen<'a>> {
        let refusal = if !policy.interruptible {
            Some("its provider may take the machine back: allow that with --interruptible")
        } else if self.0.chain.deployment().require_reclaims().is_err() {
            Some("it is interruptible, and this node's deployment file has no contract for that")
        } else if !self.0.account.is_key_fixed() {
            Some("it is interruptible, and an operator key cannot agree to that")
        } else {
            None
        };
        let why_not = move |quote: &Quote, _: &[_]| {
            let traits = &quote.offer.order.traits;
            let unreadable =
                || notice_of(traits).is_none().then_some("it states no notice of a minute to a day");
            is_interruptible(traits).then(|| refusal.or_else(unreadable))?.map(str::to_owned)
        };
        Some((Rule::Traits, Box::new(why_not)))
    }

    async fn warnings(&self, draft: &Draft<'_>) -> Result<Vec<String>, EngineError> {
        let notices = draft.offers.iter().filter_map(|quote| notice_of(&quote.offer.order.traits));
        let Some(notice) = notices.min() else { return Ok(Vec::new()) };
        let mut warnings = vec![format!(
            "its provider may take it back after a notice of as little as {}",
            format_duration(notice.into())
        )];
        if draft.policy.allow_evacuation {
            let limit = format_hourly(draft.max_rate);
            warnings.push(format!(
                "it then migrates only to an offer of at most {limit}: --max-rate raises that"
            ));
        }
        Ok(warnings)
    }

    async fn before_ask(&self, purchase: &Purchase, quote: &Quote) -> Result<Option<Answer>, EngineError> {
        let core = &self.0;
        let offer = &quote.offer.order;
        let Some(notice) = notice_of(&offer.traits).filter(|_| purchase.policy.interruptible) else {
            return Ok(None);
        };
        let lease = purchase.id;
        let signer = core.account.key();
        let consent = Consent { lease, signer, provider: offer.provider, max_rate: quote.rate, notice };
        let signature = core.account.sign_digest(core.chain.payments().consent_digest(&consent)?).await?;
        let inquiry = Inquiry::Consent(SignedConsent { consent, signature });
        let detail = match tokio::time::timeout(ASK_LIMIT, inquire(core, offer.node, lease, &inquiry)).await {
            Ok(Ok((Reply::Noted, _))) => return Ok(None),
            Ok(Ok((refusal, _))) => refusal.to_string(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer within {} s", ASK_LIMIT.as_secs()),
        };
        Ok(Some(Answer::Declined { code: DeclineReason::Unreachable, detail }))
    }
}
