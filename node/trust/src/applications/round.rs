//! The present round of an application. The contracts do not tell when it began, so a node goes by the first epoch that it sees of it.

use sublet_contracts::IApplication::Epoch;

/// Seconds between attempts to end a round. Its time can count from up to a draw later, and the contracts of releases up to 0.2.0
/// end none before its last epoch has lasted its own time.
const RETRY_SECONDS: u64 = 20;
/// Seconds that draws can add to a round's time.
const OVERRUN_SECONDS: u64 = 3_600;

/// What this node knows of a round. Times are chain time.
#[derive(Debug, Default)]
pub(super) struct Round {
    number: u32,
    began: u64,
    refused_at: u64,
}

impl Round {
    pub(super) fn follow(&mut self, epoch: &Epoch) {
        if epoch.round != self.number {
            *self = Self { number: epoch.round, began: epoch.startedAt, refused_at: 0 };
        }
    }

    /// Records that the contract has refused to end the epoch.
    pub(super) fn note_refusal(&mut self, now: u64) {
        self.refused_at = now;
    }

    /// When to end the present epoch, even if that began early: hosts are paid once a round.
    pub(super) fn ends_at(&self, epoch_seconds: u64) -> u64 {
        self.began.saturating_add(epoch_seconds).max(self.refused_at.saturating_add(RETRY_SECONDS))
    }

    /// Whether epochs go on beginning in a round that should long be over.
    pub(super) fn is_stalled(&self, epoch: &Epoch, epoch_seconds: u64) -> bool {
        self.number > 0
            && epoch.startedAt.saturating_sub(self.began) > epoch_seconds.saturating_add(OVERRUN_SECONDS)
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    fn epoch(round: u32, started_at: u64) -> Epoch {
        Epoch {
            number: 9,
            version: 1,
            nextVersion: 0,
            round,
            nextRound: 0,
            startedAt: started_at,
            drawBlock: 0,
            stale: false,
            seed: B256::ZERO,
        }
    }

    #[test]
    fn a_round_ends_its_time_after_its_first_epoch_and_a_refusal_is_not_repeated_at_once() {
        let mut round = Round::default();
        round.follow(&epoch(1, 1_000));
        round.follow(&epoch(1, 1_060));
        assert_eq!(round.ends_at(100), 1_100);
        round.note_refusal(1_100);
        assert_eq!(round.ends_at(100), 1_120);
        round.follow(&epoch(2, 1_160));
        assert_eq!(round.ends_at(100), 1_260);
    }

    #[test]
    fn a_round_is_stalled_once_an_epoch_begins_in_it_an_hour_after_its_time() {
        let mut round = Round::default();
        assert!(!round.is_stalled(&epoch(0, 9_000), 100), "before the first epoch");
        round.follow(&epoch(1, 10_000));
        assert_eq!([13_700, 13_701].map(|start| round.is_stalled(&epoch(1, start), 100)), [false, true]);
    }
}
