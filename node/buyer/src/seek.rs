//! Finding a provider: collect quotes for a moment, then ask the best of them and of the own book's offers until one
//! accepts.
//!
//! The best is asked alone, as an accept that is not settled costs its provider capacity for a moment. But silence must
//! not: who has not answered within a second gets company by the next best, and an accept waits only briefly for a
//! better one that was asked before. Accepts that come too late are released by the settlement of the other, which their
//! providers see on chain. A no that cannot change is final for this bid; any other is asked again after a pause that
//! doubles.

pub mod ask;

use std::{sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use futures::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use sublet_base::{
    failpoint,
    history::{Outcome, Role},
    phase::BuyerPhase,
};
use sublet_core::{Core, EngineError};
use sublet_market::{Accept, Quote, Signed};
use sublet_runtime::JobEnd;
use sublet_store::{DeclineReason, Purchase};
use tokio::time::Instant;

use crate::{
    bids::announce_again,
    candidates::{Candidates, note_answered, note_asked, note_decline},
    decide::is_bid_over,
    hooks::{Answer, Hooks},
    mandates::settle_from,
    purchases::Purchases,
};

/// Providers asked in one round: enough to get past many that keep silent, few enough to end with the bid.
const MAX_ASKED: usize = 24;
/// Questions under way at once.
const MAX_OPEN: usize = 8;
/// How long a provider is asked alone.
const HEDGE_AFTER: Duration = Duration::from_secs(1);
/// How long an accept waits for the answer of a better offer, from when that was asked.
const PATIENCE: Duration = Duration::from_secs(3);
/// The pause between rounds while nobody accepts.
const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// The longest sleep while quotes are collected: a cancelled bid, or a node that stops, does not wait for more.
const COLLECT_NAP: Duration = Duration::from_secs(1);

/// A question that has no answer yet.
struct Open {
    quote: Quote,
    asked: Instant,
}

/// One round of asking.
#[derive(Default)]
struct Round<'a> {
    answers: FuturesUnordered<BoxFuture<'a, (Quote, Result<Answer, EngineError>)>>,
    open: Vec<Open>,
    /// Who was asked.
    asked: Vec<Address>,
    /// The best accept so far.
    best: Option<(Quote, Signed<Accept>)>,
}

/// Asks providers until one accepts a bid.
pub(crate) struct Seeker {
    core: Arc<Core>,
    hooks: Hooks,
    purchases: Arc<Purchases>,
    candidates: Arc<Candidates>,
}

impl Seeker {
    pub(crate) fn new(
        core: &Arc<Core>,
        hooks: &Hooks,
        purchases: &Arc<Purchases>,
        candidates: &Arc<Candidates>,
    ) -> Self {
        Self {
            core: core.clone(),
            hooks: hooks.clone(),
            purchases: purchases.clone(),
            candidates: candidates.clone(),
        }
    }

    /// One round of asking. Ends with the purchase accepted, or with new declines noted.
    pub(super) async fn seek(&self, id: B256) -> Result<JobEnd, EngineError> {
        let purchase = self.purchases.get(id)?;
        let collecting = self
            .candidates
            .auctions
            .collecting(id, || self.candidates.next_to_ask(&purchase, &[], 0).is_some());
        // Whoever waits for what is sold on does not wait twice.
        if !collecting.is_zero() && purchase.serves.is_none() {
            tokio::time::sleep(collecting.min(COLLECT_NAP)).await;
            return Ok(JobEnd::Later(Duration::ZERO));
        }
        announce_again(&self.core, &purchase).await;
        let mut round = Round::default();
        let taken = loop {
            let Some(now) = self.still_seeking(id)? else { return Ok(JobEnd::Done) };
            let pause = match round.best.take() {
                Some(best) => match round.worth_waiting(&best.0, id, Instant::now()) {
                    None => break Some(best),
                    Some(pause) => {
                        round.best = Some(best);
                        pause
                    }
                },
                None => {
                    self.ask_next(&purchase, &now, &mut round)?;
                    HEDGE_AFTER
                }
            };
            if round.open.is_empty() {
                break None;
            }
            tokio::select! {
                Some((quote, answer)) = round.answers.next() => self.take_answer(id, &mut round, quote, answer?)?,
                () = tokio::time::sleep(pause) => {}
            }
        };
        self.note_left_open(id, &round)?;
        match taken {
            Some((quote, accept)) => self.take_accept(id, quote, accept),
            None => Ok(JobEnd::Later(ROUND_PAUSE)),
        }
    }

    /// The purchase as it stands, unless it was cancelled or its time is over.
    fn still_seeking(&self, id: B256) -> Result<Option<Purchase>, EngineError> {
        let purchase = self.core.store.get::<Purchase>(id.as_slice())?;
        let now = self.core.now();
        let is_wanted = |purchase: &Purchase| {
            purchase.phase == BuyerPhase::Seeking && purchase.ending.is_none() && !is_bid_over(purchase, now)
        };
        Ok(purchase.filter(is_wanted))
    }

