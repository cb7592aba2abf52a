//! Gas that the node has lost on transactions for others.

use std::collections::BTreeSet;

use sublet_api::types::{Condition, Severity};
use sublet_chain::{Loss, Losses};
use sublet_market::amount::format_duration;

use super::condition;

/// How long a loss is shown that has paused nobody, seconds.
const SHOWN_FOR: u64 = 3_600;

/// A note after a loss, and a warning while a limit turns honest parties away too.
pub(super) fn of_losses(losses: &Losses, now: u64) -> Option<Condition> {
    let all: Vec<&Loss> = losses.of_last_day(now).collect();
    let last = all.last()?;
    let is_paused = |loss: &Loss| losses.pause(loss.requester, loss.purpose, now) > 0;
    let paused: BTreeSet<_> = all
        .iter()
        .filter(|loss| loss.is_requesters_fault && is_paused(loss))
        .map(|loss| loss.requester.account)
        .collect();
    if paused.is_empty() && now >= last.at.saturating_add(SHOWN_FOR) {
        return None;
    }
    let gwei = all.iter().map(|loss| loss.wei).fold(0, u128::saturating_add).div_ceil(1_000_000_000);
    let mut what = format!(
        "{} transaction(s) for others have failed within a day, and cost {gwei} gwei; the last was {}, for {}",
        all.len(),
        last.hash,
        last.requester.account
    );
    if !paused.is_empty() {
        what += &format!("; {} account(s) are refused for now", paused.len());
    }
    let strangers_wait = losses.until_room(false, now);
    if strangers_wait > 0 {
        let whom = if losses.until_room(true, now) > 0 { "anybody" } else { "strangers" };
        what += &format!("; nothing is sent for {whom} for up to {}", format_duration(strangers_wait));
    }
    let severity = if strangers_wait > 0 { Severity::Warning } else { Severity::Note };
    let remedy = "the node limits these losses by itself: see docs/workloads/paying.md";
    Some(condition(severity, ("gas_lost", "relaying"), what, remedy))
}
