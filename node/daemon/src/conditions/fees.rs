//! The condition of transactions that wait because of the node's caps on fees.

use sublet_api::types::{Condition, Severity};
use sublet_chain::{FeeHold, HeldBack};

use super::condition;
use crate::config::WEI_PER_GWEI;

pub(super) fn of_held_back(held: &HeldBack) -> Condition {
    let gwei = |wei: u128| wei.div_ceil(WEI_PER_GWEI);
    let (why, key, wanted) = match held.hold {
        FeeHold::BaseFee { base_fee, cap } => (
            format!("gas costs {} gwei, which is above the fee cap of {} gwei", gwei(base_fee), gwei(cap)),
            "max_fee_gwei",
            base_fee,
        ),
        FeeHold::StuckAtFee { cap } => {
            (format!("a transaction is not mined at the fee cap of {} gwei", gwei(cap)), "max_fee_gwei", cap)
        }
        FeeHold::StuckAtTip { cap } => {
            (format!("a transaction is not mined at the tip cap of {} gwei", gwei(cap)), "max_tip_gwei", cap)
        }
    };
    let wanted = gwei(wanted).saturating_mul(2).max(1);
    let raise = format!("raise chain.{key} in node.toml, for example to {wanted}, and restart the node");
    let guarding = held.guarding();
    if guarding.is_empty() {
        let what = if held.calls.is_empty() {
            format!("{why}, so this node buys, sells and relays nothing")
        } else {
            format!("{why}; waiting: {}", held.calls.join(", "))
        };
        return condition(Severity::Warning, ("fee_cap_reached", ""), what, format!("wait, or {raise}"));
    }
    let what = format!("{why}; a bond or stake is at risk while these wait: {}", guarding.join(", "));
    condition(Severity::Problem, ("fee_cap_risks_bond", ""), what, raise)
}
