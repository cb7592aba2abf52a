//! The keys whose streams a node takes, and the streams that wait: those of clients for its API, or of members for its chain.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::InboundTunnel;

/// Streams that wait to be accepted; each waits for microseconds.
const QUEUE_LEN: usize = 1_024;

/// A dismissed client's connections last this long, so that a client that revokes its own key still gets the answer.
const GRACE: Duration = Duration::from_secs(1);

/// Shared by the handle, the task and the connections.
#[derive(Debug)]
pub(crate) struct Admitted {
    keys: Mutex<BTreeSet<B256>>,
    /// Keys whose connections are to be closed, and when that was decided. The task empties it.
    dismissed: Mutex<Vec<(B256, Instant)>>,
    sender: mpsc::Sender<InboundTunnel>,
    receiver: tokio::sync::Mutex<mpsc::Receiver<InboundTunnel>>,
}

impl Default for Admitted {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(QUEUE_LEN);
        Self {
            keys: Mutex::default(),
            dismissed: Mutex::default(),
            sender,
            receiver: tokio::sync::Mutex::new(receiver),
        }
    }
}

impl Admitted {
    pub(super) fn contains(&self, key: B256) -> bool {
        self.keys.lock().contains(&key)
    }

    /// Replaces the keys, and dismisses those that are left out.
    pub(crate) fn replace(&self, keys: BTreeSet<B256>) {
        let former = std::mem::replace(&mut *self.keys.lock(), keys.clone());
        let now = Instant::now();
        self.dismissed.lock().extend(former.difference(&keys).map(|key| (*key, now)));
    }

    /// Takes the dismissals whose grace period is over.
    pub(super) fn take_dismissed(&self, now: Instant) -> Vec<(B256, Instant)> {
        let mut dismissed = self.dismissed.lock();
        dismissed.extract_if(.., |(_, at)| *at + GRACE <= now).collect()
    }

    /// Queues a stream if its key is admitted, and otherwise resets it unread.
    pub(crate) fn offer(&self, stream: InboundTunnel) {
        let client = stream.node;
        if self.contains(client) && self.sender.try_send(stream).is_err() {
            tracing::warn!(%client, "too many streams wait; one is reset");
        }
    }

    /// The next stream whose key is still admitted.
    pub(super) async fn next(&self) -> Option<InboundTunnel> {
        let mut receiver = self.receiver.lock().await;
        loop {
            let stream = receiver.recv().await?;
            if self.contains(stream.node) {
                return Some(stream);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TunnelStream;

    #[tokio::test]
    async fn a_queued_stream_is_dropped_with_its_key() {
        let [kept, revoked] = [1, 2].map(B256::repeat_byte);
        let admitted = Admitted::default();
        admitted.replace(BTreeSet::from([kept, revoked]));
        for node in [revoked, kept] {
            admitted.offer(InboundTunnel { node, stream: TunnelStream::new(tokio::io::duplex(1).0) });
        }
        let before = Instant::now();
        admitted.replace(BTreeSet::from([kept]));
        assert_eq!(admitted.next().await.unwrap().node, kept);

        assert!(admitted.take_dismissed(before).is_empty(), "its last answer may be under way");
        let dismissed = admitted.take_dismissed(Instant::now() + GRACE);
        assert_eq!(dismissed.iter().map(|(key, _)| *key).collect::<Vec<_>>(), [revoked]);
    }
}
