//! When a buyer wanted its machine down, or had it start anew: its provider owes nothing for that.

use serde::{Deserialize, Serialize};

/// Times that are remembered: what is claimed is of the last days.
const MOST: usize = 64;

/// From when until when, Unix seconds of chain time, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Downtimes(Vec<(u64, u64)>);

impl Downtimes {
    /// The machine is wanted down from `now` on, or up again: then it has until `up_by` to start.
    pub fn note(&mut self, now: u64, up_by: Option<u64>) {
        let until = up_by.unwrap_or(u64::MAX);
        match self.0.last_mut().filter(|(_, end)| *end >= now) {
            Some((_, end)) => *end = until,
            None => self.0.push((now, until)),
        }
        self.0.drain(..self.0.len().saturating_sub(MOST));
    }

    /// The end of the newest time in which it was wanted down: `u64::MAX` while it is stopped, 0 if there is none.
    #[must_use]
    pub fn until(&self) -> u64 {
        self.0.last().map_or(0, |(_, up)| *up)
    }

    /// Whether it was wanted down at some time between the two.
    #[must_use]
    pub fn touch(&self, from: u64, until: u64) -> bool {
        self.0.iter().any(|(down, up)| *down < until && *up > from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_was_stopped_has_some_time_to_start() {
        let mut times = Downtimes::default();
        times.note(1_000, None);
        assert!(times.touch(600, 1_200) && times.touch(90_000, 90_600) && !times.touch(0, 600));
        times.note(2_000, Some(2_300));
        assert!(times.touch(1_800, 2_400) && !times.touch(2_400, 3_000));
        times.note(5_000, Some(5_300));
        assert_eq!(times.0, [(1_000, 2_300), (5_000, 5_300)]);
        (0..100_u64).for_each(|n| times.note(10_000 + n * 1_000, Some(10_300 + n * 1_000)));
        assert_eq!(times.0.len(), MOST);
    }
}
