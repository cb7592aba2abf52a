//! The way to this node's machines: through the nodes of their providers, or directly where a machine has an address of
//! its own.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_adapter::{ByteStream, Connection};
use sublet_core::{
    Core, EngineError,
    error::{AccessError, Kind, LeaseError},
    guest::Pool,
};
use sublet_market::{
    Access, Ticket, TradeRequest, TunnelRefusal, TunnelRequest, TunnelTarget, limits::SSH_PORT,
    tunnel::read_tunnel_answer,
};
use sublet_p2p::{RequestError, TunnelStream};
use sublet_store::{ChainLease, Purchase};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::Semaphore,
    time::timeout,
};

use super::{
    Buyer,
    others::{Others, no_lease},
};

/// Streams that are being opened at a time: half of what a provider's node takes of one peer.
const MOST_OPENING: usize = 16;
/// How long a provider may take to connect a stream: its machine has ten seconds to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(15);
/// How long a machine with an address of its own may take to answer there before the provider's node is asked.
const DIRECT_LIMIT: Duration = Duration::from_secs(3);
/// A provider's node that is overloaded closes a stream without an answer. So often it is asked, with pauses between.
const ATTEMPTS: u32 = 3;
const PAUSE: Duration = Duration::from_millis(200);

/// Opens streams to machines through the nodes of their providers.
pub(super) struct Tunnels {
    pub(super) core: Arc<Core>,
    opening: Semaphore,
    pub(super) others: Others,
    /// The ssh connections that run over these tunnels.
    pub(super) guests: Arc<Pool>,
}

impl Tunnels {
    pub(super) fn new(core: Arc<Core>) -> Arc<Self> {
        let others = Others::new(Arc::clone(&core));
        let guests = Pool::new(Arc::clone(&core.ssh));
        Arc::new(Self { core, opening: Semaphore::new(MOST_OPENING), others, guests })
    }

    /// A stream to what of the lease's machine `target` names. The lease is this node's, or this account has a role on it.
    pub(super) async fn open(&self, lease: B256, target: TunnelTarget) -> Result<Connection, EngineError> {
        let Some(record) = self.core.store.find::<ChainLease>(lease.as_slice())? else {
            return Ok(Box::new(self.open_by_grant(lease, target).await?));
        };
        let node = record.provider_node().ok_or(LeaseError::NoneStarted { id: lease })?;
        if let Some(sublet) = Box::pin(self.host_of(&record)).await? {
            return Box::pin(self.open_sealed(node, &sublet, target)).await;
        }
        let request = TunnelRequest { lease, target };
        Ok(Box::new(self.open_with(node, lease, &request.to_bytes()).await?))
    }

    /// A stream to the port of another's machine to which a ticket leads.
    pub(super) async fn open_as_guest(&self, ticket: &Ticket) -> Result<TunnelStream, EngineError> {
        let Ticket { lease, provider, port, pass } = ticket;
        let request = TunnelRequest { lease: *lease, target: TunnelTarget::Port(*port) };
        let request = [&request.to_guest_bytes()[..], &pass.to_bytes()].concat();
        self.open_with(*provider, *lease, &request).await
    }

    /// A stream to what this account may reach by its own name: it shows its voucher.
    pub(super) async fn open_vouched(
        &self,
        node: B256,
        request: TunnelRequest,
    ) -> Result<TunnelStream, EngineError> {
        let voucher = self.others.voucher().await?;
        let shown = [&request.to_granted_bytes()[..], &voucher.to_bytes()].concat();
        self.open_with(node, request.lease, &shown).await
    }

    pub(super) async fn open_with(
        &self,
        node: B256,
        lease: B256,
        request: &[u8],
    ) -> Result<TunnelStream, EngineError> {
        // Never closed.
        let _turn = self.opening.acquire().await;
        for attempt in 1..=ATTEMPTS {
            if let Some(stream) = self.ask(node, lease, request).await? {
                return Ok(stream);
            }
            tokio::time::sleep(PAUSE * attempt).await;
        }
        Err(AccessError::TunnelClosed.into())
    }

    /// Nothing where the stream ended before there was an answer.
    async fn ask(
        &self,
        node: B256,
        lease: B256,
        request: &[u8],
    ) -> Result<Option<TunnelStream>, EngineError> {
        let mut stream = self.stream(node, lease).await.map_err(|error| match error {
            RequestError::Unsupported => AccessError::TunnelsUnsupported,
            error => AccessError::TunnelFailed { error },
        })?;
        Ok(ask_on(&mut stream, request).await?.map(|()| stream))
    }

