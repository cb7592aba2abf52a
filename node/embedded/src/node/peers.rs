//! What every member's node does with the others: it admits them, serves them, and compares its copy with theirs.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_base::wall;
use sublet_p2p::{InboundTunnel, P2p};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::Embedded;
use crate::{
    Error, Roster,
    link::{self, Comparison, Fetch},
};

/// How often the connected peers are listed, and expired invitations are dropped.
const TICK: Duration = Duration::from_millis(500);
/// How often a copy is compared with each peer's while the host's blocks arrive.
const COMPARE_EVERY: Duration = Duration::from_secs(120);
/// The same while they do not, so that a new host is heard of soon.
const COMPARE_IN_TROUBLE: Duration = Duration::from_secs(3);
/// For a peer to say where it stands. One that keeps silent holds up the comparisons with the others.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Streams of one peer at a time: one that follows, one that compares, and transactions.
const MAX_STREAMS: usize = 64;

/// The comparisons with other members' copies.
#[derive(Debug, Default)]
pub(super) struct Comparisons(Mutex<Progress>);

#[derive(Debug, Default)]
struct Progress {
    /// By connected peer: when it was last asked, and whether it has answered.
    asked: HashMap<B256, (Instant, bool)>,
    is_fetching: bool,
}

impl Comparisons {
    pub(super) fn has_answered(&self, node: B256) -> bool {
        self.0.lock().asked.get(&node).is_some_and(|(_, has_answered)| *has_answered)
    }

    /// Waits until this node has what all other members have, or for `limit` and the end of a transfer.
    pub(super) async fn wait(&self, node: &Embedded, own: B256, limit: Duration) {
        let deadline = Instant::now() + limit;
        let lacks_one = || node.roster().current().any(|it| it.node != own && !self.has_answered(it.node));
        while lacks_one() && (Instant::now() < deadline || self.0.lock().is_fetching) {
            sleep(TICK / 5).await;
        }
    }

    /// One of the `connected` peers that was not asked `within` that time.
    fn due(&self, connected: &BTreeSet<B256>, within: Duration) -> Option<B256> {
        let asked = &mut self.0.lock().asked;
        asked.retain(|peer, _| connected.contains(peer));
        let age = |peer: &B256| asked.get(peer).map_or(Duration::MAX, |(at, _)| at.elapsed());
        connected.iter().copied().filter(|peer| age(peer) >= within).max_by_key(age)
    }
}

/// Keeps the keys that may connect, and the file of members, as the list has them.
pub(super) async fn admit(node: &Embedded, p2p: &P2p) {
    let mut tips = node.replica.tips();
    let mut written: Arc<Roster> = Arc::clone(&node.remembered);
    loop {
        let roster = node.roster();
        p2p.admit_members(roster.admitted(wall::unix_seconds()));
        if roster != written {
            match node.files.write_roster(&roster) {
                Ok(()) => written = roster,
                Err(error) => tracing::debug!(%error, "cannot write the list of members"),
            }
        }
        let _ = timeout(TICK, tips.changed()).await;
    }
}

pub(super) async fn serve(node: &Arc<Embedded>, p2p: &P2p) {
    let streams = p2p.chain_streams();
    let mut tasks = JoinSet::new();
    let mut places = HashMap::<B256, Arc<Semaphore>>::new();
    while let Some(InboundTunnel { node: peer, stream }) = streams.accept().await {
        while tasks.try_join_next().is_some() {}
        places.retain(|_, free| free.available_permits() < MAX_STREAMS);
        let free = places.entry(peer).or_insert_with(|| Arc::new(Semaphore::new(MAX_STREAMS)));
        let Ok(place) = Arc::clone(free).try_acquire_owned() else { continue };
        let node = Arc::clone(node);
        tasks.spawn(async move {
            if let Err(error) = link::serve(&node, peer, stream).await {
                tracing::debug!(%peer, %error, "a stream of the chain has ended");
            }
            drop(place);
        });
    }
}

pub(super) async fn compare(node: &Embedded, p2p: &P2p) {
    loop {
        let roster = node.roster();
        let peers = p2p.status().await.map(|status| status.peers).unwrap_or_default();
        let connected = peers.iter().filter_map(|peer| peer.node).filter(|it| roster.of_node(*it).is_some());
        let is_calm = *node.is_current.borrow() && node.trouble().is_none() && node.conflict().is_none();
        let within = if is_calm { COMPARE_EVERY } else { COMPARE_IN_TROUBLE };
        let Some(peer) = node.comparisons.due(&connected.collect(), within) else {
            sleep(TICK).await;
            continue;
        };
        let compared = Box::pin(compare_with(node, p2p, peer, roster.host == Some(peer))).await;
        if let Err(error) = &compared {
            tracing::debug!(%peer, %error, "cannot compare the chain with a member's");
        }
        let mut progress = node.comparisons.0.lock();
        progress.is_fetching = false;
        progress.asked.insert(peer, (Instant::now(), compared.is_ok()));
    }
}

async fn compare_with(node: &Embedded, p2p: &P2p, peer: B256, is_host: bool) -> Result<(), Error> {
    let begun = async { Fetch::begin(&node.replica, (peer, node.open_to(p2p, peer).await?), false).await };
    match timeout(ANSWER_WITHIN, Box::pin(begun)).await.map_err(std::io::Error::from)?? {
        // Following the host takes its blocks and finds its conflicts.
        _ if is_host => {}
        Comparison::Conflict(conflict) => node.note_conflict(peer, Some(conflict)),
        Comparison::Nothing => node.note_conflict(peer, None),
        Comparison::Blocks(mut fetch) => {
            node.note_conflict(peer, None);
            node.comparisons.0.lock().is_fetching = true;
            while fetch.next().await? {}
        }
    }
    Ok(())
}
