//! What comes next, from what is seen: pure, with a case for each row.

use std::collections::BTreeSet;

use alloy_primitives::B256;
use sublet_chain::is_epoch_overdue;
use sublet_contracts::IApplication;

/// Something to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Make a worker's machine run.
    Run(B256),
    /// Remove a machine that is no worker of ours any more.
    Remove(B256),
    /// Say on chain that the workers are up.
    Report,
    /// Give up the seats, which would cost the stake.
    Resign,
    /// End the joins for the next epoch.
    Close,
    /// Show the treasury what validators agree on.
    Attest,
    /// Begin the next epoch, by the randomness of this block or epoch of validators.
    Open(u64),
}

/// A worker that falls to this node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wanted {
    pub(super) id: B256,
    pub(super) is_up: bool,
}

/// The observed state.
pub(super) struct Observed<'a> {
    pub(super) wanted: Vec<Wanted>,
    /// All machines of this engine, whatever their state.
    pub(super) machines: Vec<B256>,
    /// A worker could not start, as others take the place.
    pub(super) lacks_room: bool,
    /// Whether this node has a stake here and has not left.
    pub(super) is_host: bool,
    /// It has left, and its workers and stake wait for the end of this epoch.
    pub(super) is_leaving: bool,
    /// Staying would cost stake: its workers would be missed, or a forfeit is announced.
    pub(super) must_resign: bool,
    /// Whether its workers were reported in this epoch, or are not to be.
    pub(super) is_reported: bool,
    /// Whether validators agree on something that the treasury does not know.
    pub(super) has_findings: bool,
    pub(super) epoch: &'a IApplication::Epoch,
    pub(super) epoch_seconds: u64,
    /// When the epoch's round is over, chain time.
    pub(super) round_ends_at: u64,
    /// Chain time.
    pub(super) now: u64,
    /// Whether the number that deals the next epoch is there.
    pub(super) is_drawn: bool,
    /// Whether that takes minutes, in which workers are reported as at other times.
    pub(super) is_draw_slow: bool,
}

/// Whether an account has a stake, and has not left.
pub(super) fn is_staying(host: &IApplication::HostView) -> bool {
    host.seats > 0 && host.freeAt == 0
}

