//! The live migrations that are under way at their source.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::Sent;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Machines that are going over at this moment. A node that is started again knows of none: they run on here.
#[derive(Default)]
pub(crate) struct Going {
    journeys: Mutex<HashMap<B256, Journey>>,
    /// Held while any machine is released or taken back.
    pub(super) turn: tokio::sync::Mutex<()>,
}

/// One of them.
#[derive(Default)]
struct Journey {
    /// Streams that are open for it.
    streams: usize,
    /// Ends them all.
    cut: CancellationToken,
    /// It stands still, and all of it has left.
    sent: Option<Sent>,
}

/// An open stream of a machine; closed when dropped.
pub(crate) struct Stream<'a> {
    going: &'a Going,
    lease: B256,
    pub(crate) cut: CancellationToken,
}

impl Going {
    pub(crate) fn open(&self, lease: B256) -> Stream<'_> {
        let mut all = self.journeys.lock();
        let one = all.entry(lease).or_default();
        one.streams = one.streams.saturating_add(1);
        Stream { going: self, lease, cut: one.cut.clone() }
    }

    /// Whether a machine is on its way.
    pub(crate) fn has(&self, lease: &B256) -> bool {
        self.journeys.lock().contains_key(lease)
    }

    /// What was sent of a machine that stands still.
    pub(crate) fn sent(&self, lease: &B256) -> Option<Sent> {
        self.journeys.lock().get(lease).and_then(|one| one.sent)
    }

    /// Gives a machine that is on its way a second to have left: its destination may have the last byte before that is noted here.
    pub(crate) async fn until_sent(&self, lease: &B256) {
        for _ in 0..100 {
            if !self.has(lease) || self.sent(lease).is_some() {
                return;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub(crate) fn note_sent(&self, lease: B256, sent: Option<Sent>) {
        if let Some(one) = self.journeys.lock().get_mut(&lease) {
            one.sent = sent;
        }
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        let mut all = self.going.journeys.lock();
        if let Some(one) = all.get_mut(&self.lease) {
            one.streams = one.streams.saturating_sub(1);
            if one.streams == 0 {
                all.remove(&self.lease);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_is_on_its_way_as_long_as_one_of_its_streams_is_open() {
        let (going, lease) = (Going::default(), B256::repeat_byte(1));
        let (disk, memory) = (going.open(lease), going.open(lease));
        drop(disk);
        assert!(going.has(&lease) && !memory.cut.is_cancelled());
        drop(memory);
        assert!(!going.has(&lease));
    }
}
