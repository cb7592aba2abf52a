//! `sublet reserve`

mod buy;
mod issue;
mod text;
mod when;

use alloy_primitives::Address;
use clap::{Args, Subcommand};
use sublet_api::{
    client::ApiClient,
    reservations::{
        ReservationInfo, ReturnReservation, SellReservation, SplitReservation, TransferReservation,
    },
    types::Amount,
};
use sublet_market::{
    Token,
    reserved::{HOUR, ReservationId},
    sla::Percent,
};

use self::{buy::Buy, issue::Issue};
use crate::{ask::confirm, context::Context, errors::refuse, output::note, values};

/// Buy prepaid hours of a machine size, which `sublet rent` then uses.
///
/// A reservation is some units for a range of hours. It is paid from the wallet, and its hours pass whether or not they are used.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Reserve {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    buy: Buy,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the reservations that this account holds.
    List,
    /// List the reservations that providers and holders sell.
    Offers,
    /// Offer a reservation, or some of its hours, to everybody.
    ///
    /// It is on sale while this node runs. A buyer takes all of the hours that are left, and pays into the wallet.
    Sell {
        #[command(flatten)]
        which: Which,
        /// The price of one unit for an hour, for example 2/h.
        #[arg(long, value_parser = hourly, value_name = "PRICE")]
        price: u128,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Take a reservation off sale.
    Unlist {
        /// As `sublet reserve list` shows it.
        #[arg(value_name = "RESERVATION")]
        id: ReservationId,
    },
    /// Divide a reservation into the hours before one, and those from it on.
    Split {
        #[command(flatten)]
        which: Which,
        /// The first hour of the second part: 10 makes 3:0-10 and 3:10-24 of 3:0-24.
        hour: u16,
    },
    /// Give a reservation, or some of its hours, to another account.
    Transfer {
        #[command(flatten)]
        which: Which,
        /// The account that gets it.
        #[arg(value_parser = values::provider, value_name = "ADDRESS")]
        to: Address,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Give the hours after the current one back, for a part of their price.
    ///
    /// Its hours must have begun. This is for a provider that answers and does not deliver. The rest of the price is burned, so try to sell first.
    Return {
        #[command(flatten)]
        which: Which,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Sell this host's capacity in advance, against a bond.
    Issue(Issue),
    /// List the series that this node has issued.
    Issued,
    /// Withdraw what is unsold of a series, and get its bond back.
    Retire {
        /// Its number.
        series: u32,
    },
}

#[derive(Debug, Args)]
struct Which {
    /// As `sublet reserve list` shows it: SERIES:FROM-UNTIL, in hours from the series' start.
    #[arg(value_name = "RESERVATION")]
    id: ReservationId,
    /// How many units [default: all that are free].
    #[arg(long, value_parser = values::units, value_name = "N")]
    units: Option<u32>,
}

/// The price of a unit-hour: `2/h` or `2`, which stay exact, or a price for another time.
fn hourly(text: &str) -> anyhow::Result<u128> {
    match text.trim().strip_suffix("/h") {
        Some(amount) => values::some_amount(amount),
        None if text.contains('/') => {
            Ok(Token::adopted().payable(u128::from(values::rate(text)?) * u128::from(HOUR)))
        }
        None => values::some_amount(text),
    }
}

impl Reserve {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let output = context.output;
        let held = match self.action {
            None => return self.buy.run(context, &client).await,
            Some(Action::Issue(issue)) => return issue.run(context, &client).await,
            Some(Action::Offers) => {
                return output
                    .print(&client.reservation_offers().await?, |all| text::offers(context.room(), all));
            }
            Some(Action::Issued) => {
                return output.print(&client.issued_series().await?, |all| text::issued(context.room(), all));
            }
            Some(Action::Retire { series }) => {
                return output.print(&client.retire_series(series).await?, |left| {
                    format!(
                        "series {series} is no longer on sale; {} unit(s) stay set aside for its holders",
                        left.units_set_aside
                    )
                });
            }
            Some(Action::List) => client.reservations().await?,
            Some(Action::Unlist { id }) => client.unlist_reservation(id).await?,
            Some(Action::Split { which: Which { id, units }, hour }) => {
                client.split_reservation(id, &SplitReservation { hour, units }).await?
            }
            Some(Action::Sell { which, price, yes }) => which.sell(&client, Amount(price), yes).await?,
            Some(Action::Transfer { which, to, yes }) => {
                let (_, units) = which.find(&client).await?;
                note!(
                    "giving {units} unit(s) of the reservation {} to {to}; this cannot be undone",
                    which.id
                );
                confirm(yes)?;
                client.transfer_reservation(which.id, &TransferReservation { to, units: Some(units) }).await?
            }
            Some(Action::Return { which, yes }) => which.give_back(&client, yes).await?,
        };
        output.print(&held, |all| text::held(context.room(), all))
    }
}

impl Which {
    /// The reservation that the node takes these hours from, and how many units are meant.
    async fn find(&self, client: &ApiClient) -> anyhow::Result<(ReservationInfo, u32)> {
        let (id, wanted) = (self.id, self.units.unwrap_or(1));
        let all = client.reservations().await?.into_iter().filter(|held| held.id.includes(id));
        let Some(held) = all.min_by_key(|held| (held.free < wanted, held.id.hours())) else {
            refuse!("this account holds no reservation with the hours {id}: see `sublet reserve list`");
        };
        let units = self.units.unwrap_or(held.free).max(1);
        Ok((held, units))
    }

    async fn sell(
        &self,
        client: &ApiClient,
        price: Amount,
        yes: bool,
    ) -> anyhow::Result<Vec<ReservationInfo>> {
        let (held, units) = self.find(client).await?;
        note!(
            "selling {units} unit(s) of the reservation {} at {}/h each, for up to {}\n  they were issued at {}/h; machines cannot use them while they are on sale",
            self.id,
            price.about(),
            Amount(self.id.cost(units, price.0)).about(),
            held.series.price.about(),
        );
        confirm(yes)?;
        Ok(client.sell_reservation(self.id, &SellReservation { price, units: Some(units) }).await?)
    }

    async fn give_back(&self, client: &ApiClient, yes: bool) -> anyhow::Result<Vec<ReservationInfo>> {
        let (held, units) = self.find(client).await?;
        note!(
            "giving {units} unit(s) of the reservation {} back from its next hour on\n  {} % of their issue price of {}/h returns to the wallet, and the rest is burned",
            self.id,
            Percent(held.series.return_bps),
            held.series.price.about(),
        );
        confirm(yes)?;
        Ok(client.return_reservation(self.id, &ReturnReservation { units: Some(units) }).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_price_by_the_hour_stays_exact() {
        let token = 10_u128.pow(18);
        assert_eq!(["7/h", "7", "7 CTK/h"].map(|text| hourly(text).unwrap()), [7 * token; 3]);
        assert_eq!(hourly("0.001/s").unwrap(), token / 10 * 36);
        assert!(hourly("0/h").is_err() && hourly("/h").is_err());
    }
}
