//! Public HTTP addresses of this node's machines. Each is a route at some peer's ingress, and follows its machine from lease to
//! lease. See docs/design/networking.md, "Ingress".

mod error;
mod reconcile;

use std::{future::ready, sync::Arc};

use alloy_primitives::{B256, keccak256};
use sublet_adapter::support::LeaseLocks;
use sublet_buyer::{Buyer, check_open};
use sublet_core::{Core, EngineError, PASS_INTERVAL};
use sublet_market::route::{DOMAINS, GATEWAY, ROUTES, Route};
use sublet_runtime::{Jobs, Runner};
use sublet_store::{PublicAddress, Purchase};
use tokio_util::sync::CancellationToken;

use self::error::AddressError;

/// Keeps addresses served.
pub struct Addresses {
    core: Arc<Core>,
    buyer: Arc<Buyer>,
    jobs: Arc<Jobs>,
    /// One request to an ingress at a time for each address, so that they arrive in order.
    turns: LeaseLocks,
}

impl Addresses {
    /// Nothing happens before [`Addresses::run`].
    pub fn new(core: Arc<Core>, buyer: Arc<Buyer>, stop: CancellationToken) -> Self {
        Self { core, buyer, jobs: Jobs::new(stop), turns: LeaseLocks::default() }
    }

    /// Reconciles until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let runner = Runner::every(PASS_INTERVAL, &stop).draining(&self.jobs);
        runner.run("the addresses", || ready(self.pass(&stop))).await;
    }

    fn pass(self: &Arc<Self>, stop: &CancellationToken) -> Result<(), EngineError> {
        for address in self.all()? {
            let label = address.route.label;
            let lease = address.route.lease;
            match self.current_lease(lease)? {
                _ if address.ending => {}
                Some(current) if current != lease => self.change(&label, |it| it.route.lease = current)?,
                None if address.workload.is_none() => self.change(&label, |it| it.ending = true)?,
                _ => {}
            }
            self.jobs.start(keccak256(&label), Arc::clone(self).reconcile(label, stop.clone()));
        }
        Ok(())
    }

    /// Changes an address, and has its ingress notified without a pause.
    fn change(&self, label: &str, change: impl FnOnce(&mut PublicAddress)) -> Result<(), EngineError> {
        self.core.store.update(label.as_bytes(), change)?;
        self.jobs.hurry(keccak256(label));
        Ok(())
    }

    /// The lease in which a lease's machine, or its replacement, runs or may yet run.
    fn current_lease(&self, lease: B256) -> Result<Option<B256>, EngineError> {
        let is_open = |id: B256| self.core.store.get::<Purchase>(id.as_slice()).map(|found| found.is_some());
        let mut may_run = is_open(lease)?;
        let mut successors = self.core.store.successors(lease)?;
        while let Some(next) = successors.pop() {
            if next.reached && next.ending.is_none() && self.buyer.purchases.running(next.id).is_ok() {
                return Ok(Some(next.id));
            }
            may_run |= is_open(next.id)?;
            successors.extend(self.core.store.successors(next.id)?);
        }
        Ok(may_run.then_some(lease))
    }

    /// All addresses, by name.
    pub fn all(&self) -> Result<Vec<PublicAddress>, EngineError> {
        Ok(self.core.store.all()?)
    }

    fn find(&self, label: &str) -> Result<Option<PublicAddress>, EngineError> {
        Ok(self.core.store.get(label.as_bytes())?)
    }

    /// Checks an address's form, and that no other has its name, domain or port.
    pub fn check(&self, new: &PublicAddress) -> Result<(), EngineError> {
        new.route.check().map_err(EngineError::input)?;
        Ok(self
            .all()?
            .iter()
            .filter(|other| !other.ending)
            .try_for_each(|other| check_against(new, other))?)
    }

    /// Adds or changes an address, and returns it once an ingress has been asked. One that the ingress refuses stays as it was.
    ///
    /// # Errors
    /// The machine does not run, the port is closed, the name or domain is in use, or the ingress refuses.
    pub async fn set(
        &self,
        route: Route,
        via: Option<B256>,
        workload: Option<String>,
    ) -> Result<PublicAddress, EngineError> {
        let is_function = route.is_function() && workload.is_some();
        if !is_function {
            check_open(&self.buyer.purchases.started(route.lease).await?.0, route.port)?;
        }
        let label = route.label.clone();
        let _turn = self.turns.lock(keccak256(&label)).await;
        let before = self.find(&label)?;
        let mut new =
            PublicAddress { route, via, workload, ending: false, ..before.clone().unwrap_or_default() };
        if via.is_none() && before.as_ref().is_some_and(|before| before.via.is_some()) {
            // Or it would stay at the gateway that its owner no longer names.
            new.served = None;
        }
        self.check(&new)?;
        self.core.store.put(&new)?;
        match self.register(&new).await {
            // A workload would only ask again.
            Err(error) if !error.is_passing() && (new.workload.is_none() || is_function) => {
                let before = before.unwrap_or(PublicAddress { ending: true, ..new });
                self.change(&label, |it| {
                    *it = PublicAddress { asked: std::mem::take(&mut it.asked), ..before }
                })?;
                Err(error)
            }
            _ => {
                self.jobs.hurry(keccak256(&label));
                Ok(self.find(&label)?.ok_or(AddressError::Unknown { name: label })?)
            }
        }
    }

    /// Removes an address. It stays listed as ending for as long as its ingress cannot be notified.
    ///
    /// # Errors
    /// There is none of this name, it belongs to a workload, or its ingress cannot be notified now.
    pub async fn remove(&self, label: &str) -> Result<(), EngineError> {
        let _turn = self.turns.lock(keccak256(label)).await;
        let address = self.find(label)?.ok_or_else(|| AddressError::Unknown { name: label.to_owned() })?;
        if let Some(workload) = address.workload.clone() {
            return Err(AddressError::OfWorkload { name: label.to_owned(), workload }.into());
        }
        self.change(label, |it| it.ending = true)?;
        self.withdraw(&address).await
    }

    /// Has the addresses of a lease checked without a pause.
    pub fn refresh(&self, lease: B256) -> Result<(), EngineError> {
        for address in self.all()?.iter().filter(|address| address.route.lease == lease) {
            self.jobs.hurry(keccak256(&address.route.label));
        }
        Ok(())
    }

    /// The addresses of a workload.
    pub fn of_workload(&self, name: &str) -> Result<Vec<PublicAddress>, EngineError> {
        let mut all = self.all()?;
        all.retain(|address| !address.ending && address.workload.as_deref() == Some(name));
        Ok(all)
    }

    /// Removes an address in the background.
    pub fn end(&self, address: &PublicAddress) -> Result<(), EngineError> {
        self.change(&address.route.label, |it| it.ending = true)
    }
}

