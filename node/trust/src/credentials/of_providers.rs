//! Whether the credentials that an offer names say what a bid requires.
//!
//! What is required stays on this node: no order carries it, as the buyer has to judge anyway. So providers quote for bids whose
//! requirements they do not meet; they are not asked.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use sublet_buyer::{
    NewBid,
    ask::Answer,
    hooks::{BuyerHook, Screen},
};
use sublet_core::EngineError;
use sublet_identity::{Credential, Did, Expected, Reference, credential_id};
use sublet_infra::BidPolicy;
use sublet_market::{DeclineCode, Offer, Quote, Rule, TradeTerms, Traits};
use sublet_store::{Decline, DeclineReason};

use super::{Credentials, check_status, error::CredentialError};

/// Credentials of one offer that are fetched: each is a question to its node.
pub(super) const MAX_FETCHED: usize = 8;
/// How long a provider's node may take to give one.
pub(super) const FETCH_LIMIT: Duration = Duration::from_secs(5);

const LACKS: DeclineReason = DeclineReason::Said(DeclineCode::Rule(Rule::Credentials));

/// Whether an offer can meet the requirements at all, by what it says of itself.
fn may_meet(policy: &BidPolicy, offer: &Offer) -> bool {
    policy.require.is_empty() || Reference::among(offer.traits.iter()).next().is_some()
}

impl Credentials {
    /// The no that this node gives to itself where the credentials that `traits` name do not say what the bid requires.
    async fn lacks(
        &self,
        policy: &BidPolicy,
        (provider, node): (Address, B256),
        traits: &Traits,
    ) -> Result<Option<Answer>, EngineError> {
        if policy.require.is_empty() {
            return Ok(None);
        }
        let mut valid = Vec::new();
        let mut refused = Vec::new();
        for named in Reference::among(traits.iter()).take(MAX_FETCHED) {
            let asked = self.core.p2p.credential(node, named.hash);
            let bytes = match tokio::time::timeout(FETCH_LIMIT, asked).await {
                Ok(Ok(bytes)) => bytes,
                Ok(Err(error)) => return Ok(Some(silent(&error))),
                Err(_) => return Ok(Some(silent(&"no answer in time"))),
            };
            match self.judge(&policy.require.issuers, provider, named.hash, bytes).await? {
                Ok(credential) => valid.push(credential),
                Err(why) => refused.push(format!("; {named}: {why}")),
            }
        }
        let unmet = policy.require.unmet(&valid);
        Ok(unmet.map(|claim| {
            let detail =
                format!("no valid credential of an issuer that counts says {claim}{}", refused.concat());
            Answer::Declined { code: LACKS, detail }
        }))
    }

    /// The credential with this hash, if it is about `provider`, from one of the `issuers`, and valid.
    pub(super) async fn judge(
        &self,
        issuers: &[Did],
        provider: Address,
        hash: B256,
        bytes: Vec<u8>,
    ) -> Result<Result<Credential, CredentialError>, EngineError> {
        Ok(match self.read_named(issuers, provider, hash, bytes).await {
            Ok(credential) => check_status(&self.core.chain, &credential)
                .await?
                .map(|()| credential)
                .map_err(CredentialError::Refused),
            refused => refused,
        })
    }

    /// The same without its status.
    async fn read_named(
        &self,
        issuers: &[Did],
        provider: Address,
        hash: B256,
        bytes: Vec<u8>,
    ) -> Result<Credential, CredentialError> {
        let jwt = String::from_utf8(bytes).ok().filter(|jwt| credential_id(jwt) == hash);
        let jwt = jwt.ok_or(CredentialError::NotShown)?;
        let subject = Some(self.did_of(provider));
        let expected = Expected { issuers, subject, now: self.core.now() };
        let keys = self.issuers.keys_for(&jwt, expected.issuers).await?;
        let read = Credential::read_with(&jwt, &keys).and_then(|one| one.check(&expected).map(|()| one));
        read.map_err(CredentialError::Refused)
    }
}

fn silent(why: &dyn std::fmt::Display) -> Answer {
    let detail = format!("its credentials cannot be fetched: {why}");
    Answer::Declined { code: DeclineReason::Unreachable, detail }
}

/// Why an offer that fits otherwise does not, as far as that is known.
fn why_not(policy: &BidPolicy, declines: &[Decline], quote: &Quote) -> Option<String> {
    if policy.require.is_empty() {
        return None;
    }
    if !may_meet(policy, &quote.offer.order) {
        return Some("the offer names no credential".to_owned());
    }
    let declined = declines.iter().find(|no| no.offer == quote.digest && no.code == LACKS);
    declined.map(|no| no.detail.clone())
}

#[async_trait]
impl BuyerHook for Credentials {
    fn screen<'a>(&self, policy: &'a BidPolicy) -> Option<Screen<'a>> {
        Some((Rule::Credentials, Box::new(|quote, declines| why_not(policy, declines, quote))))
    }

    async fn vet(&self, policy: &BidPolicy, quote: &Quote) -> Result<Option<Answer>, EngineError> {
        let offer = &quote.offer.order;
        self.lacks(policy, (offer.provider, offer.node), &offer.traits).await
    }

    /// Only one provider can serve a reservation, so it is judged before any tokens are redeemed. One that does not answer is
    /// judged at the ask: only a redemption starts the hour after which it has defaulted.
    async fn bid_terms(&self, new: &NewBid, terms: TradeTerms) -> Result<TradeTerms, EngineError> {
        let is_judged = !new.policy.require.is_empty() && new.continues.is_none();
        let Some(id) = new.policy.reservation.filter(|_| is_judged) else { return Ok(terms) };
        let Some(series) = self.core.chain.reservations().series(id.series).await? else { return Ok(terms) };
        match self.lacks(&new.policy, (series.provider, series.terms.node), &series.terms.traits).await? {
            Some(Answer::Declined { code: LACKS, detail }) => Err(CredentialError::Unmet { detail }.into()),
            _ => Ok(terms),
        }
    }

    async fn proof_for(&self, node: B256) -> Result<Option<String>, EngineError> {
        self.present_claims(node, &self.disclosed).await
    }
}
