//! How many machines a function is to have. No I/O; times are seconds.

use sublet_market::function::MAX_MACHINES;

/// When a first, a second and each further machine were last needed.
#[derive(Default)]
pub(super) struct Scaler([Option<u64>; MAX_MACHINES as usize]);

impl Scaler {
    pub(super) fn note(&mut self, machines: u32, now: u64) {
        self.0.iter_mut().take(machines as usize).for_each(|at| *at = Some(now));
    }

    /// The most that were needed within `idle`.
    pub(super) fn needed(&self, idle: u32, now: u64) -> u32 {
        self.0.iter().flatten().map(|at| u32::from(now < at + u64::from(idle))).sum()
    }
}

/// The size of the pool for `needed` machines. `ready` and `starting` are the numbers of those that it has, ascending.
///
/// A pool ends its highest numbers, so it shrinks only as far as enough ready ones remain. A cold start is finished even if its
/// client has left, or one that takes longer than the idle time would never end.
pub(super) fn pool_size(needed: u32, ready: &[u32], starting: &[u32]) -> u32 {
    let kept =
        if ready.is_empty() { starting.first() } else { ready.iter().take(needed as usize).next_back() };
    needed.max(kept.copied().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_machine_stays_for_the_idle_time_after_it_was_needed() {
        let mut scaler = Scaler::default();
        for (machines, at) in [(u32::MAX, 0), (3, 10), (1, 30), (0, 40)] {
            scaler.note(machines, at);
        }
        assert_eq!([59, 60, 70, 89, 90].map(|now| scaler.needed(60, now)), [MAX_MACHINES, 3, 1, 1, 0]);
    }

    #[test]
    fn shrinking_keeps_what_serves_and_finishes_a_cold_start() {
        assert_eq!(pool_size(1, &[2, 3], &[1]), 2);
        assert_eq!(pool_size(1, &[1, 2], &[3]), 1);
        assert_eq!(pool_size(0, &[], &[1, 2]), 1);
        assert_eq!(pool_size(0, &[2], &[1]), 0);
        assert_eq!(pool_size(3, &[1], &[]), 3);
    }
}
