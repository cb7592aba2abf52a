//! Transfers to and from other chains that have not ended.

use sublet_api::{
    bridge::TransferState,
    types::{Condition, Severity},
};
use sublet_store::BridgeTransfer;

use super::condition;
use crate::{http::bridge::info, text::time};

pub(super) fn of_transfer(transfer: &BridgeTransfer) -> Option<Condition> {
    let shown = info(transfer);
    let name = shown.name();
    let problem = shown.problem.as_ref().map(|why| format!("; {why}")).unwrap_or_default();
    let (severity, kind, what, remedy) = match shown.state {
        TransferState::Sending | TransferState::Sent => (
            if problem.is_empty() { Severity::Note } else { Severity::Warning },
            "bridge_pending",
            format!("{name} is {}{problem}", shown.state),
            "wait, and keep the node running; repeating the command makes a second transfer".to_owned(),
        ),
        TransferState::Unfilled => (
            Severity::Warning,
            "bridge_unfilled",
            format!("{name} was not delivered by {}{problem}", time(shown.fill_deadline)),
            format!(
                "wait: Across refunds it to your wallet on {}, usually within hours. If it has not within a day, give its support \
                 the deposit id {}",
                if transfer.is_deposit() { &transfer.chain } else { "the market's chain" },
                alloy_primitives::U256::from_be_bytes(transfer.deposit_id.0)
            ),
        ),
        _ => return None,
    };
    Some(condition(severity, (kind, shown.id), what, remedy))
}
