//! What the trial boots allow each offer to sell.

use std::{collections::BTreeMap, fmt::Display, time::Duration};

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, ErrorKind};
use tokio::time::Instant;

/// The reason for an offer that waits for a trial boot.
pub const TRIAL_BOOT: &str = "trial_boot";
/// The reason for an offer none of whose images has passed its trial boot.
pub const TRIAL_BOOT_FAILED: &str = "trial_boot_failed";

const NOTHING_TO_TRY: &str = "no image of this host fits the offer, so no trial machine can boot; add one with \
                              `sublet image build tiny` and post the offer again, or set provider.trial_boot = false";

/// The pause after a failure doubles from the first to the longest: a cloud bills each attempt.
const FIRST_PAUSE: Duration = Duration::from_secs(300);
const LONGEST_PAUSE: Duration = Duration::from_secs(6 * 3_600);
/// Backends have no error of its own for a time-out. A machine that cannot start at all ends sooner than this.
const SLOW_BOOT: Duration = Duration::from_secs(30);

/// Of one image of one offer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    /// Its trial is due or running.
    Pending,
    /// Its trial waits until capacity is free.
    NoRoom,
    /// The backend refuses it without a boot.
    Refused(String),
    /// Its trial waits until a fault of the backend has passed.
    Postponed(String),
    /// The offer takes only buyers' own images.
    NothingToTry,
    Failed(Failure),
}

impl Verdict {
    pub(super) fn of_error(error: &AdapterError) -> Self {
        if error.is_retryable() {
            Self::Postponed(error.to_string())
        } else {
            Self::Refused(error.to_string())
        }
    }

    /// When the backend has not given the image's revision. An outage says nothing of the image, so a trial's result stands.
    pub(super) fn without_revision(earlier: Option<Self>, error: &AdapterError) -> Self {
        let stands =
            |earlier: &Self| error.is_retryable() && matches!(earlier, Self::Passed | Self::Failed(_));
        earlier.filter(stands).unwrap_or_else(|| Self::of_error(error))
    }
}

/// Why a trial has not passed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Cause {
    #[error("{0}")]
    Fault(String),
    /// A hung image and a busy host look the same.
    #[error("{0}")]
    TimedOut(String),
}

impl Cause {
    /// Of a backend's error after a boot has taken so long.
    pub(super) fn of_boot(error: &AdapterError, took: Duration) -> Self {
        match error.kind() {
            // The remedy names the machine's logs, which are about to be removed.
            ErrorKind::Retryable if took >= SLOW_BOOT => Self::TimedOut(error.problem().to_owned()),
            ErrorKind::Retryable => Self::Fault(error.problem().to_owned()),
            _ => Self::Fault(error.to_string()),
        }
    }

    pub(super) fn fault(error: impl Display) -> Self {
        Self::Fault(error.to_string())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    /// The image revision and configuration that failed.
    pub(super) key: B256,
    why: Cause,
    at: Instant,
    pause: Duration,
}

impl Failure {
    pub(super) fn after(earlier: Option<&Self>, key: B256, why: Cause) -> Self {
        let pause = earlier.map_or(FIRST_PAUSE, |earlier| (earlier.pause * 2).min(LONGEST_PAUSE));
        Self { key, why, at: Instant::now(), pause }
    }

    pub(super) fn is_due(&self) -> bool {
        self.at.elapsed() >= self.pause
    }
}

/// Of one offer, by image name.
#[derive(Debug, Clone, Default)]
pub(super) struct Verdicts(pub(super) BTreeMap<String, Verdict>);

impl Verdicts {
    /// An offer waits for all of its trials, so that buyers do not see its images appear one by one.
    pub(super) fn sells(&self) -> bool {
        self.0.is_empty() || (self.has(&Verdict::Passed) && !self.has(&Verdict::Pending))
    }

    pub(super) fn first_passed(&self) -> Option<String> {
        self.0.iter().find(|(_, verdict)| **verdict == Verdict::Passed).map(|(image, _)| image.clone())
    }

    pub(super) fn withholds(&self, image: &str) -> bool {
        self.0.get(image).is_some_and(|verdict| *verdict != Verdict::Passed)
    }