    async fn stream(&self, node: B256, lease: B256) -> Result<TunnelStream, RequestError> {
        match self.core.p2p.open_tunnel(node).await {
            Err(RequestError::Unreachable(_)) => {
                // A question finds the node, and leaves a connection.
                self.core.p2p.request(node, Vec::new(), TradeRequest::Access { lease }).await?;
                self.core.p2p.open_tunnel(node).await
            }
            opened => opened,
        }
    }
}

/// Opens streams by tickets, apart from the buyer's own streams and their limit.
#[derive(Clone)]
pub struct GuestTunnels(Arc<Tunnels>);

impl GuestTunnels {
    pub fn new(core: Arc<Core>) -> Self {
        Self(Tunnels::new(core))
    }

    pub async fn open(&self, ticket: &Ticket) -> Result<Connection, TunnelRefusal> {
        match self.0.open_as_guest(ticket).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(EngineError::Access(AccessError::TunnelNotReady(why) | AccessError::TunnelRefused(why))) => {
                Err(why)
            }
            Err(_) => Err(TunnelRefusal::NoAnswer),
        }
    }
}

/// Says where a stream is to lead, and hears that it does. Nothing where it ends before there is an answer.
pub(super) async fn ask_on(stream: &mut impl ByteStream, request: &[u8]) -> Result<Option<()>, EngineError> {
    let exchange = async {
        stream.write_all(request).await?;
        stream.flush().await?;
        stream.read_u8().await
    };
    match timeout(ANSWER_LIMIT, exchange).await {
        Ok(Ok(answer)) => match read_tunnel_answer(answer) {
            Some(answer) => answer.map(Some).map_err(refused),
            None => Err(AccessError::TunnelAnswerInvalid.into()),
        },
        Ok(Err(_)) => Ok(None),
        Err(_) => Err(AccessError::TunnelTimedOut { seconds: ANSWER_LIMIT.as_secs() }.into()),
    }
}

/// What passes by itself is told apart from what does not.
fn refused(refusal: TunnelRefusal) -> EngineError {
    use TunnelRefusal::{
        Busy, Closed, Ended, Malformed, NoAnswer, NoConsole, NotGranted, NotReady, NotYours, Ticket,
    };
    match refusal {
        NotReady | NoAnswer | NoConsole | Busy => AccessError::TunnelNotReady(refusal).into(),
        Malformed | NotYours | Ended | Closed | Ticket | NotGranted => {
            AccessError::TunnelRefused(refusal).into()
        }
    }
}

/// Whether the other side sends something first, as an ssh server does. It stays unread.
async fn speaks_within(stream: &TcpStream, limit: Duration) -> bool {
    matches!(timeout(limit, stream.peek(&mut [0])).await, Ok(Ok(1)))
}

impl Buyer {
    /// Connects to the port of another's machine to which a ticket leads.
    ///
    /// # Errors
    /// Why there is no way to it.
    pub async fn connect_as_guest(&self, ticket: &Ticket) -> Result<Connection, EngineError> {
        Ok(Box::new(self.tunnels.open_as_guest(ticket).await?))
    }

    /// Connects to a TCP port of a machine of ours, or of another's on which we have the role `ssh`: ssh's, or one that was named
    /// when it was rented. ssh is reached
    /// directly where the machine has an address of its own, and where that is known and the tunnel fails.
    ///
    /// # Errors
    /// No such lease, or why there is no way to the port.
    pub async fn connect(&self, lease: B256, port: u16) -> Result<Connection, EngineError> {
        if self.core.store.find::<ChainLease>(lease.as_slice())?.is_none() {
            // By a role on another's lease: only the tunnel leads there, and nothing is counted.
            return self.tunnels.open(lease, TunnelTarget::Port(port)).await;
        }
        let purchase = self.core.store.find::<Purchase>(lease.as_slice())?;
        purchase
            .iter()
            .try_for_each(|it| if it.is_storage() { Err(LeaseError::IsStorage) } else { Ok(()) })?;
        let access = purchase.and_then(|purchase| purchase.access).filter(|_| port == SSH_PORT);
        let has_own = access.as_ref().is_some_and(|access| access.port == SSH_PORT);
        let mut silent = None;
        if has_own && let Some(stream) = self.connect_directly(lease, access.as_ref()).await {
            if speaks_within(&stream, DIRECT_LIMIT).await {
                return Ok(Box::new(stream));
            }
            // A transparent proxy accepts any address. But the machine may also just be slow.
            silent = Some(stream);
        }
        match self.tunnels.open(lease, TunnelTarget::Port(port)).await {
            Ok(stream) => Ok(self.carried.meter(lease, stream)),
            // A refusal holds for every way.
            Err(error) if error.kind() != Kind::Unavailable => Err(error),
            Err(error) if has_own => Ok(Box::new(silent.ok_or(error)?)),
            Err(error) => match self.connect_directly(lease, access.as_ref()).await {
                Some(stream) => Ok(Box::new(stream)),
                None => Err(error),
            },
        }
    }

