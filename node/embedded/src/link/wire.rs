//! The messages of `/sublet/chain/1`. A stream carries one request and its answer, which blocks may follow.
//!
//! Each is a frame: a 4-byte big-endian length, then JSON, or for blocks a list in RLP.

use std::{io, time::Duration};

use alloy::consensus::Header;
use alloy_primitives::{Address, B256, Bytes, FixedBytes};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sublet_chain::Deployment;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use crate::{
    Block, Charter, Roster,
    block::{self, MAX_BLOCK_BYTES, MAX_TRANSACTION_BYTES},
};

/// The largest transaction, in hexadecimal.
pub(super) const MAX_REQUEST_BYTES: usize = 2 * MAX_TRANSACTION_BYTES + 1_024;
/// Blocks are added to a frame until it has a block's worth, so it can have two, and the blocks' own bytes.
pub(super) const MAX_ANSWER_BYTES: usize = 3 * MAX_BLOCK_BYTES;
/// For a frame in either direction. A host sends a block every 15 s, and a megabyte takes as long at 0.5 Mbit/s.
const FRAME_LIMIT: Duration = Duration::from_secs(40);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// From an invitation's ticket, or again from the member that it has made.
    Join {
        node: B256,
        account: Address,
    },
    Submit {
        transaction: Bytes,
    },
    /// `known` has some of the asker's blocks, from its newest down to its last with transactions.
    Blocks {
        known: Vec<(u64, B256)>,
        follow: bool,
    },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    Welcome(Box<Welcome>),
    Included {
        block: u64,
    },
    Standing(Standing),
    /// Nothing was done.
    Refused(String),
    /// It may have been done.
    Failed(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Welcome {
    pub(super) charter: Charter,
    pub(super) deployment: Deployment,
    pub(super) roster: Roster,
}

/// Where a copy stands. The blocks after `common` follow.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Standing {
    /// Its newest, in RLP.
    pub(super) header: Bytes,
    pub(super) signature: FixedBytes<65>,
    pub(super) last_work: u64,
    /// The highest of the asker's blocks that it has.
    pub(super) common: Option<u64>,
}

impl Standing {
    /// Its newest block's header, if the founder has signed that.
    pub(super) fn proven(&self, founder: Address) -> Option<Header> {
        let header: Header = alloy_rlp::decode_exact(&self.header).ok()?;
        block::is_signed_by(founder, header.hash_slow(), self.signature).then_some(header)
    }
}

pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    write_frame(stream, serde_json::to_vec(message)?).await
}

pub(super) async fn receive<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    max: usize,
) -> io::Result<T> {
    Ok(serde_json::from_slice(&read_frame(stream, max).await?)?)
}

pub(super) async fn ask(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &Request,
) -> io::Result<Answer> {
    send(stream, request).await?;
    receive(stream, MAX_ANSWER_BYTES).await
}

/// No blocks end a transfer.
pub(super) async fn send_blocks(
    stream: &mut (impl AsyncWrite + Unpin),
    blocks: Vec<Block>,
) -> io::Result<()> {
    write_frame(stream, alloy_rlp::encode(blocks)).await
}

pub(super) async fn receive_blocks(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<Block>> {
    alloy_rlp::decode_exact(read_frame(stream, MAX_ANSWER_BYTES).await?).map_err(invalid)
}

pub(super) fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

async fn write_frame(stream: &mut (impl AsyncWrite + Unpin), bytes: Vec<u8>) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(invalid)?;
    let frame = [&length.to_be_bytes(), bytes.as_slice()].concat();
    let written = async {
        stream.write_all(&frame).await?;
        stream.flush().await
    };
    timeout(FRAME_LIMIT, written).await?
}

/// A frame that is too long is refused unread, and memory grows only as bytes arrive.
async fn read_frame(stream: &mut (impl AsyncRead + Unpin), max: usize) -> io::Result<Vec<u8>> {
    let read = async {
        let length = u64::from(stream.read_u32().await?);
        if length > max as u64 {
            return Err(invalid(format!("a frame of {length} bytes is above the limit of {max}")));
        }
        let mut bytes = Vec::new();
        let count = stream.take(length).read_to_end(&mut bytes).await?;
        if count as u64 == length { Ok(bytes) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    };
    timeout(FRAME_LIMIT, read).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_oversized_frame_is_refused_before_it_has_arrived_and_a_malformed_one_after() {
        let (mut theirs, mut ours) = tokio::io::duplex(64);
        theirs.write_u32(u32::MAX).await.unwrap();
        let error = receive::<Request>(&mut ours, MAX_REQUEST_BYTES).await.unwrap_err();
        assert!(error.to_string().contains("above the limit"), "{error}");
        for frame in [&b"\0\0\0\x02{}"[..], b"\0\0\0\0", b"\0\0\0\x09{"] {
            assert!(receive::<Request>(&mut { frame }, MAX_REQUEST_BYTES).await.is_err());
            assert!(receive_blocks(&mut { frame }).await.is_err());
        }
    }
}
