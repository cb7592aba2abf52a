//! Counts the bytes that pass through the tunnels of each lease.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::Connection;
use tokio_util::io::{InspectReader, InspectWriter};

/// Bytes that went to machines and came from them, by lease, since they were last taken: as many entries as there are
/// leases with streams.
#[derive(Debug, Default)]
pub struct Carried(Mutex<HashMap<B256, Arc<AtomicU64>>>);

impl Carried {
    /// The same stream, with its bytes counted for the lease.
    pub fn meter(&self, lease: B256, stream: Connection) -> Connection {
        let moved = Arc::clone(self.0.lock().entry(lease).or_default());
        let count = move |bytes: &[u8]| _ = moved.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Box::new(InspectWriter::new(InspectReader::new(stream, count.clone()), count))
    }

    /// What was carried for a lease since this was last called.
    pub fn take(&self, lease: B256) -> u64 {
        let mut all = self.0.lock();
        let Some(moved) = all.get(&lease) else { return 0 };
        let bytes = moved.swap(0, Ordering::Relaxed);
        if Arc::strong_count(moved) == 1 {
            all.remove(&lease);
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn bytes_are_counted_both_ways_also_of_streams_that_go_on() {
        let (carried, lease) = (Carried::default(), B256::repeat_byte(1));
        let (near, mut far) = duplex(64);
        let mut near = carried.meter(lease, Box::new(near));
        near.write_all(b"question").await.unwrap();
        far.write_all(b"yes").await.unwrap();
        near.read_exact(&mut [0; 3]).await.unwrap();
        assert_eq!((carried.take(lease), carried.take(lease)), (11, 0));
        near.write_all(b"!").await.unwrap();
        drop(near);
        assert_eq!((carried.take(lease), carried.0.lock().len()), (1, 0));
    }
}
