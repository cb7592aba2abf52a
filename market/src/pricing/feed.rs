//! When the answer of a price feed (Chainlink's `AggregatorV3Interface`) may be believed.

use serde::{Deserialize, Serialize};

use super::{DollarRate, Usd};
use crate::{amount::format_duration, token::BOOK_DECIMALS};

/// How far a round may be ahead of a node's chain time, in seconds. That time is extrapolated between two polls.
const MAX_AHEAD_SECONDS: u64 = 300;

/// Why a feed's answer is not used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FeedFault {
    /// Zero, negative or absurdly large, or from an incomplete round or the future.
    #[error("the price feed gives no valid price")]
    Invalid,
    /// Older than allowed.
    #[error("the price feed is stale: its last update is {} old", format_duration(*.age))]
    Stale {
        /// Seconds since its update.
        age: u64,
    },
    /// Far from the last trusted rate, and not confirmed yet.
    #[error("the price feed has jumped from {from} to {to}")]
    Jumped {
        /// The last trusted rate.
        from: DollarRate,
        /// The newest one.
        to: DollarRate,
    },
}

/// A feed's newest answer: the price of one token in dollars.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// The price, times ten to the power of `decimals`.
    pub answer: i128,
    /// The feed's decimals.
    pub decimals: u8,
    /// Unix seconds; 0 for an incomplete round.
    pub updated_at: u64,
}

impl Round {
    /// Its rate, if it is at most `max_age` seconds old.
    ///
    /// # Errors
    /// It is invalid or stale.
    pub fn rate(self, now: u64, max_age: u64) -> Result<DollarRate, FeedFault> {
        let is_dated = (1..=now.saturating_add(MAX_AHEAD_SECONDS)).contains(&self.updated_at);
        let rate =
            self.per_token().and_then(DollarRate::new).filter(|_| is_dated).ok_or(FeedFault::Invalid)?;
        match now.saturating_sub(self.updated_at) {
            age if age > max_age => Err(FeedFault::Stale { age }),
            _ => Ok(rate),
        }
    }

    fn per_token(self) -> Option<Usd> {
        let answer = u128::try_from(self.answer).ok()?;
        let shift = 10_u128.checked_pow(self.decimals.abs_diff(BOOK_DECIMALS).into())?;
        if self.decimals > BOOK_DECIMALS { answer.checked_div(shift) } else { answer.checked_mul(shift) }
            .map(Usd)
    }
}

/// What counts as a jump, and when it is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JumpLimits {
    /// The largest change that is followed at once, in percent.
    pub percent: u8,
    /// The time over which changes add up, and for which a new level must hold, in seconds.
    pub window: u64,
}

/// A circuit breaker over the rates of one feed.
///
/// Each rate is compared with an anchor that is renewed once per window, so that small steps add up. After a jump the feed is
/// trusted again when it returns, or when the new level has held for a window and a later round has repeated it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JumpGuard {
    anchor: DollarRate,
    anchored_at: u64,
    jump: Option<Jump>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Jump {
    /// The last trusted anchor.
    from: DollarRate,
    /// The time of the round that jumped last.
    round_at: u64,
}

impl JumpGuard {
    /// Trusts a first rate.
    #[must_use]
    pub fn new(rate: DollarRate, now: u64) -> Self {
        Self { anchor: rate, anchored_at: now, jump: None }
    }

    /// Takes in the rate of the round of `round_at`, and returns it if it may be used.
    ///
    /// # Errors
    /// [`FeedFault::Jumped`].
    pub fn observe(
        &mut self,
        rate: DollarRate,
        round_at: u64,
        now: u64,
        limits: JumpLimits,
    ) -> Result<DollarRate, FeedFault> {
        let is_near = |other| rate.is_near(other, limits.percent);
        let has_held = now.saturating_sub(self.anchored_at) >= limits.window;
        if self.jump.is_some_and(|jump| is_near(jump.from)) {
            *self = Self::new(rate, now);
        } else if !is_near(self.anchor) {
            let from = self.jump.map_or(self.anchor, |jump| jump.from);
            *self = Self { jump: Some(Jump { from, round_at }), ..Self::new(rate, now) };
        } else if has_held && self.jump.is_none_or(|jump| round_at > jump.round_at) {
            *self = Self::new(rate, now);
        }
        self.jump.map_or(Ok(rate), |jump| Err(FeedFault::Jumped { from: jump.from, to: rate }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const LIMITS: JumpLimits = JumpLimits { percent: 10, window: 900 };

    fn rate(number: u128) -> DollarRate {
        DollarRate::new(Usd(number)).unwrap()
    }

    #[test]
    fn only_a_fresh_positive_answer_is_a_rate() {
        let round = Round { answer: 5_000_000, decimals: 8, updated_at: 1_000 };
        let five_cents = Ok(rate(5 * 10_u128.pow(16)));
        assert_eq!(round.rate(1_060, 60), five_cents);
        assert_eq!(Round { answer: 5 * 10_i128.pow(22), decimals: 24, ..round }.rate(1_000, 60), five_cents);
        assert_eq!(round.rate(1_061, 60), Err(FeedFault::Stale { age: 61 }));
        for wrong in [
            Round { answer: 0, ..round },
            Round { answer: -1, ..round },
            Round { answer: i128::MAX, ..round },
            Round { decimals: 255, ..round },
            Round { updated_at: 0, ..round },
            Round { updated_at: 2_000, ..round },
        ] {
            assert_eq!(wrong.rate(1_000, u64::MAX), Err(FeedFault::Invalid), "{wrong:?}");
        }
    }

    #[test]
    fn a_new_level_needs_time_and_a_second_round() {
        let mut guard = JumpGuard::new(rate(100), 0);
        let jumped = Err(FeedFault::Jumped { from: rate(100), to: rate(200) });
        assert_eq!(guard.observe(rate(200), 10, 10, LIMITS), jumped);
        assert_eq!(guard.clone().observe(rate(200), 500, 909, LIMITS), jumped, "too early");
        assert_eq!(guard.observe(rate(200), 10, 5_000, LIMITS), jumped, "one round alone");
        assert_eq!(guard.observe(rate(201), 5_001, 5_001, LIMITS), Ok(rate(201)));
    }

    #[test]
    fn a_glitch_ends_when_the_feed_returns() {
        let mut guard = JumpGuard::new(rate(100), 0);
        assert!(guard.observe(rate(1), 10, 10, LIMITS).is_err());
        assert!(guard.observe(rate(9_000), 20, 20, LIMITS).is_err());
        assert_eq!(guard.observe(rate(102), 30, 30, LIMITS), Ok(rate(102)));
    }

    #[test]
    fn small_steps_add_up_within_a_window_and_not_over_several() {
        let (mut fast, mut slow) = (JumpGuard::new(rate(100), 0), JumpGuard::new(rate(100), 0));
        assert!(fast.observe(rate(108), 60, 60, LIMITS).is_ok());
        assert!(fast.observe(rate(116), 120, 120, LIMITS).is_err());
        assert!(slow.observe(rate(108), 900, 900, LIMITS).is_ok());
        assert!(slow.observe(rate(116), 1_800, 1_800, LIMITS).is_ok());
    }

    proptest! {
        #[test]
        fn no_rate_of_a_short_outburst_is_used(wild in prop::collection::vec(prop_oneof![1..900_u128, 1_101..1_000_000_u128], 1..30)) {
            let mut guard = JumpGuard::new(rate(1_000), 0);
            for (now, number) in (0..).step_by(30).zip(wild) {
                prop_assert!(guard.observe(rate(number), now, now, LIMITS).is_err());
            }
        }
    }
}
