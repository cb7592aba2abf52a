//! Starts a migration by bidding for the machine's next lease.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use sublet_buyer::{
    BidCosts, NewBid,
    hooks::Managed,
    quoter::describe,
    rebid::like,
    require_terms,
    successor::{fits, unit_to_ask},
    units::whole,
};
use sublet_core::EngineError;
use sublet_market::{
    Explanation, TradeTerms, Traits,
    limits::{MAX_ACTIVATE_WITHIN_SECONDS, MIN_DURATION_SECONDS},
    traits::LIVE,
};
use sublet_store::{Purchase, Source};
use tokio::sync::MutexGuard;

use super::{Migrations, error::MigrationError, tracker::arrival::COMPLETE_WITHIN};

/// How long the book is watched for a destination: an offer that has just become free takes a moment to arrive.
const HEAR_OFFERS: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);

/// Where a machine is to go.
#[derive(Debug, Clone, Default)]
pub struct MigrationTerms {
    /// This provider, and no other.
    pub provider: Option<Address>,
    /// What the offer must have, in place of what the machine's bid wanted.
    pub traits: Option<Traits>,
    /// The minimum speed of one vCPU, in place of that of the machine's bid.
    pub min_speed: Option<u32>,
    /// The top rate, where it is not that of the machine's bid; base units a second.
    pub max_rate: Option<u64>,
    /// Whether the machine runs until it is there; without a word it does where that works.
    pub live: Option<bool>,
    /// Whether the owner waits for the answer: the migration is then refused where no offer fits, and does not wait for one.
    pub now: bool,
    /// Whether only providers are asked that can publish the ports that are published now.
    pub keeps_ports: bool,
}

impl Migrations {
    /// Bids for the rest of a running lease's time with another provider, to whom its machine moves.
    ///
    /// # Errors
    /// There is no such machine, it moves already, too little time is left, or the bid cannot be posted.
    pub async fn migrate(
        &self,
        id: B256,
        to: MigrationTerms,
    ) -> Result<(Purchase, Explanation), EngineError> {
        let (new, _turn) = self.successor(id, to).await?;
        self.buyer.bids.post_bid(NewBid { by_owner: true, ..new }).await
    }

    /// What has to be deposited before [`Migrations::migrate`] can post its bid.
    ///
    /// # Errors
    /// The migration would be refused for another reason.
    pub async fn check(&self, id: B256, to: MigrationTerms) -> Result<BidCosts, EngineError> {
        let (new, _) = self.successor(id, to).await?;
        let shrinks = shrinkage(&self.buyer.purchases.get(id)?, &new);
        let mut costs = self.buyer.bids.check_bid(&NewBid { by_owner: true, ..new }).await?;
        costs.warnings.extend(shrinks);
        Ok(costs)
    }

