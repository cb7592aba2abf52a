//! The start of a node in a private market. Its chain comes from its peers, so it joins them before it has a chain.

mod late_orders;

use std::{future::pending, sync::Arc, time::Duration};

use axum::Router;
use sublet_api::private_market::names;
use sublet_base::{home::Home, wall};
use sublet_embedded::{Embedded, rpc};
use sublet_p2p::{self as p2p, Inbound, Orders, P2p};
use tokio::{net::TcpListener, sync::mpsc, task::JoinSet, time::timeout};
use tokio_util::sync::CancellationToken;

use self::late_orders::LateOrders;
use crate::{
    config::Config,
    error::NodeError,
    http::{listener, visitors::Visitors},
    metrics::Metrics,
};

/// How long a start waits for the host's blocks before the node says that it has no chain.
const CURRENT_WITHIN: Duration = Duration::from_secs(10);

/// The chain and the peers of a node that starts.
pub(crate) struct PrivateMarket {
    chain: Arc<Embedded>,
    p2p: P2p,
    inbound: mpsc::Receiver<Inbound>,
    orders: Arc<LateOrders>,
    tasks: JoinSet<()>,
}

impl PrivateMarket {
    /// Opens the chain, joins the members and serves JSON-RPC, until `stop`. `None` on any other market.
    pub(crate) async fn start(
        home: &Home,
        config: &Config,
        metrics: &Metrics,
        stop: &CancellationToken,
    ) -> Result<Option<Self>, NodeError> {
        let Some(socket) = config.chain.socket() else { return Ok(None) };
        let chain = Embedded::open(home)?;
        let orders = Arc::<LateOrders>::default();
        let mut peers = config.p2p.settings(home, chain.deployment().domain(), Arc::clone(&orders) as _)?;
        peers.members = Some(chain.roster().admitted(wall::unix_seconds()));
        peers.bootstrap.extend_from_slice(chain.bootstrap());
        let (p2p, inbound) = p2p::spawn(peers, stop.clone()).await?;
        let routes = rpc::routes(chain.rpc(&p2p));
        let mut tasks = JoinSet::new();
        tasks.spawn(serve_socket(socket, routes.clone(), stop.clone())?);
        if let Some(address) = config.chain.serve {
            let remedy = "choose another address in chain.serve";
            let refused = |source| NodeError::ServeChain { at: address.to_string(), source, remedy };
            let port = Arc::new(TcpListener::bind(address).await.map_err(refused)?);
            let visitors = Visitors::new(&[], metrics.requests_of("chain"));
            tasks.spawn(listener::serve(port, routes, visitors, stop.clone()));
        }
        tasks.spawn(Arc::clone(&chain).run(p2p.clone(), stop.clone()));
        tasks.spawn(adopt_names(Arc::clone(&chain), stop.clone()));
        Ok(Some(Self { chain, p2p, inbound, orders, tasks }))
    }

    /// Runs `reach_chain`, in a private market once the copy has caught up or has had its time. What peers send meanwhile is
    /// dropped.
    pub(crate) async fn during<T>(
        market: Option<&mut Self>,
        reach_chain: impl Future<Output = T>,
        stop: &CancellationToken,
    ) -> T {
        let Some(Self { chain, inbound, .. }) = market else { return reach_chain.await };
        let reach = async {
            let _ = stop.run_until_cancelled(timeout(CURRENT_WITHIN, chain.until_current())).await;
            reach_chain.await
        };
        let drop_inbound = async {
            while inbound.recv().await.is_some() {}
            pending().await
        };
        tokio::select! {
            reached = reach => reached,
            never = drop_inbound => never,
        }
    }

    pub(crate) fn chain(&self) -> Arc<Embedded> {
        Arc::clone(&self.chain)
    }

    /// One that ends before the node stops has failed.
    pub(crate) fn take_tasks(&mut self) -> JoinSet<()> {
        std::mem::take(&mut self.tasks)
    }

    /// Gives the peers the engines' book, and the engines the peers.
    pub(crate) async fn share(self, orders: Arc<dyn Orders>) -> (P2p, mpsc::Receiver<Inbound>) {
        self.orders.set(orders);
        if let Err(error) = self.p2p.sync_again().await {
            tracing::debug!(%error, "cannot compare the books now");
        }
        (self.p2p, self.inbound)
    }
}

async fn adopt_names(chain: Arc<Embedded>, stop: CancellationToken) {
    let mut tips = chain.replica().tips();
    let mut adopted = Arc::default();
    loop {
        let roster = chain.roster();
        if roster != adopted {
            names::adopt(roster.names(chain.charter().founder));
            adopted = roster;
        }
        if !matches!(stop.run_until_cancelled(tips.changed()).await, Some(Ok(()))) {
            return;
        }
    }
}

/// The home's mode keeps other users out.
#[cfg(unix)]
fn serve_socket(
    path: &std::path::Path,
    routes: Router,
    stop: CancellationToken,
) -> Result<impl Future<Output = ()> + use<>, NodeError> {
    // The store's lock says that no other node serves there.
    let _ = std::fs::remove_file(path);
    let remedy = "the path of a socket has at most 100 bytes, so move the home if its path is long";
    let refused = |source| NodeError::ServeChain { at: path.display().to_string(), source, remedy };
    let socket = tokio::net::UnixListener::bind(path).map_err(refused)?;
    Ok(async move { drop(stop.run_until_cancelled(axum::serve(socket, routes).into_future()).await) })
}

#[cfg(not(unix))]
fn serve_socket(
    path: &std::path::Path,
    _: Router,
    _: CancellationToken,
) -> Result<std::future::Pending<()>, NodeError> {
    let (source, remedy) = (std::io::ErrorKind::Unsupported.into(), "a member's node needs Linux or macOS");
    Err(NodeError::ServeChain { at: path.display().to_string(), source, remedy })
}
