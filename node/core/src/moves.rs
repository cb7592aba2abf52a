//! What is said on streams of `/sublet/migrate/1`: how it is written, and how a peer is asked. The messages are in
//! [`sublet_market::migration`].

use std::{io, time::Duration};

use alloy_primitives::B256;
use ring::signature::{ED25519, UnparsedPublicKey};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sublet_market::{
    MoveAnswer, MoveOrder, MoveRequest, TradeRequest,
    inquiry::{Inquiry, Reply},
    migration::MAX_MOVE_MESSAGE_BYTES,
};
use sublet_p2p::{RequestError, TunnelStream};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use crate::{Core, EngineError, error::AccessError};

/// For the first message of a stream: whoever opens one has something to say.
const BEGIN_LIMIT: Duration = Duration::from_secs(5);
/// For a request and its answer: none waits for a machine, only for the disk and the chain.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// All that a peer can ask for on such a stream.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub enum Request {
    /// A step of a migration.
    Move(MoveRequest),
    /// Any other question about a lease.
    Inquiry(Inquiry),
}

/// Writes a message as JSON, after its length.
pub async fn write_message(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &impl Serialize,
) -> io::Result<()> {
    let bytes = serde_json::to_vec(message)?;
    stream.write_u32(u32::try_from(bytes.len()).map_err(io::Error::other)?).await?;
    stream.write_all(&bytes).await?;
    stream.flush().await
}

pub(crate) async fn read_message<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
) -> io::Result<T> {
    read_up_to(stream, MAX_MOVE_MESSAGE_BYTES).await
}

/// Reads a message of at most `max_bytes`.
pub async fn read_up_to<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    max_bytes: u32,
) -> io::Result<T> {
    let length = stream.read_u32().await?;
    if length > max_bytes {
        return Err(io::Error::other(format!("a message of {length} bytes is too long")));
    }
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    stream.read_exact(&mut bytes).await?;
    Ok(serde_json::from_slice(&bytes)?)
}

/// What a peer asks for on a stream that it has opened, if it says so at once.
pub async fn request_on(stream: &mut TunnelStream) -> Option<Request> {
    timeout(BEGIN_LIMIT, read_message(stream)).await.ok()?.ok()
}

/// Whether the node `buyer` has signed an order.
pub fn is_signed(order: &MoveOrder, buyer: B256) -> bool {
    let said = MoveOrder::signed(order.from, order.to, order.giver, order.taker);
    UnparsedPublicKey::new(&ED25519, buyer).verify(&said, order.signature.as_slice()).is_ok()
}

/// Asks a node, and gives its answer with the stream, on which more may follow. `lease` is one that it may know.
///
/// # Errors
/// It cannot be reached, or does not answer.
pub async fn ask(
    core: &Core,
    node: B256,
    lease: B256,
    request: &MoveRequest,
) -> Result<(MoveAnswer, TunnelStream), EngineError> {
    exchange(core, node, lease, request).await
}

/// The same for an inquiry.
///
/// # Errors
/// As [`ask`], also for a node of 34d856f3.
pub async fn inquire(
    core: &Core,
    node: B256,
    lease: B256,
    inquiry: &Inquiry,
) -> Result<(Reply, TunnelStream), EngineError> {
    exchange(core, node, lease, inquiry).await
}

async fn exchange<A: DeserializeOwned>(
    core: &Core,
    node: B256,
    lease: B256,
    request: &(impl Serialize + Sync),
) -> Result<(A, TunnelStream), EngineError> {
    let lost = |why: &dyn std::fmt::Display| {
        EngineError::from(AccessError::PeerUnreachable { why: why.to_string() })
    };
    let opened = match core.p2p.open_migration(node).await {
        Err(RequestError::Unreachable(_)) => {
            // A question finds the node, and leaves a connection.
            let found = core.p2p.request(node, Vec::new(), TradeRequest::Access { lease }).await;
            found.map_err(|error| lost(&error))?;
            core.p2p.open_migration(node).await
        }
        opened => opened,
    };
    let mut stream = opened.map_err(|error| match error {
        RequestError::Unsupported => lost(&"it runs an older version"),
        error => lost(&error),
    })?;
    let exchange = async {
        write_message(&mut stream, request).await?;
        read_message(&mut stream).await
    };
    let answer = timeout(ANSWER_LIMIT, exchange).await.map_err(|_| lost(&"it does not answer"))?;
    Ok((answer.map_err(|error| lost(&error))?, stream))
}

/// Says an answer behind which nothing follows. Who does not hear it asks again.
pub async fn answer_with(stream: &mut TunnelStream, answer: &(impl Serialize + Sync)) {
    let said = async {
        write_message(stream, answer).await?;
        stream.shutdown().await
    };
    let _ = timeout(ANSWER_LIMIT, said).await;
}

/// An answer to what cannot be judged now.
pub fn not_now(error: &dyn std::fmt::Display) -> MoveAnswer {
    tracing::warn!(%error, "cannot answer about a migrating machine");
    MoveAnswer::NotNow("the provider cannot answer now: try again".to_owned())
}

/// A final refusal.
pub fn never(why: &str) -> MoveAnswer {
    MoveAnswer::Refused(why.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_kinds_of_requests_share_a_stream_and_their_refusals() {
        fn read<T: DeserializeOwned>(message: &impl Serialize) -> T {
            serde_json::from_slice(&serde_json::to_vec(message).unwrap()).unwrap()
        }
        let (replace, image) =
            (MoveRequest::Replace { lease: B256::ZERO }, Inquiry::Image { lease: B256::ZERO });
        assert_eq!(read::<Request>(&replace), Request::Move(replace));
        assert_eq!(read::<Request>(&image), Request::Inquiry(image));
        assert_eq!(read::<Reply>(&MoveAnswer::NotNow("no".into())), Reply::NotNow("no".into()));
        assert_eq!(read::<Reply>(&MoveAnswer::Refused("no".into())), Reply::Refused("no".into()));
    }

    #[tokio::test]
    async fn a_message_is_read_as_it_was_written_and_a_strangers_flood_is_refused() {
        let (mut here, mut there) = tokio::io::duplex(1 << 16);
        write_message(&mut here, &MoveAnswer::Refused("no".into())).await.unwrap();
        assert_eq!(read_message::<MoveAnswer>(&mut there).await.unwrap(), MoveAnswer::Refused("no".into()));
        here.write_u32(u32::MAX).await.unwrap();
        assert!(read_message::<MoveAnswer>(&mut there).await.unwrap_err().to_string().contains("too long"));
        here.write_u32(4).await.unwrap();
        here.write_all(b"junk").await.unwrap();
        assert!(read_message::<MoveRequest>(&mut there).await.is_err());
    }
}
