//! Connections of the node into a machine, for those whom it serves: to ssh and to each open port.
//!
//! No port of the host is opened for them. QEMU takes them inside the machine's network namespace; a small process that
//! enters it copies what goes both ways, and ends with the connection. One for a UDP port has a socket of its own, so that
//! the guest tells its visitors apart; the first of them has the port's own number, so that the guest can speak first.

use std::{
    ffi::OsString,
    io,
    net::{Ipv4Addr, SocketAddrV4},
    os::unix::net::UnixStream as StdStream,
    process::Stdio,
    time::Duration,
};

use alloy_primitives::B256;
use rustix::fd::AsFd;
use sublet_adapter::{AdapterError, Connection, carry_datagrams, support::ssh_greeting};
use sublet_base::child;
use sublet_market::limits::SSH_PORT;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, Interest, copy},
    net::{TcpStream, UdpSocket, UnixStream},
    process::Command,
    runtime::{Builder, Runtime},
    time::{sleep, timeout},
};

use crate::{
    launch::{self, KEEPER_COMMAND},
    shared::Shared,
    state::Record,
    uplink::{inner_ports, inner_udp_ports},
};

/// Steps of the process between, as arguments after [`KEEPER_COMMAND`].
pub(crate) const ENTER: &str = "--enter";
pub(crate) const RELAY: &str = "--relay";
pub(crate) const RELAY_UDP: &str = "--relay-udp";

/// It takes some milliseconds, and on a loaded host a second.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// How long the process may outlive the node's end of its connection.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Its last argument where it is to wait for a greeting.
const UNTIL_GREETED: &str = "--until-greeted";
/// What the process between says once it is connected.
const CONNECTED: u8 = b'+';

/// What a port is one of, and what the process between does when nobody answers there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// It gives up.
    Tcp,
    /// Nobody answers before there are datagrams.
    Udp,
    /// It tries again until an ssh server greets, as long as the node listens. Nothing is carried.
    Greeted,
}

impl Shared {
    /// Connects to an open port of a machine, or to ssh.
    pub(crate) async fn connect(&self, lease: B256, way: Way, port: u16) -> Result<Connection, AdapterError> {
        let record = self.known(lease).await?;
        let Some(inner) = inner_port(&record, way, port) else {
            let problem = format!("{way:?} port {port} of lease {lease} is not open");
            return Err(AdapterError::permanent(problem, "open it with `sublet lease open-port`"));
        };
        let silent = |error: io::Error| {
            let problem = format!("the machine of lease {lease} does not answer on port {port}: {error}");
            AdapterError::retryable(problem, "try again when it has started")
        };
        let process = self.process(lease).await?;
        let process = process.ok_or_else(|| silent(io::Error::other("it does not run")))?;
        let connected = async {
            if record.confined {
                let connection: Connection = Box::new(self.enter(process.pid(), way, inner, port).await?);
                return Ok(connection);
            }
            let outer = record.ssh_port.filter(|_| way != Way::Udp && port == SSH_PORT).ok_or_else(|| {
                io::Error::other("this host cannot isolate machines, and without that it forwards ssh only")
            })?;
            let address = SocketAddrV4::new(loopback_if_any(self.config.ssh_bind), outer);
            let connection: Connection = Box::new(TcpStream::connect(address).await?);
            Ok(connection)
        };
        timeout(CONNECT_WITHIN, connected).await.unwrap_or_else(|late| Err(late.into())).map_err(silent)
    }

    /// Connects to a port of a machine's namespace, behind which is `port` of the guest.
    pub(crate) async fn enter(&self, pid: i32, way: Way, inner: u16, port: u16) -> io::Result<UnixStream> {
        let (ours, theirs) = StdStream::pair()?;
        let mut command = Command::from(child::command(&self.config.keeper_binary));
        let relay = if way == Way::Udp { RELAY_UDP } else { RELAY };
        command.args([KEEPER_COMMAND, ENTER, &pid.to_string(), relay, &inner.to_string(), &port.to_string()]);
        if way == Way::Greeted {
            command.arg(UNTIL_GREETED);
        }
        command.stdin(Stdio::null()).stdout(std::os::fd::OwnedFd::from(theirs)).stderr(Stdio::null());
        // Forgotten on purpose: it ends with the connection, and the runtime reaps it.
        drop(command.spawn()?);
        // With its copy of their end, or we would never see them go.
        drop(command);
        ours.set_nonblocking(true)?;
        let mut ours = UnixStream::from_std(ours)?;
        match ours.read_u8().await {
            Ok(CONNECTED) => Ok(ours),
            _ => Err(io::Error::new(io::ErrorKind::ConnectionRefused, "nothing listens in its network")),
        }
    }
}

