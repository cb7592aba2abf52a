//! The client's end: streams to one node.

use std::{fmt, sync::Arc, time::Duration};

use libp2p::{StreamProtocol, identity::Keypair};
use parking_lot::Mutex;
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{
    destination::Destination,
    driver::{Driver, RelayUse, Request, Waiting},
    error::DialError,
    stream::ClientStream,
    swarm,
};
use crate::{
    P2pError,
    names::{CHAIN, CONTROL},
    peer_id,
    tunnel_stream::TunnelStream,
};

/// Open streams. yamux ends a connection at 256, and the node may still count some that the client has dropped.
const MAX_STREAMS: usize = 192;

/// How long a caller waits for one of the open streams to end.
const BUSY_LIMIT: Duration = Duration::from_secs(2);

/// How long opening a stream may take, the search for the node included.
const OPEN_LIMIT: Duration = Duration::from_secs(18);

/// How often a stream is asked for if its connection closes meanwhile.
const OPEN_ATTEMPTS: usize = 3;

/// Requests that wait for the task; each is taken in microseconds.
const QUEUE_LEN: usize = 64;

/// Opens control streams to one node, over one connection that clones share. It connects when a stream is needed, also after a
/// loss, and disconnects when the last clone and the last stream are dropped.
#[derive(Clone)]
pub struct Dialer(Arc<Shared>);

struct Shared {
    /// Until the first request starts it.
    driver: Mutex<Option<Box<Driver>>>,
    requests: mpsc::Sender<Request>,
    destination: Arc<Mutex<Destination>>,
    streams: Arc<Semaphore>,
    stop: CancellationToken,
}

impl Dialer {
    /// A dialer that connects as `keypair`. It opens no socket and starts no task yet.
    ///
    /// # Errors
    /// The destination's `node` is not a key, or `keypair` is unusable.
    pub fn new(keypair: Keypair, destination: Destination) -> Result<Self, P2pError> {
        Self::speaking(CONTROL, keypair, destination)
    }

    /// The same for streams about the chain of a private market, whose host is the destination.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn for_chain(keypair: Keypair, destination: Destination) -> Result<Self, P2pError> {
        Self::speaking(CHAIN, keypair, destination)
    }

    fn speaking(
        protocol: StreamProtocol,
        keypair: Keypair,
        destination: Destination,
    ) -> Result<Self, P2pError> {
        let node = peer_id(destination.node).map_err(|error| P2pError::Setup {
            part: "the connection to the node",
            detail: error.to_string(),
        })?;
        let swarm = swarm::build(protocol, &keypair, node, destination.market)?;
        let destination = Arc::new(Mutex::new(destination));
        let (requests, queue) = mpsc::channel(QUEUE_LEN);
        let driver = Box::new(Driver::new(swarm, node, Arc::clone(&destination), queue));
        Ok(Self(Arc::new(Shared {
            driver: Mutex::new(Some(driver)),
            requests,
            destination,
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
            stop: CancellationToken::new(),
        })))
    }

    /// Opens a stream, within 20 s. It does not wait for the node to accept the stream, so a request costs one round trip.
    ///
    /// A refusal therefore shows when the stream is read, and [`DialError::of`] gives the reason of any read error. Writes do
    /// not fail before that. After the node's first byte, a lost TCP or relayed connection may read as an ordinary end.
    ///
    /// # Errors
    /// See [`DialError`]. Nothing has been sent.
    pub async fn open(&self) -> Result<TunnelStream, DialError> {
        let Ok(Ok(place)) = timeout(BUSY_LIMIT, Arc::clone(&self.0.streams).acquire_owned()).await else {
            return Err(DialError::Busy(MAX_STREAMS));
        };
        let opened = timeout(OPEN_LIMIT, self.open_stream()).await;
        let (stream, relay) = opened.unwrap_or(Err(DialError::ConnectionLost))?;
        Ok(TunnelStream::new(ClientStream::new(stream, (place, relay, self.clone()))))
    }

    /// Connects, and gives hole punching up to 4 s if the connection is relayed. Returns whether it is direct.
    ///
    /// A stream stays on the connection on which it was opened, and a relay cuts its connections after some bytes or minutes.
    /// So call this before opening a stream for a session or a large transfer.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn await_direct(&self) -> Result<bool, DialError> {
        Ok(self.connect(true).await?.is_none())
    }

    /// The destination with the addresses and peers that were learnt meanwhile. Store it for the next process.
    #[must_use]
    pub fn destination(&self) -> Destination {
        self.0.destination.lock().clone()
    }

    /// Closes all connections for good, within half a second. Open streams fail.
    ///
    /// Call this before the process exits. Otherwise the node and its relay count a QUIC connection for another 10 s.
    pub async fn close(&self) {
        self.0.stop.cancel();
        drop(self.take_driver());
        self.0.requests.closed().await;
    }

    async fn open_stream(&self) -> Result<(TunnelStream, Option<RelayUse>), DialError> {
        for _ in 0..OPEN_ATTEMPTS {
            let relay = self.connect(false).await?;
            let (reply, opened) = oneshot::channel();
            self.send(Request::Open(reply)).await?;
            if let Ok(Ok(stream)) = opened.await {
                return Ok((stream, relay));
            }
        }
        Err(DialError::ConnectionLost)
    }

    async fn connect(&self, wants_direct: bool) -> Result<Option<RelayUse>, DialError> {
        let (reply, connected) = oneshot::channel();
        self.send(Request::Connect(Waiting { wants_direct, reply })).await?;
        connected.await.unwrap_or(Err(DialError::Closed))
    }

    async fn send(&self, request: Request) -> Result<(), DialError> {
        if let Some(driver) = self.take_driver() {
            tokio::spawn(driver.run(self.0.stop.clone()));
        }
        self.0.requests.send(request).await.map_err(|_| DialError::Closed)
    }

    fn take_driver(&self) -> Option<Box<Driver>> {
        self.0.driver.lock().take()
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Dialer").field(&self.destination()).finish()
    }
}
