//! Remembers the block of this home's last transaction receipt.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_base::wall;

use crate::cache::Cache;

/// Seconds after a receipt in which reads name their block, at the cost of one more request each.
pub(crate) const READS_PINNED: u64 = 30;
/// The same for transactions. It ends, so that a development chain that was set back can be used again.
pub(crate) const WRITES_PINNED: u64 = 600;
const KEY: &str = "last receipt";

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Seen {
    block: u64,
    /// Unix seconds of the wall clock, which processes share.
    at: u64,
}

/// The block of this home's last receipt.
#[derive(Debug, Default)]
pub(crate) struct LastReceipt {
    cache: Cache,
    seen: Mutex<Option<Seen>>,
}

impl LastReceipt {
    pub(crate) fn open(cache: Cache) -> Self {
        Self { seen: Mutex::new(cache.load(KEY)), cache }
    }

    pub(crate) fn note(&self, block: u64) {
        let block = block.max(self.within(READS_PINNED).unwrap_or_default());
        let seen = Seen { block, at: wall::unix_seconds() };
        *self.seen.lock() = Some(seen);
        self.cache.save(KEY, &seen);
    }

    pub(crate) fn within(&self, seconds: u64) -> Option<u64> {
        let seen = (*self.seen.lock())?;
        (wall::unix_seconds().abs_diff(seen.at) <= seconds).then_some(seen.block)
    }
}
