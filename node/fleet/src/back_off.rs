//! Delays the replacement of machines that keep failing. Times are chain time, in seconds.

use alloy_primitives::Address;
use sublet_core::{
    Core, EngineError,
    error::{Kind, ServiceError},
};
use sublet_market::amount::format_duration;
use sublet_store::{Loss, Purchase};

use crate::{Member, avoid::Fault};

/// A machine that fails within this time after it was rented continues a row of failures.
const STABLE_AFTER: u64 = 1_800;
/// The wait after the first, second and third failure in a row.
const BACK_OFF: [u64; 3] = [0, 60, 240];
/// The wait after each further one.
const PAUSE: u64 = 1_800;

/// Why nothing is rented for now.
#[derive(Debug, thiserror::Error)]
#[error("{} machines in a row have failed (the last: {}); the next one is rented {} after that", .0.failures, .0.why, format_duration(*.1))]
pub struct BackingOff(Loss, u64);

impl ServiceError for BackingOff {
    fn kind(&self) -> Kind {
        Kind::Unavailable
    }
}

/// The length of a row of failures after one more machine was lost.
pub fn failures_after(before: Option<&Loss>, has_failed: bool, age: u64) -> u32 {
    let earlier = before.filter(|_| age < STABLE_AFTER).map_or(0, |loss| loss.failures);
    if has_failed { earlier.saturating_add(1) } else { 0 }
}

/// Whether the short waits are used up. A service may then wait for its owner.
pub fn is_paused(loss: &Loss) -> bool {
    usize::try_from(loss.failures).is_ok_and(|failures| failures > BACK_OFF.len())
}

/// Fails until the wait after a loss is over.
pub fn check(loss: &Loss, now: u64) -> Result<(), BackingOff> {
    let wait = BACK_OFF.get(loss.failures.saturating_sub(1) as usize).copied().unwrap_or(PAUSE);
    if now.saturating_sub(loss.at) >= wait { Ok(()) } else { Err(BackingOff(loss.clone(), wait)) }
}

/// The same for a pool that stores no losses, by its leases of the last hour. Returns the providers that have failed it.
pub fn check_leases(core: &Core, is_own: impl Fn(&Purchase) -> bool) -> Result<Vec<Address>, EngineError> {
    let now = core.now();
    let mut providers = Vec::new();
    let mut losses = Vec::new();
    for lease in core.store.leases_since(now.saturating_sub(Fault::Failed.seconds()))? {
        let Some(purchase) = core.store.find(lease.id.as_slice())?.filter(&is_own) else { continue };
        let at = lease.end.as_ref().map_or(now, |end| end.at);
        let member = Member::new(core, (), purchase, Some(lease));
        let Some(why) = member.failure() else { continue };
        let loss = Loss { lease: member.purchase.id, at, why: why.to_owned(), failures: 1, restore: false };
        losses.push((member.purchase.settled_at, loss));
        providers.extend(member.settled().map(|view| view.provider));
    }
    last_of_row(losses).iter().try_for_each(|loss| check(loss, now))?;
    Ok(providers)
}

/// Each loss comes with the time at which its machine was rented. Machines that ran side by side count as one failure.
fn last_of_row(mut losses: Vec<(u64, Loss)>) -> Option<Loss> {
    losses.sort_by_key(|(_, loss)| loss.at);
    losses.into_iter().fold(None, |last, (rented_at, loss)| {
        let failures = failures_after(last.as_ref(), true, loss.at.saturating_sub(rented_at));
        last.filter(|last| rented_at < last.at).or(Some(Loss { failures, ..loss }))
    })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    fn loss(failures: u32, at: u64) -> Loss {
        Loss { lease: B256::ZERO, at, why: "no login".into(), failures, restore: false }
    }

    #[test]
    fn the_wait_grows_while_machines_fail_young() {
        for (failures, wait) in [(0, 0), (1, 0), (2, 60), (3, 240), (4, 1_800), (9, 1_800)] {
            let loss = loss(failures, 1_000);
            assert!(check(&loss, 1_000 + wait).is_ok(), "{failures}");
            assert_eq!(check(&loss, 999 + wait).is_err(), wait > 0, "{failures}");
            assert_eq!(is_paused(&loss), failures > 3);
        }
        let text = check(&loss(2, 0), 0).unwrap_err().to_string();
        assert!(
            text.starts_with("2 machines in a row have failed (the last: no login); the next one"),
            "{text}"
        );
        assert_eq!(failures_after(Some(&loss(3, 0)), true, STABLE_AFTER - 1), 4);
        assert_eq!(failures_after(Some(&loss(3, 0)), true, STABLE_AFTER), 1, "it had run well");
        assert_eq!(failures_after(Some(&loss(3, 0)), false, 1), 0, "its funds ended");
    }

    #[test]
    fn only_a_successor_that_fails_young_continues_a_row() {
        let row = |lives: &[(u64, u64)]| {
            let losses = lives.iter().map(|(rented_at, at)| (*rented_at, loss(1, *at))).collect();
            last_of_row(losses).map(|last| (last.failures, last.at))
        };
        assert_eq!(row(&[]), None);
        assert_eq!(row(&[(210, 300), (0, 100), (100, 200)]), Some((3, 300)));
        assert_eq!(row(&[(0, 100), (0, 101), (5, 102)]), Some((1, 100)), "one host has failed");
        assert_eq!(row(&[(0, 100), (110, 200), (210, 210 + STABLE_AFTER)]), Some((1, 210 + STABLE_AFTER)));
    }
}
