//! Noise inside of a stream that a third node passes on: between the buyer of a sublet machine and the node that hosts it.
//!
//! The handshake is libp2p's (`Noise_XX_25519_ChaChaPoly_SHA256`), with the host's lease in its prologue. The host proves its node
//! key. The buyer proves a key that it has made for this stream, so the host does not learn from it who that is.

use std::{fmt, io};

use alloy_primitives::B256;
use libp2p::{
    core::upgrade::{InboundConnectionUpgrade as _, OutboundConnectionUpgrade as _},
    identity::Keypair,
    noise,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};

use super::node_key;

/// Keeps these handshakes apart from those of connections.
const PROLOGUE: &[u8] = b"sublet sealed 1";

/// A stream that only its two ends can read or change. What is written leaves when it is flushed.
pub type Sealed<S> = Compat<noise::Output<Compat<S>>>;

/// A node's key, as far as it answers handshakes.
#[derive(Clone)]
pub struct HostSeal(noise::Config);

impl fmt::Debug for HostSeal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HostSeal")
    }
}

impl HostSeal {
    pub(super) fn new(keypair: &Keypair) -> Result<Self, noise::Error> {
        noise::Config::new(keypair).map(Self)
    }

    /// Answers the handshake of whoever has opened a stream about a lease of this node. The caller limits the time.
    ///
    /// # Errors
    /// The stream ends, or the other end means another lease.
    pub async fn accept<S>(&self, lease: B256, stream: S) -> io::Result<Sealed<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let shaken = about(self.0.clone(), lease).upgrade_inbound(stream.compat(), "").await;
        Ok(shaken.map_err(io::Error::other)?.1.compat())
    }
}

/// Seals a stream that is to lead to the node `host`, about its lease. The caller limits the time.
///
/// # Errors
/// The stream ends, or another node answers.
pub async fn seal<S>(host: B256, lease: B256, stream: S) -> io::Result<Sealed<S>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let config = noise::Config::new(&Keypair::generate_ed25519()).map_err(io::Error::other)?;
    let shaken = about(config, lease).upgrade_outbound(stream.compat(), "").await;
    let (peer, sealed) = shaken.map_err(io::Error::other)?;
    if node_key(&peer) != Some(host) {
        return Err(io::Error::other(format!("{peer} answers, which is not the machine's host")));
    }
    Ok(sealed.compat())
}

fn about(config: noise::Config, lease: B256) -> noise::Config {
    config.with_prologue([PROLOGUE, lease.as_slice()].concat())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

    use super::*;

    const LEASE: B256 = B256::repeat_byte(1);
    const SECRET: &[u8] = b"the tenant's password";

    fn host() -> (B256, HostSeal) {
        let keypair = Keypair::generate_ed25519();
        (node_key(&keypair.public().to_peer_id()).unwrap(), HostSeal::new(&keypair).unwrap())
    }

    /// What one end has written and the other has not read.
    async fn intercepted(stream: &mut Sealed<DuplexStream>, wire: &mut DuplexStream) -> Vec<u8> {
        stream.write_all(SECRET).await.unwrap();
        stream.flush().await.unwrap();
        let mut seen = Vec::new();
        wire.read_buf(&mut seen).await.unwrap();
        seen
    }

    #[tokio::test]
    async fn who_passes_a_stream_on_can_neither_read_nor_change_it() {
        let (node, host) = host();
        let ((near, mut from_buyer), (mut to_host, far)) = (duplex(4_096), duplex(4_096));
        let (mut buyer, mut machine) = tokio::select! {
            ends = async { tokio::try_join!(seal(node, LEASE, near), host.accept(LEASE, far)) } => ends.unwrap(),
            ended = tokio::io::copy_bidirectional(&mut from_buyer, &mut to_host) => panic!("{ended:?}"),
        };
        let seen = intercepted(&mut buyer, &mut from_buyer).await;
        assert!(!seen.windows(8).any(|part| SECRET.windows(8).any(|secret| part == secret)));
        to_host.write_all(&seen).await.unwrap();
        let mut heard = [0; SECRET.len()];
        machine.read_exact(&mut heard).await.unwrap();
        assert_eq!(heard, SECRET);

        let mut changed = intercepted(&mut buyer, &mut from_buyer).await;
        changed[5] ^= 1;
        to_host.write_all(&changed).await.unwrap();
        assert!(machine.read_exact(&mut heard).await.is_err());
    }

    #[tokio::test]
    async fn nobody_answers_in_the_hosts_place_or_leads_to_another_machine_of_it() {
        let ((node, host), (_, impostor)) = (host(), host());
        for (who, lease) in [(impostor, LEASE), (host, B256::repeat_byte(2))] {
            let (near, far) = duplex(4_096);
            let (sealed, _) = tokio::join!(seal(node, LEASE, near), who.accept(lease, far));
            assert!(sealed.is_err());
        }
    }
}
