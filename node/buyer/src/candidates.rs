//! Whom to ask next for a bid: quotes and the book's offers by their price, with what is remembered of each provider
//! and of earlier answers to this bid.

mod auction;

use std::{sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use futures::future::join_all;
use sublet_core::{Core, EngineError, random};
use sublet_infra::BidPolicy;
use sublet_market::{
    Best, Bid, DeclineCode, Explanation, Offer, Order as _, Quote, Rule, Signed, Spec, TradeTerms,
    sla::arbiter_of,
};
use sublet_store::{Decline, DeclineReason, Purchase, is_sublet};

use self::auction::{Auctions, merge};
use crate::{
    BuyerSettings,
    hooks::{Answer, Hooks},
    successor,
};

/// Offers of the book that are looked at. A funded maker may have sixteen, so that four dozen of them cannot hide the rest.
const MAX_QUOTES: usize = 1_024;
/// Questions without an answer that are remembered.
const MAX_UNANSWERED: usize = 8;
/// The first pause after a no that may change, chain time in seconds; doubles with each further one.
const FIRST_RETRY: u64 = 2;
const LONGEST_RETRY: u64 = 60;
/// Offers of one provider that are remembered as gone. A funded maker may have sixteen at once.
const MAX_GONE: usize = 16;
/// Every so many places belong to a provider whose machine has worked for this node.
const PROVEN_PLACE: usize = 3;
/// Offers whose credentials are verified before there is a bid.
const MAX_VERIFIED: usize = 32;
/// How long that may take.
const VERIFY_LIMIT: Duration = Duration::from_secs(5);

/// Why an offer does not fit a bid that refuses such.
const SECOND_HAND: &str = "its provider leases the machine from another one, and the bid refuses that";

fn is_refused_resale(policy: &BidPolicy, offer: &Offer) -> bool {
    policy.no_sublet && is_sublet(&offer.traits)
}

/// Finds the offers that fit a bid, in the book and among the quotes that providers send.
pub struct Candidates {
    core: Arc<Core>,
    hooks: Hooks,
    /// The minimum free balance that a maker's orders need to count, base units.
    floor: u128,
    /// Whether a bid asks for a bond by default.
    pub(crate) bonds: bool,
    pub(crate) auctions: Auctions,
}

impl Candidates {
    pub(crate) fn new(core: &Arc<Core>, hooks: &Hooks, settings: &BuyerSettings) -> Arc<Self> {
        let auctions = Auctions::new(settings.collect_for);
        Arc::new(Self {
            core: core.clone(),
            hooks: hooks.clone(),
            floor: settings.floor,
            bonds: settings.bonds,
            auctions,
        })
    }

    /// What the book says to a bid, with what is known of the providers' credentials.
    pub fn explain(&self, purchase: &Purchase, at: u64) -> Explanation {
        self.explain_bid((&purchase.bid.order, &purchase.spec), &purchase.policy, &purchase.declines, at)
    }

    /// Whether an offer passes all services' screens. An earlier decline does not keep it from being asked again.
    fn screening(&self, policy: &BidPolicy) -> impl Fn(&Quote) -> bool {
        let screens: Vec<_> = self.hooks.iter().filter_map(|hook| hook.screen(policy)).collect();
        move |quote| screens.iter().all(|(_, why_not)| why_not(quote, &[]).is_none())
    }

    /// The offer to ask next, as the `place`-th of a round that has asked `asked` already.
    pub(super) fn next_to_ask(&self, purchase: &Purchase, asked: &[Address], place: usize) -> Option<Quote> {
        let now = self.core.now();
        let passes = self.screening(&purchase.policy);
        let open = |quote: &Quote| {
            let provider = quote.offer.order.provider;
            let node = quote.offer.order.node;
            purchase.only.is_none_or(|only| only == (provider, node))
                && !purchase.avoid.contains(&provider)
                && !asked.contains(&provider)
                && suits(purchase, &quote.offer.order)
                && passes(quote)
                && may_be_asked(purchase, quote, now)
        };
        let place_of_the_proven = place % PROVEN_PLACE == PROVEN_PLACE - 1;
        let proven = place_of_the_proven.then(|| self.best_of_the_proven(purchase, &open)).flatten();
        proven.or_else(|| self.best_of_all(purchase, &open))
    }

    /// Whether a provider has declined a bid for good, and no offer that fits is left to ask.
    pub fn is_hopeless(&self, purchase: &Purchase) -> bool {
        let is_open = |quote: &Quote| {
            let offer = &quote.offer.order;
            purchase.only.is_none_or(|(provider, _)| provider == offer.provider)
                && !purchase.avoid.contains(&offer.provider)
                && suits(purchase, offer)
                && may_be_asked(purchase, quote, u64::MAX)
        };
        purchase.declines.iter().any(|no| retry_of(no.code) == Retry::Never)
            && self.best_of_all(purchase, &is_open).is_none()
    }

    /// The offers that a bid on these terms would find now, the best first. The credentials that they name are not verified.
    pub fn quotes_for(&self, terms: &TradeTerms, policy: &BidPolicy) -> Result<Vec<Quote>, EngineError> {
        let (bid, spec) = self.imagined(terms)?;
        let quotes = self.core.book.lock().search(&bid, &spec, self.core.now(), MAX_QUOTES).quotes;
        Ok(self.acceptable(quotes, policy))
    }

    /// As [`Self::quotes_for`], which finds nothing for a buyer that has yet to deposit, but as if the bid were funded.
    pub fn quotes_once_funded(
        &self,
        terms: &TradeTerms,
        policy: &BidPolicy,
    ) -> Result<Vec<Quote>, EngineError> {
        let (bid, spec) = self.imagined(terms)?;
        let best = self.core.book.lock().search_as_funded(&bid, &spec, self.core.now(), MAX_QUOTES);
        Ok(self.acceptable(best.quotes, policy))
    }

    /// What a bid on these terms lacks of the free balance that was read last, base units.
    pub fn lack_of_funds(&self, terms: &TradeTerms) -> Result<u128, EngineError> {
        let (bid, _) = self.imagined(terms)?;
        let free = self.core.book.lock().maker(&bid.buyer).map_or(0, |buyer| buyer.free);
        Ok(bid.budget().max(self.floor).saturating_sub(free))
    }

    fn acceptable(&self, mut quotes: Vec<Quote>, policy: &BidPolicy) -> Vec<Quote> {
        let passes = self.screening(policy);
        quotes.retain(|quote| passes(quote) && !is_refused_resale(policy, &quote.offer.order));
        quotes
    }

    /// Why [`Self::quotes_once_funded`] finds no offer for these terms.
    pub fn why_no_offer(&self, terms: &TradeTerms, policy: &BidPolicy) -> Result<String, EngineError> {
        let (bid, spec) = self.imagined(terms)?;
        let now = self.core.now();
        // The book's own explanation would blame a balance that is not deposited yet.
        let best = self.core.book.lock().search_as_funded(&bid, &spec, now, 1).quotes.pop();
        let screened = best.and_then(|quote| {
            let mut screens = self.hooks.iter().filter_map(|hook| hook.screen(policy));
            let by_service = screens.find_map(|(_, why_not)| why_not(&quote, &[]));
            by_service
                .or_else(|| is_refused_resale(policy, &quote.offer.order).then(|| SECOND_HAND.to_owned()))
        });
        Ok(match screened {
            Some(why) => format!("one would, but {why}"),
            None => self.explain_bid((&bid, &spec), policy, &[], now).to_string(),
        })
    }

    /// An unsigned bid on these terms.
    pub(super) fn imagined(&self, terms: &TradeTerms) -> Result<(Bid, Spec), EngineError> {
        let TradeTerms { unit, units, traits, .. } = terms.clone();
        let spec = Spec { unit, units, traits, manifest: B256::ZERO };
        let epoch = self.core.book.lock().maker(&self.core.account.maker()).map_or(0, |maker| maker.epoch);
        Ok((self.draft(terms, None, &spec, epoch)?, spec))
    }

    fn best_of_all(&self, purchase: &Purchase, open: &impl Fn(&Quote) -> bool) -> Option<Quote> {
        let now = self.core.now();
        let bid = &purchase.bid.order;
        let spec = &purchase.spec;
        let Best { quotes, complete } = match purchase.only {
            Some((provider, _)) => self.core.book.lock().search_of(provider, bid, spec, now, MAX_QUOTES),
            None => self.core.book.lock().search(bid, spec, now, MAX_QUOTES),
        };
        if !complete {
            tracing::debug!(bid = %purchase.id, "the book is flooded: there may be better offers than those found");
        }
        // What was asked and not answered comes first: the provider may hold its capacity for us, and then its newer
        // offers do not have it any more.
        let unanswered = self.unanswered(purchase);
        let is_new = |quote: &Quote| unanswered.iter().all(|asked| asked.digest != quote.digest);
        let quotes = merge(quotes, self.auctions.quotes_for(purchase.id), purchase.id, now);
        let quotes: Vec<_> = quotes.into_iter().filter(is_new).collect();
        // Who has failed us is asked last. A stable choice: of those that are as good as others the first.
        let doubts = self.core.partners.doubts(now);
        let candidates = unanswered.into_iter().chain(quotes).filter(open);
        candidates.min_by_key(|quote| doubts.about(&quote.offer.order.provider, &quote.offer.order.node))
    }

    /// The cheapest offer of those whose machines have worked. However many others are cheaper, these are found.
    fn best_of_the_proven(&self, purchase: &Purchase, open: &impl Fn(&Quote) -> bool) -> Option<Quote> {
        let now = self.core.now();
        let book = self.core.book.lock();
        let bid = &purchase.bid.order;
        let spec = &purchase.spec;
        let proven = self.core.partners.proven(now);
        let quotes =
            proven.into_iter().flat_map(|provider| book.search_of(provider, bid, spec, now, 1).quotes);
        quotes.filter(open).min_by_key(|quote| quote.standing(purchase.id))
    }

    /// The quotes of the questions that got no answer.
    fn unanswered(&self, purchase: &Purchase) -> Vec<Quote> {
        let domain = self.core.chain.domain();
        let quote = |offer: &Signed<Offer>| {
            let rate = offer.order.rate_for(&purchase.spec)?;
            Some(Quote { digest: offer.order.digest(&domain), offer: offer.clone(), points: 0, rate })
        };
        purchase.asked.iter().filter_map(quote).collect()
    }

    fn explain_bid(
        &self,
        (bid, spec): (&Bid, &Spec),
        policy: &BidPolicy,
        declines: &[Decline],
        at: u64,
    ) -> Explanation {
        let mut explanation = self.core.book.lock().explain(bid, spec, at);
        let quotes = self.core.book.lock().search(bid, spec, at, MAX_QUOTES).quotes;
        let mut take_out = |rule, why_not: &dyn Fn(&Quote) -> Option<String>| {
            let mut failing = quotes.iter().filter_map(|quote| Some((quote.digest, why_not(quote)?)));
            let first = failing.next();
            let count = failing.count() + usize::from(first.is_some());
            explanation.take_out(rule, count, first);
        };
        for (rule, why_not) in self.hooks.iter().filter_map(|hook| hook.screen(policy)) {
            take_out(rule, &|quote| why_not(quote, declines));
        }
        take_out(Rule::Traits, &|quote| {
            is_refused_resale(policy, &quote.offer.order).then(|| SECOND_HAND.to_owned())
        });
        explanation
    }

    /// The bid that these terms make.
    pub(super) fn draft(
        &self,
        terms: &TradeTerms,

        only: Option<Address>,
        spec: &Spec,
        epoch: u32,
    ) -> Result<Bid, EngineError> {
        let salt = random::<8>()?;
        let bid = Bid {
            buyer: self.core.account.maker(),
            // Whoever settles pays the gas: the key that this node has.
            settler: self.core.account.key(),
            provider: only.or(terms.provider).unwrap_or_default(),
            arbiter: arbiter_of(&spec.traits),
            spec: spec.hash_struct(),
            node: self.core.node,
            max_rate: terms.max_rate,
            min_bond: if self.bonds { terms.least_bond() } else { terms.min_bond.unwrap_or(0) },
            min_points: terms.min_points,
            duration: terms.duration,
            max_activate_within: terms.max_activate_within,
            valid_until: self.core.now() + u64::from(terms.valid_for),
            epoch,
            salt: u64::from_be_bytes(salt),
        };
        bid.check().map_err(EngineError::input)?;
        Ok(bid)
    }

    /// What must be free in the Market for orders to count at all.
    pub fn floor(&self) -> u128 {
        self.floor
    }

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

    pub(crate) async fn vet(&self, policy: &BidPolicy, quote: &Quote) -> Result<Option<Answer>, EngineError> {
        for hook in self.hooks.iter() {
            if let Some(no) = hook.vet(policy, quote).await? {
                return Ok(Some(no));
            }
        }
        Ok(None)
    }
}

/// Whether an offer is of the kind that this node wants, beyond what its bid says.
fn suits(purchase: &Purchase, offer: &Offer) -> bool {
    !is_refused_resale(&purchase.policy, offer)
        && purchase.source.as_ref().is_none_or(|source| successor::fits(source, offer))
        && purchase.serves.is_none_or(|serves| offer.max_duration >= serves.longest)
}

/// Before the question: an accept may be waiting where a crash cut it off.
pub(super) fn note_asked(purchase: &mut Purchase, quote: &Quote) {
    if purchase.asked.contains(&quote.offer) {
        return;
    }
    if purchase.asked.len() >= MAX_UNANSWERED {
        purchase.asked.remove(0);
    }
    purchase.asked.push(quote.offer.clone());
}

pub(super) fn note_answered(purchase: &mut Purchase, quote: &Quote) {
    purchase.asked.retain(|offer| *offer != quote.offer);
}

const GONE: DeclineReason = DeclineReason::Said(DeclineCode::UnknownOffer);

/// Notes a no, together with earlier ones of the same provider, terms and reason. An offer that is gone says nothing
/// of the provider's others, so each is noted alone.
pub(super) fn note_decline(
    purchase: &mut Purchase,
    quote: &Quote,
    code: DeclineReason,
    detail: String,
    at: u64,
) {
    let offer = &quote.offer.order;
    let same = |no: &&mut Decline| {
        no.provider == offer.provider
            && no.rate == quote.rate
            && no.code == code
            && (code != GONE || no.offer == quote.digest)
    };
    if let Some(no) = purchase.declines.iter_mut().find(same) {
        no.offer = quote.digest;
        no.detail = detail;
        no.at = at;
        no.times = no.times.saturating_add(1);
        return;
    }
    let is_gone = |no: &Decline| no.provider == offer.provider && no.code == GONE;
    if code == GONE && purchase.declines.iter().filter(|no| is_gone(no)).count() >= MAX_GONE {
        let oldest = purchase.declines.iter().position(is_gone);
        oldest.map(|oldest| purchase.declines.remove(oldest));
    }
    purchase.declines.push(Decline {
        node: offer.node,
        provider: offer.provider,
        offer: quote.digest,
        rate: quote.rate,
        code,
        detail,
        at,
        times: 1,
    });
}

/// When a provider that has declined a bid is asked again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Retry {
    Never,
    /// After a pause, or at once at another rate.
    RestedOrOtherRate,
    /// After a pause, or at once for another offer.
    RestedOrOtherOffer,
    /// Only for another offer.
    OtherOffer,
}

