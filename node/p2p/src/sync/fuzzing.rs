//! The readers of `/sublet/sync/1` for the fuzz targets: see [`crate::fuzzing`].

use std::sync::LazyLock;

use alloy_primitives::{B256, keccak256};

use super::{answer, session::Session, snapshot::Snapshot, wire::SyncCodec};
use crate::round_trip::{Reader, readers};

/// Orders of either side: enough for a comparison of several rounds.
const ORDERS: u64 = 700;
/// What only one side has, on each side.
const DIFFERENCE: u64 = 40;

static OURS: LazyLock<Snapshot> = LazyLock::new(|| set(0));

/// The readers of requests and answers of `/sublet/sync/1`.
pub const SYNC: [Reader; 2] = readers::<SyncCodec>();

/// What a peer's question in a comparison is answered with; nothing if it cannot be read.
pub fn answer(query: &[u8]) -> Option<Vec<u8>> {
    answer::compare(&OURS, query).ok()
}

/// A comparison in which the peer's answers are these: how many digests it makes us ask for, and how many questions we
/// had. Nothing if the comparison breaks.
pub fn converse<'a>(replies: impl Iterator<Item = &'a [u8]>) -> Option<(usize, usize)> {
    let (mut session, _) = Session::start(OURS.clone()).ok()?;
    let mut questions = 1;
    for reply in replies {
        match session.answered(reply).ok()? {
            Some(_) => questions += 1,
            None => break,
        }
    }
    Some((session.into_needed().len(), questions))
}

/// The questions and answers of an honest comparison.
pub fn conversation() -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut said = Vec::new();
    let Ok((mut session, mut query)) = Session::start(set(DIFFERENCE)) else { return said };
    while let Some(reply) = answer(&query) {
        let next = session.answered(&reply);
        said.push((query, reply));
        let Ok(Some(next)) = next else { break };
        query = next;
    }
    said
}

fn set(first: u64) -> Snapshot {
    let items = (first..first + ORDERS).map(|n| (1_800_000_000 + n % 50, digest(n)));
    // Only a digest twice would be refused.
    Snapshot::new(items).unwrap_or_else(|error| unreachable!("{error}"))
}

fn digest(n: u64) -> B256 {
    keccak256(n.to_be_bytes())
}
