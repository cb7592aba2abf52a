//! Ingress: ports of machines that everybody reaches, for buyers who want that.
//!
//! A published port of a machine has a TCP port of this host's public address, or a host name below this provider's domain,
//! whose requests the HTTP server of the node brings here. What is published is in the promise, on disk before the buyer
//! is told; listeners are opened and closed to match it, so that a machine keeps its public ports over restarts of the node
//! and loses them with its lease.

mod ports;

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::{backend::Backend, support::LeaseLocks};
use sublet_base::{phase::ProviderPhase, reach::customer};
use sublet_core::{Core, EngineError, streams::BUFFER_BYTES};
use sublet_market::{TunnelRefusal, TunnelRequest, TunnelTarget};
use sublet_runtime::Runner;
use sublet_store::{Promise, PublicWay, Publication};
use tokio::{
    io::DuplexStream,
    net::{TcpListener, TcpStream},
    sync::Notify,
    task::JoinSet,
};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::tunnel::{Client, Tunnels};

/// How often the listeners are compared with what is published, without being woken.
const POLL_EVERY: Duration = Duration::from_secs(5);
/// Connections of one customer to one public port at a time: a quarter of all that it may have.
const MAX_FROM_ONE: usize = 64;
/// Connections to one public port at a time, those included that wait for the machine.
const MAX_TO_PORT: usize = 256;
/// Without descriptors, accepting fails at once, again and again.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// What a provider's operator offers of public ports and names.
#[derive(Debug, Clone)]
pub struct IngressSettings {
    /// By which name or address others reach this host.
    pub host: String,
    /// Where public ports are opened.
    pub listen: IpAddr,
    /// The ports that machines may have, each of them one.
    pub ports: RangeInclusive<u16>,
    /// Ports and names of one machine.
    pub most_of_machine: usize,
    /// How a name of the operator's domain becomes an address: `https://*.example.org`, with `*` for the name.
    pub names: Option<String>,
    /// The traits by which offers state it.
    pub traits: Vec<String>,
}

/// A lease, the machine's port, and the public one.
type Key = (B256, u16, u16);

/// The ports of machines: which are open, and which are published.
pub struct Ingress {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    tunnels: Arc<Tunnels>,
    settings: Option<IngressSettings>,
    /// What is published is changed by one request at a time.
    turn: tokio::sync::Mutex<()>,
    /// One change of ports at a time for each machine.
    port_changes: LeaseLocks,
    /// Bound when they were published, and not served yet: connections wait in the kernel.
    fresh: Mutex<Vec<(Key, TcpListener)>>,
    names: Mutex<HashMap<String, (B256, u16)>>,
    changed: Notify,
}

impl Ingress {
    pub(super) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        tunnels: &Arc<Tunnels>,
        settings: Option<IngressSettings>,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            tunnels: Arc::clone(tunnels),
            settings,
            turn: tokio::sync::Mutex::default(),
            port_changes: LeaseLocks::default(),
            fresh: Mutex::default(),
            names: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Has the listeners compared with what is published.
    pub(super) fn wake(&self) {
        self.changed.notify_one();
    }

    /// Where others reach what is published.
    fn place(&self, way: &PublicWay) -> String {
        let Some(settings) = &self.settings else { return String::new() };
        match way {
            PublicWay::Port(port) if settings.host.contains(':') => format!("[{}]:{port}", settings.host),
            PublicWay::Port(port) => format!("{}:{port}", settings.host),
            PublicWay::Name(name) => {
                settings.names.as_ref().map_or_else(String::new, |names| names.replacen('*', name, 1))
            }
        }
    }

    /// Opens the first public port that is free.
    async fn open_free(&self, taken: &HashSet<u16>) -> Option<(u16, TcpListener)> {
        let settings = self.settings.as_ref()?;
        for port in settings.ports.clone().filter(|port| !taken.contains(port)) {
            // Another program may have it.
            if let Ok(listener) = TcpListener::bind((settings.listen, port)).await {
                return Some((port, listener));
            }
        }
        None
    }

    /// Leaves a listener to those who serve.
    fn hand_over(&self, key: Key, listener: TcpListener) {
        self.fresh.lock().push((key, listener));
    }

    fn take_over(&self, key: Key) -> Option<TcpListener> {
        let mut fresh = self.fresh.lock();
        let index = fresh.iter().position(|(other, _)| *other == key)?;
        Some(fresh.swap_remove(index).1)
    }

    /// Serves what is published, until `stop`.
    pub(super) async fn run(self: &Arc<Self>, stop: &CancellationToken) {
        if self.settings.is_none() {
            return;
        }
        let open = tokio::sync::Mutex::new(HashMap::new());
        let pass = || async { self.match_listeners(&mut *open.lock().await).await };
        Runner::every(POLL_EVERY, stop).woken_by(&self.changed).run("published ports", pass).await;
    }

