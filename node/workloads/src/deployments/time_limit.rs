//! Deployments that end by themselves, as workloads with `--for` do.

use sublet_core::EngineError;
use sublet_store::{Deployment, TimeLimit};

use super::observed::{Observed, topped_up_by_hand};

/// Seconds that are paid beyond the end, so that the lease is closed before its funds run out.
const MARGIN: u64 = 60;

/// A limit for a deployment that has these machines. Their earlier top-ups do not count.
pub(super) fn new_limit(ends_at: u64, observed: &Observed<'_>) -> TimeLimit {
    let all = observed.machines.iter().map(|one| (one.record.lease, topped_up_by_hand(one)));
    TimeLimit { ends_at, topped_up: all.filter(|(_, seconds)| *seconds > 0).collect() }
}

/// The most seconds that are worth paying for from a chain time on.
pub(super) fn seconds_to_pay(deployment: &Deployment, from: u64) -> u32 {
    let left =
        deployment.limit.as_ref().map(|limit| limit.ends_at.saturating_add(MARGIN).saturating_sub(from));
    left.and_then(|left| left.try_into().ok()).unwrap_or(u32::MAX)
}

/// Postpones the end by what the owner has topped up by hand, and says whether it has come.
pub(super) fn is_over(observed: &Observed<'_>) -> Result<bool, EngineError> {
    let deployment = observed.deployment;
    let Some(before) = deployment.limit.as_ref().filter(|_| !deployment.ending) else { return Ok(false) };
    let mut limit = before.clone();
    for (lease, seconds) in new_limit(0, observed).topped_up {
        let counted = limit.topped_up.entry(lease).or_default();
        limit.ends_at = limit.ends_at.saturating_add(seconds.saturating_sub(*counted));
        *counted = seconds.max(*counted);
    }
    let is_over = limit.ends_at <= observed.core.now();
    if limit != *before {
        observed.update(|stored| {
            // Its owner may have set another meanwhile.
            if stored.limit == deployment.limit {
                stored.limit = Some(limit);
            }
        })?;
    }
    Ok(is_over)
}
