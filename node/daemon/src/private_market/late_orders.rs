//! The book of a node that has peers before it has engines.

use std::sync::{Arc, OnceLock};

use alloy_primitives::B256;
use sublet_market::{Known, OrderSignature, Shard};
use sublet_p2p::{NoOrders, Orders};

/// It has no orders, and wants none, until it is [set](Self::set).
#[derive(Default)]
pub(super) struct LateOrders(OnceLock<Arc<dyn Orders>>);

impl LateOrders {
    pub(super) fn set(&self, orders: Arc<dyn Orders>) {
        self.0.get_or_init(|| orders);
    }

    fn get(&self) -> &dyn Orders {
        self.0.get().map_or(&NoOrders, Arc::as_ref)
    }
}

impl Orders for LateOrders {
    fn items(&self) -> Vec<(Shard, u64, B256)> {
        self.get().items()
    }

    fn envelopes(&self, digests: &[B256]) -> Vec<Option<Vec<u8>>> {
        self.get().envelopes(digests)
    }

    fn unknown(&self, digests: Vec<B256>) -> Vec<B256> {
        self.0.get().map(|orders| orders.unknown(digests)).unwrap_or_default()
    }

    fn knows(&self, digest: &B256, signature: &OrderSignature) -> Known {
        self.get().knows(digest, signature)
    }
}
