//! Notices key holders that are gone while a disk is still open, which is the only time at which they can be replaced.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_attestation::Quorum;
use tokio::time::Instant;

use super::holding::Holding;

/// It is far longer than a holder may take, so each lease has one poll at a time.
const POLL_EVERY: Duration = Duration::from_secs(120);
/// What is not renewed for so long is of a machine that has stopped or ended.
const FORGET_AFTER: Duration = Duration::from_secs(300);

struct Poll {
    at: Instant,
    quorum: Quorum,
    absent: Vec<String>,
}

/// By lease.
#[derive(Default)]
pub(super) struct HolderWatch(Arc<Mutex<BTreeMap<B256, Poll>>>);

impl HolderWatch {
    /// Polls the holders of an open disk in the background, if that is due.
    pub(super) fn poll(&self, holding: &Arc<Holding>, lease: B256, quorum: Quorum) {
        let mut all = self.0.lock();
        all.retain(|_, poll| poll.at.elapsed() < FORGET_AFTER);
        let last = all.get(&lease).filter(|poll| poll.quorum == quorum);
        if last.is_some_and(|poll| poll.at.elapsed() < POLL_EVERY) {
            return;
        }
        let absent = last.map(|poll| poll.absent.clone()).unwrap_or_default();
        all.insert(lease, Poll { at: Instant::now(), quorum: quorum.clone(), absent });
        let all = Arc::clone(&self.0);
        let holding = Arc::clone(holding);
        tokio::spawn(async move {
            let absent = holding.absent(&quorum).await;
            if let Some(poll) = all.lock().get_mut(&lease).filter(|poll| poll.quorum == quorum) {
                poll.absent = absent;
            }
        });
    }

    /// The leases with absent holders, and what their owner should know.
    pub(super) fn findings(&self) -> Vec<(B256, String)> {
        let describe = |(lease, Poll { quorum, absent, .. }): (&B256, &Poll)| {
            let all = quorum.holders.len();
            let left = all.saturating_sub(absent.len());
            let what = format!(
                "{left} of its {all} key holders answer, and a reboot needs {}; absent: {}",
                quorum.threshold,
                absent.join(", ")
            );
            (*lease, what)
        };
        let all = self.0.lock();
        all.iter()
            .filter(|(_, poll)| !poll.absent.is_empty() && poll.at.elapsed() < FORGET_AFTER)
            .map(describe)
            .collect()
    }
}
