//! Builds and starts a node's engines. It opens no socket, so the simulator starts its nodes here too.

use std::sync::Arc;

use sublet_adapter::backend::Backend;
use sublet_backup::Restic;
use sublet_base::home::Home;
use sublet_chain::{self as chain, Chain, WatchConfig};
use sublet_core::{Core, Ports, counters::Counters, follower, guest::SshClient, stall};
use sublet_engine::{Services, dispatch, interruptions};
use sublet_keys::WalletSigner;
use sublet_market::Book;
use sublet_network::routes::Domains;
use sublet_p2p::{Inbound, P2p, P2pConfig, P2pError, SharedBook};
use sublet_store::Store;
use sublet_trust::{
    applications::{Orchestrator, OrchestratorSettings, WorkerWatch},
    confidential::{ConfidentialSettings, Outside},
    credentials::{Credentials, HostCredentials},
    uptime::{self, Validator},
    usage::anchors,
};
use sublet_volumes::storage::StorageHost;
use sublet_workloads::{
    containers::Workloads,
    deployments::{Alarms, Deployments},
    functions::Functions,
    rented::Rented,
    sandboxes::Sandboxes,
};
use tokio::{sync::mpsc, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    confidential,
    config::{BridgeConfig, Config, OrchestratorConfig, OverflowConfig},
    error::NodeError,
    state::ApiState,
};

/// What the engines are built from.
pub struct Parts {
    /// Signs orders.
    pub wallet: WalletSigner,
    /// The connected chain.
    pub chain: Chain,
    /// The open store.
    pub store: Store,
    /// Runs machines, on a node that sells.
    pub backend: Option<Arc<dyn Backend>>,
    /// Runs the workers of an application, on a node that hosts one.
    pub workers: Option<Arc<dyn Backend>>,
    /// Logs in to machines.
    pub ssh: Arc<dyn SshClient>,
    /// Keeps the backups of volumes.
    pub restic: Arc<dyn Restic>,
    /// DNS and certificates, for an ingress that serves buyers' domains.
    pub domains: Option<Arc<dyn Domains>>,
    /// Images, certificates and artifacts, for confidential machines.
    pub outside: Arc<dyn Outside>,
    /// CloudWatch, for deployments that scale by an alarm.
    pub alarms: Option<Arc<dyn Alarms>>,
    /// The engines' metrics.
    pub counters: Arc<Counters>,
}

/// Joins the peers with `join` and starts the engines, which run until `stop`. A task that ends earlier has failed.
pub async fn start<F: Future<Output = Result<(P2p, mpsc::Receiver<Inbound>), P2pError>>>(
    home: &Home,
    config: &Config,
    Parts { wallet, chain, store, backend, workers, ssh, restic, domains, outside, alarms, counters }: Parts,
    join: impl FnOnce(P2pConfig) -> F,
    stop: &CancellationToken,
) -> Result<(ApiState, JoinSet<()>), NodeError> {
    let confidential = confidential::settings(config, chain.domain().chain_id, outside)?;
    store.bind_market(chain.domain().separator())?;
    Box::pin(crate::switch::at_start(&chain, &store, config.wallet.maker.unwrap_or(chain.address()))).await?;
    if let Err(notice) = chain.deployment().require_current() {
        tracing::warn!("{notice}");
    }
    let mut book = Book::new(chain.domain(), config.market.book_limits());
    // When the book is full, others give way first.
    book.set_own(config.wallet.maker.unwrap_or(chain.address()));
    let shared = Arc::new(SharedBook::new(book, {
        let chain = chain.clone();
        move || chain.now()
    }));
    let peers = config.p2p.settings(home, chain.domain(), Arc::clone(&shared) as _)?;
    let (p2p, inbound) = join(peers).await?;
    let core =
        Core::new(Ports { chain, p2p, store, ssh, restic }, shared, (wallet, config.wallet.maker), counters);
    core.refresh_maker(core.account.maker()).await?;
    core.account.voucher_terms().await?;
    if !core.chain.signs_for(core.account.maker(), core.account.key()).await? {
        tracing::warn!(
            key = %core.account.key(),
            maker = %core.account.maker(),
            "the maker has not approved this node's key: run `sublet wallet operator approve` in the maker's home; until \
             then nothing is bought or sold"
        );
    }
    let settings = config.provider.as_ref().map(|it| it.storage.clone().unwrap_or_default().settings(home));
    let storage = settings.transpose()?.map(|it| StorageHost::open(&core, home, it)).transpose()?;
    let backend = storage.as_ref().zip(backend).map(|(storage, machines)| storage.beside(machines));
    let state = assemble(core, home, config, backend, (domains, confidential), alarms, stop);
    state.buyer.note_restore()?;
    let mut tasks = spawn(&state, inbound)?;
    if let Some(storage) = storage {
        tasks.spawn(storage.run(stop.clone()));
    }
    if let Some((section, workers)) = config.orchestrator.as_ref().zip(workers) {
        let settings = orchestrating(section, config);
        let engine =
            Orchestrator::new(&state.services.applications, workers, settings, home.clone(), stop.clone());
        tasks.spawn(engine.run(stop.clone()));
        let credentials = HostCredentials(Arc::clone(&state.services.credentials));
        tasks.spawn(credentials.show_certificate(section.application, stop.clone()));
    }
    Ok((state, tasks))
}

