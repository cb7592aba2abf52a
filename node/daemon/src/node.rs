//! A running node: opens the home, connects to the chain and the peers, starts the engines and the API, and
//! stops all of it in order.

use std::{sync::Arc, time::Duration};

use sublet_adapter::{Owner, backend::Backend};
use sublet_base::home::Home;
use sublet_chain::{self as chain, Chain, Cursor, WatchConfig};
use sublet_engine::{
    Core, anchors,
    buyer::Buyer,
    counters::Counters,
    deployments::Deployments,
    dispatch, follower,
    orchestrator::{Orchestrator, OrchestratorSettings, WorkerWatch},
    provider::Provider,
    sla::{self, Validator},
    stall,
};
use sublet_keys::WalletSigner;
use sublet_market::Book;
use sublet_p2p::{self as p2p, Inbound, P2p, P2pConfig, SharedBook};
use sublet_store::{Store, StoreError};
use tokio::{sync::mpsc, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    alarms, backend,
    config::{Config, OrchestratorConfig},
    http::ApiState,
    identity, ingress, integrity,
    listeners::Listeners,
    metrics::Metrics,
    notify::{self, Channels},
    precautions,
    waiting::Dark,
};

pub use crate::connect::connect_chain;
pub use crate::error::NodeError;

/// How long the tasks of a stopping node may take to end.
const STOP_LIMIT: Duration = Duration::from_secs(20);
/// How long a command may have the store.
const READ_WITHIN: Duration = Duration::from_secs(2);
const READ_POLL: Duration = Duration::from_millis(50);

/// What a started node says of itself.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Started {
    /// The wallet's address.
    pub address: alloy_primitives::Address,
    /// Where peers reach this node, with the peer id.
    pub listen: Vec<String>,
    /// Where the local API answers.
    pub api: std::net::SocketAddr,
}

/// While no node runs, a command may read the store for a moment: that is no second node.
async fn open_store(home: &Home) -> Result<Store, StoreError> {
    for _ in 0..READ_WITHIN.as_millis() / READ_POLL.as_millis() {
        match Store::open(&home.store()) {
            Err(StoreError::Locked(_)) => tokio::time::sleep(READ_POLL).await,
            opened => return opened,
        }
    }
    Store::open(&home.store())
}

/// Runs the node of `home`, which signs with `wallet`, until `stop`. `started` is called once, when everything is up.
pub async fn run(
    home: &Home,
    config: Config,
    wallet: WalletSigner,
    stop: CancellationToken,
    started: impl FnOnce(&Started),
) -> Result<(), NodeError> {
    // A failing part cancels `inner`; the outside's `stop` cancels it too. Telling them apart gives the exit code.
    let inner = stop.child_token();
    precautions::take(home, &config)?;
    // Taken first and refused first: what fails leaves nothing running. The store before all: it is what a
    // second node on the same home is told by.
    let store = open_store(home).await?;
    let listeners = Listeners::bind(&config).await?;
    let ingress = ingress::open(config.provider.as_ref()).await?;
    let owner = identity::owner(home, &config)?;
    let _only_one = identity::claim(owner)?;
    home.check_ssh_pair()?;
    integrity::check_node_key(&store, owner.node)?;
    // Before the chain: what a node before this one has left running is looked after while the chain does not answer.
    let adapter = make_adapter(&config, owner, &store).await?;
    let workers = backend::open_for_workers(&config, owner)?;
    if let Some(workers) = &workers {
        workers.check().await?;
    }
    let metrics = Arc::new(Metrics::new()?);
    let dark = Dark { home, config: &config, wallet: &wallet, store: &store, adapter: adapter.as_ref() };
    let Some(chain) = dark.reach_chain(&listeners, &metrics, &stop).await? else {
        let _ = std::fs::remove_file(home.api_address());
        return Ok(());
    };
    let (core, inbound) = connect(home, &config, chain, wallet, store, metrics.counters(), &inner).await?;
    let engines = Engines::new(&core, home, &config, adapter, &inner);
    let mut tasks = engines.spawn(&core, home, &config, inbound, &inner)?;
    if let Some((section, workers)) = config.orchestrator.as_ref().zip(workers) {
        let settings = orchestrating(section, &config);
        let engine = Orchestrator::new(Arc::clone(&core), workers, settings, home.clone(), inner.clone());
        tasks.spawn(engine.run(inner.clone()));
    }
    if let Some((ingress, provider)) = ingress.zip(engines.provider.clone()) {
        tasks.spawn(ingress.serve(provider, inner.clone()));
    }
    let network = core.p2p.status().await?;
    let address = core.account.maker();
    let Engines { buyer, provider, deployments } = engines;
    let state = ApiState {
        core,
        buyer,
        deployments,
        provider,
        home: home.clone(),
        config: Arc::new(config.clone()),
        stop: stop.clone(),
    };
    if let Some(section) = &config.notify {
        let channels = Channels::open(section, home)?;
        tasks.spawn(notify::run(state.clone(), channels, inner.clone()));
    }
    let api = listeners.serve(state, &config, metrics, &mut tasks, &inner)?;
    started(&Started { address, listen: network.reached_at(), api });

    supervise(tasks, &inner).await;
    // The next command must see at once that no node is running.
    let _ = std::fs::remove_file(home.api_address());
    if stop.is_cancelled() { Ok(()) } else { Err(NodeError::Failed) }
}