    /// Why buyers do not see the offer. A full host needs no explanation.
    pub(super) fn refusal(&self) -> Option<&'static str> {
        if self.has(&Verdict::Pending) {
            return Some(TRIAL_BOOT);
        }
        let waits = self.0.values().any(|one| matches!(one, Verdict::NoRoom | Verdict::Postponed(_)));
        (!self.sells() && !waits).then_some(TRIAL_BOOT_FAILED)
    }

    pub(super) fn failure(&self, image: &str) -> Option<&Failure> {
        match self.0.get(image)? {
            Verdict::Failed(failure) => Some(failure),
            _ => None,
        }
    }

    /// A sentence for each image that does not work.
    pub(super) fn faults(&self) -> Vec<String> {
        let fault = |(image, verdict): (&String, &Verdict)| match verdict {
            Verdict::Refused(why) => Some(format!("the image {image} cannot be used: {why}")),
            Verdict::Postponed(why) => Some(format!("the image {image} cannot be tried yet: {why}")),
            Verdict::NothingToTry => Some(NOTHING_TO_TRY.to_owned()),
            Verdict::Failed(Failure { why: Cause::TimedOut(why), .. }) => Some(format!(
                "the trial boot of {image} timed out ({why}); this host may only be busy, so try again when it is idle, or \
                 raise boot_timeout, before you suspect the image"
            )),
            Verdict::Failed(Failure { why, .. }) => {
                Some(format!("the image {image} failed its trial boot: {why}"))
            }
            _ => None,
        };
        self.0.iter().filter_map(fault).collect()
    }

    fn has(&self, verdict: &Verdict) -> bool {
        self.0.values().any(|one| one == verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offer_sells_its_working_images_once_no_trial_is_pending() {
        use Verdict::{NoRoom, Passed, Pending};
        let failed = || Verdict::Failed(Failure::after(None, B256::ZERO, Cause::fault("no ssh")));
        for (first, second, sells, refusal) in [
            (Passed, Pending, false, Some(TRIAL_BOOT)),
            (Passed, failed(), true, None),
            (Passed, NoRoom, true, None),
            (failed(), NoRoom, false, None),
            (failed(), Verdict::Postponed("no answer".into()), false, None),
            (failed(), Verdict::Refused("gone".into()), false, Some(TRIAL_BOOT_FAILED)),
        ] {
            let verdicts = Verdicts([("a".into(), first), ("b".into(), second)].into());
            assert_eq!((verdicts.sells(), verdicts.refusal()), (sells, refusal), "{verdicts:?}");
            assert!(verdicts.withholds("b") && !verdicts.withholds("a buyer's own"));
        }
    }

    #[test]
    fn an_outage_of_the_backend_keeps_results_and_refuses_nothing() {
        let outage = AdapterError::retryable("no answer", "wait");
        let gone = AdapterError::permanent("gone", "add it");
        for result in
            [Verdict::Passed, Verdict::Failed(Failure::after(None, B256::ZERO, Cause::fault("no ssh")))]
        {
            assert_eq!(Verdict::without_revision(Some(result.clone()), &outage), result);
            assert_eq!(Verdict::without_revision(Some(result), &gone), Verdict::Refused(gone.to_string()));
        }
        for untried in [None, Some(Verdict::Pending)] {
            assert_eq!(Verdict::without_revision(untried, &outage), Verdict::Postponed(outage.to_string()));
        }
    }

    #[test]
    fn failures_are_retried_ever_more_rarely() {
        let again = |earlier: Option<&Failure>| Some(Failure::after(earlier, B256::ZERO, Cause::fault("")));
        let failures = std::iter::successors(again(None), |earlier| again(Some(earlier)));
        let minutes: Vec<u64> = failures.take(9).map(|failure| failure.pause.as_secs() / 60).collect();
        assert_eq!(minutes, [5, 10, 20, 40, 80, 160, 320, 360, 360]);
    }

    #[test]
    fn a_boot_that_times_out_is_not_blamed_on_its_image() {
        let fault = |seconds| {
            let cause =
                Cause::of_boot(&AdapterError::retryable("no ssh", "wait"), Duration::from_secs(seconds));
            let failed = Verdict::Failed(Failure::after(None, B256::ZERO, cause));
            Verdicts([("tiny".into(), failed)].into()).faults().concat()
        };
        assert_eq!(fault(1), "the image tiny failed its trial boot: no ssh");
        assert!(
            fault(180).starts_with("the trial boot of tiny timed out (no ssh); this host may only be busy")
        );
    }
}