fn assemble(
    core: Arc<Core>,
    home: &Home,
    config: &Config,
    backend: Option<Arc<dyn Backend>>,
    (domains, confidential): (Option<Arc<dyn Domains>>, ConfidentialSettings),
    alarms: Option<Arc<dyn Alarms>>,
    stop: &CancellationToken,
) -> ApiState {
    let section = config.provider.as_ref();
    let selling = backend.zip(section).map(|(backend, section)| {
        (
            backend,
            section.settings(&config.market, &config.price_feed, home),
            section.overflow.as_ref().and_then(OverflowConfig::settings),
        )
    });
    let routes = section.and_then(|section| section.ingress.as_ref()?.routes(domains));
    let bridge = config.bridge.clone().or_else(|| BridgeConfig::of_network_file(home));
    let gasless = config
        .gasless
        .settings(&config.chain, bridge.map(|it| it.settings(core.chain.deployment().chain_id)));
    let services = Services::new(
        &core,
        home,
        Arc::new(credentials(&core, config)),
        (&config.buyer.settings(&config.market), gasless, confidential),
        selling,
        routes,
        stop,
    );
    let (buyer, provider) = (Arc::clone(&services.buyer), services.provider.clone());
    let deployments = Deployments::new(Arc::clone(&buyer), Arc::clone(&services.nets), alarms, stop.clone());
    let workloads = Workloads::new(
        Arc::clone(&core),
        Arc::clone(&services.buyer),
        Arc::clone(&services.addresses),
        Arc::clone(&deployments),
        home,
        stop.clone(),
    );
    let functions = Functions::new(
        Arc::clone(&core),
        Arc::clone(&services.buyer),
        Arc::clone(&services.addresses),
        Arc::clone(&deployments),
        home,
    );
    let sandboxes = Sandboxes::new(Arc::clone(&buyer), Arc::clone(&deployments), home);
    let rented =
        Rented::new(buyer.clone(), services.volumes.clone(), deployments.clone(), services.jobs.clone());
    let (home, config, stop) = (home.clone(), Arc::new(config.clone()), stop.clone());
    ApiState {
        core,
        buyer,
        deployments,
        workloads,
        functions,
        sandboxes,
        rented,
        provider,
        services,
        embedded: None,
        home,
        config,
        stop,
        market_records: Arc::default(),
    }
}

fn credentials(core: &Arc<Core>, config: &Config) -> Credentials {
    let required = config.provider.as_ref().map(|section| section.require.clone()).unwrap_or_default();
    Credentials::new(Arc::clone(core), config.identity.issuers(), config.buyer.disclose.clone(), required)
}

