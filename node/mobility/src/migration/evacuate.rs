//! A machine that has to leave its provider's host. It goes to whom this node chooses, on the terms of its bid, if its owner has
//! allowed that. Why it cannot is not the provider's business.
//!
//! One that a cloud takes back cannot move: its like is rented elsewhere while it still runs, and its lease closed once that answers.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::B256;
use parking_lot::{Mutex, MutexGuard};
use sublet_buyer::rebid::again;
use sublet_core::{EngineError, incidents::MACHINE_LOST};
use sublet_market::{LeaseState, MoveAnswer, limits::MIN_DURATION_SECONDS, traits::SPOT};
use sublet_store::{ChainLease, Ending, Purchase};
use tokio::time::Instant;

use super::{Migrations, start::MigrationTerms, tracker::Tracker};

/// A provider that drains asks twice a minute. One that has not asked for so long no longer wants the machine to go.
const ASKS_WITHIN: Duration = Duration::from_secs(120);

/// Why machines cannot go that their providers have asked to, and when each last asked.
#[derive(Debug, Default)]
pub(crate) struct Blocked(Mutex<HashMap<B256, (Instant, String)>>);

impl Blocked {
    fn recent(&self) -> MutexGuard<'_, HashMap<B256, (Instant, String)>> {
        let mut all = self.0.lock();
        all.retain(|_, (asked, _)| asked.elapsed() < ASKS_WITHIN);
        all
    }
}

/// What a provider asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evacuation {
    /// The machine goes on elsewhere, as it is.
    Move,
    /// Another one takes its place, with a new disk.
    Replace,
}

fn no(why: &str) -> Result<MoveAnswer, EngineError> {
    Ok(MoveAnswer::Refused(why.to_owned()))
}

/// Whether its buyer knew that the machine can be taken away. No other provider is let off with the loss of a disk.
fn is_spot(purchase: &Purchase) -> bool {
    purchase.offer.as_ref().is_some_and(|offer| offer.order.traits.contains(SPOT))
}

impl Migrations {
    /// Answers the node of a provider that wants the machine of a lease to go.
    pub async fn evacuate(&self, node: B256, lease: B256, how: Evacuation) -> MoveAnswer {
        match Box::pin(self.try_evacuate(node, lease, how)).await {
            Ok(MoveAnswer::Noted) => {
                self.blocked.recent().remove(&lease);
                MoveAnswer::Noted
            }
            Ok(refusal) => refusal,
            Err(error) => {
                tracing::warn!(%lease, %error, "the machine's provider wants it to go, and it has no other place");
                self.blocked.recent().insert(lease, (Instant::now(), error.to_string()));
                MoveAnswer::NotNow("its buyer's node cannot bid for another place".to_owned())
            }
        }
    }

    /// Why no other place is bid for, although the machine's provider has asked for that and its owner has allowed it.
    #[must_use]
    pub fn evacuation_trouble(&self, lease: B256) -> Option<String> {
        self.blocked.recent().get(&lease).map(|(_, why)| why.clone())
    }

    async fn try_evacuate(&self, node: B256, id: B256, how: Evacuation) -> Result<MoveAnswer, EngineError> {
        let store = &self.core.store;
        let lease =
            store.get::<ChainLease>(id.as_slice())?.filter(|lease| lease.provider_node() == Some(node));
        let Some((purchase, lease)) = store.get::<Purchase>(id.as_slice())?.zip(lease) else {
            return no("this node has leased no such machine from you");
        };
        self.buyer.notices.pass_on_notice(id);
        if purchase.is_storage()
            || ((how == Evacuation::Move || purchase.pooled)
                && self.buyer.purchases.manager().evacuate(id)?)
        {
            return Ok(MoveAnswer::Noted);
        }
        if !purchase.policy.allow_evacuation || self.buyer.purchases.manager().managed(id)?.is_some() {
            return no("its buyer has not allowed migration");
        }
        if how == Evacuation::Replace {
            return self.replace(&purchase, &lease).await;
        }
        if self.tracker().goes_on_in(id)?.is_none() {
            let (new, _lock) = self.successor(id, MigrationTerms::default()).await?;
            let (bid, _) = self.buyer.bids.post_bid(new).await?;
            tracing::info!(lease = %id, bid = %bid.id, "the machine's provider is draining its host; migrating to another \
             provider");
        }
        Ok(MoveAnswer::Noted)
    }

