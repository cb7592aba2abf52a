//! Keeps ssh connections open, and shares them among commands.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use alloy_primitives::B256;
use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_adapter::Connection;
use sublet_market::Access;
use tokio::{sync::Notify, time::timeout};
use tokio_util::sync::CancellationToken;

use super::{Channel, LIMIT, ReverseForward, Session, SshClient, SshError, Stdio, open_once, within};

/// Commands on one connection: the default of sshd's `MaxSessions`. More get another connection.
const MAX_SESSIONS: usize = 10;
/// Dropbear drops the whole connection at a longer command, so that gets its own.
const MAX_SHARED_COMMAND_BYTES: usize = 9_000;
/// A kept connection that takes longer to open a channel is taken for dead.
const OPEN_LIMIT: Duration = Duration::from_secs(10);
/// Kept connections that a command tries before it logs in: the dead one, and another command's replacement for it.
const ATTEMPTS: usize = 2;
/// An unused connection is closed after this. Services poll their machines more often.
const IDLE_LIMIT: Duration = Duration::from_secs(120);

/// The connections to machines, by lease.
pub struct Pool {
    client: Arc<dyn SshClient>,
    machines: Mutex<HashMap<B256, Weak<Machine>>>,
}

#[derive(Default)]
struct Machine {
    /// Locked during a login, so that the commands that wait for it share it.
    links: tokio::sync::Mutex<Vec<Weak<Link>>>,
    forgotten: CancellationToken,
}

/// One connection. It is held by each of its commands, and by the task that keeps it.
struct Link {
    session: Box<dyn Session>,
    access: Access,
    used: Notify,
    /// It takes no more commands, and closes after the running ones.
    retired: CancellationToken,
    _machine: Arc<Machine>,
}

impl Pool {
    /// An empty pool, which logs in with `client`.
    pub fn new(client: Arc<dyn SshClient>) -> Arc<Self> {
        Arc::new(Self { client, machines: Mutex::default() })
    }

    /// Closes the connections to a machine whose lease is over.
    pub fn forget(&self, lease: B256) {
        if let Some(machine) = self.machines.lock().remove(&lease).and_then(|it| it.upgrade()) {
            machine.forgotten.cancel();
        }
    }

    /// Opens a channel for `command`. `dial` is awaited only if that takes a new connection.
    pub(super) async fn open(
        &self,
        lease: B256,
        access: &Access,
        command: &str,
        dial: impl Future<Output = Result<Connection, SshError>>,
    ) -> Result<Box<dyn Channel>, SshError> {
        if command.len() > MAX_SHARED_COMMAND_BYTES {
            let stream = dial.await?;
            return open_once(&*self.client, stream, access).await;
        }
        let machine = self.machine(lease);
        let mut links = machine.links.lock().await;
        for _ in 0..ATTEMPTS {
            let Some(link) = links.iter().find_map(|link| with_room(link, access)) else { break };
            drop(links);
            link.used.notify_one();
            if let Ok(Ok(channel)) = timeout(OPEN_LIMIT, link.session.open()).await {
                return Ok(Box::new(Pooled { channel, link }));
            }
            link.retired.cancel();
            links = machine.links.lock().await;
        }
        let stream = dial.await?;
        let session = within(LIMIT, self.client.log_in(stream, access)).await?;
        let channel = session.open().await?;
        let link = Arc::new(Link {
            session,
            access: access.clone(),
            used: Notify::new(),
            retired: machine.forgotten.child_token(),
            _machine: Arc::clone(&machine),
        });
        links.retain(|link| link.strong_count() > 0);
        links.push(Arc::downgrade(&link));
        tokio::spawn(link.retired.clone().run_until_cancelled_owned(keep(Arc::clone(&link))));
        Ok(Box::new(Pooled { channel, link }))
    }

    fn machine(&self, lease: B256) -> Arc<Machine> {
        let mut machines = self.machines.lock();
        machines.get(&lease).and_then(Weak::upgrade).unwrap_or_else(|| {
            let machine = Arc::default();
            machines.retain(|_, other| other.strong_count() > 0);
            machines.insert(lease, Arc::downgrade(&machine));
            machine
        })
    }
}

/// The connection, if it can take another command for this user and host key.
fn with_room(link: &Weak<Link>, access: &Access) -> Option<Arc<Link>> {
    let commands = link.strong_count().saturating_sub(1);
    link.upgrade()
        .filter(|link| commands < MAX_SESSIONS && !link.retired.is_cancelled() && link.access == *access)
}

/// Holds a connection until it is idle.
async fn keep(link: Arc<Link>) {
    while timeout(IDLE_LIMIT, link.used.notified()).await.is_ok() || Arc::strong_count(&link) > 1 {}
    link.retired.cancel();
}

struct Pooled {
    channel: Box<dyn Channel>,
    link: Arc<Link>,
}

#[async_trait]
impl Channel for Pooled {
    async fn exec(
        self: Box<Self>,
        command: &str,
        forward: Option<ReverseForward>,
        stdio: Stdio<'_>,
    ) -> Result<u32, SshError> {
        let Self { channel, link } = *self;
        // Dropbear frees the pipes of an abandoned command, and a forwarded port, only with their connection.
        let retire = link.retired.clone().drop_guard();
        let code = channel.exec(command, forward, stdio).await?;
        if forward.is_none() {
            retire.disarm();
        }
        Ok(code)
    }
}
