//! [`PolicyError`].

use sublet_core::error::{Kind, ServiceError};
use sublet_market::amount::format_duration;

use super::Pause;

/// Why an offer cannot have a policy.
#[derive(Debug, thiserror::Error)]
pub(super) enum PolicyError {
    #[error("storage must be there around the clock: offer it without a timetable and without --when-idle")]
    PartTimeStorage,
    #[error(
        "this node's machines do not run on its own host, so it cannot tell when that is idle: use a timetable, or \
         sell with [provider.hypervisor]"
    )]
    MachinesElsewhere,
    #[error("a time zone belongs to a timetable: add one, or leave the zone out")]
    ZoneWithoutTimetable,
    #[error(
        "the timetable's longest window has {}, and the shortest lease needs more than {} with its start: use longer \
         windows, or post an offer with a shorter --min-duration or --activate-within",
        format_duration(*.longest), format_duration(*.needed)
    )]
    WindowsTooShort { longest: u64, needed: u64 },
    #[error("{0}: {remedy}", remedy = .0.remedy())]
    Unusable(Pause),
}

impl ServiceError for PolicyError {
    fn kind(&self) -> Kind {
        match self {
            Self::Unusable(Pause::FeedUnreadable(_) | Pause::Feed(_)) => Kind::Unavailable,
            _ => Kind::Invalid,
        }
    }
}
