//! Raises an incident for the bond and the pay that a lease costs its provider.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_core::{
    Core, EngineError,
    incidents::{BOND_LOST, BOND_PENALIZED},
};
use sublet_market::{EndReason, MarketEvent, amount::format_about, sla::arbiter_of};
use sublet_runtime::Runner;
use sublet_store::{ChainLease, Promise};
use tokio_util::sync::CancellationToken;

/// How often the bonds of leases with an arbiter are read. Without such leases, the chain is not asked.
const READ_EVERY: Duration = Duration::from_secs(60);
/// Leases read in one call.
const LEASES_AT_ONCE: usize = 100;

/// What an end has cost, in words. `bond` is what was left of the bond, and `burned` has the lost bond in it; base units.
fn cost_of_end(reason: EndReason, bond: u128, returned: u128, burned: u128) -> Option<String> {
    let lost = bond.saturating_sub(returned);
    let unpaid = match reason {
        EndReason::Rejected | EndReason::ProviderClosed => burned.saturating_sub(lost),
        EndReason::Cancelled | EndReason::Aborted | EndReason::Closed | EndReason::Finished => 0,
    };
    let parts = [(lost, "bond"), (unpaid, "pay")].into_iter().filter(|(amount, _)| *amount > 0);
    let parts: Vec<String> =
        parts.map(|(amount, of)| format!("{} of its {of}", format_about(amount))).collect();
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// Reports what a lease that has ended has cost.
pub(super) fn report(core: &Core, id: B256) -> Result<(), EngineError> {
    let Some(lease) = core.store.get::<ChainLease>(id.as_slice())? else { return Ok(()) };
    report_penalties(core, &lease, lease.view.bond_seconds)?;
    let bond = u128::from(lease.view.rate).saturating_mul(lease.view.bond_seconds.into());
    for logged in &lease.events {
        if let MarketEvent::LeaseEnded { reason, bond_to_provider, burned, .. } = logged.event
            && let Some(cost) = cost_of_end(reason, bond, bond_to_provider, burned)
        {
            let what = format!("lease {id} ended ({reason}) and cost {cost}");
            core.raise(BOND_LOST, id, what, format!("sublet lease show {id}"))?;
        }
    }
    Ok(())
}

/// Reports what an arbiter has taken of a bond of which `left` seconds remain. Nothing else lowers it before the end.
fn report_penalties(core: &Core, lease: &ChainLease, left: u32) -> Result<(), EngineError> {
    let Some(MarketEvent::LeaseOpened { bond_seconds, .. }) = lease.opening().map(|logged| &logged.event)
    else {
        return Ok(());
    };
    let taken = u128::from(lease.view.rate).saturating_mul(bond_seconds.saturating_sub(left).into());
    if taken > 0 {
        let id = lease.id;
        let taken = format_about(taken);
        let what = format!("lease {id} has missed its uptime promise: {taken} of its bond went to its buyer");
        core.raise_if_changed(BOND_PENALIZED, id, what, format!("sublet lease uptime {id}"))?;
    }
    Ok(())
}

pub(super) async fn watch_bonds(core: &Core, stop: &CancellationToken) {
    Runner::every(READ_EVERY, stop).interruptible().run("bonds", || read_bonds(core)).await;
}

async fn read_bonds(core: &Core) -> Result<(), EngineError> {
    let has_arbiter = |one: &Promise| one.holds_capacity() && !arbiter_of(&one.offer.order.traits).is_zero();
    let ids: Vec<B256> = core.store.all_where(has_arbiter)?.iter().map(|one| one.id).collect();
    for some in ids.chunks(LEASES_AT_ONCE) {
        let views = core.chain.leases(some.to_vec()).await?;
        for (id, view) in some.iter().zip(views) {
            // An endpoint that lags knows nothing of a recent lease.
            if let Some(lease) = core.store.get::<ChainLease>(id.as_slice())?
                && view.rate == lease.view.rate
            {
                report_penalties(core, &lease, view.bond_seconds)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use sublet_core::incidents::{RESERVATION_RETURNED, RESERVATION_UNSERVED};

    #[test]
    fn lost_pay_is_reported_also_where_no_bond_was_left() {
        let names = |reason, bond, returned, burned| {
            let cost = cost_of_end(reason, bond, returned, burned).unwrap_or_default();
            (cost.contains("of its bond"), cost.contains("of its pay"))
        };
        assert_eq!(cost_of_end(EndReason::Closed, 600, 600, 0), None);
        assert_eq!(names(EndReason::Aborted, 600, 540, 60), (true, false));
        assert_eq!(names(EndReason::ProviderClosed, 600, 540, 660), (true, true));
        assert_eq!(names(EndReason::Rejected, 0, 0, 300), (false, true));
    }

    /// These two contracts hold all bonds and pay of a provider, and log each change.
    #[test]
    fn every_event_that_can_cost_a_provider_tokens_has_an_incident_in_the_manual() {
        let costly = [
            ("LeaseEnded", BOND_LOST),
            ("LeasePenalized", BOND_PENALIZED),
            ("Refunded", RESERVATION_UNSERVED),
            ("Returned", RESERVATION_RETURNED),
        ];
        let harmless = "AcceptRevoked BidCancelled BurnFlushed Deposited EpochBumped LeaseActivated LeaseClaimed LeaseOpened \
                        LeaseToppedUp OperatorSet Withdrawn Answered ApprovalForAll Bought Claimed Issued Redeemed Released \
                        Retired SaleCancelled TransferBatch TransferSingle URI";
        let manual = include_str!("../../../docs/operating/alerts.md");
        for contract in [
            include_str!("../../../contracts/abi/Market.json"),
            include_str!("../../../contracts/abi/Reservations.json"),
        ] {
            let contract: Value = serde_json::from_str(contract).unwrap();
            for event in contract["abi"].as_array().unwrap().iter().filter(|item| item["type"] == "event") {
                let name = event["name"].as_str().unwrap();
                match costly.iter().find(|(costs, _)| *costs == name) {
                    Some((_, kind)) => assert!(manual.contains(&format!("| `{kind}` | incident")), "{kind}"),
                    None => {
                        assert!(harmless.split_whitespace().any(|one| one == name), "{name} is not judged")
                    }
                }
            }
        }
    }
}
