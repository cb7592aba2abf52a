//! The source of a migration: what the destination must offer, and what becomes of the source when the destination fails.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_buyer::NewBid;
use sublet_core::{EngineError, error::Kind, moves::inquire};
use sublet_market::{
    PortAction, PublishedPort,
    inquiry::{Inquiry, Reply},
    manifest::{check_image, image_id, split_image},
};
use sublet_store::{ChainLease, Ending, Purchase, Source, is_sublet};
use tokio::time::timeout;

use super::Tracker;
use crate::migration::error::MigrationError;

/// How long the source's provider may take for each question before the bid.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// What a machine needs published at its next provider: what is `published` now, and what its last migration still owes it.
fn to_publish(published: Vec<PublishedPort>, purchase: &Purchase) -> Vec<PortAction> {
    let again = |one: PublishedPort| PortAction::Publish { port: one.port, by_name: one.at.contains("://") };
    let mut all: Vec<PortAction> = published.into_iter().map(again).collect();
    for owed in purchase.source.iter().flat_map(|source| &source.publish) {
        if !all.contains(owed) {
            all.push(*owed);
        }
    }
    all
}

impl Tracker<'_> {
    /// Narrows a bid to destinations that can run the machine of a lease, so that others decline before anything is settled.
    /// A provider that does not answer leaves the image and the ports unknown.
    pub async fn source_of(&self, id: B256, new: &mut NewBid) -> Result<Source, EngineError> {
        let (purchase, node) = self.buyer.purchases.running(id)?;
        // Its source would refuse only after the settlement, which costs the destination bond.
        if purchase.host.is_some()
            || purchase.offer.as_ref().is_some_and(|offer| is_sublet(&offer.order.traits))
        {
            return Err(MigrationError::Resold.into());
        }
        let image = new.machine.image.clone();
        // The machine has the unit that was sold, which may be larger than the one that was asked for.
        let sold_gib = purchase.sold_unit().map_or(0, |unit| unit.disk_gib);
        new.terms.unit.disk_gib = new.terms.unit.disk_gib.max(sold_gib);
        let question = Inquiry::Image { lease: id };
        let (state, build, published) = tokio::join!(
            timeout(ANSWER_LIMIT, self.buyer.purchases.ask_state(&purchase, node)),
            timeout(ANSWER_LIMIT, inquire(self.core, node, id, &question)),
            timeout(ANSWER_LIMIT, self.buyer.ports.publish(id, PortAction::List))
        );
        if state.is_ok_and(|report| report.has_left()) && self.recall(id)? {
            return Err(MigrationError::BeingRestored.into());
        }
        if let Ok(Ok((Reply::Image(pinned), _))) = build
            && split_image(&image).1.is_none()
            && check_image(&pinned).is_ok()
            && image_id(&pinned) == image
        {
            new.machine.image = pinned;
        }
        let publish = to_publish(published.ok().and_then(Result::ok).unwrap_or_default(), &purchase);
        Ok(Source { image, publish, ..Source::default() })
    }

    /// Publishes at the destination what was published at the source, and tells the owner the new addresses.
    pub(crate) async fn republish(&self, purchase: &Purchase) -> Result<(), EngineError> {
        let Some(source) = purchase.source.as_ref().filter(|source| !source.publish.is_empty()) else {
            return Ok(());
        };
        let id = purchase.id;
        let mut outcomes = Vec::new();
        if self.buyer.purchases.started(id).await.is_err() {
            // It is not billed yet: the next poll comes back here.
            return Ok(());
        }
        for action in &source.publish {
            let PortAction::Publish { port, .. } = *action else { continue };
            outcomes.push(match self.buyer.ports.publish(id, *action).await {
                Ok(all) => {
                    let at =
                        all.into_iter().find(|one| one.port == port).map(|one| one.at).unwrap_or_default();
                    format!("port {port} is now at {at}")
                }
                Err(why) if why.kind() == Kind::Invalid => {
                    format!("port {port} is no longer published ({why})")
                }
                Err(error) => return Err(error),
            });
        }
        let what = format!("{} has migrated: {}", purchase.called(), outcomes.join(", "));
        self.core.report_addresses(id, what, "update what points to the old addresses".to_owned())?;
        self.buyer.purchases.update(id, |p| p.source.iter_mut().for_each(|source| source.publish.clear()))
    }

    /// The provider of a lease says that its machine has left. If the destination began and has failed since, the source never
    /// starts it again and has the only disk: its lease is closed, and the disk is rented again. Returns whether that is so.
    pub(crate) fn recall(&self, id: B256) -> Result<bool, EngineError> {
        let all = self.core.store.successors(id)?.into_iter();
        let attempts = all.filter(|next| next.manifest.migrate_from == Some(id));
        let Some(next) = attempts.max_by_key(|next| next.bid.order.valid_until) else { return Ok(false) };
        let Some(lease) = self.core.store.find::<ChainLease>(next.id.as_slice())? else { return Ok(false) };
        if lease.started_at().is_none() || (next.ending.is_none() && lease.end.is_none()) {
            return Ok(false);
        }
        let closed_by_owner = next.ending == Some(Ending::Close) && next.failure.is_none();
        tracing::warn!(lease = %id, "the lease that the machine migrated to has ended: closing the lease that it left");
        self.buyer.purchases.update(id, |p| {
            if p.ending.is_none() {
                p.ending = Some(Ending::Close);
                p.restore = !closed_by_owner;
            }
        })?;
        self.core.wake.buyer.notify_one();
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;

    use super::*;
    use sublet_core::samples::purchase;

    #[test]
    fn ports_that_the_last_migration_has_not_published_yet_go_along() {
        let publish = vec![
            PortAction::Publish { port: 80, by_name: true },
            PortAction::Publish { port: 5432, by_name: false },
        ];
        let source = Some(Source { publish: publish.clone(), ..Source::default() });
        let arrived = Purchase { source, ..purchase(BuyerPhase::Leased) };
        let site = PublishedPort { port: 80, at: "https://web1.example.org".to_owned() };
        assert_eq!(to_publish(vec![site], &arrived), publish);
        assert_eq!(to_publish(Vec::new(), &arrived), publish);
    }
}
