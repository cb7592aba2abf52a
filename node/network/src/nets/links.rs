//! Keeps each running machine connected to its network's switch, in a task of its own.

use std::{
    collections::{HashMap, HashSet},
    net::Ipv4Addr,
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use sublet_base::ssh;
use sublet_buyer::{Buyer, NET_PORT};
use sublet_core::{EngineError, error::NetError};
use sublet_market::TunnelTarget;
use sublet_runtime::{Reconciler, Runner};
use sublet_store::Net;
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::sleep,
};
use tokio_util::sync::CancellationToken;

use super::{
    Member, Nets,
    setup::{self, Known},
};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Before a machine that could not be connected is tried again.
const PAUSE: Duration = Duration::from_secs(5);

impl Nets {
    /// Keeps the machines of all networks connected until `stop`.
    pub async fn run(self: Arc<Self>, buyer: Arc<Buyer>, stop: CancellationToken) {
        let linker = Linker { nets: self, buyer };
        let links = Links { linker, tasks: JoinSet::new(), of_lease: HashMap::new(), names: HashMap::new() };
        Runner::every(POLL_INTERVAL, &stop).run("the private networks", links).await;
    }
}

/// The tasks that keep machines connected; they end with this.
struct Links {
    linker: Linker,
    tasks: JoinSet<()>,
    of_lease: HashMap<B256, AbortHandle>,
    /// Of each network, the machines that run.
    names: HashMap<String, watch::Sender<Vec<Known>>>,
}

impl Reconciler for Links {
    type Error = EngineError;

    /// Begins and ends tasks so that there is one for each machine that runs.
    async fn pass(&mut self) -> Result<(), EngineError> {
        let linker = &self.linker;
        let mut running = HashMap::new();
        for (net, mut members) in linker.nets.all()? {
            members.retain(|member| member.runs);
            let keys = linker.nets.keys.lock().clone();
            let known = |one: &Member| Known {
                address: one.address,
                name: one.name.clone(),
                key: keys.get(&one.address).cloned(),
            };
            let now: Vec<Known> = members.iter().map(known).collect();
            let names = self.names.entry(net.name.clone()).or_default();
            if *names.borrow() != now {
                names.send_replace(now);
            }
            for member in members {
                running.insert(member.lease, member.address);
                self.of_lease.entry(member.lease).or_insert_with(|| {
                    let linker = linker.clone();
                    let net = net.clone();
                    let names = names.subscribe();
                    self.tasks.spawn(async move { linker.link(&net, &member, names).await })
                });
            }
        }
        self.of_lease.retain(|lease, task| {
            let stays = running.contains_key(lease);
            if !stays {
                task.abort();
                linker.nets.last_errors.lock().remove(lease);
            }
            stays
        });
        let addresses: HashSet<Ipv4Addr> = running.into_values().collect();
        linker.nets.keys.lock().retain(|address, _| addresses.contains(address));
        while self.tasks.try_join_next().is_some() {}
        Ok(())
    }
}

/// What a task needs to connect its machine.
#[derive(Clone)]
struct Linker {
    nets: Arc<Nets>,
    buyer: Arc<Buyer>,
}

impl Linker {
    /// Keeps a machine connected to its network.
    async fn link(&self, net: &Net, member: &Member, mut names: watch::Receiver<Vec<Known>>) {
        loop {
            let Err(error) = self.link_once(net, member, &mut names).await;
            tracing::debug!(lease = %member.lease, net = net.name, %error, "not connected to its network");
            self.nets.last_errors.lock().insert(member.lease, error.to_string());
            sleep(PAUSE).await;
        }
    }

    async fn link_once(
        &self,
        net: &Net,
        member: &Member,
        names: &mut watch::Receiver<Vec<Known>>,
    ) -> Result<std::convert::Infallible, EngineError> {
        let known = names.borrow_and_update().clone();
        self.set_up(net, member, &known).await?;
        let stream = self.buyer.tunnels.open(member.lease, TunnelTarget::UdpPort(NET_PORT)).await?;
        let switch = self.nets.switch(&net.name);
        let others = names.clone();
        let knows_others = || {
            let is_other = |one: &Known| one.address != member.address && one.key.is_some();
            others.borrow().iter().any(is_other)
        };
        let renamed = async {
            while names.changed().await.is_ok() {
                let known = names.borrow_and_update().clone();
                while let Err(error) = self.set_up(net, member, &known).await {
                    tracing::debug!(lease = %member.lease, %error, "cannot tell a machine the names of others");
                    sleep(PAUSE).await;
                }
            }
        };
        tokio::select! {
            ended = switch.carry(member.address, stream, knows_others) => {
                let why = ended.err().map(|error| error.to_string()).unwrap_or_default();
                Err(NetError::NoHandshake { why }.into())
            }
            () = renamed => Err(NetError::Gone.into()),
        }
    }

    /// Makes the machine a part of the network, and tells it of the others.
    async fn set_up(&self, net: &Net, member: &Member, known: &[Known]) -> Result<(), EngineError> {
        let purchase = self.buyer.purchases.get(member.lease)?;
        if !ssh::may_log_in(self.buyer.home(), &purchase.manifest) {
            return Err(NetError::NoLoginKey.into());
        }
        let access = purchase.access.ok_or(NetError::NoLoginYet)?;
        let script = setup::script(&net.name, member.address, known);
        let said = self.buyer.connections.guest_at(member.lease, access).run(&script).await?;
        let key = setup::public_key(&said).ok_or(NetError::NoWireGuardKey)?;
        self.nets.keys.lock().insert(member.address, key);
        Ok(())
    }
}
