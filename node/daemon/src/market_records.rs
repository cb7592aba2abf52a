//! A cache of all providers' records, which take many requests to count.

use std::{sync::Arc, time::Duration};

use sublet_chain::{Chain, ChainError, TrackRecords};
use tokio::{sync::Mutex, time::Instant};

/// The market's records are kept this long for each lease in them, which bounds the requests to the RPC endpoint: a hundred
/// leases are one request.
const KEPT_PER_LEASE: Duration = Duration::from_millis(60);
const MIN_KEPT: Duration = Duration::from_secs(30);

/// The records of the whole market, or why there are none.
type Counted = Result<Arc<TrackRecords>, Arc<ChainError>>;

/// The last count, and when it expires. A failure is kept too, or waiting requests would each repeat it.
#[derive(Default)]
pub(crate) struct MarketRecords(Mutex<Option<(Instant, Counted)>>);

impl MarketRecords {
    pub(crate) async fn get(&self, chain: &Chain) -> Counted {
        let mut cached = self.0.lock().await;
        if let Some((_, counted)) = cached.as_ref().filter(|(until, _)| Instant::now() < *until) {
            return counted.clone();
        }
        let counted = chain.history().track_records(None).await.map(Arc::new).map_err(Arc::new);
        let leases: u32 =
            counted.iter().flat_map(|all| all.by_provider.values()).map(|record| record.leases).sum();
        *cached = Some((Instant::now() + MIN_KEPT.max(KEPT_PER_LEASE * leases), counted.clone()));
        counted
    }
}
