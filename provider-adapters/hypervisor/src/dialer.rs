//! TCP connections into a machine's network namespace. A process in there passes sockets to the node, and ends with the machine
//! or the node.
//!
//! A guest on a tap has one process for all ports. Its sockets are not connected yet, so the node connects them all at once.
//! With QEMU's user-mode network, each port in use has a process, which connects them one after the other.
//!
//! The node asks with one byte and a port. The answer is one byte, which comes with a socket unless that has failed.

use std::{
    collections::HashMap,
    ffi::OsString,
    io::{self, IoSliceMut},
    mem::MaybeUninit,
    net::SocketAddrV4,
    os::{
        fd::{AsFd, AsRawFd as _, OwnedFd},
        unix::net::UnixStream as StdStream,
    },
    sync::Arc,
    time::Duration,
};

use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SocketFlags, SocketType, recvmsg,
    socket_with,
};
use sendfd::SendWithFd as _;
use sublet_adapter::Connection;
use sublet_base::{
    copy::copy_both_ways,
    multiplex::{self, Holding, MAX_STREAMS, Multiplexer, Stream},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, Interest},
    net::{TcpSocket, TcpStream, UnixStream},
    runtime::{Builder, Runtime},
    sync::{Mutex, Semaphore, mpsc, oneshot},
    time::timeout,
};

use crate::{process::Process, tap};

/// Connecting takes some milliseconds, and on a loaded host a second.
pub(crate) const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// What the process between says once it is connected.
pub(crate) const CONNECTED: u8 = b'+';
/// Asks for a socket that is connected to the port.
const SOCKET: u8 = b's';
/// Asks for a socket that is not connected.
const BLANK: u8 = b'b';
/// Asks for a socket that carries a [`multiplex`] session, whose streams lead to the port.
const SESSION: u8 = b'm';
/// Connections to one port that have a descriptor in the node. Further ones are multiplexed.
const MAX_DIRECT: usize = 1_024;
/// Bytes that the multiplexed connections to one port hold unread together, in each direction.
const MAX_UNREAD_BYTES: usize = 64 << 20;
/// QEMU's listen backlog is 1. The kernel drops a connection that finds it full, and would repeat it only after a second.
const REPEAT_AFTER: Duration = Duration::from_millis(2);

type Request = (u8, u16, oneshot::Sender<OwnedFd>);

/// Whether an address of the namespace is the guest's own, and not one on which QEMU listens.
fn is_guest(target: SocketAddrV4) -> bool {
    *target.ip() == tap::GUEST
}

/// The dialers, by the machine's process and the port in its namespace.
#[derive(Debug, Default)]
pub(crate) struct Dialers(Mutex<HashMap<(i32, u16), Arc<Dialer>>>);

impl Dialers {
    /// The dialer of a port. If no process serves it, `start` starts one.
    pub(crate) async fn get(
        &self,
        machine: Process,
        target: SocketAddrV4,
        start: impl FnOnce() -> io::Result<UnixStream>,
    ) -> io::Result<Arc<Dialer>> {
        let key = (machine.pid(), target.port());
        let mut all = self.0.lock().await;
        if let Some(dialer) = all.get(&key).filter(|dialer| !dialer.requests.is_closed()) {
            return Ok(Arc::clone(dialer));
        }
        all.retain(|_, dialer| !dialer.requests.is_closed());
        let other = all.iter().find(|((pid, _), _)| *pid == key.0).map(|(_, other)| other);
        let clients = match other {
            Some(other) => Arc::clone(&other.clients),
            None => Arc::new(Semaphore::new(machine.descriptor_limit()? / 8 * 7)),
        };
        let requests = match other {
            Some(other) if is_guest(target) => other.requests.clone(),
            _ => serve(machine, start()?),
        };
        let multiplexer = Multiplexer::new(MAX_DIRECT, MAX_UNREAD_BYTES);
        let dialer = Arc::new(Dialer { target, requests, multiplexer, clients });
        all.insert(key, Arc::clone(&dialer));
        Ok(dialer)
    }
}

