//! Connects what a node does on its own: [`Services`] hooks the services into the buyer and the provider, and [`dispatch`] routes
//! peers' messages to them.
//!
//! ```text
//!  peers ──▶ dispatch ──▶ admit ──▶ the order book                                     ┌──▶ chain: settle, activate, claim, …
//!               │ asks, quotes, access                                                 │
//!               ▼                                                                      │
//!           provider, buyer ◀── passes: store + lease + machine ──▶ decide ──▶ a step ─┼──▶ adapter: provision, stop, remove
//!               ▲                                                                      │
//!               │ wake                                                                 └──▶ peers: offers, bids, accepts
//!  chain ──▶ follower ──▶ the store (leases, events)
//! ```
//!
//! Each pass compares what the store, the chain and the adapter say, asks a pure function (`decide`) for the next step of each
//! trade, and starts it as a job of its own. Events only wake a pass early: a pass that runs on time alone comes to the same end, and
//! so does one after a crash between any two steps.

pub mod dispatch;
pub mod interruptions;

use std::sync::Arc;

use sublet_adapter::backend::Backend;
use sublet_base::home::Home;
use sublet_buyer::{Buyer, BuyerSettings, hooks::BuyerHook};
use sublet_core::Core;
use sublet_mobility::{
    migration::{Migrations, host::Host, tenant::Tenant},
    resale::{Resale, ResaleSettings},
};
use sublet_network::{
    addresses::{Addresses, ReplicaHook},
    nets::Nets,
    routes::{RouteSettings, Routes},
};
use sublet_payments::{
    bridge::Bridge,
    gasless::{Gasless, GaslessSettings},
    reserved::Reserved,
    sponsors::Sponsors,
};
use sublet_provider::{Hooks, Provider, ProviderSettings, hooks::ProviderHook};
use sublet_trust::{
    access::Grants,
    applications::{Applications, Workers},
    confidential::{Confidential, ConfidentialSettings},
    credentials::Credentials,
    uptime::UptimeService,
    usage::{anchors::Anchors, receipts::Receipts, recorder::Recorder},
};
use sublet_volumes::volumes::{Volumes, hooks::VolumeHook};
use sublet_workloads::{
    allowances::Allowances,
    deployments::manager::DeployedMachines,
    functions::hooks::FunctionHook,
    jobs::{BatchJobs, hooks::JobHook},
    rented::hooks::RentedHook,
};
use tokio_util::sync::CancellationToken;

use crate::interruptions::hooks::InterruptionHook;

/// A node's buyer and provider, and the services that are hooked into them.
pub struct Services {
    /// Rents machines.
    pub buyer: Arc<Buyer>,
    /// Sells machines, on a node with a backend.
    pub provider: Option<Arc<Provider>>,
    /// Roles on leases.
    pub grants: Arc<Grants>,
    /// Private networks.
    pub nets: Arc<Nets>,
    /// Public addresses of rented machines.
    pub addresses: Arc<Addresses>,
    /// What the HTTP ingress serves, on a provider that has one.
    pub routes: Option<Arc<Routes>>,
    /// Applications on chain.
    pub applications: Arc<Applications>,
    /// Confidential machines.
    pub confidential: Confidential,
    /// Verifiable credentials.
    pub credentials: Arc<Credentials>,
    /// The budgets of API tokens.
    pub allowances: Allowances,
    /// Deposits and withdrawals through relayers.
    pub gasless: Arc<Gasless>,
    /// Deposits from other chains, and withdrawals to them.
    pub bridge: Arc<Bridge>,
    /// Vouchers.
    pub sponsors: Arc<Sponsors>,
    /// Reserved capacity.
    pub reserved: Arc<Reserved>,
    /// Batch jobs.
    pub jobs: Arc<BatchJobs>,
    /// Migrations.
    pub migrations: Migrations,
    /// Uptime promises.
    pub uptime: Arc<UptimeService>,
    /// Volumes and their backups.
    pub volumes: Arc<Volumes>,
    /// Anchors of usage records.
    pub anchors: Arc<Anchors>,
    pub(crate) receipts: Receipts,
    recorder: Arc<Recorder>,
}

/// The uptime service, and the workers of applications, which hear what it hears.
fn uptime_and_workers(core: &Arc<Core>) -> (Arc<UptimeService>, Arc<Workers>) {
    let workers = Arc::<Workers>::default();
    let listener = Arc::clone(&workers);
    (Arc::new(UptimeService::new(Arc::clone(core), move |heard| listener.hear(heard))), workers)
}