/// Waits for `stop` or for the first task to end, then stops all of them.
async fn supervise(mut tasks: JoinSet<()>, stop: &CancellationToken) {
    tokio::select! {
        biased;
        () = stop.cancelled() => {}
        ended = tasks.join_next() => match ended {
            Some(Err(panic)) => tracing::error!(%panic, "a task of the node panicked"),
            _ => tracing::error!("a task of the node ended unexpectedly"),
        }
    }
    stop.cancel();
    let all_down = async { while tasks.join_next().await.is_some() {} };
    if tokio::time::timeout(STOP_LIMIT, all_down).await.is_err() {
        tracing::warn!("some tasks did not end in time");
    }
}

/// Store, chain and peers.
async fn connect(
    home: &Home,
    config: &Config,
    chain: Chain,
    wallet: WalletSigner,
    store: Store,
    counters: Arc<Counters>,
    stop: &CancellationToken,
) -> Result<(Arc<Core>, mpsc::Receiver<Inbound>), NodeError> {
    store.bind_market(chain.domain().separator())?;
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
    let peers = p2p_config(home, config, &chain, Arc::clone(&shared))?;
    let (p2p, inbound): (P2p, _) = p2p::spawn(peers, stop.clone()).await?;
    let core = Core::new(
        chain,
        p2p,
        store,
        shared,
        (wallet, config.wallet.maker),
        counters,
        config.identity.issuers(),
    );
    core.refresh_maker(core.account.maker()).await?;
    if !core.chain.signs_for(core.account.maker(), core.account.key()).await? {
        tracing::warn!(
            key = %core.account.key(),
            maker = %core.account.maker(),
            "the maker has not approved this node's key: run `sublet wallet operator approve` in the maker's home; until \
             then nothing is bought or sold"
        );
    }
    Ok((core, inbound))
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

/// The two sides of a trade.
struct Engines {
    buyer: Arc<Buyer>,
    provider: Option<Arc<Provider>>,
    deployments: Arc<Deployments>,
}

impl Engines {
    fn new(
        core: &Arc<Core>,
        home: &Home,
        config: &Config,
        adapter: Option<Arc<dyn Backend>>,
        stop: &CancellationToken,
    ) -> Self {
        let buyer = Buyer::new(Arc::clone(core), home.clone(), &config.buying(), stop.clone());
        let provider = config.provider.as_ref().zip(adapter).map(|(section, adapter)| {
            let (core, buyer) = (Arc::clone(core), Arc::clone(&buyer));
            Provider::new(core, buyer, &adapter, config.selling(section, home), stop.clone())
        });
        let (machines, numbers) = (Arc::clone(&buyer), alarms::alarms(config));
        let deployments = Deployments::new(Arc::clone(core), machines, home.clone(), numbers, stop.clone());
        Self { buyer, provider, deployments }
    }

    fn spawn(
        &self,
        core: &Arc<Core>,
        home: &Home,
        config: &Config,
        inbound: mpsc::Receiver<Inbound>,
        stop: &CancellationToken,
    ) -> Result<JoinSet<()>, NodeError> {
        let cursor: Option<Cursor> = core.store.meta(follower::CURSOR_KEY)?;
        let events = chain::watch(core.chain.clone(), cursor, watch_config(home, config), stop.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(follower::run(Arc::clone(core), events, stop.clone()));
        let (buyer, provider) = (Arc::clone(&self.buyer), self.provider.clone());
        tasks.spawn(dispatch::run(Arc::clone(core), buyer, provider, inbound, stop.clone()));
        tasks.spawn(Arc::clone(&self.buyer).run(stop.clone()));
        tasks.spawn(Arc::clone(&self.deployments).run(stop.clone()));
        tasks.spawn(stall::watch(Arc::clone(core), stop.clone()));
        if !config.usage.anchor_every.is_zero() {
            tasks.spawn(anchors::run(Arc::clone(core), config.usage.anchor_every, stop.clone()));
        }
        tasks.spawn(sla::run_claims(Arc::clone(core), stop.clone()));
        if let Some(section) = &config.validator {
            let (core, buyer) = (Arc::clone(core), Arc::clone(&self.buyer));
            if section.stay {
                let watch = WorkerWatch::new(Arc::clone(&core), Arc::clone(&buyer), stop.clone());
                tasks.spawn(watch.run(stop.clone()));
            }
            tasks.spawn(Validator::new(core, buyer, section.staking(), stop.clone()).run(stop.clone()));
        }
        if let Some(provider) = &self.provider {
            tasks.spawn(Arc::clone(provider).run(stop.clone()));
            if config.provider.as_ref().is_some_and(|section| section.answer_bids) {
                tasks.spawn(Arc::clone(provider).run_quotes(stop.clone()));
            }
            #[cfg(feature = "aws")]
            if let Some(instance) = config.provider.as_ref().and_then(|it| it.spot_host.as_ref()?.instance())
            {
                tasks.spawn(crate::spot_host::watch(instance, Arc::clone(provider), stop.clone()));
            }
        }
        Ok(tasks)
    }
}

async fn make_adapter(
    config: &Config,
    owner: Owner,
    store: &Store,
) -> Result<Option<Arc<dyn Backend>>, NodeError> {
    let Some(section) = &config.provider else { return Ok(None) };
    let adapter = backend::open(section, owner)?;
    let state_dir = section.hypervisor.as_ref().map(|hypervisor| hypervisor.state_dir.as_path());
    state_dir.map(|dir| integrity::check_machines(store, dir)).transpose()?;
    adapter.check().await?;
    state_dir.map(integrity::mark_machines).transpose()?;
    Ok(Some(adapter))
}

fn p2p_config(
    home: &Home,
    config: &Config,
    chain: &Chain,
    orders: Arc<SharedBook>,
) -> Result<P2pConfig, NodeError> {
    Ok(P2pConfig {
        listen: config.p2p.listen.clone(),
        external: config.p2p.announce.clone(),
        bootstrap: config.p2p.bootstrap.clone(),
        mdns: config.p2p.mdns,
        discover: config.p2p.discover,
        shards: config.p2p.followed(),
        max_connections: config.p2p.max_connections,
        trade_requests_per_second: config.p2p.trade_requests_per_second,
        sync_requests_per_second: config.p2p.sync_requests_per_second,
        sync_interval: config.p2p.sync_interval,
        peer_store: Some(home.peers()),
        stored_peers: config.p2p.stored_peers,
        routers: config.p2p.relay.settings(config.p2p.upnp),
        max_peers_per_address: config.p2p.max_peers_per_address,
        orders,
        ..P2pConfig::new(home.node_identity()?, chain.domain())
    })
}

fn watch_config(home: &Home, config: &Config) -> WatchConfig {
    WatchConfig {
        poll: config.chain.poll,
        confirmations: config.chain.confirmations,
        finality: config.chain.finality,
        idle_poll: config.idle_poll(),
        ws_url: config.chain.ws_url.clone(),
        created_at: home.created_at(),
        ..WatchConfig::default()
    }
}
