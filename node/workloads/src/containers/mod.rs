//! Workloads: a container or a Compose project on the one machine of a deployment. See docs/design/workloads.md.
//!
//! The deployment rents, pays and replaces the machine. This service sends the workload's bundle to whichever machine lacks it,
//! publishes its ports, and ends the deployment when a single container has exited.

pub(super) mod bundles;
mod error;
mod publish;
mod reconcile;
pub(super) mod report;
pub mod upload;

use std::{future::ready, sync::Arc};

use alloy_primitives::{B256, keccak256};
use parking_lot::Mutex;
use sublet_base::home::Home;
use sublet_buyer::Buyer;
use sublet_core::{
    Core, EngineError, PASS_INTERVAL,
    ledger::cost::{price_of_reject, promise_of},
    random,
};
use sublet_infra::{Extras, Template};
use sublet_market::{
    Traits,
    ports::{PortChange, PortSet},
    route::check_domain,
};
use sublet_network::addresses::Addresses;
use sublet_runtime::{Jobs, Runner};
use sublet_store::{Deployment, Workload, WorkloadDomain, WorkloadKind, WorkloadObservation, WorkloadPhase};
use tokio_util::sync::CancellationToken;

use self::{bundles::Bundles, error::WorkloadError};
use super::deployments::Deployments;

/// A workload to start or to update.
#[derive(Debug)]
pub struct NewWorkload {
    /// Its deployment.
    pub template: Template,
    /// The rest of that deployment's document.
    pub extras: Extras,
    /// What it consists of.
    pub kind: WorkloadKind,
    /// The name of its uploaded bundle.
    pub bundle: String,
    /// Ports to open on its machine, beside those of the document.
    pub ports: PortSet,
    /// Seconds from now after which it ends. Without them, an update keeps its end.
    pub seconds: Option<u32>,
    /// The machine's ports that get a public HTTP address.
    pub http_ports: Vec<u16>,
    /// Its owner's domains, each for one of those ports.
    pub domains: Vec<WorkloadDomain>,
    /// The node whose ingress serves them, in place of the provider's.
    pub via: Option<B256>,
    /// Whether an update may delete the machine's disk.
    pub replace_machine: bool,
}

/// Keeps workloads running.
pub struct Workloads {
    core: Arc<Core>,
    buyer: Arc<Buyer>,
    addresses: Arc<Addresses>,
    deployments: Arc<Deployments>,
    bundles: Bundles,
    jobs: Arc<Jobs>,
    /// Held while a workload's record, bundle and deployment are changed together.
    changing: Mutex<()>,
}

impl Workloads {
    /// Nothing happens before [`Workloads::run`].
    pub fn new(
        core: Arc<Core>,
        buyer: Arc<Buyer>,
        addresses: Arc<Addresses>,
        deployments: Arc<Deployments>,
        home: &Home,
        stop: CancellationToken,
    ) -> Arc<Self> {
        let bundles = Bundles::of(home);
        let jobs = Jobs::new(stop);
        Arc::new(Self { core, buyer, addresses, deployments, bundles, jobs, changing: Mutex::default() })
    }

