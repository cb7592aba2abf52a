//! Bills: what the leases of an account have moved in a month, and what their transactions have cost.
//!
//! A line is a movement of the account's free balance in the Market, so that the lines of a month come to what the chain has
//! moved, to the base unit. What is paid in advance is in the month in which it was paid, and what comes back in the month in
//! which it came.

mod costs;
mod currency;
pub(crate) mod earnings;
mod focus;
mod month;
mod reservations;
mod table;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use alloy_primitives::{Address, B256};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use sublet_api::extras::{FullBill, ValidatorsBill};
use sublet_api::types::{Amount, Bill, BillLine, BillTotal, Change, LeaseInfo, Role};
use sublet_chain::{Chain, ChainError, Penalty, bond_to_buyer};
use sublet_market::{
    MarketEvent,
    bill::{Charge, Side, movements},
    labels::Labels,
};

pub use self::{
    currency::{Currency, CurrencyError},
    earnings::LeaseEarnings,
    focus::focus,
    month::{InvalidMonth, Month},
    table::{labels, rows, separated},
};

/// What gas is paid in, where nobody says what the chain calls it.
pub const NATIVE: &str = "ETH";

/// Receipts that are asked for at a time.
const MOST_ASKED: usize = 8;
/// Leases that one request reads.
const LEASES_AT_ONCE: usize = 100;

/// The bill of a month. `payers` are the keys whose transactions this account pays for, the account's own first.
///
/// # Errors
/// The chain does not say what a transaction has cost.
pub async fn make(
    leases: &[LeaseInfo],
    month: Month,
    chain: &Chain,
    payers: &[Address],
) -> Result<FullBill, ChainError> {
    let (from, until) = month.bounds();
    let judged = with_arbiter(&Vec::from_iter(leases), chain).await?;
    let (started, first) = ids_and_first_block(judged.iter().copied().filter(|it| may_have_run(it, from)));
    let penalties = chain.history().penalties(&started, first, from..until).await?;
    let (mut lines, compensations) = lines(leases, &penalties, month);
    let transactions: BTreeSet<B256> = lines.iter().map(|line| line.tx).collect();
    let costs = stream::iter(transactions)
        .map(|tx| async move { chain.history().gas_paid(tx).await.map(|paid| (tx, paid)) })
        .buffer_unordered(MOST_ASKED);
    let mut costs: HashMap<B256, Option<(Address, u128)>> = costs.try_collect().await?;
    for line in &mut lines {
        // Once: a transaction may be about several leases.
        if let Some(Some((payer, wei))) = costs.remove(&line.tx)
            && payers.contains(&payer)
        {
            line.gas_wei = Amount(wei);
        }
    }
    let total = total(leases, &lines, &compensations, month);
    let symbol = chain.deployment().symbol.clone();
    let validators = match payers.first() {
        Some(account) if chain.deployment().attesting().is_ok() => {
            validators(&judged, month, chain, *account).await?
        }
        _ => None,
    };
    let bill = Bill { month: month.to_string(), from, until, symbol, lines, total };
    let (reservations, forfeits) = match payers.first() {
        Some(wallet) => (
            reservations::lines(chain, *wallet, from..until).await?,
            reservations::forfeits(chain, *wallet, from..until).await?,
        ),
        None => (Vec::new(), Vec::new()),
    };
    Ok(FullBill::new(bill, |extras| {
        extras.reservation_forfeits = forfeits;
        (extras.validators, extras.compensations, extras.reservations) =
            (validators, compensations, reservations);
    }))
}

fn may_have_run(lease: &LeaseInfo, since: u64) -> bool {
    lease.ended.is_none() || lease.events.iter().any(|logged| logged.timestamp >= since)
}

/// Only these leases have payments outside their own events, which must be found in the chain's logs.
async fn with_arbiter<'a>(leases: &[&'a LeaseInfo], chain: &Chain) -> Result<Vec<&'a LeaseInfo>, ChainError> {
    let mut judged = Vec::new();
    for part in leases.chunks(LEASES_AT_ONCE) {
        let seen = chain.uptime().judged_leases(part.iter().map(|lease| lease.id).collect()).await?;
        judged.extend(
            part.iter().zip(seen).filter(|(_, (_, arbiter))| !arbiter.is_zero()).map(|(lease, _)| *lease),
        );
    }
    Ok(judged)
}