pub(super) fn decide(observed: &Observed<'_>) -> Vec<Step> {
    let mut steps: Vec<Step> =
        observed.wanted.iter().filter(|one| !one.is_up).map(|one| Step::Run(one.id)).collect();
    let all_up = steps.is_empty();
    // Make before break: old workers serve until the new ones do, unless they stand in their way.
    if all_up || observed.lacks_room {
        let wanted: BTreeSet<B256> = observed.wanted.iter().map(|one| one.id).collect();
        steps.extend(observed.machines.iter().filter(|id| !wanted.contains(*id)).map(|id| Step::Remove(*id)));
    }
    let epoch = observed.epoch;
    let is_drawing = epoch.drawBlock > 0;
    if !observed.is_host {
        if observed.is_leaving && observed.has_findings {
            steps.push(Step::Attest);
        }
        if observed.is_leaving && observed.is_drawn {
            steps.push(Step::Open(epoch.drawBlock));
        } else if observed.is_leaving
            && !is_drawing
            && is_epoch_overdue(epoch, observed.epoch_seconds, observed.now)
        {
            // Not sooner, so that a host that joins in its place is in the next epoch.
            steps.push(Step::Close);
        }
        return steps;
    }
    if observed.must_resign {
        steps.push(Step::Resign);
        return steps;
    }
    if observed.has_findings {
        steps.push(Step::Attest);
    }
    if observed.is_drawn {
        steps.push(Step::Open(epoch.drawBlock));
    } else if all_up && !observed.is_reported && epoch.number > 0 && (!is_drawing || observed.is_draw_slow) {
        steps.push(Step::Report);
    } else if !is_drawing
        && (epoch.number == 0
            || epoch.stale
            || observed.now
                >= epoch.startedAt.saturating_add(observed.epoch_seconds).min(observed.round_ends_at))
    {
        // The first epoch waits for seats: the contract knows.
        steps.push(Step::Close);
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epoch() -> IApplication::Epoch {
        IApplication::Epoch {
            number: 3,
            version: 1,
            nextVersion: 0,
            round: 3,
            nextRound: 0,
            startedAt: 1_000,
            drawBlock: 0,
            stale: false,
            seed: B256::ZERO,
        }
    }

    fn id(n: u8) -> B256 {
        B256::repeat_byte(n)
    }

    fn observed<'a>(epoch: &'a IApplication::Epoch, wanted: &[(u8, bool)], machines: &[u8]) -> Observed<'a> {
        Observed {
            wanted: wanted.iter().map(|(n, is_up)| Wanted { id: id(*n), is_up: *is_up }).collect(),
            machines: machines.iter().map(|n| id(*n)).collect(),
            lacks_room: false,
            is_host: true,
            is_leaving: false,
            must_resign: false,
            is_reported: true,
            has_findings: false,
            epoch,
            epoch_seconds: 100,
            round_ends_at: 1_200,
            now: 1_050,
            is_drawn: false,
            is_draw_slow: false,
        }
    }

    #[test]
    fn old_workers_go_once_the_new_ones_are_up_or_need_their_place() {
        let epoch = epoch();
        assert_eq!(decide(&observed(&epoch, &[(1, false)], &[9])), [Step::Run(id(1))]);
        let full = Observed { lacks_room: true, ..observed(&epoch, &[(1, false)], &[9]) };
        assert_eq!(decide(&full), [Step::Run(id(1)), Step::Remove(id(9))]);
        assert_eq!(decide(&observed(&epoch, &[(1, true)], &[1, 9])), [Step::Remove(id(9))]);
        assert_eq!(decide(&observed(&epoch, &[(1, true)], &[1])), []);
    }

    #[test]
    fn only_workers_that_are_up_are_reported() {
        let epoch = epoch();
        let unsaid =
            |wanted: &[(u8, bool)]| Observed { is_reported: false, ..observed(&epoch, wanted, &[1]) };
        assert_eq!(decide(&unsaid(&[(1, false)])), [Step::Run(id(1))]);
        assert_eq!(decide(&unsaid(&[(1, true)])), [Step::Report]);
        assert_eq!(
            decide(&Observed { machines: Vec::new(), ..unsaid(&[]) }),
            [Step::Report],
            "a host in reserve"
        );
    }

    #[test]
    fn a_host_that_has_left_removes_everything_and_says_nothing() {
        let epoch = epoch();
        let gone =
            Observed { is_host: false, is_reported: false, now: 9_999, ..observed(&epoch, &[], &[1, 2]) };
        assert_eq!(decide(&gone), [Step::Remove(id(1)), Step::Remove(id(2))]);
    }

    #[test]
    fn a_leaving_host_ends_an_epoch_that_nobody_else_ends() {
        let mut epoch = epoch();
        let leaving = |epoch: &IApplication::Epoch, now, is_drawn| {
            decide(&Observed {
                is_host: false,
                is_leaving: true,
                now,
                is_drawn,
                ..observed(epoch, &[(1, true)], &[1])
            })
        };
        assert_eq!([1_199, 1_200].map(|now| leaving(&epoch, now, false)), [vec![], vec![Step::Close]]);
        epoch.drawBlock = 50;
        assert_eq!(
            [false, true].map(|is_drawn| leaving(&epoch, 1_200, is_drawn)),
            [vec![], vec![Step::Open(50)]]
        );
    }

    #[test]
    fn hosts_show_what_validators_agree_on_whatever_else_there_is_to_do() {
        let epoch = epoch();
        let news = Observed { has_findings: true, ..observed(&epoch, &[(1, false)], &[]) };
        assert_eq!(decide(&news), [Step::Run(id(1)), Step::Attest]);
        let left = Observed { is_host: false, is_leaving: true, ..news };
        assert_eq!(decide(&left), [Step::Run(id(1)), Step::Attest], "its last epoch is paid too");
        assert_eq!(decide(&Observed { is_leaving: false, ..left }), [Step::Run(id(1))]);
    }

    #[test]
    fn an_epoch_that_began_early_ends_with_its_round() {
        let epoch = epoch();
        let at = |round_ends_at| decide(&Observed { round_ends_at, ..observed(&epoch, &[], &[]) });
        assert_eq!([1_051, 1_050].map(at), [vec![], vec![Step::Close]]);
    }

    #[test]
    fn an_epoch_ends_in_time_or_when_it_is_stale_and_opens_after_its_block() {
        let mut epoch = epoch();
        assert_eq!(decide(&Observed { now: 1_100, ..observed(&epoch, &[], &[]) }), [Step::Close]);
        epoch.stale = true;
        assert_eq!(decide(&observed(&epoch, &[], &[])), [Step::Close]);
        epoch.drawBlock = 50;
        assert_eq!(decide(&observed(&epoch, &[], &[])), []);
        assert_eq!(decide(&Observed { is_drawn: true, ..observed(&epoch, &[], &[]) }), [Step::Open(50)]);
        let unsaid =
            |is_draw_slow| Observed { is_reported: false, is_draw_slow, ..observed(&epoch, &[], &[]) };
        assert_eq!([false, true].map(|slow| decide(&unsaid(slow))), [vec![], vec![Step::Report]]);
    }
}
