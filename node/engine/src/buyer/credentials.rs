//! Whether the credentials that an offer names say what a bid requires.
//!
//! What is required stays on this node: no order carries it, as the buyer has to judge anyway. So providers quote for bids whose
//! requirements they do not meet; they are not asked.

use std::time::Duration;

use sublet_identity::{Credential, Expected, Reference, Refusal, credential_id};
use sublet_market::{DeclineCode, Explanation, Offer, Quote, Rule};
use sublet_store::{DeclineReason, Purchase, is_sublet};

use super::{Buyer, ask::Answer, candidates::MOST_QUOTES};
use crate::{EngineError, credentials::check_status};

/// Credentials of one offer that are looked at: each is a question to its node.
const MOST_LOOKED_AT: usize = 8;
/// How long a provider's node may take to give one.
const FETCH_LIMIT: Duration = Duration::from_secs(5);

/// Why an offer does not fit a bid that refuses such.
const SECOND_HAND: &str = "its provider leases the machine from another one, and the bid refuses that";

const LACKS: DeclineReason = DeclineReason::Said(DeclineCode::Rule(Rule::Credentials));

/// Whether an offer can meet the requirements at all, by what it says of itself.
pub(super) fn may_meet(purchase: &Purchase, offer: &Offer) -> bool {
    purchase.require.is_empty() || Reference::among(offer.traits.iter()).next().is_some()
}

impl Buyer {
    /// What the book says to a bid, with what is known of the providers' credentials.
    pub fn explain(&self, purchase: &Purchase, at: u64) -> Explanation {
        let (bid, spec) = (&purchase.bid.order, &purchase.spec);
        let mut explanation = self.core.market.book().explain(bid, spec, at);
        if purchase.min_uptime_bps == 0 && purchase.require.is_empty() && !purchase.no_sublet {
            return explanation;
        }
        let quotes = self.core.market.book().search(bid, spec, at, MOST_QUOTES).quotes;
        let mut take_out = |rule, why_not: &dyn Fn(&Quote) -> Option<String>| {
            let mut failing = quotes.iter().filter_map(|quote| Some((quote.digest, why_not(quote)?)));
            let first = failing.next();
            let count = failing.count() + usize::from(first.is_some());
            explanation.take_out(rule, count, first);
        };
        let proved = self.attested(purchase);
        take_out(Rule::Uptime, &|quote| proved.why_not(&quote.offer.order.provider));
        take_out(Rule::Credentials, &|quote| why_not(purchase, quote));
        take_out(Rule::Traits, &|quote| {
            let is_refused = purchase.no_sublet && is_sublet(&quote.offer.order.traits);
            is_refused.then(|| SECOND_HAND.to_owned())
        });
        explanation
    }

    /// The no that this node gives to itself where an offer's credentials do not say what the bid requires.
    pub(super) async fn lacks(
        &self,
        purchase: &Purchase,
        quote: &Quote,
    ) -> Result<Option<Answer>, EngineError> {
        if purchase.require.is_empty() {
            return Ok(None);
        }
        let (mut valid, mut refused) = (Vec::new(), Vec::new());
        for named in Reference::among(quote.offer.order.traits.iter()).take(MOST_LOOKED_AT) {
            let asked = self.core.p2p.credential(quote.offer.order.node, named.hash);
            let bytes = match tokio::time::timeout(FETCH_LIMIT, asked).await {
                Ok(Ok(bytes)) => bytes,
                Ok(Err(error)) => return Ok(Some(silent(&error))),
                Err(_) => return Ok(Some(silent(&"no answer in time"))),
            };
            match self.judge(purchase, quote, &named, bytes).await? {
                Ok(credential) => valid.push(credential),
                Err(why) => refused.push(format!("; {named}: {why}")),
            }
        }
        let unmet = purchase.require.unmet(&valid);
        Ok(unmet.map(|claim| {
            let detail =
                format!("no valid credential of an issuer that counts says {claim}{}", refused.concat());
            Answer::Declined { code: LACKS, detail }
        }))
    }

    /// The credential, or why it does not count.
    async fn judge(
        &self,
        purchase: &Purchase,
        quote: &Quote,
        named: &Reference,
        bytes: Vec<u8>,
    ) -> Result<Result<Credential, String>, EngineError> {
        let said = |refusal: Refusal| format!("{refusal} ({})", refusal.code());
        let jwt = String::from_utf8(bytes).ok().filter(|jwt| credential_id(jwt) == named.hash);
        let Some(jwt) = jwt else { return Ok(Err("its provider does not show it".to_owned())) };
        let expected = Expected {
            issuers: &purchase.require.issuers,
            subject: Some(self.core.did_of(quote.offer.order.provider)),
            now: self.core.now(),
        };
        let keys = match self.core.issuers.keys_for(&jwt, expected.issuers).await {
            Ok(keys) => keys,
            Err(why) => return Ok(Err(why)),
        };
        let read = Credential::read_with(&jwt, &keys).and_then(|one| one.check(&expected).map(|()| one));
        let credential = match read {
            Ok(credential) => credential,
            Err(refusal) => return Ok(Err(said(refusal))),
        };
        let status = check_status(&self.core.chain, &credential).await?;
        Ok(status.map(|()| credential).map_err(said))
    }
}

fn silent(why: &dyn std::fmt::Display) -> Answer {
    let detail = format!("its credentials cannot be fetched: {why}");
    Answer::Declined { code: DeclineReason::Unreachable, detail }
}

/// Why an offer that fits otherwise does not, as far as that is known.
fn why_not(purchase: &Purchase, quote: &Quote) -> Option<String> {
    if purchase.require.is_empty() {
        return None;
    }
    if !may_meet(purchase, &quote.offer.order) {
        return Some("the offer names no credential".to_owned());
    }
    let declined = purchase.declines.iter().find(|no| no.offer == quote.digest && no.code == LACKS);
    declined.map(|no| no.detail.clone())
}
