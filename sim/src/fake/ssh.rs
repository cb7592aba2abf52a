//! A host's ssh client, which speaks with the fake guests. A connection carries one command, and is then lost.

use std::{
    io::{self, ErrorKind},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use alloy::primitives::B256;
use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_adapter::Connection;
use sublet_core::guest::{Channel, ReverseForward, Session, SshClient, SshError, Stdio};
use sublet_market::Access;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional, duplex, join},
    time::timeout,
};

use super::{call, guest, job_session, machines::Machines, sandbox_session};
use crate::host::Host;

const LOGIN_LIMIT: Duration = Duration::from_secs(30);

pub(crate) struct FakeSsh {
    host: Host,
    machines: Arc<Mutex<Machines>>,
}

impl FakeSsh {
    pub(crate) fn new(host: &Host, machines: &Arc<Mutex<Machines>>) -> Self {
        Self { host: host.clone(), machines: Arc::clone(machines) }
    }
}

#[async_trait]
impl SshClient for FakeSsh {
    async fn connect(&self, address: SocketAddr) -> io::Result<Connection> {
        self.host.delay(1).await;
        let machines = self.machines.lock();
        let machine =
            machines.iter().find(|it| it.access.port == address.port() && self.host.has_route_to(&it.host));
        guest::connect(machine.ok_or(ErrorKind::HostUnreachable)?, &self.machines)
    }

    async fn log_in(&self, stream: Connection, access: &Access) -> Result<Box<dyn Session>, SshError> {
        self.host.delay(1).await;
        let channel =
            FakeChannel { stream, host_key: access.host_key.clone(), machines: Arc::clone(&self.machines) };
        Ok(Box::new(FakeSession(Mutex::new(Some(channel)))))
    }
}

struct FakeSession(Mutex<Option<FakeChannel>>);

#[async_trait]
impl Session for FakeSession {
    async fn open(&self) -> Result<Box<dyn Channel>, SshError> {
        Ok(Box::new(self.0.lock().take().ok_or(SshError::Lost)?))
    }
}

struct FakeChannel {
    stream: Connection,
    host_key: String,
    machines: Arc<Mutex<Machines>>,
}

impl FakeChannel {
    async fn send(&mut self, command: &str) -> io::Result<()> {
        self.stream.write_all(format!("{}\n", command.replace('\n', ";")).as_bytes()).await?;
        self.stream.flush().await
    }

    /// A command's output. The server answers with its banner, its host key and that.
    async fn run(&mut self, command: &str) -> Result<String, SshError> {
        self.send(command).await?;
        let mut answer = String::new();
        timeout(LOGIN_LIMIT, self.stream.read_to_string(&mut answer)).await.map_err(io::Error::from)??;
        let mut parts = answer.splitn(3, '\n').skip(1).map(String::from);
        let (shown, output) = parts.next().zip(parts.next()).ok_or(SshError::Lost)?;
        if shown == self.host_key { Ok(output) } else { Err(SshError::HostKey { shown }) }
    }
}

#[async_trait]
impl Channel for FakeChannel {
    /// The fake agent of volumes needs no forward: it finds its session by the URL's token.
    async fn exec(
        mut self: Box<Self>,
        command: &str,
        _: Option<ReverseForward>,
        stdio: Stdio<'_>,
    ) -> Result<u32, SshError> {
        let Stdio { input, output, errors, .. } = stdio;
        let mut client = join(input, output);
        let called = call::read(command, &mut client).await?;
        let command = called.as_deref().unwrap_or(command);
        if command.starts_with(job_session::LOGIN)
            || command.starts_with(sandbox_session::LOGIN)
            || command.contains(guest::COUNTERS)
        {
            self.send(command).await?;
            // The server's banner.
            while self.stream.read_u8().await? != b'\n' {}
            copy_bidirectional(&mut client, &mut self.stream).await?;
        } else if command.split(' ').next().is_some_and(|word| word.parse::<B256>().is_ok()) {
            // An unattended backup names its lease. Its restic has the standard streams, and its receipt comes as an error.
            let (agent, mut pipe) = duplex(4_096);
            self.machines.lock().targets.lock().pipes.insert(command.to_owned(), Box::new(agent));
            let carry = async {
                let _ = copy_bidirectional(&mut client, &mut pipe).await;
                std::future::pending().await
            };
            let receipt = tokio::select! {
                biased;
                never = carry => never,
                receipt = self.run(command) => receipt?,
            };
            errors.write_all(receipt.as_bytes()).await?;
        } else {
            let mut input = Vec::new();
            client.read_to_end(&mut input).await?;
            let input = String::from_utf8_lossy(&input);
            let line = call::shorten(&input).unwrap_or_else(|| format!("{command} {input}"));
            let output = self.run(&line).await?;
            client.write_all(output.as_bytes()).await?;
        }
        Ok(0)
    }
}
