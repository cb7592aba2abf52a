//! What keeps this node from selling what it offers.
//!
//! The node checks each offer as it would check an ask, with an order of its own. A declined ask only makes it check sooner, so
//! no peer can cause a report that is not true of the host.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use sublet_adapter::{AdapterError, backend::Backend};
use sublet_base::home::Home;
use sublet_core::{Core, EngineError};
use sublet_market::{
    Manifest, OfferTerms, Resources, Spec,
    amount::{format_about, format_at_least},
    storage,
};
use sublet_runtime::{Reconciler, Runner};
use sublet_store::{OfferTemplate, is_sublet};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{
    admission::lacks_gas, capacity::Capacity, commitments::Commitments, drain::is_draining, offers::Offers,
    set_aside::SetAside,
};

/// How often the offers are checked. A check of storage in a bucket is a billed request.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// How often while all buyers of an offer are declined, so that the report ends soon after its cause.
const RECHECK_EVERY: Duration = Duration::from_secs(10);
/// The shortest pause between two checks, however many asks are declined.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// How long the offers may fail to be renewed before that is reported.
const FAILING_FOR: Duration = Duration::from_secs(30);

/// Whom an obstacle turns away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// Every buyer.
    Node,
    /// Every buyer of the offer with this series.
    Offer(u64),
    /// Buyers of units that the offer with this series has only on paper.
    Units(u64),
}

/// A reason for which buyers are declined, or cannot ask.
#[derive(Debug, Clone)]
pub struct Obstacle {
    /// Whom it turns away.
    pub extent: Extent,
    /// What is the case.
    pub what: String,
    /// What the operator can do.
    pub remedy: String,
}

impl Obstacle {
    fn new(extent: Extent, what: impl Into<String>, remedy: &str) -> Self {
        Self { extent, what: what.into(), remedy: remedy.to_owned() }
    }
}

/// Checks the offers, and keeps what the last check has found.
pub struct Obstacles {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    home: Home,
    capacity: Arc<Capacity>,
    set_aside: Arc<SetAside>,
    offers: Arc<Offers>,
    found: Mutex<Vec<Obstacle>>,
    /// Since when the offers cannot be renewed, and the last error.
    failing: Mutex<Option<(Instant, String)>>,
}

impl Obstacles {
    pub(super) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        home: &Home,
        capacity: &Arc<Capacity>,
        set_aside: &Arc<SetAside>,
        offers: &Arc<Offers>,
    ) -> Self {
        Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            home: home.clone(),
            capacity: Arc::clone(capacity),
            set_aside: Arc::clone(set_aside),
            offers: Arc::clone(offers),
            found: Mutex::default(),
            failing: Mutex::default(),
        }
    }

    /// Notes the result of a pass over the offers.
    pub(super) fn note_announced(&self, error: Option<&EngineError>) {
        let mut failing = self.failing.lock();
        let since = failing.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        *failing = error.map(|error| (since, error.to_string()));
    }

    fn pause(&self) -> Duration {
        let is_urgent = self.found.lock().iter().any(|one| !matches!(one.extent, Extent::Units(_)));
        if is_urgent { RECHECK_EVERY } else { CHECK_EVERY }
    }

    /// What keeps this node from selling now.
    pub fn current(&self) -> Vec<Obstacle> {
        let mut all = self.found.lock().clone();
        let failing = self.failing.lock().clone();
        let failing = failing.filter(|(since, _)| since.elapsed() >= FAILING_FOR);
        let error = self.core.store.check_writable().err().map(|error| error.to_string());
        let error = error.or(failing.map(|(_, error)| format!("its offers cannot be renewed: {error}")));
        all.extend(error.map(|what| Obstacle::new(Extent::Node, what, "sublet doctor")));
        all
    }

    pub(super) async fn run(&self, stop: &CancellationToken) {
        Runner::on_demand(stop)
            .woken_by(self.offers.recheck().wake())
            .interruptible()
            .run("obstacles", self)
            .await;
    }

    async fn find_obstacles(&self) -> Result<Vec<Obstacle>, EngineError> {
        if is_draining(&self.core.store)? || self.core.chain.deployment().is_market_v1() {
            return Ok(Vec::new());
        }
        let templates = self.core.store.all_where(|template: &OfferTemplate| !template.cancelled)?;
        let capacity = self.adapter.capacity().await?;
        let owed = self.set_aside.owed().await?;
        let commitments = Commitments::read(&self.core.store)?;
        let free = self.capacity.left(capacity, &commitments);
        let mut all = Vec::new();
        // A backend sizes the offers that it generates, and a counterparty those that are resold.
        for template in templates.iter().filter(|one| !one.ware && !is_sublet(&one.terms.traits)) {
            let series = template.series;
            let terms = &template.terms;
            let unsold = terms.units.saturating_sub(commitments.units_held(series));
            let longest = terms.max_duration.saturating_add(terms.activate_within);
            let unreserved = self.set_aside.unreserved(free, &commitments, &owed, longest);
            let units = if terms.unit == storage::UNIT {
                unsold
            } else if let Some(obstacle) = lack_of_room(series, &terms.unit, [capacity, free, unreserved]) {
                all.push(obstacle);
                continue;
            } else {
                unsold.min(unreserved.units_of(&terms.unit))
            };
            let refusal = self.refusal_of_backend(series, terms, units).await;
            all.extend(refusal.or_else(|| lack_of_disk(series, terms, &capacity)));
        }
        if self.offers.recheck().doubts_funds() {
            let lacking = self.lack_of_funds(&templates, &commitments).await?;
            self.offers.recheck().set_doubts_funds(!lacking.is_empty());
            all.extend(lacking);
        }
        Ok(all)
    }

    async fn lack_of_funds(
        &self,
        templates: &[OfferTemplate],
        commitments: &Commitments,
    ) -> Result<Vec<Obstacle>, EngineError> {
        if lacks_gas(&self.core).await? {
            let remedy = format!("send some of the chain's currency to {}", self.core.account.key());
            return Ok(vec![Obstacle::new(
                Extent::Node,
                "its wallet lacks the gas for one more lease",
                &remedy,
            )]);
        }
        let means = Box::pin(self.core.means()).await?;
        let mut all = Vec::new();
        for template in templates {
            let bond = self.offers.offer_of(template, 1, self.core.now()).bond(1);
            if means.left() < bond && self.offers.units_left(template.series, commitments)? > 0 {
                let needed = format_at_least(bond);
                let left = format_about(means.left());
                let what = format!("the bond of one unit is {needed}, and {left} is free{}", means.beside());
                all.push(Obstacle::new(Extent::Offer(template.series), what, "sublet wallet deposit 10"));
            }
        }
        Ok(all)
    }

    /// Why the backend would refuse the smallest order of an offer, or else one for all `units` that are left of it.
    async fn refusal_of_backend(&self, series: u64, terms: &OfferTerms, units: u32) -> Option<Obstacle> {
        let key = std::fs::read_to_string(self.home.ssh_public_key()).ok().filter(|_| units > 0)?;
        let mut images: Vec<&str> =
            terms.traits.iter().filter_map(|one| one.strip_prefix("image=")).collect();
        if terms.unit == storage::UNIT {
            images = vec![storage::IMAGE];
        }
        let mut refusal = None;
        for image in images {
            let ssh_authorized_keys = vec![key.trim().to_owned()];
            let manifest = Manifest { image: image.to_owned(), ssh_authorized_keys, ..Manifest::default() };
            // An image may need several units, and a confidential one another manifest: neither is the host's fault.
            let mut smallest = 1;
            let mut verdict = self.try_order(terms, smallest, &manifest).await;
            while smallest < units && verdict.as_ref().is_err_and(AdapterError::is_order_fault) {
                smallest = smallest.saturating_mul(2).min(units);
                verdict = self.try_order(terms, smallest, &manifest).await;
            }
            match verdict {
                Ok(()) if smallest == units => return None,
                Ok(()) => {
                    let error = self.try_order(terms, units, &manifest).await.err();
                    let error = error.filter(|error| !error.is_order_fault())?;
                    return Some(Obstacle::new(Extent::Units(series), error.problem(), error.remedy()));
                }
                Err(error) if error.is_order_fault() => {}
                Err(error) => {
                    refusal = Some(Obstacle::new(Extent::Offer(series), error.problem(), error.remedy()))
                }
            }
        }
        refusal
    }

    async fn try_order(
        &self,
        terms: &OfferTerms,
        units: u32,
        manifest: &Manifest,
    ) -> Result<(), AdapterError> {
        let hash = manifest.hash().unwrap_or_default();
        let spec = Spec { unit: terms.unit, units, traits: terms.traits.clone(), manifest: hash };
        self.adapter.validate(&spec, manifest).await
    }
}

