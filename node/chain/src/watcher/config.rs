//! The watcher's settings.

use std::time::Duration;

use crate::finality::Finality;

/// How the chain is watched.
#[derive(Debug, Clone)]
pub struct WatchConfig {
    /// How often the head is asked for.
    pub poll: Duration,
    /// How many blocks must lie on top of an event before it is handed on.
    pub confirmations: u64,
    /// The time that those blocks must span. More are waited for where they come faster.
    pub confirmation_time: Duration,
    /// Which blocks are handed on sooner.
    pub finality: Finality,
    /// How often the head is asked for while nobody calls [`crate::Tempo::follow_closely`]; no effect unless it is above `poll`.
    pub idle_poll: Duration,
    /// A WebSocket endpoint that announces new blocks, so that polls without one are saved.
    pub ws_url: Option<String>,
    /// When the node's key was made, Unix seconds of the wall clock. No older event is about it.
    pub created_at: Option<u64>,
    /// The most blocks in one batch.
    pub max_range: u64,
    /// The longest pause between two tries while the RPC fails.
    pub max_backoff: Duration,
    /// How often it is looked whether another endpoint serves better, while the one in use does not fail.
    pub compare_every: Duration,
}

impl Default for WatchConfig {
    fn default() -> Self {
        Self {
            poll: Duration::from_secs(1),
            confirmations: 2,
            confirmation_time: Duration::ZERO,
            finality: Finality::Depth,
            idle_poll: Duration::ZERO,
            ws_url: None,
            created_at: None,
            max_range: 2_000,
            max_backoff: Duration::from_secs(15),
            compare_every: Duration::from_secs(20),
        }
    }
}
