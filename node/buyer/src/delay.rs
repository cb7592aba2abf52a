//! Orders whose outcome is still open when their caller stops waiting. None of them proves a fault of the provider.

use std::time::Duration;

use sublet_core::error::{Kind, ServiceError};
use sublet_market::{DeclineCode, SnapshotAction, TradeResponse, amount::format_duration};
use sublet_p2p::RequestError;

/// Requests and backend calls time out after 20 s. A provider that is busy says so much sooner.
const SLOW: Duration = Duration::from_secs(15);

/// What an order still waits for. `called` is what commands call the machine.
#[derive(Debug, thiserror::Error)]
pub(super) enum Delay {
    #[error(
        "{called} has not started yet ({why}), and nothing is billed: try again once `sublet ps` shows it as active, or end it \
         with `sublet close {called}`"
    )]
    NotStarted { called: String, why: String },
    #[error(
        "the restore is not confirmed after {}, and may still complete, as a large disk or a busy host takes longer: \
         check the machine's files once `sublet ssh {called}` works, and repeat it only if they are unchanged",
        format_duration(*.seconds)
    )]
    RestoreUnconfirmed { called: String, seconds: u64 },
    #[error(
        "the change is not confirmed after {}, and may still complete, as a large disk or a busy host takes longer: see \
         `sublet snapshot list {called}`",
        format_duration(*.seconds)
    )]
    SnapshotUnconfirmed { called: String, seconds: u64 },
    #[error(
        "the disk is restored, but {called} does not run after {} ({why}): see `sublet logs {called}`",
        format_duration(*.seconds)
    )]
    RestoredNotRunning { called: String, seconds: u64, why: String },
}

impl ServiceError for Delay {
    fn kind(&self) -> Kind {
        match self {
            Self::NotStarted { .. } => Kind::Invalid,
            _ => Kind::Unavailable,
        }
    }
}

impl Delay {
    /// For an answer that leaves open whether the snapshots were changed.
    pub(super) fn of_snapshots(
        action: &SnapshotAction,
        answer: &Result<TradeResponse, RequestError>,
        took: Duration,
        called: String,
    ) -> Option<Self> {
        let is_open = match answer {
            Ok(TradeResponse::Declined(no)) => no.code == DeclineCode::Busy && took >= SLOW,
            Err(RequestError::TimedOut(_) | RequestError::ConnectionLost | RequestError::NoAnswer) => true,
            _ => false,
        };
        let seconds = took.as_secs();
        match action {
            SnapshotAction::Restore(_) if is_open => Some(Self::RestoreUnconfirmed { called, seconds }),
            SnapshotAction::Take(_) | SnapshotAction::Delete(_) if is_open => {
                Some(Self::SnapshotUnconfirmed { called, seconds })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use sublet_market::Decline;

    use super::*;

    #[test]
    fn a_slow_restore_is_unconfirmed_and_a_prompt_refusal_is_not() {
        let said = |action: &SnapshotAction, answer, seconds| {
            let delay = Delay::of_snapshots(action, &answer, Duration::from_secs(seconds), "web1".into());
            delay.map(|delay| delay.to_string())
        };
        let restore = SnapshotAction::Restore("first".into());
        let busy = || Ok(TradeResponse::Declined(Decline::new(DeclineCode::Busy, "later")));
        let late = || Err(RequestError::TimedOut(Duration::from_secs(20)));
        for answer in [busy(), late()] {
            let text = said(&restore, answer, 20).unwrap();
            assert!(
                text.contains("after 20s, and may still complete") && !text.contains("provider"),
                "{text}"
            );
        }
        assert!(said(&SnapshotAction::Take("x".into()), late(), 20).unwrap().contains("snapshot list web1"));
        assert_eq!(said(&restore, busy(), 0), None);
        assert_eq!(said(&restore, Err(RequestError::Unreachable(B256::ZERO)), 20), None);
        assert_eq!(said(&SnapshotAction::List, late(), 20), None);
    }
}
