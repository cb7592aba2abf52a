//! The source of a migration: what the destination must offer, and what becomes of the source when the destination fails.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_market::{
    Offer, PortAction, PublishedPort,
    inquiry::{Inquiry, Reply},
    manifest::{check_image, image_id, split_image},
    traits::LIVE,
};
use sublet_store::{ChainLease, Ending, Purchase, Source};
use tokio::time::timeout;

use super::{Buyer, NewBid};
use crate::{EngineError, incidents::PORTS_CHANGED, moves::inquire};

/// How long the source's provider may take for each question before the bid.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Whether a machine can go on in a unit of this offer, as far as the offer tells.
pub(super) fn fits(source: &Source, offer: &Offer) -> bool {
    let size = |unit: &sublet_market::Resources| (unit.vcpus, unit.memory_mib, unit.disk_gib);
    let publishes = |action: &PortAction| {
        let by_name = matches!(action, PortAction::Publish { by_name: true, .. });
        offer.traits.contains(if by_name { "ingress=http" } else { "ingress=tcp" })
    };
    source.exact_unit.as_ref().is_none_or(|unit| size(unit) == size(&offer.unit))
        && source.live_kind.as_deref().zip(offer.traits.value(LIVE)).is_none_or(|(here, there)| here == there)
        && (!source.needs_ingress || source.publish.iter().all(publishes))
}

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

impl Buyer {
    /// Narrows a bid to destinations that can run the machine of a lease, so that others decline before anything is settled.
    /// A provider that does not answer leaves the image and the ports unknown.
    pub(crate) async fn source_of(&self, id: B256, new: &mut NewBid) -> Result<Source, EngineError> {
        let (purchase, node) = self.running(id)?;
        let image = new.machine.image.clone();
        // The machine has the unit that was sold, which may be larger than the one that was asked for.
        let sold_gib = purchase.offer.as_ref().map_or(0, |offer| offer.order.unit.disk_gib);
        new.terms.unit.disk_gib = new.terms.unit.disk_gib.max(sold_gib);
        let question = Inquiry::Image { lease: id };
        let (state, build, published) = tokio::join!(
            timeout(ANSWER_LIMIT, self.ask_state(&purchase, node)),
            timeout(ANSWER_LIMIT, inquire(&self.core, node, id, &question)),
            timeout(ANSWER_LIMIT, self.publish(id, PortAction::List))
        );
        if state.is_ok_and(|word| word.has_left()) && self.recall(id)? {
            let why = "the machine was lost at the destination of its last migration: it is restored first";
            return Err(EngineError::Invalid(why.to_owned()));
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
    pub(super) async fn republish(&self, purchase: &Purchase) -> Result<(), EngineError> {
        let Some(source) = purchase.source.as_ref().filter(|source| !source.publish.is_empty()) else {
            return Ok(());
        };
        let (id, mut outcomes) = (purchase.id, Vec::new());
        if self.started(id).await.is_err() {
            // It is not billed yet: the next poll comes back here.
            return Ok(());
        }
        for action in &source.publish {
            let PortAction::Publish { port, .. } = *action else { continue };
            outcomes.push(match self.publish(id, *action).await {
                Ok(all) => {
                    let at =
                        all.into_iter().find(|one| one.port == port).map(|one| one.at).unwrap_or_default();
                    format!("port {port} is now at {at}")
                }
                Err(EngineError::Invalid(why)) => format!("port {port} is no longer published ({why})"),
                Err(error) => return Err(error),
            });
        }
        let what = format!("{} has migrated: {}", purchase.called(), outcomes.join(", "));
        self.core.raise(PORTS_CHANGED, id, what, "update what points to the old addresses".to_owned())?;
        self.update(id, |p| p.source.iter_mut().for_each(|source| source.publish.clear()))
    }

    /// The provider of a lease says that its machine has left. If the destination began and has failed since, the source never
    /// starts it again and has the only disk: its lease is closed, and the disk is rented again. Returns whether that is so.
    pub(super) fn recall(&self, id: B256) -> Result<bool, EngineError> {
        let all = self.core.store.successors(id)?.into_iter();
        let attempts = all.filter(|next| next.manifest.migrate_from == Some(id));
        let Some(next) = attempts.max_by_key(|next| next.bid.order.valid_until) else { return Ok(false) };
        let Some(lease) = self.core.store.find::<ChainLease>(next.id.as_slice())? else { return Ok(false) };
        if lease.started_at().is_none() || (next.ending.is_none() && lease.end.is_none()) {
            return Ok(false);
        }
        let closed_by_owner = next.ending == Some(Ending::Close) && next.failure.is_none();
        tracing::warn!(lease = %id, "the lease that the machine migrated to has ended: closing the lease that it left");
        self.update(id, |p| {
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
    use sublet_market::{Resources, Traits};

    use super::*;
    use crate::samples::{purchase, quote};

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

    #[test]
    fn a_destination_has_the_size_for_a_live_migration_and_the_ingress_for_published_ports() {
        let mut offer = quote().offer.order;
        let publish = vec![PortAction::Publish { port: 80, by_name: true }];
        let source = Source { publish, ..Source::default() };
        assert!(fits(&source, &offer));
        let sized = |unit| Source { exact_unit: Some(unit), ..source.clone() };
        assert!(fits(&sized(offer.unit), &offer));
        assert!(!fits(&sized(Resources { memory_mib: offer.unit.memory_mib / 2, ..offer.unit }), &offer));
        let live = Source { live_kind: Some("a".to_owned()), ..source.clone() };
        let on = |kind: &str| Offer { traits: Traits::new([kind]).unwrap(), ..offer.clone() };
        assert!(fits(&live, &on("live=a")) && !fits(&live, &on("live=b")) && fits(&source, &on("live=b")));
        let public = Source { needs_ingress: true, ..source };
        offer.traits = Traits::new(["ingress=tcp"]).unwrap();
        assert!(!fits(&public, &offer));
        offer.traits = Traits::new(["ingress=tcp", "ingress=http"]).unwrap();
        assert!(fits(&public, &offer));
    }
}
