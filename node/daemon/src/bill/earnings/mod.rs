//! A provider's statement: the bill's movements and the wallet's transfers, sorted into earnings and the rest.
//!
//! The lines come from the node's records and the chain's logs. The balances at both ends are read from the chain's state, and a
//! difference between the two becomes a line of its own.

mod entries;
mod gas;
mod power;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use alloy_primitives::{Address, B256};
use sublet_api::{
    earnings::{Earnings, EarningsItem as Item, EarningsLine, EarningsOfDay, StatementBalances},
    extras::FullLease,
    reservations::{ReservationCharge, ReservationLine},
    types::{Amount, Change, LeaseInfo},
};
use sublet_chain::{BalancesAt, Chain, ChainError, Period, Sent, TokenFlow};
use sublet_market::amount::BASE_UNITS_PER_CTK;

pub use self::entries::LeaseEarnings;
pub(crate) use self::entries::net_of;
use super::{ids_and_first_block, may_have_run, reservations, with_arbiter};
use crate::config::Config;

const DAY: u64 = 86_400;

/// A line, and its time in Unix seconds.
type Entry = (u64, EarningsLine);

/// The statement of a period. `leases` must have all events up to its last block.
///
/// # Errors
/// The chain does not answer. Logs and state that it has pruned only cause notes.
pub(crate) async fn statement(
    leases: &[FullLease],
    period: &Period,
    chain: &Chain,
    account: Address,
    config: &Config,
) -> Result<Earnings, ChainError> {
    let history = chain.history();
    let mut earnings = Earnings::default();
    earnings.from = period.from;
    earnings.until = period.until;
    earnings.symbol.clone_from(&chain.deployment().symbol);
    earnings.price_feed = crate::price_feed::for_bill(chain, &config.price_feed).await;
    let (count, sent) = Box::pin(history.sent()).await?;
    let entries = Box::pin(read_entries(leases, period, chain, account, &sent, &mut earnings.notes)).await?;
    let opening = Box::pin(history.balances_at(account, period.before)).await?;
    let closing = Box::pin(history.balances_at(account, period.last)).await?;
    earnings.opening = opening.map(|it| balances(period.before, it));
    earnings.closing = closing.map(|it| balances(period.last, it));
    add_up(&mut earnings, &entries);
    earnings.gas = gas::paid(&sent, count, period, [opening, closing].map(|it| it.map(|it| it.nonce)));
    let unclaimed = leases.iter().map(|lease| entries::unclaimed(lease, period.until, chain.params()));
    earnings.unclaimed = unclaimed.fold(Change::default(), Change::and);
    add_profit(&mut earnings, leases, config);
    let notes = notes(&earnings);
    earnings.notes.extend(notes);
    Ok(earnings)
}

fn balances(block: u64, read: BalancesAt) -> StatementBalances {
    let mut balances = StatementBalances::default();
    balances.block = block;
    balances.market = Amount(read.free);
    balances.wallet = Amount(read.wallet);
    balances.gas_wei = Amount(read.gas_wei);
    balances
}

async fn read_entries(
    leases: &[FullLease],
    period: &Period,
    chain: &Chain,
    account: Address,
    sent: &[Sent],
    notes: &mut Vec<String>,
) -> Result<Vec<Entry>, ChainError> {
    let time = period.from..period.until;
    let mut all = Vec::new();
    for lease in leases {
        for logged in lease.events.iter().filter(|logged| period.has_block(logged.block)) {
            all.extend(entries::of_event(lease, &logged.event).into_iter().map(|it| (logged.timestamp, it)));
        }
    }
    let (credits, reserved, forfeits, flows) = futures::join!(
        Box::pin(credits(leases, &time, chain)),
        Box::pin(reservations::lines(chain, account, time.clone())),
        Box::pin(reservations::forfeits(chain, account, time.clone())),
        Box::pin(chain.history().token_flows(account, period)),
    );
    all.extend(unless_pruned(credits, "uptime credits", notes)?);
    let reserved = unless_pruned(reserved, "reservations", notes)?;
    all.extend(reserved.iter().map(of_reservation));
    for lost in unless_pruned(forfeits, "forfeited bonds of reservations", notes)? {
        let freed = Change(lost.amount.0.saturating_neg());
        all.push((lost.at, in_wallet(Item::BondsForfeited, lost.amount)));
        all.push((lost.at, in_wallet(Item::Bonds, freed)));
    }
    let of_reservations: BTreeSet<B256> = reserved.iter().map(|line| line.tx).collect();
    let relayed: BTreeSet<B256> =
        sent.iter().filter(|sent| sent.is_relay()).filter_map(|sent| Some(sent.mined?.tx)).collect();
    let flows = unless_pruned(flows, "deposits and transfers", notes)?;
    let others = flows.iter().filter(|flow| !of_reservations.contains(&flow.tx));
    all.extend(others.map(|flow| of_flow(flow, relayed.contains(&flow.tx))));
    Ok(all)
}

