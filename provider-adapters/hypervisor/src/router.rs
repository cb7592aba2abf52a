//! The router of a guest on a tap: a process of the host beside the machine, which answers DHCP, advertises IPv6, and carries
//! outgoing TCP connections between two sockets of the kernel.
//!
//! It sees only the packets that the namespace's rules hand it, so it decides nothing about what a machine may reach. It ends
//! with the machine. If it ends before, its connections are lost, and the watchdog starts another. As with the uplink, the
//! lock on its log tells whether there is one.

mod advert;
mod dhcp;
mod packet;
mod relay;

use std::{
    env,
    fs::File,
    io,
    net::{IpAddr, UdpSocket as StdSocket},
    os::{
        fd::{AsFd as _, AsRawFd as _, OwnedFd},
        unix::net::UnixStream,
    },
    path::Path,
    process::Stdio,
    sync::Arc,
};

use rustix::{
    io::Errno,
    process::{Resource, Rlimit, getrlimit, setrlimit},
};
use sendfd::SendWithFd as _;
use sublet_base::child;
use tokio::{
    net::{TcpListener, UdpSocket},
    process::Command,
    time::interval,
};

use self::{
    packet::{ICMPV6, Packet, TCP, UDP, Wire},
    relay::Relay,
};
use crate::{
    KEEPER_COMMAND, dialer, folder, ipv6, limits,
    process::Process,
    programs, reach,
    router_sockets::{self, logged_packet},
    tap::{self, Tap},
};

/// Steps, as arguments after [`KEEPER_COMMAND`].
pub(crate) const ROUTE: &str = "--route";
pub(crate) const OPEN_SOCKETS: &str = "--open-sockets";
/// Its log, locked as long as it runs.
pub(crate) const LOG: &str = "router.log";
/// The program's file may have been replaced, so it is handed on as the standard input.
const OWN_PROGRAM: &str = "/proc/self/fd/0";
/// Descriptors that are not for connections.
const OWN_DESCRIPTORS: u64 = 64;
/// More than a message of the log with one packet.
const MESSAGE_BYTES: usize = 8 << 10;

/// Starts the router of a machine that has a tap, unless there is one or it is too early.
pub(crate) fn ensure(program: &Path, dir: &Path, machine: &Process) -> io::Result<()> {
    let Some(log) = folder::lock(dir, LOG)?.filter(|_| machine.has_own_network()) else { return Ok(()) };
    log.set_len(0)?;
    // What the node may do to make bridges' ends is not for a program that reads a guest's packets.
    let mut command = Command::from(child::command("setpriv"));
    command.args(["--ambient-caps=-all", "--", OWN_PROGRAM, KEEPER_COMMAND, ROUTE]);
    command.current_dir(dir).envs(programs::path());
    command.stdin(File::open(program)?).stdout(Stdio::null()).stderr(log);
    // Forgotten on purpose: it ends with the machine, and the runtime reaps it.
    if let Some(router) = command.spawn()?.id() {
        limits::share(machine.pid(), router);
    }
    Ok(())
}

/// The machine in whose folder this process works, with its tap.
fn machine() -> io::Result<Option<(Process, Tap)>> {
    let dir = env::current_dir()?;
    let machine = Process::find(folder::lease_of(&dir)?, &dir)?;
    Ok(machine.and_then(|machine| Tap::of(&dir, &machine).map(|tap| (machine, tap))))
}

/// The router's process.
pub(crate) fn run() -> io::Result<()> {
    // The terminal of whoever started the node must not end it.
    let _ = rustix::process::setsid();
    let Some((machine, tap)) = machine()? else { return Ok(()) };
    let sockets = fetch_sockets(&machine, tap)?;
    let connections = machine.descriptor_limit()?.min(raise_descriptor_limit()? / 2);
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        tokio::select! {
            ended = machine.ended() => ended,
            failed = route(sockets, tap, connections) => failed,
        }
    })
}

/// How many descriptors there are for connections.
fn raise_descriptor_limit() -> io::Result<usize> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    Ok(usize::try_from(maximum.unwrap_or(u64::MAX).saturating_sub(OWN_DESCRIPTORS)).unwrap_or(usize::MAX))
}

fn fetch_sockets(machine: &Process, tap: Tap) -> io::Result<Vec<OwnedFd>> {
    let (ours, theirs) = UnixStream::pair()?;
    let mut command = reach::in_namespace(machine.pid());
    command.args([OWN_PROGRAM, KEEPER_COMMAND, OPEN_SOCKETS]).arg(serde_json::to_string(&tap)?);
    let status = command.stdin(File::open("/proc/self/exe")?).stdout(OwnedFd::from(theirs)).status()?;
    // With its copy of their end.
    drop(command);
    if !status.success() {
        return Err(io::Error::other(format!("the router got no sockets: {status}")));
    }
    Ok(std::iter::from_fn(|| dialer::receive(&ours).ok().flatten()).collect())
}

/// The step inside the namespace. Its standard output is a socket to the router.
pub(crate) fn open_sockets(arguments: &[std::ffi::OsString]) -> io::Result<()> {
    let tap = arguments.first().ok_or(io::ErrorKind::InvalidInput)?;
    let tap = serde_json::from_slice(tap.as_encoded_bytes())?;
    let router = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
    tap::wait()?;
    for socket in router_sockets::open(tap)? {
        router.send_with_fd(&[0], &[socket.as_raw_fd()])?;
    }
    Ok(())
}

async fn route(sockets: Vec<OwnedFd>, tap: Tap, connections: usize) -> io::Result<()> {
    let mut sockets = sockets.into_iter();
    let (Some(log), Some(raw), Some(listener)) = (sockets.next(), sockets.next(), sockets.next()) else {
        return Err(io::Error::other("the router got too few sockets"));
    };
    // These types are only handles here: `recv` and `send_to` are the same calls for all kinds of sockets.
    let log = UdpSocket::from_std(log.into())?;
    let wire = Arc::new(Wire::new(raw.into(), sockets.next().map(StdSocket::from)));
    let relay = Arc::new(Relay::new(Arc::clone(&wire), connections));
    for listener in std::iter::once(listener).chain(sockets) {
        tokio::spawn(Arc::clone(&relay).accept(TcpListener::from_std(listener.into())?));
    }
    let advertise = || {
        if tap.ipv6 && ipv6::is_routed() {
            advert::send(&wire);
        }
    };
    let mut adverts = interval(advert::EVERY);
    let mut message = vec![0; MESSAGE_BYTES];
    loop {
        let received = tokio::select! {
            received = log.recv(&mut message) => received,
            _ = adverts.tick() => {
                advertise();
                continue;
            }
        };
        let length = match received {
            // Some packets were lost, and the guest repeats them.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOBUFS) => continue,
            received => received?,
        };
        let Some(packet) = logged_packet(&message[..length]).and_then(Packet::parse) else { continue };
        match (packet.protocol, packet.source) {
            (TCP, _) => relay.connect(packet),
            (UDP, IpAddr::V4(_)) => dhcp::answer(&wire, &packet, tap.is_restricted),
            (ICMPV6, IpAddr::V6(_)) => advertise(),
            _ => {}
        }
    }
}
