//! A running node: opens the home, connects to the chain and the peers, starts the engines and the API, and
//! stops all of it in order.

use std::{sync::Arc, time::Duration};

use sublet_adapter::{Owner, backend::Backend};
use sublet_aws_settings::Sdk;
use sublet_backup::SystemRestic;
use sublet_base::{home::Home, os};
use sublet_core::guest::Russh;
use sublet_keys::WalletSigner;
use sublet_p2p as p2p;
use sublet_store::{Store, StoreError};
use tokio::{sync::mpsc, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    alarms::CloudWatch,
    backend,
    config::Config,
    engines::{self, Parts},
    identity, ingress, integrity,
    listeners::Listeners,
    metrics::Metrics,
    notify::{self, Channels},
    precautions,
    private_market::PrivateMarket,
    spot_host,
    state::ApiState,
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

/// Runs the node of `home`, which signs with `wallet` and calls AWS through `sdk`, until `stop`. `started` is called
/// once, when everything is up.
pub async fn run(
    home: &Home,
    config: Config,
    wallet: WalletSigner,
    sdk: &'static dyn Sdk,
    stop: CancellationToken,
    started: impl FnOnce(&Started),
) -> Result<(), NodeError> {
    // A failing part cancels `inner`; the outside's `stop` cancels it too. Telling them apart gives the exit code.
    let inner = stop.child_token();
    precautions::take(home, &config)?;
    let spot_host = config.provider.as_ref().and_then(|section| section.spot_host.as_ref());
    let notices = spot_host.map(|host| host.notices(sdk)).transpose()?;
    // Taken first and refused first: what fails leaves nothing running. The store before all: it is what a
    // second node on the same home is told by.
    let store = open_store(home).await?;
    let listeners = Listeners::bind(&config, home).await?;
    let ingress = ingress::open(config.provider.as_ref(), home).await?;
    let (owner, _only_one) = take_identity(home, &config, &store)?;
    // Before the chain: what a node before this one has left running is looked after while the chain does not answer.
    let adapter = make_adapter(&config, owner, &store, sdk).await?;
    let workers = make_workers(&config, owner, sdk).await?;
    let metrics = Arc::new(Metrics::new()?);
    let dark = Dark { home, config: &config, wallet: &wallet, store: &store, adapter: adapter.as_ref() };
    let mut private = Box::pin(PrivateMarket::start(home, &config, &metrics, &inner)).await?;
    let reached = Box::pin(dark.reach_chain(&listeners, &metrics, &stop));
    let Some(chain) = PrivateMarket::during(private.as_mut(), reached, &stop).await? else {
        let _ = std::fs::remove_file(home.api_address());
        return Ok(());
    };
    let embedded = private.as_ref().map(PrivateMarket::chain);
    let own_tasks = private.as_mut().map(PrivateMarket::take_tasks);
    let parts = Parts {
        wallet,
        chain,
        store,
        backend: adapter,
        workers,
        ssh: Arc::new(Russh::new(home.clone())),
        restic: Arc::new(SystemRestic::new(home.volume_cache())),
        domains: ingress.as_ref().and_then(ingress::HttpIngress::domains),
        outside: crate::confidential::outside(&config),
        alarms: Some(Arc::new(CloudWatch { config: config.cloudwatch.clone().unwrap_or_default(), sdk })),
        counters: metrics.counters(),
    };
    let join = |peers| join_network(home, peers, private, inner.clone());
    let (state, mut tasks) = engines::start(home, &config, parts, join, &inner).await?;
    // A stop through the API is no failure.
    let state = ApiState { stop: stop.clone(), embedded, ..state };
    if let Some(own_tasks) = own_tasks {
        tasks.spawn(supervise(own_tasks, inner.clone()));
    }
    let core = &state.core;
    if let Some((ingress, routes)) = ingress.zip(state.services.routes.clone()) {
        tasks.spawn(ingress.serve(routes, inner.clone()));
    }
    if let Some((notices, provider)) = notices.zip(state.provider.clone()) {
        tasks.spawn(spot_host::watch(notices, provider, inner.clone()));
    }
    let network = core.p2p.status().await?;
    let address = core.account.maker();
    if let Some(section) = &config.notify {
        let channels = Channels::open(section, home)?;
        tasks.spawn(notify::run(state.clone(), channels, inner.clone()));
    }
    let api = listeners.serve(state, &metrics, &mut tasks, &inner)?;
    started(&Started { address, listen: network.reached_at(), api });

    supervise(tasks, inner).await;
    // The next command must see at once that no node is running.
    let _ = std::fs::remove_file(home.api_address());
    if stop.is_cancelled() { Ok(()) } else { Err(NodeError::Failed) }
}

/// Who the node is, and what keeps a second process from being the same.
fn take_identity(home: &Home, config: &Config, store: &Store) -> Result<(Owner, os::Claim), NodeError> {
    if config.chain.is_embedded() {
        // Before the deployment file, which joining brings.
        sublet_embedded::Files::of(home).roster()?;
    }
    let owner = identity::owner(home, config)?;
    let only_one = identity::claim(owner)?;
    home.check_ssh_pair()?;
    integrity::check_node_key(store, owner.node)?;
    Ok((owner, only_one))
}

/// Contexts are admitted at once: while the engines start, their clients would otherwise be told that their keys are unknown.
async fn join_network(
    home: &Home,
    peers: p2p::P2pConfig,
    private: Option<PrivateMarket>,
    stop: CancellationToken,
) -> Result<(p2p::P2p, mpsc::Receiver<p2p::Inbound>), p2p::P2pError> {
    let (network, inbound) = match private {
        Some(private) => private.share(peers.orders).await,
        None => p2p::spawn(peers, stop).await?,
    };
    crate::http::admit_contexts(home, &network);
    Ok((network, inbound))
}

/// Waits for `stop` or for the first task to end, then stops all of them.
async fn supervise(mut tasks: JoinSet<()>, stop: CancellationToken) {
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

async fn make_adapter(
    config: &Config,
    owner: Owner,
    store: &Store,
    sdk: &dyn Sdk,
) -> Result<Option<Arc<dyn Backend>>, NodeError> {
    let Some(section) = &config.provider else { return Ok(None) };
    let adapter = backend::open(section, owner, sdk)?;
    let state_dir = section.hypervisor.as_ref().map(|hypervisor| hypervisor.state_dir.as_path());
    state_dir.map(|dir| integrity::check_machines(store, dir)).transpose()?;
    adapter.check().await?;
    state_dir.map(integrity::mark_machines).transpose()?;
    Ok(Some(adapter))
}

async fn make_workers(
    config: &Config,
    owner: Owner,
    sdk: &dyn Sdk,
) -> Result<Option<Arc<dyn Backend>>, NodeError> {
    let Some(workers) = backend::open_for_workers(config, owner, sdk)? else { return Ok(None) };
    workers.check().await?;
    Ok(Some(workers))
}
