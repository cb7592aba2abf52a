//! A machine of ours that moves to another provider: a new lease is bid for, its provider is told where the machine is, and the
//! old lease is closed once this node has logged in to the machine in its new place.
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
use sublet_store::{ChainLease, DeployedMachine, Ending, Purchase, Source};

use super::{Buyer, NewBid, adopt::require_terms, rebid::like, source::fits};
use crate::{EngineError, jobs::JobEnd, moves::ask};

/// For so many seconds after its new lease has ended, a machine may still be on its way back.
const WAY_BACK: u64 = 300;

/// How long the book is watched for a destination: an offer that has just become free takes a moment to arrive.
const HEAR_OFFERS: Duration = Duration::from_secs(10);
/// How long a migration waits for the one before it: the machine is polled at least once in that time.
const COMPLETE_WITHIN: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(200);

/// What is said of a machine that has not come along.
const ANOTHER: &str = "the machine at the new provider has another host key than the one that was to move there: the old lease is \
                       kept, as its disk may be the only one; reject this lease, or close the old one yourself";

/// Whether the machine in the new place is not the one of the old place, as far as that was ever known.
pub(super) fn is_another(old: &Purchase, new: &Purchase) -> bool {
    matches!((&old.access, &new.access), (Some(old), Some(new)) if old.host_key != new.host_key)
}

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
        self.until_billed(id).await?;
        self.until_arrived(id, &to).await?;
        let _turn = self.moving.lock().await;
        let (purchase, _) = self.running(id)?;
        require_terms(&purchase)?;
        if let Some(other) = self.goes_on_in(id)? {
            return Err(EngineError::Invalid(format!(
                "the machine is moving already: see `sublet bid show {}`",
                other.id
            )));
        }
        if let Some(DeployedMachine { deployment, .. }) = self.core.store.get(id.as_slice())? {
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
            ..self.source_of(id, &mut new.terms).await?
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

    /// Lets the migration into a lease complete. A machine that left before that would keep its earlier lease open and paid,
    /// and lose its published ports.
    async fn until_arrived(&self, id: B256, next: &Destination) -> Result<(), EngineError> {
        let deadline = tokio::time::Instant::now() + COMPLETE_WITHIN;
        while next.now && tokio::time::Instant::now() < deadline {
            let (purchase, _) = self.running(id)?;
            if purchase.stopped || self.migration_waits_for(&purchase)?.is_none() {
                break;
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Why no offer in the book can take a machine, if none can.
    fn why_no_destination(&self, new: &NewBid, source: &Source) -> Result<Option<&'static str>, EngineError> {
        let mut quotes = self.quotes_for(&new.terms)?;
        quotes.retain(|quote| !new.avoid.contains(&quote.offer.order.provider));
        let none_fits = |source: &Source| !quotes.iter().any(|quote| fits(source, &quote.offer.order));
        Ok(if quotes.is_empty() {
            Some(
                "no other provider has a free offer of its size, image, traits and price: see `sublet offer list`",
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

    /// What is left to do before a migration into this lease is complete, unless it never will be.
    pub(super) fn migration_waits_for(
        &self,
        purchase: &Purchase,
    ) -> Result<Option<&'static str>, EngineError> {
        let is_well = !self.machines.is_locked(purchase.id) && purchase.trouble.as_deref() != Some(ANOTHER);
        let Some(old) = purchase.manifest.migrate_from.filter(|_| is_well) else {
            return Ok(None);
        };
        let is_left = self.core.store.get::<Purchase>(old.as_slice())?.is_none_or(|old| old.ending.is_some());
        let is_published = purchase.source.as_ref().is_none_or(|source| source.publish.is_empty());
        Ok(match (purchase.reached && is_left, is_published) {
            (false, _) => Some("checking the machine at its new provider"),
            (true, false) => Some("publishing its ports"),
            (true, true) => None,
        })
    }

    /// The providers that were to take a machine, and have given up or brought another one.
    pub(crate) fn have_not_taken(&self, id: B256) -> Result<Vec<Address>, EngineError> {
        let all = self.core.store.all_and_past::<Purchase>()?.into_iter();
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
        let all = self.core.store.all_and_past::<Purchase>()?.into_iter();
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
            let (Some(old), Some(lease)) = (purchase.manifest.migrate_from, lease) else { continue };
            match lease.view.state {
                LeaseState::Opened if !purchase.move_ordered => self.start_order(purchase.id, old),
                LeaseState::Active if purchase.reached && purchase.ending.is_none() => {
                    self.leave_behind(old, purchase)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The machine has left this lease.
    fn leave_behind(&self, old: B256, new: &Purchase) -> Result<(), EngineError> {
        let Some(purchase) = self.core.store.get::<Purchase>(old.as_slice())? else { return Ok(()) };
        // A taker that stops telling the host key proves nothing by that.
        if purchase.ending.is_some() || new.access.is_none() {
            return Ok(());
        }
        if is_another(&purchase, new) {
            // The disk of the real one is still in its old place.
            if new.trouble.as_deref() != Some(ANOTHER) {
                tracing::error!(lease = %new.id, %old, "{ANOTHER}");
                self.update(new.id, |new| new.trouble = Some(ANOTHER.to_owned()))?;
            }
        } else {
            tracing::info!(lease = %old, "the machine runs at its new provider: the old lease is closed");
            // To its deployment that is no loss.
            self.core.store.update::<DeployedMachine>(old.as_slice(), |old| old.released = true)?;
            self.core.store.update::<Purchase>(old.as_slice(), |old| old.ending = Some(Ending::Close))?;
            self.core.wake.buyer.notify_one();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{access, purchase};
    use sublet_market::Access;

    #[test]
    fn the_old_place_is_kept_when_something_else_answers_in_the_new_one() {
        let with = |key: Option<&str>| Purchase {
            access: key.map(|key| Access { host_key: key.into(), ..access() }),
            ..purchase(BuyerPhase::Leased)
        };
        assert!(is_another(&with(Some("a")), &with(Some("b"))));
        assert!(!is_another(&with(Some("a")), &with(Some("a"))));
        assert!(!is_another(&with(None), &with(Some("b"))), "the old one never answered");
    }
}
