//! `sublet wallet history`: every movement of the wallet's tokens, with its transaction. The chain keeps what went into the
//! wallet and out of it; what leases locked, paid and gave back is in the events of this home's leases.

use std::fmt;

use alloy_primitives::{Address, B256};
use clap::Args;
use serde::Serialize;
use sublet_api::{
    bridge::{BridgeDirection, TransferInfo, TransferState},
    types::{Change, LeaseInfo, Role},
};
use sublet_chain::Transfer;
use sublet_market::{
    LoggedEvent,
    amount::{about, plain},
    bill::Charge,
};

use super::{bill::current, network_source};
use crate::{
    context::{Context, optional},
    output::{Room, or_empty},
    table::Table,
    target::Leases,
    values::time,
};

/// Which movements, in which form.
#[derive(Debug, Args)]
pub(crate) struct History {
    /// Show only this many of the latest entries.
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Print CSV.
    #[arg(long)]
    csv: bool,
}

/// One movement.
#[derive(Debug, Clone, Serialize)]
struct Movement {
    /// Unix seconds of chain time.
    at: u64,
    what: What,
    /// In the wallet.
    wallet: Change,
    /// Free in the Market.
    market: Change,
    lease: Option<B256>,
    /// The other side.
    with: Option<Address>,
    tx: B256,
    /// Where the transaction can be seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
    /// The transfer to or from another chain that it is a part of.
    #[serde(skip_serializing_if = "Option::is_none")]
    bridge: Option<TransferInfo>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum What {
    Received,
    Sent,
    Deposit,
    Withdrawal,
    /// Paid in advance for a lease.
    Escrow,
    /// More time of a lease.
    TopUp,
    /// What a lease gave back.
    Refund,
    /// Locked for a lease.
    Bond,
    /// What a lease gave back of its bond.
    BondReturned,
    /// Pay for a machine.
    Earned,
    /// A transfer to or from another chain that has moved nothing on the market's.
    Bridge,
}

impl fmt::Display for What {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Received => "received",
            Self::Sent => "sent",
            Self::Deposit => "deposit",
            Self::Withdrawal => "withdrawal",
            Self::Escrow => "paid in advance",
            Self::TopUp => "top-up",
            Self::Refund => "refund",
            Self::Bond => "bond locked",
            Self::BondReturned => "bond returned",
            Self::Earned => "earned",
            Self::Bridge => "bridge",
        })
    }
}

impl History {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let chain = context.reader().await?;
        let (maker, market) = (context.maker().await?, chain.deployment().market);
        // A new home has no leases, and nothing that remembers any.
        let (leases, bridged) = match Leases::open(context).await {
            Ok(leases) => (current(&leases, &chain).await?, bridge_transfers(&leases).await?),
            Err(_) if !context.home.store().exists() => (Vec::new(), Vec::new()),
            Err(error) => return Err(error),
        };
        let transfers = chain.history().transfers(maker).await?;
        let mut all = match chain.history().account_transfers(maker).await? {
            Some(account) => merged(transfers, &account, maker, market),
            None => transfers.iter().map(|moved| of_wallet(moved, maker, Some(market))).collect(),
        };
        all.extend(leases.iter().flat_map(of_lease));
        bridged.into_iter().for_each(|transfer| add_bridged(&mut all, transfer));
        all.sort_by_key(|movement| movement.at);
        all.reverse();
        all.truncate(self.limit.unwrap_or(usize::MAX));
        if let Some(explorer) =
            network_source::of_node(context, "").await.ok().and_then(|file| file.network.explorer)
        {
            for movement in all.iter_mut().filter(|movement| movement.what != What::Bridge) {
                movement.url = Some(format!("{}/tx/{}", explorer.trim_end_matches('/'), movement.tx));
            }
        }
        context.output.print(&all, |all| if self.csv { csv(all) } else { list(context.room(), all) })
    }
}

async fn bridge_transfers(leases: &Leases) -> anyhow::Result<Vec<TransferInfo>> {
    match leases {
        // A node of 0.2.0 lacks the route.
        Leases::Node(client) => Ok(optional(client.bridge()).await.unwrap_or_default().transfers),
        Leases::Stored(stored) => stored.bridge_transfers(),
    }
}

/// Marks the rows of a transfer's transactions on the market's chain. A transfer without any gets a row of its own.
fn add_bridged(all: &mut Vec<Movement>, transfer: TransferInfo) {
    let is_deposit = transfer.direction == BridgeDirection::Deposit;
    let is_its = |row: &&mut Movement| [transfer.sent_tx, transfer.final_tx].contains(&Some(row.tx));
    let mut is_listed = false;
    for row in all.iter_mut().filter(is_its) {
        if is_deposit {
            row.what = What::Deposit;
        }
        row.bridge = Some(transfer.clone());
        is_listed = true;
    }
    if !is_listed {
        all.push(Movement {
            at: transfer.created_at,
            what: What::Bridge,
            wallet: Change::default(),
            market: Change::default(),
            lease: None,
            with: None,
            tx: transfer.sent_tx.unwrap_or_default(),
            url: None,
            bridge: Some(transfer),
        });
    }
}

/// Such as `under way: from base`; the state comes first, because the column may be cut. A row that moves nothing also names the amount.
fn bridge_text(row: &Movement) -> Option<String> {
    let transfer = row.bridge.as_ref()?;
    let way = if transfer.direction == BridgeDirection::Deposit { "from" } else { "to" };
    let place = format!("{way} {}", transfer.chain);
    Some(match (row.what, transfer.state) {
        (What::Bridge, state) => format!("{state}: {} {place}", transfer.amount.about()),
        (_, TransferState::Arrived) => place,
        (_, state) => format!("{state}: {place}"),
    })
}