/// Nothing, and a note, where the endpoint lacks the logs: the rest of the statement is still of use.
fn unless_pruned<T>(
    read: Result<Vec<T>, ChainError>,
    what: &str,
    notes: &mut Vec<String>,
) -> Result<Vec<T>, ChainError> {
    if let Err(error @ ChainError::HistoryCut { .. }) = &read {
        notes.push(format!("{what} are left out: {error}"));
        return Ok(Vec::new());
    }
    read
}

async fn credits(leases: &[FullLease], time: &Range<u64>, chain: &Chain) -> Result<Vec<Entry>, ChainError> {
    let running: Vec<&LeaseInfo> =
        leases.iter().map(|lease| &lease.base).filter(|lease| may_have_run(lease, time.start)).collect();
    let (ids, first) = ids_and_first_block(with_arbiter(&running, chain).await?.into_iter());
    let mut all = Vec::new();
    for penalty in chain.history().penalties(&ids, first, time.clone()).await? {
        let lease = leases.iter().filter(|lease| lease.id == penalty.lease);
        let lines = lease.flat_map(|lease| entries::of_credit(lease, penalty.amount));
        all.extend(lines.map(|line| (penalty.at, line)));
    }
    Ok(all)
}

fn in_wallet(item: Item, amount: Change) -> EarningsLine {
    EarningsLine::new(item, Change::default(), amount)
}

fn of_reservation(line: &ReservationLine) -> Entry {
    let item = match line.charge {
        ReservationCharge::Earned => Item::Reservations,
        ReservationCharge::Bond | ReservationCharge::BondReturned => Item::Bonds,
        ReservationCharge::Bought | ReservationCharge::Sold | ReservationCharge::Refund => Item::Purchases,
    };
    (line.at, in_wallet(item, line.amount))
}

fn of_flow(flow: &TokenFlow, is_relayed: bool) -> Entry {
    let item = match flow {
        TokenFlow { wallet: 1.., .. } if is_relayed => Item::RelayFees,
        TokenFlow { is_for_validators: true, .. } => Item::Validators,
        _ => Item::Transfers,
    };
    (flow.at, EarningsLine::new(item, Change(flow.market), Change(flow.wallet)))
}

/// Sets the lines and their sums. What the balances have changed beyond the entries is unexplained.
fn add_up(earnings: &mut Earnings, entries: &[Entry]) {
    let mut lines: BTreeMap<Item, EarningsLine> = BTreeMap::new();
    let mut days: BTreeMap<u64, EarningsOfDay> = BTreeMap::new();
    for (at, line) in entries {
        let sum = lines.entry(line.item).or_insert(in_wallet(line.item, Change::default()));
        sum.market = sum.market.and(line.market);
        sum.wallet = sum.wallet.and(line.wallet);
        earnings.market = earnings.market.and(line.market);
        earnings.wallet = earnings.wallet.and(line.wallet);
        if line.in_net {
            earnings.net = earnings.net.and(line.total());
            let day = days.entry(at / DAY).or_default();
            day.day = at / DAY * DAY;
            day.net = day.net.and(line.total());
        }
    }
    if let Some((opening, closing)) = earnings.opening.zip(earnings.closing) {
        let rest = |sum: &mut Change, before: Amount, after: Amount| {
            let change = Change::more(after.0).and(Change::less(before.0));
            Change(change.0.saturating_sub(std::mem::replace(sum, change).0))
        };
        let market = rest(&mut earnings.market, opening.market, closing.market);
        let wallet = rest(&mut earnings.wallet, opening.wallet, closing.wallet);
        lines.insert(Item::Unexplained, EarningsLine::new(Item::Unexplained, market, wallet));
    }
    earnings.lines = lines.into_values().filter(|line| (line.market.0, line.wallet.0) != (0, 0)).collect();
    earnings.days = days.into_values().collect();
}