fn retry_of(code: DeclineReason) -> Retry {
    match code {
        // The machine is what the buyer asked for and this provider cannot give, whatever the price.
        DeclineReason::Said(
            DeclineCode::Manifest
            | DeclineCode::Malformed
            | DeclineCode::NotYours
            | DeclineCode::Unable
            | DeclineCode::NotGranted,
        )
        | DeclineReason::BadAccept
        | DeclineReason::SettleRefused => Retry::Never,
        // The offer was renewed under our hands, or its provider has lost it: another one is as good as ever.
        GONE => Retry::RestedOrOtherOffer,
        // Transient: full, poor, busy, away or in back-off.
        DeclineReason::Said(
            DeclineCode::Capacity
            | DeclineCode::ProviderFunds
            | DeclineCode::BuyerFunds
            | DeclineCode::BuyerPoints
            | DeclineCode::Mandate
            | DeclineCode::Backoff
            | DeclineCode::Busy
            | DeclineCode::ShuttingDown,
        )
        | DeclineReason::Unreachable => Retry::RestedOrOtherRate,
        // The provider's endpoint may not have the block yet that has changed this, such as that of a deposit.
        DeclineReason::Said(DeclineCode::Rule(
            Rule::BuyerFunded | Rule::ProviderFunded | Rule::Epoch | Rule::Points,
        )) => Retry::RestedOrOtherOffer,
        // Other terms may fit.
        DeclineReason::Said(DeclineCode::Rule(_)) => Retry::OtherOffer,
    }
}