    /// Connects to something that a machine of ours has beside TCP ports: its provider's node alone leads there.
    ///
    /// # Errors
    /// No such lease, or why there is no way.
    pub async fn open(&self, lease: B256, target: TunnelTarget) -> Result<Connection, EngineError> {
        Ok(self.carried.meter(lease, self.tunnels.open(lease, target).await?))
    }

    /// The same for a service's own traffic, which is not held against the provider's usage records.
    pub async fn open_uncounted(&self, lease: B256, target: TunnelTarget) -> Result<Connection, EngineError> {
        self.tunnels.open(lease, target).await
    }

    /// A stream to the host of a machine that this node has sold on, for its buyer to seal. It is not counted: the host counts
    /// what is inside.
    ///
    /// # Errors
    /// Why there is no way to it.
    pub async fn open_for_tenant(&self, partner: B256, lease: B256) -> Result<Connection, EngineError> {
        Ok(Box::new(self.tunnels.open_to_seal(partner, lease).await?))
    }

    /// Opens the door for probes of a machine that is another's, as a validator.
    ///
    /// # Errors
    /// Why there is no way to it.
    pub async fn open_probe(&self, provider: B256, lease: B256) -> Result<TunnelStream, EngineError> {
        self.tunnels.open_vouched(provider, TunnelRequest { lease, target: TunnelTarget::Probe }).await
    }

    /// Opens a tested port of a worker that another node runs for an application, or what that node asks the worker inside.
    ///
    /// # Errors
    /// Why there is no way to it.
    pub async fn open_worker(
        &self,
        host: B256,
        worker: B256,
        target: TunnelTarget,
    ) -> Result<TunnelStream, EngineError> {
        let request = TunnelRequest { lease: worker, target };
        // Hosts of 34d856f3 take no voucher here, so it is shown only where others have taken all open places.
        match self.tunnels.open_with(host, worker, &request.to_bytes()).await {
            Err(error) if error.kind() == Kind::Invalid => self.tunnels.open_vouched(host, request).await,
            opened => opened,
        }
    }

    /// To where the provider says that the machine is, if this node may connect there.
    async fn connect_directly(&self, lease: B256, access: Option<&Access>) -> Option<TcpStream> {
        let record = self.core.store.find::<ChainLease>(lease.as_slice()).ok().flatten()?;
        let reach = self.reach_of(record.provider_node()?).await;
        let place = self.place_of(access?, reach).await.ok()?;
        timeout(DIRECT_LIMIT, TcpStream::connect(place)).await.ok()?.ok()
    }
}

impl Tunnels {
    /// A stream to a port of another's machine, by the role `ssh`.
    pub(super) async fn open_by_grant(
        &self,
        id: B256,
        target: TunnelTarget,
    ) -> Result<TunnelStream, EngineError> {
        let (lease, _) = self.others.lease(id).await?.ok_or_else(|| no_lease(id))?;
        if !matches!(target, TunnelTarget::Port(_)) {
            return Err(AccessError::GrantIsForTcp.into());
        }
        let node = lease.provider_node().ok_or_else(|| no_lease(id))?;
        self.open_vouched(node, TunnelRequest { lease: id, target }).await
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_connection_that_is_only_accepted_is_no_machine() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        assert!(!speaks_within(&stream, PAUSE).await);
        server.write_all(b"S").await.unwrap();
        assert!(speaks_within(&stream, ANSWER_LIMIT).await);
        assert_eq!(stream.read_u8().await.unwrap(), b'S');
        drop(server);
        assert!(!speaks_within(&stream, ANSWER_LIMIT).await);
    }
}