fn ids_and_first_block<'a>(leases: impl Iterator<Item = &'a LeaseInfo> + Clone) -> (Vec<B256>, u64) {
    let first = leases.clone().map(|lease| lease.events.first().map_or(0, |logged| logged.block)).min();
    (leases.map(|lease| lease.id).collect(), first.unwrap_or_default())
}

async fn validators(
    leases: &[&LeaseInfo],
    month: Month,
    chain: &Chain,
    account: Address,
) -> Result<Option<ValidatorsBill>, ChainError> {
    let (bought, first) =
        ids_and_first_block(leases.iter().copied().filter(|lease| lease.role == Role::Buyer));
    if bought.is_empty() {
        return Ok(None);
    }
    let (from, until) = month.bounds();
    let (flows, funds) = (
        chain.uptime().deposit_flows(account, &bought, first, from..until).await?,
        chain.uptime().all_funds_of(account).await?,
    );
    let bill = ValidatorsBill {
        deposited: Amount(flows.deposited),
        paid: Amount(flows.paid),
        returned: Amount(flows.returned),
        held: Amount(funds.amount),
        returns_at: Some(funds.free_at).filter(|at| *at > 0),
    };
    Ok((bill != ValidatorsBill::default()).then_some(bill))
}

/// The lines of a month, and what providers' bonds have paid to buyers in it.
fn lines(leases: &[LeaseInfo], penalties: &[Penalty], month: Month) -> (Vec<BillLine>, Vec<BillLine>) {
    let (mut placed, mut compensations) = (Vec::new(), Vec::new());
    for lease in leases {
        let line = |at, tx, charge, amount| BillLine {
            at,
            charge,
            amount: Change(amount),
            lease: lease.id,
            name: lease.name.clone(),
            role: lease.role,
            provider: lease.provider,
            region: lease.region.clone(),
            labels: lease.labels.clone(),
            rate: lease.rate,
            tx,
            gas_wei: Amount(0),
        };
        let sign = if lease.role == Role::Buyer { 1 } else { -1 };
        let compensation = |at, tx, amount| line(at, tx, Charge::Refund, sign * Change::more(amount).0);
        for logged in lease.events.iter().filter(|logged| month.has(logged.timestamp)) {
            let (at, tx) = (logged.timestamp, logged.tx);
            for (charge, amount) in movements_of(lease, &logged.event) {
                placed.push(((logged.block, logged.log_index), line(at, tx, charge, amount)));
            }
            let bond = bond_to_buyer(&logged.event, lease.bond.0);
            if lease.role == Role::Buyer && bond > 0 {
                compensations.push(compensation(at, tx, bond));
            }
        }
        for penalty in penalties.iter().filter(|penalty| penalty.lease == lease.id) {
            let line = compensation(penalty.at, penalty.tx, penalty.amount);
            if lease.role == Role::Buyer {
                placed.push((penalty.place, line.clone()));
            }
            compensations.push(line);
        }
    }
    placed.sort_by_key(|(place, _)| *place);
    compensations.sort_by_key(|line| line.at);
    (placed.into_iter().map(|(_, line)| line).collect(), compensations)
}

/// What an event of a lease changes in this side's free balance, including the bond that a version 1 Market pays the buyer.
pub fn movements_of(lease: &LeaseInfo, event: &MarketEvent) -> Vec<(Charge, i128)> {
    let mut moved = movements(event, side_of(lease.role), burns(lease));
    let bond = bond_to_buyer(event, lease.bond.0);
    if lease.role == Role::Buyer && bond > 0 {
        moved.push((Charge::Refund, Change::more(bond).0));
    }
    moved
}

fn side_of(role: Role) -> Side {
    match role {
        Role::Buyer => Side::Buyer,
        Role::Provider => Side::Provider,
    }
}

/// Whether its provider burns what it earns.
fn burns(lease: &LeaseInfo) -> bool {
    lease.events.iter().any(|logged| matches!(logged.event, MarketEvent::LeaseOpened { burn: true, .. }))
}