/// Joins the wallet's transfers with those of its account in the Market. They differ where others take part: a relayer's fee, a
/// deposit by somebody else, a voucher's refund.
fn merged(mut wallet: Vec<Transfer>, account: &[Transfer], maker: Address, market: Address) -> Vec<Movement> {
    let mut all = Vec::new();
    for moved in account {
        let is_deposit = moved.to == market;
        let (from, to) = if is_deposit { (maker, moved.from) } else { (market, maker) };
        let is_own = |it: &&mut Transfer| {
            let is_direct = is_deposit && (it.from, it.to) == (maker, market);
            it.tx == moved.tx && it.amount > 0 && (is_direct || (it.from, it.to) == (from, to))
        };
        let mut row = of_wallet(
            &Transfer { from: if is_deposit { maker } else { market }, ..*moved },
            maker,
            Some(market),
        );
        match wallet.iter_mut().find(is_own).filter(|_| is_deposit || moved.to == maker) {
            Some(own) => own.amount = own.amount.saturating_sub(moved.amount),
            None if is_deposit => {
                (row.what, row.wallet, row.with) = (What::Received, Change::default(), Some(moved.from))
            }
            None => (row.what, row.wallet, row.with) = (What::Sent, Change::default(), Some(moved.to)),
        }
        all.push(row);
    }
    // What is left has not touched the account.
    all.extend(wallet.iter().filter(|it| it.amount > 0).map(|it| of_wallet(it, maker, None)));
    all
}

/// Transfers with `market` are taken for the account's own deposits and withdrawals.
fn of_wallet(moved: &Transfer, maker: Address, market: Option<Address>) -> Movement {
    let (more, less) = (Change::more(moved.amount), Change::less(moved.amount));
    let (what, wallet, in_market, with) = match (moved.from, moved.to) {
        (from, to) if from == maker && Some(to) == market => (What::Deposit, less, more, None),
        (from, _) if Some(from) == market => (What::Withdrawal, more, less, None),
        (from, to) if from == maker => (What::Sent, less, Change::default(), Some(to)),
        (from, _) => (What::Received, more, Change::default(), Some(from)),
    };
    Movement {
        at: moved.timestamp,
        what,
        wallet,
        market: in_market,
        lease: None,
        with,
        tx: moved.tx,
        url: None,
        bridge: None,
    }
}

/// What a lease has moved in and out of this side's free balance.
fn of_lease(lease: &LeaseInfo) -> Vec<Movement> {
    let with = Some(if lease.role == Role::Buyer { lease.provider } else { lease.buyer });
    let mut all = Vec::new();
    for LoggedEvent { event, timestamp, tx, .. } in &lease.events {
        for (what, market) in by_kind(&sublet_daemon::bill::movements_of(lease, event)) {
            let (at, tx, lease) = (*timestamp, *tx, Some(lease.id));
            all.push(Movement {
                at,
                what,
                wallet: Change::default(),
                market,
                lease,
                with,
                tx,
                url: None,
                bridge: None,
            });
        }
    }
    all
}

/// Sums the bill's lines of one event. A penalty is taken off its refund.
fn by_kind(lines: &[(Charge, i128)]) -> Vec<(What, Change)> {
    let mut sums: Vec<(What, Change)> = Vec::new();
    for &(charge, amount) in lines {
        let what = match charge {
            Charge::Advance => What::Escrow,
            Charge::TopUp => What::TopUp,
            Charge::Refund | Charge::Penalty => What::Refund,
            Charge::Bond => What::Bond,
            Charge::BondReturned => What::BondReturned,
            Charge::Earned => What::Earned,
        };
        match sums.last_mut() {
            Some((last, sum)) if *last == what => *sum = sum.and(Change(amount)),
            _ => sums.push((what, Change(amount))),
        }
    }
    sums.retain(|(_, sum)| *sum != Change::default());
    sums
}

fn list(room: Room, all: &[Movement]) -> String {
    Table::within(room, all)
        .column("time", |one| time(one.at))
        .column("what", |one| one.what)
        .column("wallet", |one| one.wallet.write(about))
        .column("market", |one| one.market.write(about))
        .column("other chain", |one| or_empty(bridge_text(one)))
        .only_if(all.iter().any(|one| one.bridge.is_some()))
        .optional("lease", 3, |one| or_empty(one.lease.map(|lease| room.hex(lease))))
        .optional("with", 1, |one| or_empty(one.with.map(|with| room.account(with))))
        .optional("transaction", 2, |one| {
            if one.tx.is_zero() {
                return String::new();
            }
            one.url.clone().filter(|_| room.is_wide()).unwrap_or(room.hex(one.tx))
        })
        .or("no transfers yet")
}

/// Nothing in it has a comma or a quotation mark.
fn csv(all: &[Movement]) -> String {
    let head = "time,what,wallet,market,lease,with,transaction".to_owned();
    let rows = all.iter().map(|movement| {
        let Movement { at, what, wallet, market, lease, with, tx, .. } = movement;
        let lease = or_empty(*lease);
        let with = or_empty(*with);
        format!("{},{what},{},{},{lease},{with},{tx}", time(*at), wallet.write(plain), market.write(plain))
    });
    std::iter::once(head).chain(rows).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_returned_bond_is_not_earned() {
        assert_eq!(by_kind(&[(Charge::BondReturned, 5)]), [(What::BondReturned, Change(5))]);
        assert_eq!(
            by_kind(&[(Charge::Earned, 2), (Charge::BondReturned, 5)]),
            [(What::Earned, Change(2)), (What::BondReturned, Change(5))]
        );
        assert_eq!(by_kind(&[(Charge::Refund, 9), (Charge::Penalty, -2)]), [(What::Refund, Change(7))]);
    }
}
