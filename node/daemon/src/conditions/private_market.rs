//! What keeps a node from its private market, or from the other side of a lease there.

use sublet_api::types::{Condition, Severity};
use sublet_core::Core;
use sublet_embedded::Embedded;
use sublet_market::LeaseState;
use sublet_store::{ChainLease, StoreError};

use super::condition;

pub(super) fn of_market(market: &Embedded, core: &Core) -> Option<Condition> {
    if let Some(conflict) = market.conflict() {
        let remedy = "keep chain.redb as evidence and ask the founder; `sublet market reset` accepts the other history";
        return Some(condition(
            Severity::Problem,
            ("history_rewritten", ""),
            market.describe(&conflict),
            remedy,
        ));
    }
    let what = market.trouble()?;
    Some(if market.founder().is_ok() {
        let remedy = "lower them with `sublet market credit`, or have members send tokens back to the founder's account";
        condition(Severity::Warning, ("credits_unpaid", ""), what, remedy)
    } else if market.roster().of_node(core.p2p.node()).is_none() {
        condition(Severity::Problem, ("member_removed", ""), what, "ask the founder for a new invitation")
    } else {
        let remedy =
            "start the host's node; if it is lost, the founder runs `sublet market continue` on a member's";
        condition(Severity::Problem, ("market_host_away", ""), what, remedy)
    })
}

/// The running leases whose other side was removed.
pub(super) fn of_leases(market: &Embedded, core: &Core) -> Result<Vec<Condition>, StoreError> {
    let (roster, own) = (market.roster(), core.account.maker());
    let of_lease = |ChainLease { id, view, .. }: ChainLease| {
        let other = if view.buyer == own { view.provider } else { view.buyer };
        let name = &roster.members.iter().find(|it| it.account == other && it.removed_at.is_some())?.name;
        let short: String = id.to_string().chars().take(10).collect();
        let (severity, what, remedy) = if view.buyer == own {
            let what = format!(
                "{short}: its provider {name} was removed from the market, so you pay and cannot reach it"
            );
            (Severity::Problem, what, format!("sublet close {short}"))
        } else {
            let what = format!(
                "{short}: its buyer {name} was removed from the market, and cannot reach or close it"
            );
            (Severity::Warning, what, "it is paid for until its funds end".to_owned())
        };
        (view.state == LeaseState::Active)
            .then(|| condition(severity, ("other_side_removed", id), what, remedy))
    };
    Ok(core.store.all::<ChainLease>()?.into_iter().filter_map(of_lease).collect())
}
