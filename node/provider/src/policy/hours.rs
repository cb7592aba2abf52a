//! Timetables: no lease outlasts its window. It is too short for that, or it is interruptible and reclaimed in time.
//! Nor does a new lease last into scheduled maintenance.

use std::time::Duration;

use sublet_core::EngineError;
use sublet_market::{
    availability::idle::Activity, interruptible::notice_of, limits::MAX_SETTLE_AHEAD_SECONDS,
    maintenance::Window,
};
use sublet_runtime::Runner;
use sublet_store::OfferTemplate;
use tokio_util::sync::CancellationToken;

use super::{Pause, Policies, PolicyError};
use crate::{drain::schedule::Schedule, reclaim};

/// How often offers are checked for machines to reclaim.
const INTERVAL: Duration = Duration::from_secs(5);
/// Notice is given so many seconds early: a check may be due just after the last moment.
const EARLY_SECONDS: u64 = 2 * INTERVAL.as_secs();

/// Seconds from an ask to the start of its lease, at most.
fn start_within(template: &OfferTemplate) -> u64 {
    MAX_SETTLE_AHEAD_SECONDS.saturating_add(template.terms.activate_within.into())
}

impl Policies {
    /// When the present window closes; `None` if it never does.
    fn closes_at(&self, template: &OfferTemplate) -> Result<Option<u64>, Pause> {
        let Some(timetable) = &template.policy.timetable else { return Ok(None) };
        let zone = self.zones.get(template.policy.time_zone.as_deref())?;
        let now = self.core.now();
        let change = timetable.next_change(now, |at| zone.offset(at));
        if timetable.is_open(now, |at| zone.offset(at)) {
            return Ok(change);
        }
        Err(Pause::Closed { opens_in: change.unwrap_or(now).saturating_sub(now) })
    }

    /// The maintenance that is scheduled or under way. A store that cannot be read sells nothing anyway.
    fn maintenance(&self) -> Option<Window> {
        Schedule::read(&self.core.store).ok()?.pending(self.core.now())
    }

    /// Pauses an offer whose shortest lease would last into maintenance. The drain before that withdraws all offers.
    pub(super) fn before_maintenance(&self, template: &OfferTemplate) -> Option<Pause> {
        let now = self.core.now();
        let window = self.maintenance().filter(|window| now < window.drains_at())?;
        let needed = start_within(template)
            .saturating_add(template.terms.min_duration.into())
            .saturating_add(self.config.offer_lifetime.as_secs());
        (window.from.saturating_sub(now) < needed).then_some(Pause::Maintenance)
    }

    /// The seconds that a window must have left for one more lease to be offered.
    fn needed(&self, template: &OfferTemplate) -> u64 {
        // A version must fit for its whole life, unless its machines can be reclaimed.
        let margin =
            notice_of(&template.terms.traits).map_or(self.config.offer_lifetime.as_secs(), u64::from);
        start_within(template).saturating_add(template.terms.min_duration.into()).saturating_add(margin)
    }

    pub(super) fn check_timetable(&self, template: &OfferTemplate) -> Result<(), PolicyError> {
        let zone = template.policy.time_zone.as_deref();
        let Some(timetable) = &template.policy.timetable else {
            return zone.map_or(Ok(()), |_| Err(PolicyError::ZoneWithoutTimetable));
        };
        self.zones.get(zone).map_err(PolicyError::Unusable)?;
        let needed = self.needed(template);
        match timetable.longest() {
            Some(longest) if longest <= needed => Err(PolicyError::WindowsTooShort { longest, needed }),
            _ => Ok(()),
        }
    }

    pub(super) fn outside_hours(&self, template: &OfferTemplate) -> Option<Pause> {
        match self.closes_at(template) {
            Ok(at) => (at?.saturating_sub(self.core.now()) < self.needed(template)).then_some(Pause::Closing),
            Err(pause) => Some(pause),
        }
    }

    /// The longest lease that ends within the window and before maintenance, if it is asked for at `asked_at`; `None` if there is
    /// no such limit.
    pub(super) fn longest_lease(
        &self,
        template: &OfferTemplate,
        asked_at: u64,
    ) -> Result<Option<u32>, Pause> {
        let closes_at = self.closes_at(template)?.filter(|_| notice_of(&template.terms.traits).is_none());
        let closes_at = closes_at.into_iter().chain(self.maintenance().map(|window| window.from)).min();
        let starts_by = asked_at.saturating_add(start_within(template));
        Ok(closes_at.map(|at| u32::try_from(at.saturating_sub(starts_by)).unwrap_or(u32::MAX)))
    }

    pub(super) async fn keep_hours(&self, stop: &CancellationToken) {
        Runner::every(INTERVAL, stop).run("opening hours", || async { self.reclaim_due() }).await;
    }

    fn reclaim_due(&self) -> Result<(), EngineError> {
        let is_busy = matches!(self.load.activity(), Activity::Busy { .. });
        for template in self.with_policies()? {
            let Some(notice) = notice_of(&template.terms.traits) else { continue };
            let gone_by = self.core.now().saturating_add(notice.into()).saturating_add(EARLY_SECONDS);
            let closes = match self.closes_at(&template) {
                Ok(at) => at.is_some_and(|at| at <= gone_by),
                Err(pause) => matches!(pause, Pause::Closed { .. }),
            };
            if closes || (is_busy && template.policy.when_idle) {
                reclaim::all_where(&self.core, |promise| promise.series == template.series)?;
            }
        }
        Ok(())
    }
}
