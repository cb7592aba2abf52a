//! Delays the replacement of machines that keep failing.

use sublet_market::amount::format_duration;
use sublet_store::Loss;

/// A machine that fails within this time after its bid continues a row of failures, seconds.
pub(super) const STABLE_AFTER: u64 = 1_800;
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

/// Why no machine is bought for a place now, after its failures.
pub(super) fn held_back(host: &str, loss: &Loss, now: u64, is_pool: bool) -> Option<String> {
    let Loss { failures, why, at, .. } = loss;
    let then = match BACK_OFF
        .get(usize::try_from(failures.checked_sub(1)?).ok()?)
        .or(is_pool.then_some(&POOL_PAUSE))
    {
        Some(pause) if now >= at.saturating_add(*pause) => return None,
        Some(pause) => format!("the next one is rented {} after that", format_duration(*pause)),
        None => "it is paused: remove the cause, then run `sublet deploy apply` again".to_owned(),
    };
    Some(format!("{host}: {failures} machines in a row have failed (the last: {why}); {then}"))
}
