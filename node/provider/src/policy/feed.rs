//! The rate at which prices in dollars are converted.

use std::time::Duration;

use alloy_primitives::Address;
use parking_lot::Mutex;
use sublet_chain::FeedHistory;
use sublet_core::{Core, EngineError};
use sublet_market::pricing::{
    DollarRate,
    feed::{JumpGuard, JumpLimits, Round},
};
use tokio::time::Instant;

use super::Pause;

/// The store's key of the feed and its guard: a restart must not clear a jump.
const GUARD_KEY: &str = "price_feed_guard";
/// How long a poll may be overdue before the last rate is dropped. It bridges an endpoint's retries and a failover.
const OVERDUE: Duration = Duration::from_secs(90);

/// Which feed is read, and when it is believed.
#[derive(Debug, Clone, Copy)]
pub struct FeedSettings {
    /// Replaces the feed that the market names.
    pub address: Option<Address>,
    /// The time between two reads.
    pub poll: Duration,
    /// An older answer is stale. Without it, the feed's heartbeat decides.
    pub max_age: Option<Duration>,
    /// What counts as a jump.
    pub jumps: JumpLimits,
}

impl FeedSettings {
    fn feed(&self, core: &Core) -> Option<Address> {
        self.address.or_else(|| core.chain.deployment().price_feed())
    }
}

/// What the feed has said.
#[derive(Default)]
pub(super) struct FeedWatch(Mutex<State>);

#[derive(Default)]
struct State {
    tried_at: Option<Instant>,
    /// Why the newest read has failed.
    failure: Option<String>,
    last: Option<Reading>,
    history: FeedHistory,
}

struct Reading {
    at: Instant,
    round: Round,
    /// Seconds.
    max_age: u64,
    verdict: Result<DollarRate, Pause>,
}

impl FeedWatch {
    /// The rate, if it may be used now.
    pub(super) fn rate(&self, core: &Core, settings: &FeedSettings) -> Result<DollarRate, Pause> {
        settings.feed(core).ok_or(Pause::NoFeed)?;
        let state = self.0.lock();
        let Some(last) = state.last.as_ref().filter(|last| last.at.elapsed() <= settings.poll + OVERDUE)
        else {
            return Err(state.failure.clone().map_or(Pause::FeedPending, Pause::FeedUnreadable));
        };
        // It may have become stale since it was read.
        last.round.rate(core.now(), last.max_age).map_err(Pause::Feed)?;
        last.verdict.clone()
    }

    pub(super) fn is_due(&self, settings: &FeedSettings) -> bool {
        self.0.lock().tried_at.is_none_or(|at| at.elapsed() >= settings.poll)
    }

    /// Reads the feed. What is wrong with it shows in [`Self::rate`].
    pub(super) async fn refresh(&self, core: &Core, settings: &FeedSettings) {
        let Some(feed) = settings.feed(core) else { return };
        let at = Instant::now();
        let mut history = self.0.lock().history.clone();
        let read = match settings.max_age {
            Some(_) => core.chain.price_feeds().price_round(feed).await,
            None => Box::pin(core.chain.price_feeds().follow_price(feed, &mut history)).await,
        };
        let max_age = settings.max_age.unwrap_or_else(|| history.max_age()).as_secs();
        let mut state = self.0.lock();
        state.tried_at = Some(at);
        state.history = history;
        match read
            .map_err(EngineError::from)
            .and_then(|round| Ok((round, judge(core, settings, feed, round, max_age)?)))
        {
            Ok((round, verdict)) => {
                (state.last, state.failure) = (Some(Reading { at, round, max_age, verdict }), None)
            }
            Err(error) => state.failure = Some(error.to_string()),
        }
    }
}

/// Passes a round through the stored guard.
fn judge(
    core: &Core,
    settings: &FeedSettings,
    feed: Address,
    round: Round,
    max_age: u64,
) -> Result<Result<DollarRate, Pause>, EngineError> {
    let now = core.now();
    let rate = match round.rate(now, max_age) {
        Ok(rate) => rate,
        Err(fault) => return Ok(Err(Pause::Feed(fault))),
    };
    let stored = core.store.meta::<(Address, JumpGuard)>(GUARD_KEY)?.filter(|(of, _)| *of == feed);
    let mut guard = stored.map_or_else(|| JumpGuard::new(rate, now), |(_, guard)| guard);
    let verdict = guard.observe(rate, round.updated_at, now, settings.jumps);
    if stored != Some((feed, guard)) {
        core.store.put_meta(GUARD_KEY, &(feed, guard))?;
    }
    Ok(verdict.map_err(Pause::Feed))
}
