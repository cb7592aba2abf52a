//! A host's ssh client, which speaks with the fake guests.

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::{StreamExt as _, channel::mpsc, stream::BoxStream};
use parking_lot::Mutex;
use sublet_adapter::Connection;
use sublet_engine::ssh_client::{ReverseForward, SshClient, SshError};
use sublet_market::Access;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
    time::timeout,
};

use super::{guest, job_session, machines::Machines};
use crate::host::Host;

const LOGIN_LIMIT: Duration = Duration::from_secs(30);

pub(crate) struct FakeSsh {
    host: Host,
    machines: Arc<Mutex<Machines>>,
    /// By loopback port.
    listeners: Mutex<BTreeMap<u16, mpsc::Sender<Connection>>>,
}

impl FakeSsh {
    pub(crate) fn new(host: &Host, machines: &Arc<Mutex<Machines>>) -> Self {
        Self { host: host.clone(), machines: Arc::clone(machines), listeners: Mutex::default() }
    }

    async fn send(&self, access: &Access, command: &str) -> io::Result<Connection> {
        let mut stream = self
            .connect(SocketAddr::new(access.host.parse().map_err(io::Error::other)?, access.port))
            .await?;
        stream.write_all(format!("{}\n", command.replace('\n', ";")).as_bytes()).await?;
        Ok(stream)
    }

    /// Connects a client to a command until that ends.
    async fn carry(&self, access: &Access, command: &str, mut client: Connection) -> io::Result<String> {
        let mut server = self.send(access, command).await?;
        // The server's banner.
        while server.read_u8().await? != b'\n' {}
        tokio::io::copy_bidirectional(&mut client, &mut server).await.map(|_| String::new())
    }

    /// The server's host key and the command's output.
    async fn log_in(&self, access: &Access, command: &str) -> io::Result<(String, String)> {
        let mut stream = self.send(access, command).await?;
        let mut answer = String::new();
        timeout(LOGIN_LIMIT, stream.read_to_string(&mut answer)).await??;
        let mut parts = answer.splitn(3, '\n').skip(1).map(String::from);
        parts.next().zip(parts.next()).ok_or(ErrorKind::ConnectionReset.into())
    }
}

#[async_trait]
impl SshClient for FakeSsh {
    async fn connect(&self, address: SocketAddr) -> io::Result<Connection> {
        self.host.delay(1).await;
        if address.ip() == Ipv4Addr::LOCALHOST {
            let (client, server) = duplex(4_096);
            let accepted = self
                .listeners
                .lock()
                .get_mut(&address.port())
                .and_then(|it| it.try_send(Box::new(server)).ok());
            accepted.ok_or(ErrorKind::ConnectionRefused)?;
            return Ok(Box::new(client));
        }
        let machines = self.machines.lock();
        let machine =
            machines.iter().find(|it| it.access.port == address.port() && self.host.has_route_to(&it.host));
        guest::connect(machine.ok_or(ErrorKind::HostUnreachable)?, &self.machines)
    }

    async fn listen(&self) -> io::Result<(SocketAddr, BoxStream<'static, Connection>)> {
        let mut listeners = self.listeners.lock();
        listeners.retain(|_, listener| !listener.is_closed());
        let port = (1..=u16::MAX).find(|port| !listeners.contains_key(port)).ok_or(ErrorKind::AddrInUse)?;
        let (listener, clients) = mpsc::channel(8);
        listeners.insert(port, listener);
        Ok(((Ipv4Addr::LOCALHOST, port).into(), clients.boxed()))
    }

    async fn run(&self, _: &str, access: &Access, command: &str, input: &[u8]) -> Result<String, SshError> {
        match self.log_in(access, &format!("{command} {}", String::from_utf8_lossy(input))).await {
            Ok((key, output)) if key == access.host_key => Ok(output),
            Ok(_) => Err(SshError::Failed("Host key verification failed.".into())),
            Err(error) => Err(SshError::Failed(error.to_string())),
        }
    }

    /// The fake agent finds its session by the URL's token.
    async fn run_forwarding(
        &self,
        name: &str,
        access: &Access,
        command: &str,
        input: &[u8],
        _: ReverseForward,
    ) -> Result<String, SshError> {
        self.run(name, access, command, input).await
    }

    async fn run_piped(
        &self,
        name: &str,
        access: &Access,
        command: &str,
        stream: Connection,
    ) -> Result<String, SshError> {
        let slots = command.split_once(job_session::LOGIN).and_then(|(_, rest)| rest.split(' ').next());
        let job = slots.map(|slots| format!("{}{slots}", job_session::LOGIN));
        if let Some(session) = job.as_deref().or(command.contains(guest::COUNTERS).then_some(command)) {
            return self
                .carry(access, session, stream)
                .await
                .map_err(|error| SshError::Failed(error.to_string()));
        }
        self.machines.lock().targets.lock().pipes.insert(command.to_owned(), stream);
        self.run(name, access, command, &[]).await
    }

    async fn upload(
        &self,
        name: &str,
        access: &Access,
        command: &str,
        file: &std::path::Path,
    ) -> Result<(), SshError> {
        let bundle = std::fs::read(file).map_err(|error| SshError::Failed(error.to_string()))?;
        self.run(name, access, command, &bundle).await.map(drop)
    }

    async fn host_key(&self, access: &Access) -> Option<String> {
        Some(self.log_in(access, "true").await.ok()?.0)
    }
}