/// Passes requests to a process as long as its machine runs.
fn serve(machine: Process, process: UnixStream) -> mpsc::Sender<Request> {
    let (requests, queue) = mpsc::channel(1);
    tokio::spawn(async move {
        // The process must not keep the namespace of a machine that has ended.
        tokio::select! {
            _ = machine.ended() => {}
            _ = ask(process, queue) => {}
        }
    });
    requests
}

/// The node's side of one port.
#[derive(Debug)]
pub(crate) struct Dialer {
    target: SocketAddrV4,
    requests: mpsc::Sender<Request>,
    multiplexer: Multiplexer,
    /// Connections to all ports of the machine but ssh's, which leave an eighth of QEMU's descriptors. The provider's own limit
    /// is lower, except for a machine that version 0.2 has started.
    clients: Arc<Semaphore>,
}

impl Dialer {
    /// [`Self::connect`] for any port but ssh's.
    pub(crate) async fn connect_client(&self) -> io::Result<Connection> {
        let permit = Arc::clone(&self.clients).try_acquire_owned();
        let permit = permit.map_err(|_| io::Error::other("it has too many connections"))?;
        let connection = self.connect().await?;
        Ok(Box::new(Holding::new(connection, permit)))
    }

    /// Connects to the port. The caller limits the time.
    pub(crate) async fn connect(&self) -> io::Result<Connection> {
        if let Some(permit) = self.multiplexer.direct() {
            return Ok(Box::new(Holding::new(self.socket().await?, permit)));
        }
        let carrier = async { UnixStream::from_std(self.request(SESSION).await?.into()) };
        let mut stream = self.multiplexer.open(carrier).await?;
        stream.read_u8().await.map_err(|_| refused())?;
        Ok(Box::new(stream))
    }

    async fn socket(&self) -> io::Result<TcpStream> {
        if !is_guest(self.target) {
            return TcpStream::from_std(self.request(SOCKET).await?.into());
        }
        let blank = std::net::TcpStream::from(self.request(BLANK).await?);
        let socket = TcpSocket::from_std_stream(blank).connect(self.target.into()).await?;
        socket.set_nodelay(true)?;
        Ok(socket)
    }

    async fn request(&self, kind: u8) -> io::Result<OwnedFd> {
        let (reply, socket) = oneshot::channel();
        self.requests.send((kind, self.target.port(), reply)).await.map_err(|_| refused())?;
        socket.await.map_err(|_| refused())
    }
}

pub(crate) fn refused() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionRefused, "nothing listens in its network")
}

/// Passes requests to the process, one at a time.
async fn ask(mut process: UnixStream, mut queue: mpsc::Receiver<Request>) -> io::Result<()> {
    while let Some((kind, port, reply)) = queue.recv().await {
        let [high, low] = port.to_be_bytes();
        process.write_all(&[kind, high, low]).await?;
        if let Some(socket) = process.async_io(Interest::READABLE, || receive(&process)).await? {
            // Who asked may have given up.
            let _ = reply.send(socket);
        }
    }
    Ok(())
}

/// Reads one byte, and the socket that comes with it.
pub(crate) fn receive(process: impl AsFd) -> io::Result<Option<OwnedFd>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    if recvmsg(process, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC)?.bytes == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
        _ => None,
    }))
}

/// What a process in the namespace starts with: its target, its socket to the node, and a runtime.
pub(crate) fn relayed(arguments: &[OsString]) -> io::Result<(SocketAddrV4, StdStream, Runtime)> {
    let target = arguments.first().and_then(|target| target.to_str()?.parse().ok());
    let target = target.ok_or(io::ErrorKind::InvalidInput)?;
    if is_guest(target) {
        tap::wait()?;
    }
    let node = StdStream::from(io::stdout().as_fd().try_clone_to_owned()?);
    Ok((target, node, Builder::new_current_thread().enable_all().build()?))
}

/// The process in the namespace. Its standard output is a socket to the node.
pub(crate) fn run(arguments: &[OsString]) -> io::Result<()> {
    let (target, node, runtime) = relayed(arguments)?;
    node.set_nonblocking(true)?;
    runtime.block_on(async { answer(UnixStream::from_std(node)?, target).await })
}