fn may_be_asked(purchase: &Purchase, quote: &Quote, now: u64) -> bool {
    let provider = quote.offer.order.provider;
    purchase.declines.iter().filter(|no| no.provider == provider).all(|no| {
        let pause = FIRST_RETRY.saturating_mul(1 << no.times.saturating_sub(1).min(8)).min(LONGEST_RETRY);
        let is_rested = now >= no.at.saturating_add(pause);
        match retry_of(no.code) {
            Retry::Never => false,
            Retry::RestedOrOtherRate => no.rate != quote.rate || is_rested,
            Retry::RestedOrOtherOffer => no.offer != quote.digest || is_rested,
            Retry::OtherOffer => no.offer != quote.digest,
        }
    })
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_market::Traits;
    use sublet_store::{SUBLET, Sublease};

    use super::*;
    use sublet_core::samples::{purchase, quote};

    #[test]
    fn nobody_gets_a_machine_from_third_hand() {
        let mut sublet = quote().offer.order;
        sublet.traits = Traits::new([SUBLET]).unwrap();
        let purchase = purchase(BuyerPhase::Seeking);
        assert!(suits(&purchase, &sublet), "who does not mind");
        let mut refuses = purchase;
        refuses.policy.no_sublet = true;
        assert!(!suits(&refuses, &sublet) && suits(&refuses, &quote().offer.order));
        let serves = |longest| Some(Sublease { lease: B256::ZERO, longest, recorded: false });
        let lasting = |longest| Purchase { serves: serves(longest), ..refuses.clone() };
        let longest = quote().offer.order.max_duration;
        assert!(suits(&lasting(longest), &quote().offer.order));
        assert!(!suits(&lasting(longest + 1), &quote().offer.order), "it would end before what it serves");
    }

    fn after(code: &str, times: u32) -> Purchase {
        let mut purchase = purchase(BuyerPhase::Seeking);
        for at in 0..times {
            note_decline(&mut purchase, &quote(), code.parse().unwrap(), "no".into(), 100 + u64::from(at));
        }
        purchase
    }

    #[test]
    fn a_no_that_may_change_is_asked_again_after_a_growing_pause() {
        for code in ["busy", "unreachable", "capacity", "backoff", "unknown_offer"] {
            let once = after(code, 1);
            assert!(!may_be_asked(&once, &quote(), 101), "{code}");
            assert!(may_be_asked(&once, &quote(), 102), "{code}");
            let thrice = after(code, 3);
            assert_eq!(thrice.declines.len(), 1);
            assert!(!may_be_asked(&thrice, &quote(), 109), "{code}");
            assert!(may_be_asked(&thrice, &quote(), 110), "{code}");
        }
    }

    #[test]
    fn a_provider_that_has_not_seen_the_deposit_is_asked_again() {
        for (rule, is_asked_again) in [(Rule::BuyerFunded, true), (Rule::Epoch, true), (Rule::Price, false)] {
            let mut purchase = purchase(BuyerPhase::Seeking);
            note_decline(
                &mut purchase,
                &quote(),
                DeclineReason::Said(DeclineCode::Rule(rule)),
                "no".into(),
                100,
            );
            assert!(!may_be_asked(&purchase, &quote(), 101), "{rule}");
            assert_eq!(may_be_asked(&purchase, &quote(), 102), is_asked_again, "{rule}");
        }
    }

    #[test]
    fn offers_that_are_gone_hide_no_other_of_their_provider() {
        let mut purchase = purchase(BuyerPhase::Seeking);
        let version = |n: u8| Quote { digest: [n; 32].into(), ..quote() };
        for n in 0..40 {
            assert!(may_be_asked(&purchase, &version(n), 100), "version {n}");
            note_decline(&mut purchase, &version(n), GONE, "no".into(), 100);
            assert!(!may_be_asked(&purchase, &version(n), 101), "version {n}");
            assert!(
                !may_be_asked(&purchase, &version(n.saturating_sub(1)), 101),
                "the one before {n} is not asked again"
            );
        }
        assert_eq!(purchase.declines.len(), MAX_GONE);
    }

    #[test]
    fn a_question_without_an_answer_is_remembered_until_there_is_one() {
        let mut purchase = purchase(BuyerPhase::Seeking);
        note_asked(&mut purchase, &quote());
        note_asked(&mut purchase, &quote());
        assert_eq!(purchase.asked, [quote().offer]);
        for n in 0..20 {
            let mut other = quote();
            other.offer.order.seq += n;
            note_asked(&mut purchase, &other);
        }
        assert_eq!(purchase.asked.len(), MAX_UNANSWERED);
        let last = purchase.asked[MAX_UNANSWERED - 1].clone();
        note_answered(&mut purchase, &Quote { offer: last.clone(), ..quote() });
        assert!(!purchase.asked.contains(&last) && purchase.asked.len() == MAX_UNANSWERED - 1);
    }

    #[test]
    fn a_no_to_what_is_wanted_is_final() {
        for code in ["manifest", "malformed", "bad_accept", "settle_refused"] {
            assert!(!may_be_asked(&after(code, 1), &quote(), u64::MAX), "{code}");
        }
    }
}