/// Why an offer has no units, unless machines have taken their room. The sizes are the whole capacity, what machines leave of it,
/// and what reservations leave of that.
fn lack_of_room(
    series: u64,
    unit: &Resources,
    [capacity, free, unreserved]: [Resources; 3],
) -> Option<Obstacle> {
    if !capacity.covers(unit) {
        let remedy = "free some disk space, raise the capacity in node.toml, or post a smaller offer";
        return Some(Obstacle::new(
            Extent::Offer(series),
            "one unit is larger than the whole capacity",
            remedy,
        ));
    }
    (free.covers(unit) && !unreserved.covers(unit)).then(|| {
        let remedy = "post it with a --max-duration that ends before them, or sublet reserve retire NUMBER";
        Obstacle::new(Extent::Units(series), "its room is set aside for reservations", remedy)
    })
}

/// Reports an offer whose units no longer fit the disk, which a backend sells less of when other files take its space.
fn lack_of_disk(series: u64, terms: &OfferTerms, capacity: &Resources) -> Option<Obstacle> {
    let fitting = capacity.disk_gib.checked_div(terms.unit.disk_gib)?;
    (fitting < terms.units && terms.unit != storage::UNIT).then(|| {
        let what = format!("the host has {} GiB of disk for leases, enough for {fitting}", capacity.disk_gib);
        Obstacle::new(Extent::Units(series), what, "free some space, or offer less")
    })
}

impl Reconciler for &Obstacles {
    type Error = EngineError;

    async fn pass(&mut self) -> Result<(), EngineError> {
        let found = self.find_obstacles().await.map(|found| *self.found.lock() = found);
        sleep(MIN_PAUSE).await;
        found
    }

    async fn trigger(&mut self) {
        sleep(self.pause()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_is_sold_out_has_no_obstacle_and_one_that_has_shrunk_has() {
        let size = |vcpus| Resources { vcpus, ..Resources::default() };
        let extent = |sizes: [u32; 3]| lack_of_room(7, &size(2), sizes.map(size)).map(|one| one.extent);
        assert_eq!([extent([4, 4, 2]), extent([4, 1, 1])], [None, None]);
        assert_eq!(extent([1, 1, 1]), Some(Extent::Offer(7)));
        assert_eq!(extent([4, 4, 1]), Some(Extent::Units(7)));
    }
}