async fn answer(mut node: UnixStream, target: SocketAddrV4) -> io::Result<()> {
    let turn = Arc::new(Mutex::default());
    let mut request = [0; 3];
    while node.read_exact(&mut request).await.is_ok() {
        let [kind, high, low] = request;
        let address = SocketAddrV4::new(*target.ip(), u16::from_be_bytes([high, low]));
        let port = Port { address, turn: Arc::clone(&turn) };
        let socket = match kind {
            SESSION => port.session(),
            BLANK => {
                let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
                socket_with(AddressFamily::INET, SocketType::STREAM, flags, None).map_err(io::Error::from)
            }
            _ => port.connect().await.and_then(TcpStream::into_std).map(OwnedFd::from),
        };
        let passed = socket.as_ref().ok().map(OwnedFd::as_raw_fd);
        node.writable().await?;
        node.send_with_fd(&[kind], passed.as_slice())?;
    }
    Ok(())
}

/// A port of the guest, or one on which QEMU listens.
#[derive(Clone)]
struct Port {
    address: SocketAddrV4,
    /// Held while connecting to QEMU.
    turn: Arc<Mutex<()>>,
}

impl Port {
    async fn connect(&self) -> io::Result<TcpStream> {
        let attempts = async {
            if is_guest(self.address) {
                return TcpStream::connect(self.address).await;
            }
            let _turn = self.turn.lock().await;
            loop {
                let attempt = TcpStream::connect(self.address);
                if let Ok(connected) = timeout(REPEAT_AFTER, attempt).await {
                    return connected;
                }
            }
        };
        let machine = timeout(CONNECT_WITHIN, attempts).await??;
        machine.set_nodelay(true)?;
        Ok(machine)
    }

    /// Starts a session, and returns the node's end of it.
    fn session(self) -> io::Result<OwnedFd> {
        let (ours, theirs) = UnixStream::pair()?;
        let relay = move |stream| self.clone().relay(stream);
        tokio::spawn(multiplex::serve(ours, MAX_STREAMS, MAX_UNREAD_BYTES, relay));
        Ok(theirs.into_std()?.into())
    }

    async fn relay(self, mut node: Stream) -> io::Result<()> {
        let machine = self.connect().await?;
        node.write_u8(CONNECTED).await?;
        copy_both_ways(node, machine).await
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::TcpListener;

    use super::*;

    /// With one direct connection, and one client.
    async fn listen() -> (TcpListener, Dialer) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let (ours, theirs) = UnixStream::pair().unwrap();
        let target = SocketAddrV4::new(Ipv4Addr::LOCALHOST, listener.local_addr().unwrap().port());
        tokio::spawn(answer(theirs, target));
        let (requests, queue) = mpsc::channel(1);
        tokio::spawn(ask(ours, queue));
        let multiplexer = Multiplexer::new(1, MAX_UNREAD_BYTES);
        (listener, Dialer { target, requests, multiplexer, clients: Arc::new(Semaphore::new(1)) })
    }

    #[tokio::test]
    async fn clients_leave_descriptors_for_ssh() {
        let (_listener, dialer) = listen().await;
        let client = dialer.connect_client().await.unwrap();
        assert!(dialer.connect_client().await.is_err());
        assert!(dialer.connect().await.is_ok());
        drop(client);
        assert!(dialer.connect_client().await.is_ok());
    }

    #[tokio::test]
    async fn passed_and_multiplexed_connections_reach_the_port_until_it_is_closed() {
        let (listener, dialer) = listen().await;
        let mut open = Vec::new();
        for number in 0..3 {
            let mut connection = dialer.connect().await.unwrap();
            connection.write_u8(number).await.unwrap();
            let (mut machine, _) = listener.accept().await.unwrap();
            assert_eq!(machine.read_u8().await.unwrap(), number);
            open.push((connection, machine));
        }
        drop(listener);
        assert!(dialer.connect().await.is_err(), "in the session");
        open.clear();
        assert!(dialer.connect().await.is_err(), "as a passed socket");
    }
}