fn spawn(state: &ApiState, inbound: mpsc::Receiver<Inbound>) -> Result<JoinSet<()>, NodeError> {
    let ApiState { core, buyer, deployments, workloads, functions, provider, .. } = state;
    let ApiState { services, home, config, stop, .. } = state;
    let cursor = core.store.cursor()?;
    let events = chain::watch(
        core.chain.clone(),
        cursor,
        watch_config(home, config, core.chain.deployment().chain_id),
        stop.clone(),
    );
    let mut tasks = JoinSet::new();
    tasks.spawn(follower::run(Arc::clone(core), events, stop.clone()));
    tasks.spawn(dispatch::run(Arc::clone(core), Arc::clone(services), inbound, stop.clone()));
    tasks.spawn(Arc::clone(buyer).run(stop.clone()));
    tasks.spawn(Arc::clone(&services.grants).run(stop.clone()));
    tasks.spawn(Arc::clone(&services.nets).run(Arc::clone(buyer), stop.clone()));
    tasks.spawn(Arc::clone(deployments).run(stop.clone()));
    tasks.spawn(Arc::clone(workloads).run(stop.clone()));
    tasks.spawn(Arc::clone(&state.rented).run(stop.clone()));
    tasks.spawn(Arc::clone(&services.addresses).run(stop.clone()));
    tasks.spawn(sublet_workloads::uploads::run(state.home.clone(), stop.clone()));
    tasks.spawn(Arc::clone(&services.volumes).run(stop.clone()));
    // These rent and end machines as their work goes.
    if !buyer.is_passive() {
        tasks.spawn(Arc::clone(functions).run(stop.clone()));
        tasks.spawn(state.sandboxes.clone().run(stop.clone()));
        tasks.spawn(Arc::clone(&services.jobs).run());
    }
    tasks.spawn(Arc::clone(&services.bridge).run(stop.clone()));
    tasks.spawn(Arc::clone(&services.sponsors).run(stop.clone()));
    tasks.spawn(Arc::clone(&services.reserved).run(Arc::clone(buyer), stop.clone()));
    tasks.spawn(interruptions::run(Arc::clone(services), stop.clone()));
    if let Some(routes) = &services.routes {
        tasks.spawn(Arc::clone(routes).run(stop.clone()));
    }
    let is_confidential = config.hypervisor().is_some_and(|it| it.confidential.is_on());
    if let Some(host) = services.confidential.host.as_ref().filter(|_| is_confidential) {
        tasks.spawn(Arc::clone(host).run(stop.clone()));
    }
    tasks.spawn(stall::watch(Arc::clone(core), stop.clone()));
    if !config.usage.anchor_every.is_zero() {
        tasks.spawn(anchors::run(Arc::clone(&services.anchors), config.usage.anchor_every, stop.clone()));
    }
    tasks.spawn(Arc::clone(services).run_usage(stop.clone()));
    tasks.spawn(uptime::run_claims(Arc::clone(&services.uptime), stop.clone()));
    if let Some(section) = &config.validator {
        let (uptime, buyer) = (Arc::clone(&services.uptime), Arc::clone(buyer));
        if section.stay {
            let watch = WorkerWatch::new(&services.applications, Arc::clone(&buyer), stop.clone());
            tasks.spawn(watch.run(stop.clone()));
        }
        tasks.spawn(Validator::new(uptime, buyer, section.staking(), stop.clone()).run(stop.clone()));
    }
    if let Some(provider) = provider {
        tasks.spawn(Arc::clone(provider).run(stop.clone()));
        if config.provider.as_ref().is_some_and(|section| section.answer_bids) {
            tasks.spawn(Arc::clone(provider).run_quotes(stop.clone()));
        }
    }
    Ok(tasks)
}

fn orchestrating(section: &OrchestratorConfig, config: &Config) -> OrchestratorSettings {
    // A hypervisor holds the capacity by itself.
    let is_elsewhere = config.provider.as_ref().is_some_and(|section| section.hypervisor.is_none());
    OrchestratorSettings {
        application: section.application,
        ipfs_gateway: section.ipfs_gateway.clone(),
        traits: section.traits.clone(),
        capacity: is_elsewhere.then_some(section.capacity),
    }
}

fn watch_config(home: &Home, config: &Config, chain_id: u64) -> WatchConfig {
    WatchConfig {
        poll: config.chain.poll,
        confirmations: config.chain.confirmations,
        confirmation_time: config.chain.confirmation_time_on(chain_id),
        finality: config.chain.finality,
        idle_poll: config.idle_poll(),
        ws_url: config.chain.ws_url.clone(),
        created_at: home.created_at(),
        ..WatchConfig::default()
    }
}