/// Where QEMU takes connections to a port of the guest; `None` when that is not open.
fn inner_port(record: &Record, way: Way, port: u16) -> Option<u16> {
    let is_it = |(_, guest): &(u16, u16)| *guest == port;
    let found = match way {
        Way::Tcp | Way::Greeted => inner_ports(&record.ports).find(is_it),
        Way::Udp => inner_udp_ports(&record.udp_ports).find(is_it),
    };
    found.map(|(inner, _)| inner)
}

/// A command in the network namespace of a machine, with the rights of its root.
pub(crate) fn in_namespace(pid: i32) -> std::process::Command {
    let mut command = child::command("nsenter");
    command.args(["--target", &pid.to_string(), "--user", "--net", "--preserve-credentials", "--"]);
    command
}

/// First step of the process between: goes where the machine is.
pub(crate) fn enter(arguments: &[OsString]) -> io::Result<()> {
    let [pid, relay, ports @ ..] = arguments else {
        return Err(io::Error::other("a process, a step and ports are needed"));
    };
    let pid = pid.to_str().and_then(|pid| pid.parse().ok()).ok_or(io::ErrorKind::InvalidInput)?;
    let relay = if relay == RELAY_UDP { RELAY_UDP } else { RELAY };
    Err(launch::again(&mut in_namespace(pid), relay, ports)?)
}

/// Second step: connects, and copies between the connection and its standard output, which is a socket.
pub(crate) fn relay(arguments: &[OsString]) -> io::Result<()> {
    let (port, node, runtime) = relayed(arguments)?;
    let waits = arguments.last().is_some_and(|last| last == UNTIL_GREETED);
    runtime.block_on(async {
        node.set_nonblocking(true)?;
        let watched = UnixStream::from_std(node.try_clone()?)?;
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
        let mut node = UnixStream::from_std(node)?;
        if waits {
            // That is all the node wants to know: one more connection would keep the guest from its tenant's.
            return tokio::select! {
                gone = until_closed(&watched) => gone,
                () = ssh_greeting(address.into()) => node.write_u8(CONNECTED).await,
            };
        }
        let machine = TcpStream::connect(address).await?;
        machine.set_nodelay(true)?;
        node.write_u8(CONNECTED).await?;
        both_ways(node, machine, watched).await
    })
}

/// The same for datagrams.
pub(crate) fn relay_udp(arguments: &[OsString]) -> io::Result<()> {
    let (port, node, runtime) = relayed(arguments)?;
    runtime.block_on(async {
        let outer = arguments.get(1).and_then(|port| port.to_str()?.parse::<u16>().ok()).unwrap_or_default();
        let machine = match UdpSocket::bind((Ipv4Addr::LOCALHOST, outer)).await {
            Ok(machine) => machine,
            Err(_) => UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?,
        };
        machine.connect((Ipv4Addr::LOCALHOST, port)).await?;
        node.set_nonblocking(true)?;
        let mut node = UnixStream::from_std(node)?;
        node.write_u8(CONNECTED).await?;
        carry_datagrams(&machine, node).await
    })
}

fn relayed(arguments: &[OsString]) -> io::Result<(u16, StdStream, Runtime)> {
    let port = arguments.first().and_then(|port| port.to_str()?.parse::<u16>().ok());
    let port = port.ok_or(io::ErrorKind::InvalidInput)?;
    let node = StdStream::from(io::stdout().as_fd().try_clone_to_owned()?);
    Ok((port, node, Builder::new_current_thread().enable_all().build()?))
}

/// Copies until both sides have finished, or the node's has gone for good: the machine's may keep its half open for ever.
async fn both_ways(node: UnixStream, machine: TcpStream, watched: UnixStream) -> io::Result<()> {
    let (mut from_node, mut to_node) = node.into_split();
    let (mut from_machine, mut to_machine) = machine.into_split();
    let up = async {
        copy(&mut from_node, &mut to_machine).await?;
        to_machine.shutdown().await
    };
    let down = async {
        copy(&mut from_machine, &mut to_node).await?;
        to_node.shutdown().await
    };
    tokio::select! {
        done = async { tokio::try_join!(up, down) } => done.map(drop),
        gone = until_gone(&watched) => gone,
    }
}

/// Returns as soon as the node has closed its end. It must have nothing to say yet.
async fn until_closed(node: &UnixStream) -> io::Result<()> {
    loop {
        node.readable().await?;
        if !matches!(node.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock) {
            return Ok(());
        }
    }
}

/// Returns some seconds after the node has closed its end.
async fn until_gone(node: &UnixStream) -> io::Result<()> {
    while !node.ready(Interest::WRITABLE).await?.is_write_closed() {
        sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// Where we ourselves reach a port that is open on every address.
pub(crate) fn loopback_if_any(bind: Ipv4Addr) -> Ipv4Addr {
    if bind.is_unspecified() { Ipv4Addr::LOCALHOST } else { bind }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_and_what_the_manifest_opens_have_a_port_each() {
        let ports: Vec<_> = inner_ports(&[80, 443]).collect();
        assert_eq!(ports, [(30_000, 22), (30_001, 80), (30_002, 443)]);
    }
}