/// The sums of the lines of some leases, and what those have burned in the month. A bond is forfeited without a line.
fn total<'a>(
    leases: impl IntoIterator<Item = &'a LeaseInfo>,
    lines: &[BillLine],
    compensations: &[BillLine],
    month: Month,
) -> BillTotal {
    let lost =
        compensations.iter().map(|line| line.amount.0.min(0).unsigned_abs()).fold(0, u128::saturating_add);
    let mut total = BillTotal { forfeited: Amount(lost), ..BillTotal::default() };
    for line in lines {
        total.balance = total.balance.and(line.amount);
        let sum = total.charges.entry(line.charge).or_default();
        *sum = sum.and(line.amount);
        total.gas_wei.0 = total.gas_wei.0.saturating_add(line.gas_wei.0);
    }
    for lease in leases {
        for logged in lease.events.iter().filter(|logged| month.has(logged.timestamp)) {
            let (fee, forfeited) = burned(lease, &logged.event);
            total.fees.0 = total.fees.0.saturating_add(fee);
            total.forfeited.0 = total.forfeited.0.saturating_add(forfeited);
        }
    }
    total
}

/// The fee in an event, and what this side of the lease has forfeited: its bond, or the pay of a machine that it rejected.
fn burned(lease: &LeaseInfo, event: &MarketEvent) -> (u128, u128) {
    match event {
        MarketEvent::LeaseClaimed { fee, .. } => (*fee, 0),
        MarketEvent::LeaseEnded { fee, burned, bond_to_provider, .. } => {
            (*fee, lease.forfeited(*burned, *bond_to_provider))
        }
        _ => (0, 0),
    }
}

/// By what a bill is summed up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum By {
    /// All labels of a lease together, or the value of one.
    Label(Option<String>),
    /// Who provides the machine.
    Provider,
    /// Where it is.
    Region,
}

/// What stands for leases without the label or region.
const NONE: &str = "(none)";

/// The sums for each label, provider or region.
pub fn grouped(leases: &[LeaseInfo], bill: &FullBill, month: Month, by: &By) -> BTreeMap<String, BillTotal> {
    #[derive(Default)]
    struct Group<'a> {
        leases: Vec<&'a LeaseInfo>,
        lines: Vec<BillLine>,
        compensations: Vec<BillLine>,
    }
    let mut groups: BTreeMap<String, Group<'_>> = BTreeMap::new();
    let key = |line: &BillLine| key_of(by, &line.labels, line.provider, line.region.as_ref());
    for line in &bill.lines {
        groups.entry(key(line)).or_default().lines.push(line.clone());
    }
    for line in &bill.extras.compensations {
        groups.entry(key(line)).or_default().compensations.push(line.clone());
    }
    let has_burned = |lease: &&LeaseInfo| {
        lease.events.iter().any(|it| month.has(it.timestamp) && burned(lease, &it.event) != (0, 0))
    };
    for lease in leases.iter().filter(has_burned) {
        groups
            .entry(key_of(by, &lease.labels, lease.provider, lease.region.as_ref()))
            .or_default()
            .leases
            .push(lease);
    }
    groups.into_iter().map(|(key, it)| (key, total(it.leases, &it.lines, &it.compensations, month))).collect()
}