    /// Asks one more provider, if there is one and not too many questions are open.
    fn ask_next<'a>(
        &'a self,
        purchase: &'a Purchase,
        now: &Purchase,
        round: &mut Round<'a>,
    ) -> Result<(), EngineError> {
        if round.open.len() >= MAX_OPEN || round.asked.len() >= MAX_ASKED {
            return Ok(());
        }
        let Some(quote) = self.candidates.next_to_ask(now, &round.asked, round.asked.len()) else {
            return Ok(());
        };
        self.purchases.update(purchase.id, |p| note_asked(p, &quote))?;
        round.asked.push(quote.offer.order.provider);
        round.open.push(Open { quote: quote.clone(), asked: Instant::now() });
        round.answers.push(Box::pin(async move {
            let answer = self.ask(purchase, &quote).await;
            (quote, answer)
        }));
        Ok(())
    }

    fn take_answer(
        &self,
        id: B256,
        round: &mut Round<'_>,
        quote: Quote,
        answer: Answer,
    ) -> Result<(), EngineError> {
        let provider = quote.offer.order.provider;
        let node = quote.offer.order.node;
        round.open.retain(|open| open.quote.digest != quote.digest);
        match answer {
            Answer::Accepted(accept) => {
                self.core.partners.note_answer(provider, node, self.core.now());
                let better = |(best, _): &(Quote, _)| quote.standing(id) < best.standing(id);
                if round.best.as_ref().is_none_or(better) {
                    round.best = Some((quote, *accept));
                }
            }
            Answer::Declined { code, detail } => {
                let silent = code == DeclineReason::Unreachable;
                let at = self.core.now();
                if silent {
                    self.core.partners.note(Role::Provider, provider, node, Outcome::Unanswered, at);
                } else {
                    self.core.partners.note_answer(provider, node, at);
                }
                tracing::info!(bid = %id, %code, detail, "a provider declined");
                self.purchases.update(id, |p| {
                    if !silent {
                        note_answered(p, &quote);
                    }
                    note_decline(p, &quote, code, detail, at);
                })?;
            }
        }
        Ok(())
    }

    /// Who has had its time and kept silent is named among the declines, and asked after the others by the next bid.
    fn note_left_open(&self, id: B256, round: &Round<'_>) -> Result<(), EngineError> {
        let clock = Instant::now();
        let at = self.core.now();
        let silent = |open: &&Open| clock - open.asked >= PATIENCE;
        for Open { quote, asked } in round.open.iter().filter(silent) {
            let offer = &quote.offer.order;
            self.core.partners.note(Role::Provider, offer.provider, offer.node, Outcome::Unanswered, at);
            let detail = format!("no answer within {} s", (clock - *asked).as_secs());
            self.purchases.update(id, |p| note_decline(p, quote, DeclineReason::Unreachable, detail, at))?;
        }
        Ok(())
    }

    fn take_accept(&self, id: B256, quote: Quote, accept: Signed<Accept>) -> Result<JobEnd, EngineError> {
        failpoint::reach(&["buyer.seek.accepted"]);
        tracing::info!(bid = %id, rate = accept.order.rate, "a provider accepted");
        let now = self.core.now();
        self.purchases.update(id, |p| {
            note_answered(p, &quote);
            // Cancelled while we asked: the accept lapses by itself.
            if p.phase == BuyerPhase::Seeking && p.ending.is_none() {
                p.phase = BuyerPhase::Accepted;
                p.settle_from = settle_from(p, &accept.order, now);
                p.offer = Some(quote.offer);
                p.accept = Some(accept);
                p.trouble = None;
            }
        })?;
        Ok(JobEnd::Done)
    }
}

impl Round<'_> {
    /// How long the answer of a better offer than `best` is still worth waiting for.
    fn worth_waiting(&self, best: &Quote, bid: B256, now: Instant) -> Option<Duration> {
        let best = best.standing(bid);
        let better = self.open.iter().filter(|open| open.quote.standing(bid) < best);
        let left = better.map(|open| PATIENCE.saturating_sub(now - open.asked)).max()?;
        (!left.is_zero()).then_some(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_core::samples::quote;

    #[test]
    fn an_accept_waits_for_better_offers_and_not_for_long() {
        let now = Instant::now();
        let (bid, second) = (B256::ZERO, Duration::from_secs(1));
        let at = |rate, asked| Open { quote: Quote { rate, ..quote() }, asked };
        let accepted = Quote { rate: 900, ..quote() };
        let mut round = Round::default();
        assert_eq!(round.worth_waiting(&accepted, bid, now), None);
        round.open = vec![at(950, now)];
        assert_eq!(round.worth_waiting(&accepted, bid, now), None, "it is dearer");
        round.open.push(at(800, now));
        round.open.push(at(700, now + second));
        assert_eq!(round.worth_waiting(&accepted, bid, now + 2 * second), Some(2 * second));
        assert_eq!(round.worth_waiting(&accepted, bid, now + 4 * second), None);
    }
}
