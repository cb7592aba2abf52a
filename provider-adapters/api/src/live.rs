//! How a machine goes over to another host while it runs.

use std::{io, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use ring::digest::{Context, SHA256};
use sublet_market::{Form, MoveProgress, Packed, Traveller};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::{Instant, timeout},
};

use crate::{AdapterError, Connection, LeaseOrder};

/// How the processor of a [`Form`] begins that is emulated. With huge pages, QEMU then misses some of what a busy machine writes
/// while it is copied: such a machine moves while it runs only where its owner insists.
pub const EMULATED: &str = "an emulated ";

/// Bytes that are carried at a time.
const BLOCK_BYTES: usize = 128 << 10;
/// Who takes nothing for so long is gone, and the machine must not stand still for it.
const STALL_LIMIT: Duration = Duration::from_secs(10);

/// Where a machine that is expected takes in what it is made of.
pub struct Doors {
    /// For its disk: the other end speaks to it for as long as it is copied.
    pub disk: Connection,
    /// For its memory: one way, up to the end of the stream.
    pub memory: Connection,
}

/// A machine that stands still, and whose last byte has left.
#[derive(Debug, Clone, Copy)]
pub struct Sent {
    /// The stream with its memory.
    pub memory: Packed,
    /// Since when it stands still.
    pub still_since: Instant,
}

/// Machines that move between hosts while they run. They stand still for the last moment, in which one host has to let them go:
/// that is [`Mover::fence`](crate::Mover::fence), as for all moves. Whatever ends before goes back by [`LiveMover::stay`].
#[async_trait]
pub trait LiveMover: Send + Sync {
    /// What the host on the other side must have in common: of a machine that runs, or one that is
    /// [expected](crate::Mover::expect).
    ///
    /// # Errors
    /// There is no such machine, or it has something that cannot move while it runs.
    async fn form(&self, lease: B256) -> Result<Form, AdapterError>;

    /// The form of other machines that can take the place of an expected one of `form`. Hosts compare forms for equality, so
    /// the destination asks with each.
    fn other_form(&self, _form: &Form) -> Option<Form> {
        None
    }

    /// By what the machine is known, and how much of it there is.
    ///
    /// # Errors
    /// There is no such machine.
    async fn traveller(&self, lease: B256) -> Result<Traveller, AdapterError>;

    /// Copies the machine's disk to the other side's [door](Doors::disk), and goes on copying what is written, until the stream
    /// ends.
    ///
    /// # Errors
    /// The machine does not run, or nobody answers there. It runs on.
    async fn send_disk(&self, lease: B256, to: Connection) -> Result<(), AdapterError>;

    /// Returns once all of the disk has been copied, and only what is written then follows.
    ///
    /// # Errors
    /// The copy was cut off.
    async fn copied(&self, lease: B256) -> Result<(), AdapterError>;

    /// Copies the machine's memory, lets it stand still, and copies what is left of both. It does not go on by itself after that.
    ///
    /// # Errors
    /// The other side was lost. The machine may stand still: [`LiveMover::stay`].
    async fn send_memory(&self, lease: B256, to: Connection) -> Result<Sent, AdapterError>;

    /// How far disk and memory of a machine are that leaves.
    ///
    /// # Errors
    /// The machine does not answer.
    async fn progress(&self, lease: B256) -> Result<MoveProgress, AdapterError>;

    /// The machine stays where it is, and goes on where it stood still, whatever was begun. Fine when nothing was.
    ///
    /// # Errors
    /// There is no such machine, or it does not answer.
    async fn stay(&self, lease: B256) -> Result<(), AdapterError>;

    /// Makes ready for the machine of an order that is expected. It goes on by
    /// [`Adapter::provision`](crate::Adapter::provision), which is for after its release.
    ///
    /// # Errors
    /// As [`Adapter::provision`](crate::Adapter::provision).
    async fn stand_by(&self, order: &LeaseOrder, who: &Traveller) -> Result<Doors, AdapterError>;

    /// Returns once all that came through the doors is a machine, which stands still.
    ///
    /// # Errors
    /// It is none.
    async fn arrived(&self, lease: B256) -> Result<(), AdapterError>;
}

/// Copies a stream up to its end. Gives how much that was, and its SHA-256.
///
/// # Errors
/// One side is gone, or takes nothing.
pub async fn carry(
    from: &mut (impl AsyncRead + Unpin + ?Sized),
    to: &mut (impl AsyncWrite + Unpin + ?Sized),
) -> io::Result<Packed> {
    let (mut hash, mut bytes, mut buffer) = (Context::new(&SHA256), 0_u64, vec![0; BLOCK_BYTES]);
    loop {
        let read = from.read(&mut buffer).await?;
        let Some(block) = buffer.get(..read).filter(|block| !block.is_empty()) else { break };
        hash.update(block);
        timeout(STALL_LIMIT, to.write_all(block)).await??;
        bytes = bytes.saturating_add(read.try_into().unwrap_or_default());
    }
    timeout(STALL_LIMIT, to.shutdown()).await??;
    Ok(Packed { bytes, sha256: B256::from_slice(hash.finish().as_ref()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn both_ends_of_a_stream_come_to_the_same_hash() {
        let (mut near, mut far) = tokio::io::duplex(1_000);
        let all = vec![7; 300_000];
        let (mut from, mut came) = (&all[..], Vec::new());
        let (sent, got) = tokio::join!(carry(&mut from, &mut near), carry(&mut far, &mut came));
        assert_eq!((sent.unwrap(), came.len()), (got.unwrap(), 300_000));
    }
}
