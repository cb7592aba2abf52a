//! A machine of ours that moves to another provider: a new lease is bid for, and its provider is told where the machine is.
//! [`arrival`](super::arrival) closes the old lease.
//!
//! Nothing of it is remembered but the new lease's manifest, which names the old one. While it is open, nobody judges the
//! machine in its old place.

use std::{sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use sublet_base::phase::BuyerPhase;
use sublet_market::{
    EndReason, Explanation, LeaseState, MoveAnswer, MoveOrder, MoveRequest, Traits,
    limits::{MAX_ACTIVATE_WITHIN_SECONDS, MIN_DURATION_SECONDS},
    traits::LIVE,
};
use sublet_runtime::JobEnd;
use sublet_store::{ChainLease, Purchase, Source};

use super::{
    Buyer, NewBid, adopt::require_terms, arrival::COMPLETE_WITHIN, hooks::Managed, rebid::like, source::fits,
};
use crate::{EngineError, moves::ask};

/// For so many seconds after its new lease has ended, a machine may still be on its way back.
const WAY_BACK: u64 = 300;

/// How long the book is watched for a destination: an offer that has just become free takes a moment to arrive.
const HEAR_OFFERS: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);

/// Where a machine is to go.
#[derive(Debug, Clone, Default)]
pub struct Destination {
    /// This provider, and no other.
    pub provider: Option<Address>,
    /// What the offer must have, in place of what the machine's bid wanted.
    pub traits: Option<Traits>,
    /// The top rate, where it is not that of the machine's bid; base units a second.
    pub max_rate: Option<u64>,
    /// Whether the machine runs until it is there; without a word it does where that works.
    pub live: Option<bool>,
    /// Whether the owner waits for the answer: the migration is then refused where no offer fits, and does not wait for one.
    pub now: bool,
    /// Whether only providers are asked that can publish the ports that are published now.
    pub keeps_ports: bool,
}

impl Buyer {
    /// Bids for the rest of a running lease's time with another provider, to whom its machine moves.
    ///
    /// # Errors
    /// There is no such machine, it moves already, too little time is left, or the bid cannot be posted.
    pub async fn migrate(&self, id: B256, to: Destination) -> Result<(Purchase, Explanation), EngineError> {
        self.until_arrived(id, if to.now { COMPLETE_WITHIN } else { Duration::ZERO }).await?;
        let _turn = self.moving.lock().await;
        let (purchase, _) = self.running(id)?;
        require_terms(&purchase)?;
        if let Some(other) = self.goes_on_in(id)? {
            return Err(EngineError::Invalid(format!(
                "the machine is moving already: see `sublet bid show {}`",
                other.id
            )));
        }
        if let Some(Managed { name: deployment, .. }) = self.manager.managed(id)? {
            return Err(EngineError::Invalid(format!(
                "the deployment {deployment} decides where this machine runs, and would rent another one: give its group the \
                 policy sublet.policies.Migration"
            )));
        }
        if purchase.stopped {
            return Err(EngineError::Invalid(format!(
                "the machine is stopped: run `sublet lease start {id}` first"
            )));
        }
        let lease = self.core.chain.lease(id).await?;
        let left = u64::from(lease.funded_until).saturating_sub(self.core.now());
        let left = u32::try_from(left).unwrap_or(u32::MAX);
        if left < MIN_DURATION_SECONDS {
            return Err(EngineError::Invalid(format!(
                "the lease is paid for {left} s more, and the shortest one has {MIN_DURATION_SECONDS} s: run \
                 `sublet lease top-up {id} --for 1h` first"
            )));
        }
        if to.provider == Some(lease.provider) {
            return Err(EngineError::Invalid("the machine is with this provider already".to_owned()));
        }
        let mut avoid = self.have_not_taken(id)?;
        avoid.push(lease.provider);
        let mut new = NewBid { migrate_from: Some(id), avoid, ..like(&purchase, left) };
        new.terms.provider = to.provider;
        new.terms.traits = to.traits.unwrap_or(new.terms.traits);
        new.terms.max_rate = to.max_rate.unwrap_or(new.terms.max_rate);
        // The disk takes its time.
        new.terms.max_activate_within = MAX_ACTIVATE_WITHIN_SECONDS;
        new.live_move = to.live;
        let same_as = purchase.offer.map(|offer| offer.order).filter(|_| to.live == Some(true));
        let source = Source {
            exact_unit: same_as.as_ref().map(|offer| offer.unit),
            live_kind: same_as.and_then(|offer| offer.traits.value(LIVE).map(str::to_owned)),
            needs_ingress: to.keeps_ports,
            ..self.source_of(id, &mut new).await?
        };
        let deadline = tokio::time::Instant::now() + HEAR_OFFERS;
        while let Some(why) = self.why_no_destination(&new, &source)?.filter(|_| to.now) {
            if tokio::time::Instant::now() >= deadline {
                return Err(EngineError::Invalid(format!("the machine stays where it is: {why}")));
            }
            tokio::time::sleep(POLL).await;
        }
        self.post_bid(NewBid { source: Some(source), ..new }).await
    }

