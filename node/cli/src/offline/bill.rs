//! `sublet bill`: what leases have cost and brought in a month.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use anyhow::bail;
use clap::Args;
use serde::Serialize;
use sublet_api::{
    extras::FullBill,
    pricing::PriceFeedInfo,
    types::{Amount, BillTotal, Change, LeaseInfo, Role},
};
use sublet_base::wall;
use sublet_chain::Chain;
use sublet_daemon::{
    bill::{self, By, Currency, Month, NATIVE, labels},
    config::Config,
};
use sublet_market::{amount::about, bill::Charge};

use super::unlock;
use crate::{
    commands::dollars,
    context::Context,
    output::{Room, note, or_empty},
    table::{Facts, Table},
    target::Leases,
    values::time,
};

/// Which month, in which form.
#[derive(Debug, Args)]
pub(crate) struct Bill {
    /// The month, in UTC; by default the current one.
    #[arg(long, value_name = "YEAR-MONTH")]
    month: Option<Month>,
    /// Group by label, label:KEY, provider, region or deployment (the label of that name).
    #[arg(long, value_parser = by, value_name = "WHAT")]
    by: Option<By>,
    /// Print CSV.
    #[arg(long, conflicts_with_all = ["by", "focus"])]
    csv: bool,
    /// Print CSV in FOCUS 1.2, the open cost format that FinOps tools read.
    #[arg(long, conflicts_with = "by")]
    focus: bool,
    /// Billing currency for --focus, such as USD; by default the market's token.
    #[arg(long, value_name = "CODE", requires_all = ["focus", "rate"])]
    currency: Option<String>,
    /// Price of one token in the billing currency.
    #[arg(long, value_name = "PRICE", requires = "currency")]
    rate: Option<String>,
    /// Price of one ETH (or the chain's native coin) in the billing currency.
    ///
    /// Without it, gas is omitted.
    #[arg(long, value_name = "PRICE", requires = "currency")]
    gas_rate: Option<String>,
}

fn by(text: &str) -> anyhow::Result<By> {
    match text {
        "label" => Ok(By::Label(None)),
        "provider" => Ok(By::Provider),
        "region" => Ok(By::Region),
        "deployment" => Ok(By::Label(Some("deployment".into()))),
        _ => match text.strip_prefix("label:") {
            Some(key) if !key.is_empty() => Ok(By::Label(Some(key.to_owned()))),
            _ => bail!("'{text}' is none of label, label:KEY, provider, region and deployment"),
        },
    }
}

/// A bill that is summed up.
#[derive(Debug, Serialize)]
struct Grouped {
    month: String,
    groups: BTreeMap<String, BillTotal>,
    total: BillTotal,
    #[serde(skip_serializing_if = "Option::is_none")]
    price_feed: Option<PriceFeedInfo>,
}

impl Bill {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let currency =
            Currency::read(self.currency.as_deref(), self.rate.as_deref(), self.gas_rate.as_deref());
        let currency = currency.map_err(anyhow::Error::msg)?;
        let month = self.month.unwrap_or_else(|| Month::of(wall::unix_seconds()));
        let (bill, leases) = Box::pin(make(context, month)).await?;
        let maker = context.maker().await?;
        dollars::adopt(bill.extras.price_feed.clone());
        if currency.is_some() && self.gas_rate.is_none() && bill.total.gas_wei.0 > 0 {
            note!("{} of gas is left out: give its price with --gas-rate", gas(bill.total.gas_wei.0));
        }
        if self.csv || self.focus {
            let rows = if self.focus {
                bill::focus(&bill, &leases, maker, currency.as_ref())
            } else {
                bill::rows(&bill)
            };
            return context.output.print(&rows, |rows| bill::separated(rows));
        }
        let Some(by) = self.by else {
            return context.output.print(&bill, |bill| list(context.room(), bill));
        };
        let groups = bill::grouped(&leases, &bill, month, &by);
        let grouped = Grouped {
            month: bill.base.month,
            groups,
            total: bill.base.total,
            price_feed: bill.extras.price_feed,
        };
        context.output.print(&grouped, |grouped| sums(context.room(), grouped))
    }
}

/// A month's bill, and the leases that it is made of.
async fn make(context: &Context, month: Month) -> anyhow::Result<(FullBill, Vec<LeaseInfo>)> {
    if context.is_remote() {
        let bill = context.client()?.bill(&month.to_string()).await?;
        return Ok((bill, Leases::open(context).await?.all().await?));
    }
    let (config, chain) = (Config::load(&context.home)?, context.reader().await?);
    let leases = current(&Leases::open(context).await?, &chain).await?;
    let payers = [context.maker().await?, unlock::address(context).await?];
    let mut bill = bill::make(&leases, month, &chain, &payers).await?;
    bill.extras.price_feed = sublet_daemon::price_feed::for_bill(&chain, &config.price_feed).await;
    Ok((bill, leases))
}

/// All leases with their payments up to now, whether or not a node runs.
pub(super) async fn current(leases: &Leases, chain: &Chain) -> anyhow::Result<Vec<LeaseInfo>> {
    match leases {
        Leases::Node(_) => leases.all().await,
        Leases::Stored(stored) => stored.all_current(chain).await,
    }
}

/// A line of a lease or of a reservation.
#[derive(Default)]
struct Row {
    at: u64,
    charge: &'static str,
    amount: Change,
    machine: String,
    labels: String,
    gas_wei: u128,
    tx: B256,
}