fn key_of(by: &By, its_labels: &Labels, provider: Address, region: Option<&String>) -> String {
    let key = match by {
        By::Label(Some(key)) => its_labels.get(key).cloned(),
        By::Label(None) => Some(labels(its_labels)).filter(|all| !all.is_empty()),
        By::Provider => Some(provider.to_string()),
        By::Region => region.cloned(),
    };
    key.unwrap_or_else(|| NONE.to_owned())
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    pub(crate) const TOKEN: u128 = 1_000_000_000_000_000_000;

    /// A lease of an hour at 1 token a second's thousandth part, closed after half of it.
    pub(crate) fn lease(number: u8, role: &str, team: &str, at: u64) -> LeaseInfo {
        let id = B256::repeat_byte(number);
        let event = |block: u64, seconds: u64, event: serde_json::Value| json!({ "block": block, "timestamp": at + seconds, "tx": B256::repeat_byte(number + 100), "log_index": 0, "event": event });
        let rate = (TOKEN / 1_000).to_string();
        let opened = json!({ "lease_opened": {
            "id": id, "buyer": Address::ZERO, "provider": Address::ZERO, "offer": id, "buyer_node": id, "provider_node": id,
            "rate": rate, "duration": 3_600, "max_duration": 7_200, "bond_seconds": 600, "activate_by": 1, "burn": false
        }});
        let ended = json!({ "lease_ended": {
            "id": id, "provider": Address::ZERO, "reason": "closed", "ended_at": 1, "fee": (TOKEN * 18 / 1_000).to_string(),
            "paid_to_provider": (TOKEN * 1_782 / 1_000).to_string(), "burned": "0", "refunded": (TOKEN * 18 / 10).to_string(),
            "bond_to_provider": (TOKEN * 6 / 10).to_string(), "penalty": "0"
        }});
        serde_json::from_value(json!({
            "id": id, "name": format!("machine-{number}"), "role": role, "state": "ended", "labels": { "team": team },
            "region": "eu", "buyer": Address::ZERO, "provider": Address::ZERO, "rate": rate, "started_at": at, "paid_until": 1,
            "funded_until": 1, "metered_seconds": 1_800, "metered": "0", "bond": (TOKEN * 6 / 10).to_string(), "ended": null,
            "provider_phase": null, "instance": null, "access": null, "trouble": null, "console": [],
            "events": [event(10, 0, opened), event(20, 1_800, ended)]
        }))
        .unwrap()
    }

    pub(crate) fn bill(leases: &[LeaseInfo], month: Month) -> Bill {
        let (lines, compensations) = lines(leases, &[], month);
        let (from, until) = month.bounds();
        let total = total(leases, &lines, &compensations, month);
        Bill { month: month.to_string(), from, until, symbol: "CTK".into(), lines, total }
    }

    #[test]
    fn what_a_bond_pays_is_in_the_buyers_balance_and_forfeited_by_the_provider() {
        let month: Month = "2026-11".parse().unwrap();
        let at = month.bounds().0;
        for (role, balance, forfeited) in [("buyer", 7, 0), ("provider", 0, 7)] {
            let leases = [lease(1, role, "", at)];
            let penalty =
                Penalty { lease: leases[0].id, amount: 7, at: at + 5, tx: B256::ZERO, place: (15, 0) };
            let (lines, compensations) = lines(&leases, &[penalty], month);
            let (with, without) = (total(&leases, &lines, &compensations, month), bill(&leases, month).total);
            assert_eq!(
                (with.balance.0 - without.balance.0, with.forfeited.0),
                (balance, forfeited),
                "{role}"
            );
        }
    }

    #[test]
    fn a_bond_that_is_lost_counts_in_a_month_in_which_its_lease_has_no_line() {
        let month: Month = "2026-11".parse().unwrap();
        let mut aborted = lease(1, "provider", "ml", month.bounds().0 - 100);
        let MarketEvent::LeaseEnded { fee, paid_to_provider, burned, bond_to_provider, .. } =
            &mut aborted.events[1].event
        else {
            panic!("its last event is its end")
        };
        (*fee, *paid_to_provider, *burned, *bond_to_provider) = (0, 0, aborted.bond.0, 0);
        let leases = [aborted];
        let bill = FullBill::new(bill(&leases, month), |_| ());
        assert_eq!((bill.lines.len(), bill.total.forfeited), (0, leases[0].bond));
        assert_eq!(grouped(&leases, &bill, month, &By::Region)["eu"].forfeited, leases[0].bond);
    }

    #[test]
    fn costs_are_sorted_by_what_people_want_to_know() {
        let month: Month = "2026-11".parse().unwrap();
        let at = month.bounds().0 + 100;
        let leases = [
            lease(1, "buyer", "ml", at),
            lease(2, "buyer", "web", at),
            lease(3, "provider", "ml", at),
            lease(4, "buyer", "ml", at - 200),
        ];
        let bill = FullBill::new(bill(&leases, month), |_| ());
        let cost = |total: &BillTotal| total.balance.0 * 10 / i128::try_from(TOKEN).unwrap();
        // Two half hours, and what the fourth got back that was paid in October; the provider's pay and no loss by its bond.
        assert_eq!(bill.total.balance.0 * 1_000, -18 * i128::try_from(TOKEN).unwrap());
        let by = |by: &By| {
            let groups = grouped(&leases, &bill, month, by);
            assert_eq!(groups.values().map(|total| total.balance.0).sum::<i128>(), bill.total.balance.0);
            groups.iter().map(|(key, total)| format!("{key} {}", cost(total))).collect::<Vec<_>>()
        };
        assert_eq!(by(&By::Label(Some("team".into()))), ["ml 17", "web -18"]);
        assert_eq!(by(&By::Label(None)), ["team=ml 17", "team=web -18"]);
        assert_eq!(by(&By::Region), ["eu 0"]);
        assert_eq!(by(&By::Label(Some("deployment".into()))), ["(none) 0"]);
    }
}