/// Whether a lease's provider takes routes, as far as its offer is known.
pub fn takes_routes(purchase: &Purchase) -> bool {
    purchase
        .offer
        .as_ref()
        .is_none_or(|offer| [ROUTES, DOMAINS, GATEWAY].iter().any(|it| offer.order.traits.contains(it)))
}

/// A name, a domain and a machine's port each belong to one address.
fn check_against(new: &PublicAddress, other: &PublicAddress) -> Result<(), AddressError> {
    let ours = &new.route;
    let its = &other.route;
    let name = other.route.label.clone();
    let what = match &other.workload {
        Some(workload) if ours.label == its.label && new.workload != other.workload => {
            return Err(AddressError::OfWorkload { name, workload: workload.clone() });
        }
        Some(_) if ours.label == its.label => return Ok(()),
        None if ours.label == its.label && (ours.lease, ours.port) == (its.lease, its.port) => return Ok(()),
        _ if ours.label == its.label => "the name".to_owned(),
        _ if !ours.is_function() && (ours.lease, ours.port) == (its.lease, its.port) => {
            format!("port {}", ours.port)
        }
        _ if ours.domain.is_some() && ours.domain == its.domain => "the domain".to_owned(),
        _ => return Ok(()),
    };
    Err(AddressError::Taken { what, name })
}
