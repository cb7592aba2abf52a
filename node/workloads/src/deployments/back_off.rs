//! Delays the replacement of machines that keep failing.

use sublet_store::Loss;

use super::error::DeploymentError;

/// A machine that fails within this time after its bid continues a row of failures, seconds.
const STABLE_AFTER: u64 = 1_800;
/// Seconds to wait after the first, second and third failure in a row. After the fourth, the place is paused.
const BACK_OFF: [u64; 3] = [0, 60, 240];
/// A pool's place is paused for only so many seconds.
const POOL_PAUSE: u64 = 1_800;

/// The length of a row of failures after one more machine was lost.
pub(super) fn failures_after(before: Option<&Loss>, has_failed: bool, age: u64) -> u32 {
    let earlier = before.filter(|_| age < STABLE_AFTER).map_or(0, |loss| loss.failures);
    if has_failed { earlier.saturating_add(1) } else { 0 }
}

/// Whether a place that is not a pool's gets no machine until its document is applied again.
pub(super) fn is_paused(loss: &Loss) -> bool {
    usize::try_from(loss.failures).is_ok_and(|failures| failures > BACK_OFF.len())
}

/// Fails while a place gets no machine after its failures.
pub(super) fn check(host: &str, loss: &Loss, now: u64, is_pool: bool) -> Result<(), DeploymentError> {
    let Some(earlier) = loss.failures.checked_sub(1) else { return Ok(()) };
    let pause = BACK_OFF.get(earlier as usize).copied().or(is_pool.then_some(POOL_PAUSE));
    if pause.is_some_and(|pause| now >= loss.at.saturating_add(pause)) {
        return Ok(());
    }
    Err(DeploymentError::BackingOff { host: host.to_owned(), loss: loss.clone(), pause })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    #[test]
    fn a_place_backs_off_and_pauses_while_its_machines_fail_young() {
        let loss = |failures| Loss {
            lease: B256::ZERO,
            at: 1_000,
            why: "no login".into(),
            failures,
            restore: false,
        };
        let waits =
            |failures, now| check("app-db-1", &loss(failures), now, false).err().map(|it| it.to_string());
        assert_eq!(
            (waits(0, 1_000), waits(1, 1_000), waits(2, 1_060), waits(3, 1_240)),
            (None, None, None, None)
        );
        assert!(waits(2, 1_059).unwrap().contains("no login") && waits(3, 1_239).is_some());
        assert!(waits(4, u64::MAX).unwrap().contains("sublet deploy apply"));
        assert_eq!(failures_after(Some(&loss(3)), true, STABLE_AFTER - 1), 4);
        assert_eq!(failures_after(Some(&loss(3)), true, STABLE_AFTER), 1, "it had run well");
        assert_eq!(failures_after(Some(&loss(3)), false, 1), 0, "its funds ended");
    }
}
