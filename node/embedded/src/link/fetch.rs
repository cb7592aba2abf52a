//! Compares this node's copy with another member's, and takes the blocks that it lacks.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_p2p::TunnelStream;

use super::{
    unexpected,
    wire::{self, Answer, Request},
};
use crate::{Error, Replica, Tip, error::blocking};

/// The founder's key has signed a history that lacks transactions of this node's copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conflict {
    /// The node that has that history.
    pub node: B256,
    /// The height of this copy's last block with transactions, which is not in it.
    pub number: u64,
    /// The hash of that block.
    pub hash: B256,
    /// A later host has continued that history, so this copy's is abandoned.
    pub is_superseded: bool,
}

/// How another copy relates to this one.
pub(crate) enum Comparison {
    /// It has nothing that this one needs.
    Nothing,
    /// Its blocks are on their way.
    Blocks(Fetch),
    Conflict(Conflict),
}

/// The blocks that another member sends.
pub(crate) struct Fetch {
    replica: Arc<Replica>,
    stream: TunnelStream,
    may_replace: bool,
    /// The other copy's height at the start.
    pub(crate) height: u64,
    /// The height up to which the two are the same by now.
    pub(crate) reached: u64,
}

impl Fetch {
    /// Asks `node` for its blocks. The `host`'s are followed, and count for more than those of others.
    pub(crate) async fn begin(
        replica: &Arc<Replica>,
        (node, mut stream): (B256, TunnelStream),
        is_host: bool,
    ) -> Result<Comparison, Error> {
        let Tip { head, roster, .. } = replica.tip();
        let known = hashes(replica, heights(head.number, head.last_work)).await?;
        let last_work = known.last().copied();
        let standing = match wire::ask(&mut stream, &Request::Blocks { known, follow: is_host }).await? {
            Answer::Standing(standing) => standing,
            other => return Err(unexpected(other)),
        };
        // A new copy has only block 0, which nobody signs.
        let Some(theirs) = standing.proven(replica.charter().founder) else { return Ok(Comparison::Nothing) };
        let term = u64::from(theirs.nonce);
        let Some(reached) = standing.common else {
            let is_superseded = term > roster.term;
            let conflict = last_work.map(|(number, hash)| Conflict { node, number, hash, is_superseded });
            return Ok(conflict
                .filter(|_| is_host || is_superseded)
                .map_or(Comparison::Nothing, Comparison::Conflict));
        };
        let may_replace = is_host || (term, standing.last_work) > (roster.term, head.last_work);
        if !may_replace && (theirs.number <= head.number || reached < head.number) {
            return Ok(Comparison::Nothing);
        }
        let replica = Arc::clone(replica);
        Ok(Comparison::Blocks(Self { replica, stream, may_replace, height: theirs.number, reached }))
    }

    /// Imports the next blocks. Returns false once there are no more.
    pub(crate) async fn next(&mut self) -> Result<bool, Error> {
        let blocks = wire::receive_blocks(&mut self.stream).await?;
        let Some(last) = blocks.last().map(|block| block.number) else { return Ok(false) };
        if last <= self.reached {
            return Err(wire::invalid("it sends the same blocks again").into());
        }
        let replica = Arc::clone(&self.replica);
        let may_replace = self.may_replace;
        blocking(move || replica.import(&blocks, may_replace)).await?;
        self.reached = last;
        Ok(true)
    }
}

/// Heights from `head` down to `last_work`, at distances that double.
fn heights(head: u64, last_work: u64) -> Vec<u64> {
    let distances = std::iter::once(0).chain((0..u64::BITS).map(|power| 1 << power));
    let above =
        distances.map_while(|distance| head.checked_sub(distance).filter(|number| *number > last_work));
    above.chain([last_work]).collect()
}

async fn hashes(replica: &Arc<Replica>, heights: Vec<u64>) -> Result<Vec<(u64, B256)>, Error> {
    let replica = Arc::clone(replica);
    blocking(move || {
        replica.read(|history| {
            heights
                .into_iter()
                .filter_map(|at| Some(history.hash(at).transpose()?.map(|hash| (at, hash))))
                .collect()
        })
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_names_few_blocks_and_none_below_its_last_transaction() {
        assert_eq!(heights(0, 0), [0]);
        assert_eq!(heights(20, 7), [20, 19, 18, 16, 12, 7]);
        assert_eq!(heights(u64::MAX, 0).len(), 66);
    }
}
