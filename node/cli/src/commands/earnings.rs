//! `sublet provider earnings`: what was earned in a period, and how that adds up to the change in the balance.

use anyhow::Context as _;
use clap::Args;
use sublet_api::{
    earnings::{Earnings, EarningsLine, EarningsWanted, GasPaid},
    types::{Amount, Change},
};
use sublet_base::time_text;
use sublet_market::amount::{about, format_about};

use super::dollars;
use crate::{
    context::Context,
    formats::Month,
    offline::native::Native,
    output::Room,
    table::{Facts, Table},
    values::time,
};

/// The period of a statement.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The month, in UTC; by default the current one.
    #[arg(long, value_name = "YEAR-MONTH", conflicts_with_all = ["from", "until", "all"])]
    month: Option<Month>,
    /// The period's start, in UTC: a day such as 2026-11-05, or a time such as 2026-11-05T14:00:00Z.
    #[arg(long, value_name = "TIME", value_parser = moment)]
    from: Option<u64>,
    /// The period's end, which is not a part of it.
    #[arg(long, value_name = "TIME", value_parser = moment)]
    until: Option<u64>,
    /// All time.
    #[arg(long, conflicts_with_all = ["from", "until"])]
    all: bool,
}

/// Unix seconds. A day stands for its midnight.
fn moment(text: &str) -> anyhow::Result<u64> {
    time_text::in_utc_by_default(text)
        .context("give a day such as 2026-11-05, or a time in UTC such as 2026-11-05T14:00:00Z")
}

impl Options {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let mut wanted = EarningsWanted::default();
        wanted.month = self.month.map(|month| month.to_string());
        wanted.from = self.from.or(self.all.then_some(0));
        wanted.until = self.until;
        let earnings = context.client()?.earnings(&wanted).await?;
        dollars::adopt(earnings.price_feed.clone());
        context.output.print(&earnings, |earnings| text(context.room(), earnings, Native::of(context)))
    }
}

/// `1.28 CTK`, `-0.3 CTK` or `0 CTK`.
pub(super) fn signed(amount: Change) -> String {
    format!("{}{}", if amount.0 < 0 { "-" } else { "" }, format_about(amount.0.unsigned_abs()))
}

fn in_both(amount: Change) -> String {
    signed(amount) + &dollars::of_change(amount.0).map(|dollars| format!(" ({dollars})")).unwrap_or_default()
}

fn text(room: Room, earnings: &Earnings, native: Native) -> String {
    let until = time(earnings.until);
    let period = match earnings.from {
        0 => format!("all time until {until}"),
        from => format!("{} to {until}", time(from)),
    };
    let power = earnings.power.map(|power| {
        let cost = power.cost.map(|cost| format!(", or {}", cost.about())).unwrap_or_default();
        format!("{}.{:03} kWh{cost}", power.watt_hours / 1_000, power.watt_hours % 1_000)
    });
    let facts = Facts::of("net earnings", in_both(earnings.net))
        .row("gas", gas(&earnings.gas, native))
        .rows("power", power)
        .rows("profit", earnings.profit.map(in_both))
        .rows("not yet claimed", (earnings.unclaimed.0 != 0).then(|| in_both(earnings.unclaimed)));
    let notes: String = earnings.notes.iter().flat_map(|note| ["\n\nnote: ", note.as_str()]).collect();
    let rate = dollars::footnote("\n\n");
    format!("{period}, in {}\n\n{}\n\n{facts}{notes}{rate}", earnings.symbol, lines(room, earnings))
}

/// A name, and amounts in the Market and in the wallet.
type Row = (&'static str, [String; 2]);

fn lines(room: Room, earnings: &Earnings) -> String {
    let changes = |name, amounts: [Change; 2]| (name, amounts.map(|amount| amount.write(about)));
    let sum = |name, amounts: [Change; 2]| {
        (name, amounts.map(|amount| if amount.0 == 0 { "0".to_owned() } else { amount.write(about) }))
    };
    let row = |line: &EarningsLine| changes(line.item.as_str(), [line.market, line.wallet]);
    let in_net = || earnings.lines.iter().filter(|line| line.in_net);
    let net = in_net().fold([Change::default(); 2], |[market, wallet], line| {
        [market.and(line.market), wallet.and(line.wallet)]
    });
    let mut rows: Vec<Row> = in_net().map(row).collect();
    rows.push(sum("= net earnings", net));
    rows.extend(earnings.lines.iter().filter(|line| !line.in_net).map(row));
    rows.push(sum("= balance changed by", [earnings.market, earnings.wallet]));
    for (name, balances) in [("balance before", earnings.opening), ("balance after", earnings.closing)] {
        rows.extend(balances.map(|it| (name, [it.market, it.wallet].map(|amount| about(amount.0)))));
    }
    Table::within(room, &rows)
        .column("", |row| row.0)
        .column("market", |row| &row.1[0])
        .column("wallet", |row| &row.1[1])
        .to_string()
}

fn gas(gas: &GasPaid, native: Native) -> String {
    let cost = gas.cost.map(|cost| format!(", or {},", Amount::about(cost))).unwrap_or_default();
    let failed = if gas.failed > 0 { format!(", of which {} failed", gas.failed) } else { String::new() };
    format!("{}{cost} in {} transaction(s){failed}", native.format(gas.wei.0), gas.transactions)
}

#[cfg(test)]
mod tests {
    use sublet_api::earnings::EarningsItem;

    use super::*;

    #[test]
    fn a_day_stands_for_its_midnight() {
        assert_eq!(moment("2026-12-01").unwrap(), 1_796_083_200);
        assert_eq!(moment("2026-12-01T00:01:00Z").unwrap(), 1_796_083_260);
        for wrong in ["", "2026-12", "2026-13-01", "1969-01-01", "yesterday"] {
            assert!(moment(wrong).unwrap_err().to_string().contains("2026-11-05"), "{wrong}");
        }
    }

    #[test]
    fn a_locked_bond_stands_between_the_net_earnings_and_the_change_in_the_balance() {
        let tenths = |count: i128| Change(count * 10_i128.pow(17));
        let mut earnings = Earnings::default();
        earnings.lines = [(EarningsItem::Rent, 30), (EarningsItem::Fees, -1), (EarningsItem::Bonds, -15)]
            .map(|(item, amount)| EarningsLine::new(item, tenths(amount), Change(0)))
            .to_vec();
        earnings.market = tenths(14);
        let shown = lines(Room::of(80), &earnings);
        assert_eq!(
            shown.split_whitespace().collect::<Vec<_>>().join(" "),
            "MARKET WALLET rent +3 market fee -0.1 = net earnings +2.9 0 bonds locked or freed -1.5 \
             = balance changed by +1.4 0"
        );
    }
}