    /// Why no offer in the book can take a machine, if none can.
    fn why_no_destination(&self, new: &NewBid, source: &Source) -> Result<Option<&'static str>, EngineError> {
        let mut quotes = self.quotes_for(&new.terms, &new.policy)?;
        quotes.retain(|quote| !new.avoid.contains(&quote.offer.order.provider));
        let none_fits = |source: &Source| !quotes.iter().any(|quote| fits(source, &quote.offer.order));
        Ok(if quotes.is_empty() {
            Some(
                "no other provider has a free offer of its size, image, traits, price and criteria: see `sublet offer list`",
            )
        } else if none_fits(&Source { needs_ingress: false, ..source.clone() }) {
            Some(
                "a live migration needs an offer of exactly its size, hypervisor and processor, and there is none: migrate with --cold",
            )
        } else if none_fits(source) {
            Some(
                "no provider that fits can publish its ports: pass --without-ports to take them off the internet",
            )
        } else {
            None
        })
    }

    /// The providers that were to take a machine, and have given up or brought another one.
    pub(crate) fn have_not_taken(&self, id: B256) -> Result<Vec<Address>, EngineError> {
        let all = self.core.store.successors(id)?.into_iter();
        let mut providers = Vec::new();
        for tried in all.filter(|purchase| purchase.manifest.migrate_from == Some(id)) {
            let lease = self.core.store.find::<ChainLease>(tried.id.as_slice())?;
            let has_given_up =
                |lease: &ChainLease| lease.end.as_ref().is_some_and(|end| end.reason != EndReason::Closed);
            providers.extend(lease.filter(has_given_up).map(|lease| lease.view.provider));
        }
        Ok(providers)
    }

    /// The bid or lease that a machine leaves this lease for, if it is open.
    pub(super) fn goes_on_in(&self, id: B256) -> Result<Option<Purchase>, EngineError> {
        let open = self.core.store.all::<Purchase>()?.into_iter();
        Ok(open.filter(Purchase::is_open).find(|purchase| purchase.manifest.migrate_from == Some(id)))
    }

    /// Whether a machine may be on its way to another provider, or back from where it could not begin.
    pub(super) fn is_moving(&self, id: B256) -> Result<bool, EngineError> {
        let all = self.core.store.successors(id)?.into_iter();
        for next in all.filter(|purchase| purchase.manifest.migrate_from == Some(id)) {
            if matches!(next.phase, BuyerPhase::Settled | BuyerPhase::Leased) {
                return Ok(true);
            }
            let lease = self.core.store.find::<ChainLease>(next.id.as_slice())?;
            let ended = lease.and_then(|lease| lease.end);
            if ended.is_some_and(|end| self.core.now() < end.at.saturating_add(WAY_BACK)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Tells the providers of machines that move, and closes the leases that these have left. `open` are the purchases with
    /// what the chain has said of them.
    pub(super) fn tend_moves(
        self: &Arc<Self>,
        open: &[(Purchase, Option<ChainLease>)],
    ) -> Result<(), EngineError> {
        for (purchase, lease) in open {
            let Some(old) = purchase.manifest.migrate_from else { continue };
            let Some(lease) = lease else {
                // A destination would lose bond over a machine that cannot come.
                let can_leave = |(source, lease): &(Purchase, Option<ChainLease>)| {
                    source.id == old
                        && source.ending.is_none()
                        && lease.as_ref().is_some_and(|it| it.view.is_paid(self.core.now()))
                };
                if purchase.phase == BuyerPhase::Seeking
                    && purchase.ending.is_none()
                    && self.core.seen.caught_up_at() > 0
                    && !open.iter().any(can_leave)
                {
                    self.release(purchase.id)?;
                }
                continue;
            };
            match lease.view.state {
                LeaseState::Opened if !purchase.move_ordered => self.start_order(purchase.id, old),
                LeaseState::Active if purchase.reached && purchase.ending.is_none() => {
                    self.leave_behind(purchase)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn start_order(self: &Arc<Self>, id: B256, old: B256) {
        let engine = Arc::clone(self);
        self.jobs.start(id, async move {
            match engine.order_move(id, old).await {
                Ok(()) => JobEnd::Done,
                Err(error) => {
                    tracing::warn!(lease = %id, %error, "the new provider does not know yet where the machine is");
                    JobEnd::Failed
                }
            }
        });
    }

    /// The word of this node that the machine of one lease is in another.
    pub(crate) fn signed_order(
        &self,
        from: B256,
        to: B256,
        giver: B256,
        taker: B256,
    ) -> Result<MoveOrder, EngineError> {
        let signature = self.sign_as_node(&MoveOrder::signed(from, to, giver, taker))?;
        Ok(MoveOrder { from, to, giver, taker, signature })
    }

    async fn order_move(&self, id: B256, old: B256) -> Result<(), EngineError> {
        let node_of = |lease: B256| -> Result<B256, EngineError> {
            let record = self.core.store.find::<ChainLease>(lease.as_slice())?;
            let node = record.and_then(|lease| lease.provider_node());
            node.ok_or_else(|| {
                EngineError::NotFound(format!("the node that provides the lease {lease} is not known"))
            })
        };
        let order = self.signed_order(old, id, node_of(old)?, node_of(id)?)?;
        let taker = order.taker;
        let request = match self.purchase_of(id)?.live_move {
            Some(false) => MoveRequest::Order(order),
            live => MoveRequest::OrderLive { order, or_cold: live.is_none() },
        };
        match ask(&self.core, taker, id, &request).await?.0 {
            MoveAnswer::Noted => self.update(id, |purchase| purchase.move_ordered = true),
            no => Err(EngineError::Unavailable(format!("the new provider says: {no}"))),
        }
    }
}