fn add_profit(earnings: &mut Earnings, leases: &[FullLease], config: &Config) {
    // A unit of the native currency has as many wei as a token has base units.
    let worth = |price| Amount(power::scaled(earnings.gas.wei.0, price, BASE_UNITS_PER_CTK));
    earnings.gas.cost = Some(config.chain.native_price).filter(|price| *price > 0).map(worth);
    let rate = earnings.price_feed.as_ref().and_then(|feed| feed.usd_per_token);
    let time = earnings.from..earnings.until;
    let power = config.provider.as_ref().and_then(|provider| provider.power.as_ref());
    earnings.power = power.map(|power| power::used(power, leases, &time, rate));
    let gas = earnings.gas.cost;
    let costs = match earnings.power {
        Some(power) => power.cost.map(|cost| cost.0.saturating_add(gas.unwrap_or_default().0)),
        None => gas.map(|cost| cost.0),
    };
    earnings.profit = costs.map(|costs| earnings.net.and(Change::less(costs)));
}

fn notes(earnings: &Earnings) -> Vec<String> {
    let gas = &earnings.gas;
    let is_checked = earnings.opening.is_some() && earnings.closing.is_some();
    let unrecorded = format!(
        "the gas of {}{} transaction(s) of this key is missing: they were sent by an earlier release or another program, or \
         their records were lost with the store",
        if is_checked { "" } else { "up to " },
        gas.unrecorded
    );
    let notes = [
        (
            earnings.lines.iter().any(|line| line.item == Item::Unexplained),
            "the unexplained amount is in none of this node's records. Another node may trade for this account: see its statement",
        ),
        (
            !is_checked,
            "the lines were not compared with the balances, since the endpoint no longer has their blocks' state: that takes an \
             archive node in chain.rpc_url",
        ),
        (gas.unrecorded > 0, unrecorded.as_str()),
        (
            earnings.profit.is_some() && gas.cost.is_none() && gas.wei.0 > 0,
            "the profit leaves out gas: set chain.native_price to count it",
        ),
        (
            earnings.power.is_some_and(|power| power.cost.is_none()),
            "power is priced in dollars, and no price feed gives a rate: state provider.power.price_per_kwh in tokens",
        ),
    ];
    notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(at: u64, item: Item, amount: i128) -> Entry {
        (at, EarningsLine::new(item, Change(amount), Change(0)))
    }

    #[test]
    fn of_a_reservations_claim_only_the_pay_is_earnings() {
        let entries = [(ReservationCharge::Earned, 99), (ReservationCharge::BondReturned, 25)].map(
            |(charge, amount)| {
                let (provider, tx) = Default::default();
                of_reservation(&ReservationLine {
                    at: 0,
                    charge,
                    amount: Change(amount),
                    reservation: "1".into(),
                    provider,
                    tx,
                })
            },
        );
        let mut earnings = Earnings::default();
        add_up(&mut earnings, &entries);
        assert_eq!((earnings.net, earnings.market, earnings.wallet), (Change(99), Change(0), Change(124)));
    }

    #[test]
    fn what_the_records_do_not_explain_is_a_line_and_no_earnings() {
        let entries = [entry(5, Item::Rent, 100), entry(DAY, Item::Fees, -1), entry(DAY, Item::Bonds, -30)];
        let at = |free| Some(balances(0, BalancesAt { free, wallet: 4, gas_wei: 0, nonce: 0 }));
        let mut earnings = Earnings::default();
        earnings.opening = at(1_000);
        earnings.closing = at(1_076);
        add_up(&mut earnings, &entries);
        assert_eq!((earnings.net, earnings.market, earnings.wallet), (Change(99), Change(76), Change(0)));
        assert_eq!(earnings.lines.last(), Some(&entry(0, Item::Unexplained, 7).1));
        assert!(earnings.days.iter().map(|it| (it.day, it.net.0)).eq([(0, 100), (DAY, -1)]));
        assert!(notes(&earnings).concat().contains("Another node"));

        let mut unchecked = Earnings::default();
        add_up(&mut unchecked, &entries);
        assert_eq!((unchecked.market, unchecked.lines.len()), (Change(69), 3));
        assert!(notes(&unchecked).concat().contains("not compared with the balances"));
    }
}