    /// The bid for the machine's next lease, and the lock that keeps a second migration from starting.
    pub(super) async fn successor(
        &self,
        id: B256,
        to: MigrationTerms,
    ) -> Result<(NewBid, MutexGuard<'_, ()>), EngineError> {
        self.tracker().until_arrived(id, if to.now { COMPLETE_WITHIN } else { Duration::ZERO }).await?;
        let turn = self.moving.lock().await;
        let (purchase, _) = self.buyer.purchases.running(id)?;
        require_terms(&purchase)?;
        if let Some(other) = self.tracker().goes_on_in(id)? {
            return Err(MigrationError::UnderWay { bid: other.id }.into());
        }
        if let Some(Managed { name: deployment, .. }) = self.buyer.purchases.manager().managed(id)? {
            return Err(MigrationError::Managed { deployment }.into());
        }
        if purchase.spec.traits.value(sublet_infra::confidential::TEE).is_some() {
            return Err(MigrationError::Confidential.into());
        }
        if purchase.stopped {
            return Err(MigrationError::Stopped { id }.into());
        }
        let lease = self.core.chain.lease(id).await?;
        let left = u64::from(lease.funded_until).saturating_sub(self.core.now());
        let left = u32::try_from(left).unwrap_or(u32::MAX);
        if left < MIN_DURATION_SECONDS {
            return Err(MigrationError::TooLittleTime { left, min: MIN_DURATION_SECONDS, id }.into());
        }
        if to.provider == Some(lease.provider) {
            return Err(MigrationError::SameProvider.into());
        }
        if purchase.policy.reservation.is_some() && to.max_rate.is_none() {
            return Err(sublet_core::error::LeaseError::NoRate.into());
        }
        let mut avoid = self.tracker().have_not_taken(id)?;
        avoid.push(lease.provider);
        let mut new = NewBid { migrate_from: Some(id), avoid, ..like(&purchase, left) };
        new.terms.provider = to.provider;
        new.terms.traits = to.traits.unwrap_or(new.terms.traits);
        new.policy.min_speed = to.min_speed.unwrap_or(new.policy.min_speed);
        new.terms.max_rate = to.max_rate.unwrap_or(new.terms.max_rate);
        // The disk takes its time.
        new.terms.max_activate_within = MAX_ACTIVATE_WITHIN_SECONDS;
        new.live_move = to.live;
        let sold_unit = purchase.sold_unit();
        let exact_unit = sold_unit.filter(|_| to.live == Some(true));
        new.terms.unit = unit_to_ask(new.terms.unit, exact_unit);
        let same_as = purchase.offer.map(|offer| offer.order).filter(|_| to.live == Some(true));
        let source = Source {
            exact_unit,
            live_kind: same_as.and_then(|offer| offer.traits.value(LIVE).map(str::to_owned)),
            needs_ingress: to.keeps_ports,
            ..self.tracker().source_of(id, &mut new).await?
        };
        if to.now {
            self.require_destination(&new, &source).await?;
        }
        // The machine may be larger than its bid has asked for, and keeps that size if any destination has it.
        let as_asked = new.terms.unit;
        new.terms.unit = unit_to_ask(as_asked, sold_unit);
        if new.terms.unit != as_asked && self.why_no_destination(&new, &source)?.is_some() {
            new.terms.unit = as_asked;
        }
        Ok((NewBid { source: Some(source), ..new }, turn))
    }

    /// Waits a moment for an offer that can take the machine.
    async fn require_destination(&self, new: &NewBid, source: &Source) -> Result<(), EngineError> {
        let deadline = tokio::time::Instant::now() + HEAR_OFFERS;
        while let Some(why) = self.why_no_destination(new, source)? {
            if tokio::time::Instant::now() >= deadline {
                return Err(MigrationError::NoDestination { why }.into());
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Why no offer in the book can take a machine, if none can.
    fn why_no_destination(&self, new: &NewBid, source: &Source) -> Result<Option<&'static str>, EngineError> {
        let offers = |terms: &TradeTerms, policy: &_| {
            let mut quotes = self.buyer.candidates.quotes_once_funded(terms, policy)?;
            quotes.retain(|quote| !new.avoid.contains(&quote.offer.order.provider));
            Ok::<_, EngineError>(quotes)
        };
        let quotes = offers(&new.terms, &new.policy)?;
        let none_fits = |source: &Source| !quotes.iter().any(|quote| fits(source, &quote.offer.order));
        Ok(if quotes.is_empty() {
            let dearer = TradeTerms { max_rate: u64::MAX, min_bond: Some(0), ..new.terms.clone() };
            let mut slower = new.policy.clone();
            slower.min_speed = 0;
            Some(if !offers(&new.terms, &slower)?.is_empty() {
                "no other provider that fits is fast enough: lower --min-speed"
            } else if !offers(&dearer, &new.policy)?.is_empty() {
                "no other provider that fits is within its price limit and locks its bond: raise --max-rate"
            } else if new.terms.provider.is_some() {
                "that provider has no free offer of its size, image and traits: see `sublet offer list`, or leave out --to"
            } else {
                "no other provider has a free offer of its size, image, traits and other criteria: see `sublet offer list`"
            })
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
}

/// The warning for a bid that can get a smaller machine than the one that migrates.
fn shrinkage(old: &Purchase, new: &NewBid) -> Option<String> {
    let has = unit_to_ask(new.terms.unit, old.sold_unit()).checked_mul(new.terms.units)?;
    let asked = whole(&new.terms);
    (!asked.covers(&has)).then(|| {
        format!(
            "it has {}, which no destination offers within the price limit: it may get as little as {}",
            describe(&has),
            describe(&asked)
        )
    })
}