    /// Reconciles until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let runner = Runner::every(PASS_INTERVAL, &stop).draining(&self.jobs);
        runner.run("the workloads", || ready(self.pass(&stop))).await;
    }

    fn pass(self: &Arc<Self>, stop: &CancellationToken) -> Result<(), EngineError> {
        self.end_unwanted_addresses()?;
        for workload in self.all()? {
            let service = Arc::clone(self);
            let stop = stop.clone();
            if !self.end_if_orphaned(&workload.name)? {
                self.jobs.start(keccak256(&workload.name), service.reconcile(workload, stop));
            }
        }
        Ok(())
    }

    /// Starts a workload, or updates a Compose project.
    ///
    /// # Errors
    /// The name is in use, the document does not fit, or the bundle is missing.
    pub fn apply(&self, new: NewWorkload) -> Result<Workload, EngineError> {
        let name = new.template.name.clone();
        self.end_if_orphaned(&name)?;
        // It takes seconds, for which a pass must not wait.
        self.bundles.sync(&new.bundle)?;
        let _changing = self.changing.lock();
        let before = self.core.store.get::<Workload>(name.as_bytes())?;
        self.check(&new, before.as_ref())?;
        let revision = B256::from(random::<32>()?);
        self.bundles.move_to(&new.bundle, &self.bundles.path(revision))?;
        let observed =
            before.as_ref().map_or_else(WorkloadObservation::default, |before| WorkloadObservation {
                phase: WorkloadPhase::Starting,
                log: Vec::new(),
                problem: None,
                ..before.observed.clone()
            });
        let NewWorkload { template, extras, kind, ports, seconds, http_ports, domains, via, .. } = new;
        let ends_at = seconds.map(|seconds| self.core.now().saturating_add(seconds.into()));
        let workload = Workload { name, kind, revision, ports, http_ports, domains, via, observed };
        // First, so that no crash leaves a machine without its workload.
        self.core.store.put(&workload)?;
        let applied = self.deployments.apply_until(template, extras, ends_at);
        match (&applied, before) {
            (Ok(_), _) => {}
            (Err(_), Some(before)) => self.core.store.put(&before)?,
            (Err(_), None) => self.core.store.remove::<Workload>(workload.name.as_bytes())?,
        }
        self.jobs.hurry(keccak256(&workload.name));
        self.delete_unused_bundles()?;
        applied.map(|_| workload)
    }

    fn check(&self, new: &NewWorkload, before: Option<&Workload>) -> Result<(), EngineError> {
        let name = new.template.name.clone();
        let groups = &new.template.groups;
        let group = groups.values().next().filter(|group| groups.len() == 1 && group.instances.max == 1);
        let machine = &group.ok_or(WorkloadError::NotOneMachine)?.machine;
        let change = PortChange { open: new.ports.clone(), ..PortChange::default() };
        let ports =
            change.apply(&PortSet::new(&machine.ports, &machine.udp_ports)).map_err(EngineError::input)?.tcp;
        if let Some(&port) = new.http_ports.iter().find(|port| !ports.contains(port)) {
            return Err(WorkloadError::PortClosed { port }.into());
        }
        for (at, domain) in new.domains.iter().enumerate() {
            check_domain(&domain.name).map_err(EngineError::input)?;
            let is_repeated =
                new.domains[..at].iter().any(|it| it.port == domain.port || it.name == domain.name);
            if is_repeated || !new.http_ports.contains(&domain.port) {
                return Err(WorkloadError::DomainWithoutPort { domain: domain.name.clone() }.into());
            }
        }
        let Some(deployment) = self.deployment(&name)? else { return Ok(()) };
        Err(match before {
            _ if deployment.ending => WorkloadError::Ending { name },
            None => WorkloadError::NameTaken { name, remedy: "deploy destroy" },
            Some(before) if [before.kind, new.kind] != [WorkloadKind::Compose; 2] => {
                WorkloadError::NameTaken { name, remedy: "container rm" }
            }
            Some(_) if new.replace_machine => return Ok(()),
            Some(_)
                if self.deployments.plan(new.template.clone(), new.extras.clone())?.lost_disks.is_empty() =>
            {
                return Ok(());
            }
            Some(_) => WorkloadError::LosesDisk { name },
        }
        .into())
    }

    /// What a budget holds back for a machine with these traits and this top rate, in base units: the price of a reject, and the
    /// deposit for validators.
    #[must_use]
    pub fn reserve(&self, traits: &Traits, rate: u64) -> u128 {
        let deposit = promise_of(traits).map_or(0, |promise| promise.pay(rate));
        price_of_reject(rate, self.core.chain.params()).saturating_add(deposit)
    }

    /// The workloads that have not ended, by name.
    pub fn all(&self) -> Result<Vec<Workload>, EngineError> {
        Ok(self.core.store.all()?)
    }

    /// The last workload of this name, even if it has ended.
    ///
    /// # Errors
    /// There never was one.
    pub fn one(&self, name: &str) -> Result<Workload, EngineError> {
        let found = self.core.store.find(name.as_bytes())?;
        Ok(found.ok_or_else(|| WorkloadError::Unknown { name: name.to_owned() })?)
    }

    /// When a workload ends by itself, in chain time.
    pub fn ends_at(&self, name: &str) -> Result<Option<u64>, EngineError> {
        Ok(self.deployment(name)?.and_then(|deployment| Some(deployment.limit?.ends_at)))
    }

    /// Ends a workload and its machine. One that has ended stays as it is.
    ///
    /// # Errors
    /// There never was one of this name.
    pub fn remove(&self, name: &str) -> Result<Workload, EngineError> {
        let _changing = self.changing.lock();
        if self.core.store.get::<Workload>(name.as_bytes())?.is_some() {
            self.end(name)?;
        }
        self.one(name)
    }

    /// Ends a workload whose deployment is gone or gets no further machine, and says whether it did.
    fn end_if_orphaned(&self, name: &str) -> Result<bool, EngineError> {
        let _changing = self.changing.lock();
        let Some(workload) = self.core.store.get::<Workload>(name.as_bytes())? else { return Ok(true) };
        let is_orphaned = workload.observed.phase == WorkloadPhase::Ended
            || self.deployment(name)?.is_none_or(|deployment| {
                deployment.ending || deployment.retired.values().any(|numbers| !numbers.is_empty())
            });
        if is_orphaned {
            self.end(name)?;
        }
        Ok(is_orphaned)
    }

    /// The caller holds `changing`.
    fn end(&self, name: &str) -> Result<(), EngineError> {
        if self.deployment(name)?.is_some_and(|deployment| !deployment.ending) {
            self.deployments.destroy(name)?;
        }
        self.core.store.update::<Workload>(name.as_bytes(), |Workload { observed, .. }| {
            observed.phase = WorkloadPhase::Ended;
            observed.addresses.clear();
        })?;
        self.core.store.archive::<Workload>(name.as_bytes())?;
        self.delete_unused_bundles()
    }

    fn delete_unused_bundles(&self) -> Result<(), EngineError> {
        self.bundles.retain(self.all()?.iter().map(|workload| workload.revision));
        Ok(())
    }

    fn deployment(&self, name: &str) -> Result<Option<Deployment>, EngineError> {
        Ok(self.core.store.get(name.as_bytes())?)
    }
}