    async fn replace(&self, purchase: &Purchase, lease: &ChainLease) -> Result<MoveAnswer, EngineError> {
        if !is_spot(purchase) {
            return no("the machine was not sold as one that can be taken back");
        }
        let _turn = self.moving.lock().await;
        if self.buyer.purchases.is_replaced(purchase.id)? {
            return Ok(MoveAnswer::Noted);
        }
        let left = u64::from(lease.view.funded_until).saturating_sub(self.core.now());
        let left = u32::try_from(left).unwrap_or(u32::MAX);
        let is_wanted = !purchase.stopped && purchase.ending.is_none() && left >= MIN_DURATION_SECONDS;
        if !is_wanted || self.tracker().goes_on_in(purchase.id)?.is_some() {
            return no("its buyer needs no other one");
        }
        let mut new = again(purchase, lease, left);
        new.terms.provider = None;
        let (bid, _) = self.buyer.bids.post_bid(new).await?;
        tracing::warn!(lease = %purchase.id, bid = %bid.id, "spot interruption; renting a replacement");
        Ok(MoveAnswer::Noted)
    }
}

impl Tracker<'_> {
    /// Closes the leases of spot machines whose like has answered. `open` are the purchases with what the chain has said of them.
    pub(crate) fn close_replaced(&self, open: &[(Purchase, Option<ChainLease>)]) -> Result<(), EngineError> {
        let active = open.iter().filter(|(purchase, lease)| {
            purchase.ending.is_none()
                && lease.as_ref().is_some_and(|lease| lease.view.state == LeaseState::Active)
        });
        let active = active.map(|(purchase, _)| purchase);
        for old in active.clone().filter(|old| is_spot(old)) {
            let Some(new) = active.clone().find(|new| takes_place_of(new, old)) else { continue };
            // A deployment ends its machines itself.
            if self.buyer.purchases.manager().managed(old.id)?.is_none() {
                tracing::info!(lease = %old.id, new = %new.id, "another machine has taken its place: the lease is closed");
                let what =
                    format!("{}: its cloud took it back, and its successor has an empty disk", old.called());
                self.core.raise(MACHINE_LOST, old.id, what, format!("sublet lease show {}", new.id))?;
                self.buyer.purchases.update(old.id, |old| old.ending = Some(Ending::Close))?;
                self.core.wake.buyer.notify_one();
            }
        }
        Ok(())
    }
}

/// Whether a machine has answered that was rented anew for another. One that has moved must prove first that it is the same.
fn takes_place_of(new: &Purchase, old: &Purchase) -> bool {
    new.continues == Some(old.id) && new.manifest.migrate_from.is_none() && new.reached
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_market::Traits;

    use super::*;
    use sublet_core::samples::{purchase, quote};

    #[test]
    fn no_lease_is_closed_for_a_machine_that_has_not_answered_or_was_to_bring_its_disk() {
        let old = purchase(BuyerPhase::Leased);
        let mut new = Purchase { continues: Some(old.id), reached: true, ..old.clone() };
        assert!(takes_place_of(&new, &old));
        assert!(!takes_place_of(&Purchase { reached: false, ..new.clone() }, &old));
        new.manifest.migrate_from = Some(old.id);
        assert!(!takes_place_of(&new, &old));
    }

    #[test]
    fn only_what_was_sold_as_spot_capacity_is_given_up_with_its_disk() {
        let sold = |traits: &[&str]| {
            let mut offer = quote().offer;
            offer.order.traits = Traits::new(traits.iter().copied()).unwrap();
            Purchase { offer: Some(offer), ..purchase(BuyerPhase::Leased) }
        };
        assert!(is_spot(&sold(&[SPOT])));
        assert!(!is_spot(&sold(&["adapter=aws"])));
        assert!(!is_spot(&Purchase { offer: None, ..sold(&[]) }));
    }
}
