//! What carries connections: TCP with noise and yamux, QUIC, and circuits through relays. Below the resolver of names, so that a name leads
//! nowhere where an address would not.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::io::BufReader;
use libp2p::{
    Multiaddr, PeerId, Transport,
    core::{
        muxing::StreamMuxerBox,
        transport::{Boxed, DialOpts, ListenerId, TransportError, TransportEvent},
        upgrade::Version,
    },
    identity::Keypair,
    noise, quic, relay, yamux,
};

use super::{
    P2pError, address,
    batched::Batching,
    reach::{Allowance, Contacted, Throttled},
    source_address::Tcp,
};

/// Streams on one connection: 128 to machines, 32 of trade, 8 of sync, a handful of the rest, both ways, and room for
/// those that are being negotiated. Each may hold 256 KiB that nobody has read yet, so this is 64 MiB instead of the 128
/// of the default.
const MAX_STREAMS: usize = 256;

/// Bytes of one QUIC stream, and of all on a connection, that may be under way or wait to be read: a stream does 1 Gbit/s
/// at 30 ms with it, and a few that nobody reads do not stop the others.
const QUIC_STREAM_BYTES: u32 = 4 << 20;
const QUIC_CONNECTION_BYTES: u32 = 64 << 20;

/// Bytes that are read of a TCP connection at a time: noise's frames have up to 64 KiB, and it asks for 8.
const READ_BYTES: usize = 64 * 1_024;

/// All transports of a node.
pub(super) type All = Guarded<Boxed<(PeerId, StreamMuxerBox)>>;

/// Makes them, and the protocol that opens the circuits. `relayed` is what others may carry through this node; whom it dials is
/// noted in `contacted`.
pub(super) fn all(
    keypair: &Keypair,
    relayed: &Arc<Allowance>,
    contacted: &Arc<Contacted>,
) -> Result<(All, relay::client::Behaviour), P2pError> {
    let noise = || noise::Config::new(keypair).map_err(no_noise);
    let mut muxer = yamux::Config::default();
    muxer.set_max_num_streams(MAX_STREAMS);
    let muxer = Batching(muxer);
    let tcp = Tcp::default()
        .map(|connection, _| BufReader::with_capacity(READ_BYTES, connection))
        .upgrade(Version::V1Lazy)
        .authenticate(noise()?)
        .multiplex(muxer.clone())
        .map({
            let relayed = Arc::clone(relayed);
            move |(peer, muxer), _| (peer, StreamMuxerBox::new(Throttled::new(muxer, &relayed)))
        });
    let mut config = quic::Config::new(keypair);
    config.max_stream_data = QUIC_STREAM_BYTES;
    config.max_connection_data = QUIC_CONNECTION_BYTES;
    let relayed = Arc::clone(relayed);
    let quic = quic::tokio::Transport::new(config)
        .map(move |(peer, muxer), _| (peer, StreamMuxerBox::new(Throttled::new(muxer, &relayed))));
    let (circuits, client) = relay::client::new(keypair.public().to_peer_id());
    let circuits = circuits
        .upgrade(Version::V1Lazy)
        .authenticate(noise()?)
        .multiplex(muxer)
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)));
    let direct = tcp.or_transport(quic).map(|either, _| either.into_inner());
    // The circuits first: the others would take such an address for the relay's.
    let all = circuits.or_transport(direct).map(|either, _| either.into_inner()).boxed();
    Ok((Guarded { transport: all, contacted: Arc::clone(contacted) }, client))
}

pub(super) fn no_noise(error: noise::Error) -> P2pError {
    P2pError::Setup { part: "noise", detail: error.to_string() }
}

/// A transport that dials no address at which no peer can be ([`address::is_possible`]), whoever names it.
pub(super) struct Guarded<T> {
    transport: T,
    contacted: Arc<Contacted>,
}

impl<T: Transport + Unpin> Transport for Guarded<T> {
    type Output = T::Output;
    type Error = T::Error;
    type ListenerUpgrade = T::ListenerUpgrade;
    type Dial = T::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<T::Error>> {
        self.transport.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.transport.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, opts: DialOpts) -> Result<T::Dial, TransportError<T::Error>> {
        if !address::is_possible(&address) {
            tracing::debug!(%address, "no peer can be there; not dialled");
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        if let Some(host) = address::ip(&address) {
            self.contacted.add(host);
        }
        self.transport.dial(address, opts)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<T::ListenerUpgrade, T::Error>> {
        Pin::new(&mut self.transport).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use libp2p::core::{Endpoint, transport::PortUse};

    use super::*;

    #[tokio::test]
    async fn nobody_is_dialled_where_no_peer_can_be() {
        let contacted = Arc::<Contacted>::default();
        let (mut transport, _client) =
            all(&Keypair::generate_ed25519(), &Allowance::new(1), &contacted).unwrap();
        let mut dials = |address: &str| {
            let opts = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
            transport.dial(address.parse().unwrap(), opts).is_ok()
        };
        assert!(dials("/ip4/127.0.0.1/tcp/1"));
        assert!(
            !contacted.is_stranger([127, 0, 0, 1].into()) && contacted.is_stranger([127, 0, 0, 2].into())
        );
        assert!(!dials("/ip4/169.254.169.254/tcp/80"));
        assert!(!dials("/ip6/fe80::1/tcp/80"));
    }
}