    /// Opens and closes listeners so that they are those of the open promises.
    async fn match_listeners(
        self: &Arc<Self>,
        open: &mut HashMap<Key, DropGuard>,
    ) -> Result<(), EngineError> {
        let mut wanted = HashSet::new();
        let mut names = HashMap::new();
        for promise in self.core.store.all::<Promise>()?.into_iter().filter(is_open) {
            for Publication { port, way } in promise.ports.published {
                match way {
                    PublicWay::Port(public) => {
                        wanted.insert((promise.id, port, public));
                    }
                    PublicWay::Name(name) => {
                        names.insert(name, (promise.id, port));
                    }
                }
            }
        }
        *self.names.lock() = names;
        open.retain(|key, _| wanted.contains(key));
        for key in wanted {
            if open.contains_key(&key) {
                continue;
            }
            let (lease, port, public) = key;
            let listen = self.settings.as_ref().map(|settings| (settings.listen, public));
            let listener = match (self.take_over(key), listen) {
                (Some(listener), _) => Ok(listener),
                (None, Some(listen)) => TcpListener::bind(listen).await,
                (None, None) => return Ok(()),
            };
            match listener {
                Ok(listener) => {
                    let stop = CancellationToken::new();
                    open.insert(key, stop.clone().drop_guard());
                    let serving = Arc::clone(self).serve_port(lease, port, listener);
                    tokio::spawn(stop.run_until_cancelled_owned(serving));
                }
                Err(error) => {
                    tracing::warn!(%lease, port = public, %error, "cannot open a machine's public port; trying again");
                }
            }
        }
        Ok(())
    }

    /// Leads whoever connects to a port of a machine.
    async fn serve_port(self: Arc<Self>, lease: B256, port: u16, listener: TcpListener) {
        let mut visits: JoinSet<IpAddr> = JoinSet::new();
        let mut sources: HashMap<IpAddr, usize> = HashMap::new();
        loop {
            let accepted = tokio::select! {
                Some(gone) = visits.join_next() => {
                    if let Ok(source) = gone
                        && let Some(count) = sources.get_mut(&source)
                    {
                        *count -= 1;
                        if *count == 0 {
                            sources.remove(&source);
                        }
                    }
                    continue;
                }
                accepted = listener.accept() => accepted,
            };
            let Ok((client, from)) = accepted else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let source = customer(from.ip());
            let from_there = sources.get(&source).copied().unwrap_or_default();
            // Who finds no place is closed at once.
            if from_there < MAX_FROM_ONE && visits.len() < MAX_TO_PORT {
                sources.insert(source, from_there + 1);
                // Otherwise a short answer waits for the client's delayed acknowledgement.
                let _ = client.set_nodelay(true);
                let ingress = Arc::clone(&self);
                visits.spawn(async move {
                    ingress.admit(lease, port, client).await;
                    source
                });
            }
        }
    }

    async fn admit(&self, lease: B256, port: u16, client: TcpStream) {
        let request = TunnelRequest { lease, target: TunnelTarget::Port(port) };
        if let Ok((machine, place)) = self.tunnels.lead(Client::Public(port), &request).await {
            self.tunnels.carry(client, machine, place).await;
        }
    }

    /// The lease and port that are published under a name of this provider's domain.
    pub fn named(&self, name: &str) -> Option<(B256, u16)> {
        self.names.lock().get(name).copied()
    }

    /// Connects to the port that is published under a name of this provider's domain.
    pub async fn connect_by_name(&self, name: &str) -> Result<DuplexStream, TunnelRefusal> {
        let (lease, port) = self.named(name).ok_or(TunnelRefusal::Closed)?;
        self.connect_for(Client::Public(port), lease, port, CancellationToken::new()).await
    }

    /// Connects to a port for which the lease's buyer has set a route, until `ended`.
    pub async fn connect_routed(
        &self,
        lease: B256,
        port: u16,
        ended: CancellationToken,
    ) -> Result<DuplexStream, TunnelRefusal> {
        self.connect_for(Client::Routed, lease, port, ended).await
    }

    async fn connect_for(
        &self,
        client: Client,
        lease: B256,
        port: u16,
        ended: CancellationToken,
    ) -> Result<DuplexStream, TunnelRefusal> {
        let request = TunnelRequest { lease, target: TunnelTarget::Port(port) };
        let (machine, place) = self.tunnels.lead(client, &request).await?;
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        tokio::spawn(ended.run_until_cancelled_owned(self.tunnels.carry(far, machine, place)));
        Ok(near)
    }
}

/// Whether anybody is to be led to a machine.
fn is_open(promise: &Promise) -> bool {
    promise.phase == ProviderPhase::Leased && !promise.ports.isolated
}