impl Services {
    /// Connects the parts, and starts none of them.
    pub fn new(
        core: &Arc<Core>,
        home: &Home,
        credentials: Arc<Credentials>,
        (buying, gasless, confidential): (&BuyerSettings, GaslessSettings, ConfidentialSettings),
        selling: Option<(Arc<dyn Backend>, ProviderSettings, Option<ResaleSettings>)>,
        ingress: Option<RouteSettings>,
        stop: &CancellationToken,
    ) -> Arc<Self> {
        let (uptime, workers) = uptime_and_workers(core);
        let recorder = Arc::new(Recorder::new(Arc::clone(core)));
        let bridge = gasless.bridge.clone();
        let gasless = Gasless::new(core, gasless);
        let sponsors = Arc::new(Sponsors::new(Arc::clone(core), buying.floor));
        let reserved = Reserved::new(core, buying.floor);
        let backend = selling.as_ref().map(|(backend, ..)| Arc::clone(backend));
        let confidential = Confidential::new(core, home, confidential, backend);
        let applications = Applications::new(&uptime, workers, &confidential);
        let nets = Arc::new(Nets::new(Arc::clone(core)));
        let hooks: Vec<Arc<dyn BuyerHook>> = vec![
            confidential.tenant.clone(),
            // It must see the attested host key.
            Arc::new(RentedHook::new(Arc::clone(core), home)),
            uptime.clone(),
            credentials.clone(),
            Arc::new(VolumeHook(Arc::clone(core))),
            Arc::new(JobHook(core.store.clone())),
            Arc::new(FunctionHook(core.store.clone())),
            Arc::new(ReplicaHook(core.store.clone())),
            Arc::new(InterruptionHook(Arc::clone(core))),
            gasless.clone(),
            sponsors.clone(),
            reserved.hook(),
            nets.clone(),
        ];
        let manager = Box::new(DeployedMachines(core.store.clone()));
        let shared = Arc::clone(core);
        let buyer = Buyer::new(shared, home.clone(), buying, hooks, manager, Box::new(Tenant), stop.clone());
        let host = Host::default();
        let provider = selling.map(|(backend, settings, resale)| {
            // Credentials come first: they may refuse an offer for which the uptime service would send a transaction.
            let mut hooks: Vec<Arc<dyn ProviderHook>> =
                vec![credentials.clone(), uptime.clone(), applications.clone(), recorder.clone()];
            hooks.extend(confidential.host.clone().map(|host| host as Arc<dyn ProviderHook>));
            let resale = Resale::new(core, Arc::clone(&buyer), &backend, resale);
            let hooks = Hooks { hooks, transfers: Box::new(host.clone()), reseller: resale.clone() };
            Provider::new(Arc::clone(core), home.clone(), resale, settings, hooks, stop.clone())
        });
        Arc::new(Self {
            addresses: Arc::new(Addresses::new(Arc::clone(core), Arc::clone(&buyer), stop.clone())),
            grants: Arc::new(Grants::new(Arc::clone(core), Arc::clone(&buyer))),
            allowances: Allowances::new(Arc::clone(&buyer), Arc::clone(&nets)),
            jobs: BatchJobs::new(Arc::clone(&buyer), stop.clone()),
            volumes: Volumes::new(Arc::clone(core), Arc::clone(&buyer), stop.clone()),
            routes: provider.clone().zip(ingress).map(|(it, settings)| Routes::new(core, it, settings)),
            bridge: Arc::new(Bridge::new(Arc::clone(core), Arc::clone(&gasless), bridge)),
            anchors: Arc::new(Anchors::new(Arc::clone(core))),
            receipts: Receipts::new(Arc::clone(core), Arc::clone(&buyer)),
            migrations: Migrations::new(Arc::clone(core), Arc::clone(&buyer), host),
            reserved: Arc::new(reserved.selling(core, provider.clone())),
            buyer,
            provider,
            nets,
            applications,
            confidential,
            credentials,
            gasless,
            sponsors,
            uptime,
            recorder,
        })
    }

    /// Keeps usage records until `stop`.
    pub async fn run_usage(self: Arc<Self>, stop: CancellationToken) {
        self.receipts.forget_old_usage();
        match &self.provider {
            Some(provider) => self.recorder.run(&*provider.machines, &stop).await,
            None => stop.cancelled().await,
        }
    }
}