fn list(room: Room, bill: &FullBill) -> String {
    let has_reservations =
        !bill.extras.reservations.is_empty() || !bill.extras.reservation_forfeits.is_empty();
    if bill.lines.is_empty() && bill.extras.validators.is_none() && !has_reservations {
        return format!("no charges or payments in {}", bill.month);
    }
    let leases = bill.lines.iter().map(|line| Row {
        at: line.at,
        charge: line.charge.as_str(),
        amount: line.amount,
        machine: line.name.clone().unwrap_or_else(|| room.hex(line.lease)),
        labels: labels(&line.labels),
        gas_wei: line.gas_wei.0,
        tx: line.tx,
    });
    let reservations = bill.extras.reservations.iter().map(|line| Row {
        at: line.at,
        charge: line.charge.as_str(),
        amount: line.amount,
        machine: line.reservation.clone(),
        tx: line.tx,
        ..Row::default()
    });
    let mut rows: Vec<Row> = leases.chain(reservations).collect();
    rows.sort_by_key(|row| row.at);
    let table = Table::within(room, &rows)
        .column("time", |row| time(row.at))
        .column("what for", |row| row.charge)
        .column("amount", |row| row.amount.write(about))
        .optional("dollars", 1, |row| dollars::of_change(row.amount.0).unwrap_or_default())
        .only_if(dollars::rate().is_some())
        .optional("machine", 1, |row| &row.machine)
        .optional("labels", 3, |row| &row.labels)
        .optional("gas", 2, |row| gas(row.gas_wei))
        .optional("transaction", 4, |row| room.hex(row.tx));
    let has_sold = bill.lines.iter().any(|line| line.role == Role::Provider);
    let hint =
        if has_sold { "\n\n`sublet provider earnings` shows the net earnings, and all gas" } else { "" };
    format!("{table}\n\n{}{hint}{}", totals(bill), rate_note())
}

/// Nothing that is 0.
fn totals(bill: &FullBill) -> Facts {
    let total = &bill.total;
    let extras = &bill.extras;
    let unless_zero = |amount: Amount| (amount.0 > 0).then(|| about(amount.0));
    let reserved = extras.reservations.iter().map(|line| line.amount).reduce(Change::and);
    let burned = extras.reservation_forfeits.iter().map(|line| line.amount).reduce(Change::and);
    let received = extras.compensations.iter().map(|line| line.amount).filter(|amount| amount.0 > 0);
    let charges = total.charges.iter();
    let facts = charges
        .fold(Facts::default(), |facts, (charge, amount)| facts.row(charge.as_str(), in_both(*amount)))
        .rows("balance changed by", Some(in_both(total.balance)).filter(|text| !text.is_empty()))
        .rows("fees in pay", unless_zero(total.fees))
        .rows("forfeited", unless_zero(total.forfeited))
        .rows("gas", (total.gas_wei.0 > 0).then(|| gas(total.gas_wei.0)))
        .rows("reservations, in the wallet", reserved.map(in_both))
        .rows("reservation bond forfeited", burned.map(|sum| about(sum.0.unsigned_abs())))
        .rows("compensation in refunds", received.reduce(Change::and).map(|sum| sum.write(about)));
    let Some(validators) = &extras.validators else { return facts };
    let back = validators.returns_at.map(time);
    let back = back.as_deref().unwrap_or("a day after the last lease with an uptime promise");
    facts
        .rows("set aside for validators", unless_zero(validators.deposited))
        .rows("paid to validators", unless_zero(validators.paid))
        .rows("back from that deposit", unless_zero(validators.returned))
        .rows("in that deposit now", unless_zero(validators.held).map(|held| format!("{held}, back {back}")))
}

fn rate_note() -> String {
    dollars::footnote("\n\n") + dollars::rate().map_or("", |_| ", not the rate of each payment")
}

/// `-7.2 (-$0.36)`
fn in_both(amount: Change) -> String {
    amount.write(about)
        + &dollars::of_change(amount.0).map(|dollars| format!(" ({dollars})")).unwrap_or_default()
}

fn gas(wei: u128) -> String {
    if wei == 0 { String::new() } else { format!("{} {NATIVE}", about(wei)) }
}

fn sums(room: Room, grouped: &Grouped) -> String {
    let sum = |total: &BillTotal, charges: &[Charge]| {
        let of = charges.iter().filter_map(|charge| total.charges.get(charge));
        of.fold(Change::default(), |sum, amount| sum.and(*amount)).write(about)
    };
    let groups = grouped.groups.iter().map(|(key, total)| (key.as_str(), total));
    let table = Table::within(room, groups.chain([("all", &grouped.total)]))
        .column("", |(key, _)| key)
        .optional("paid", 1, |(_, total)| sum(total, &[Charge::Advance, Charge::TopUp, Charge::Penalty]))
        .optional("refunded", 2, |(_, total)| sum(total, &[Charge::Refund]))
        .optional("earned", 3, |(_, total)| sum(total, &[Charge::Earned]))
        .optional("forfeited", 5, |(_, total)| {
            or_empty((total.forfeited.0 > 0).then(|| about(total.forfeited.0)))
        })
        .optional("gas", 4, |(_, total)| gas(total.gas_wei.0))
        .column("balance", |(_, total)| total.balance.write(about))
        .optional("dollars", 1, |(_, total)| or_empty(dollars::of_change(total.balance.0)))
        .only_if(dollars::rate().is_some());
    format!("{table}{}", rate_note())
}
