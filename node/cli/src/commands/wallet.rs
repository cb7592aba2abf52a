//! `sublet wallet` and `sublet points`.

use std::path::PathBuf;

use alloy_primitives::Address;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_api::{extras::FullPoints, private_market::names, types};

use super::{
    bridge::{self, BridgeArgs},
    money::{self, Move},
};
use crate::{
    ask::confirm,
    context::Context,
    offline::{
        history::History,
        keyfile::FileArgs,
        keystore::{change_passphrase, encrypt},
        unlock::{self, PassphraseArgs},
    },
    output::note,
    table::Facts,
    values,
};

/// Wallet: address, balances, passphrase, deposit, withdraw, operator keys.
#[derive(Debug, Subcommand)]
pub(crate) enum Wallet {
    /// Show the wallet's address.
    ///
    /// Does not need a running node or a passphrase.
    Address,
    /// Encrypt the wallet's key with a passphrase.
    ///
    /// keystore.json replaces the unencrypted wallet.key.
    Encrypt {
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Change the passphrase of keystore.json.
    Passphrase {
        #[command(flatten)]
        old: PassphraseArgs,
        /// Read the new passphrase from the first line of this file (mode 0600).
        ///
        /// By default it comes from SUBLET_NEW_PASSPHRASE, or else from the terminal.
        #[arg(long, value_name = "FILE")]
        new_passphrase_file: Option<PathBuf>,
    },
    /// Show balances and points.
    ///
    /// Shows the tokens in the wallet and in the Market, and the native balance for gas. Does not need a running node.
    Balance,
    /// List token transfers and their transactions, latest first.
    ///
    /// Does not need a running node.
    History(History),
    /// Deposit tokens from the wallet into the Market.
    ///
    /// Bids and bonds are paid from this balance. Needs a running node only with --from.
    #[command(group = clap::ArgGroup::new("other_chain").arg("from"))]
    Deposit {
        /// Amount of tokens, for example `10` or `2.5`.
        #[arg(value_parser = values::some_amount, value_name = "AMOUNT")]
        amount: u128,
        /// Pay from the wallet on another chain, through the bridge that the network file names.
        #[arg(long, value_name = "CHAIN", help_heading = "Other chains")]
        from: Option<String>,
        #[command(flatten)]
        bridge: BridgeArgs,
        /// Skip the confirmation of a deposit from another chain.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Withdraw free tokens from the Market to the wallet.
    ///
    /// Needs a running node only with --to.
    #[command(group = clap::ArgGroup::new("other_chain").arg("to"))]
    Withdraw {
        /// Amount of tokens, for example `10` or `2.5`.
        #[arg(value_parser = values::some_amount, value_name = "AMOUNT", required_unless_present = "all")]
        amount: Option<u128>,
        /// Withdraw the whole free balance.
        #[arg(long, conflicts_with = "amount")]
        all: bool,
        /// Pay to the wallet on another chain, through the bridge that the network file names.
        #[arg(long, value_name = "CHAIN", help_heading = "Other chains")]
        to: Option<String>,
        #[command(flatten)]
        bridge: BridgeArgs,
        /// Skip the confirmation when the withdrawal goes to another chain, or would leave this node's offers unfunded.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Send tokens from the wallet to another address.
    ///
    /// Does not need a running node.
    Send {
        /// The recipient's address, or its name in a private market.
        #[arg(value_parser = values::account, value_name = "ADDRESS")]
        to: Address,
        /// Amount of tokens, for example `10` or `2.5`.
        #[arg(value_parser = values::some_amount, value_name = "AMOUNT")]
        amount: u128,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Export the wallet's key as a keystore file that other wallets can import.
    Export(FileArgs),
    /// Replace the wallet's key with a keystore or plain key file.
    ///
    /// The old key is kept beside the new one.
    Import(FileArgs),
    /// Manage operator keys.
    ///
    /// An operator key can trade for this wallet's account but cannot withdraw, so a node can run without the account's
    /// key.
    #[command(subcommand)]
    Operator(OperatorKey),
}

/// Operators of the account.
#[derive(Debug, Subcommand)]
pub(crate) enum OperatorKey {
    /// Allow a key to sign orders and manage leases for this account.
    Approve(KeyArgs),
    /// Revoke a key immediately.
    ///
    /// Unsettled orders that it signed become invalid.
    Revoke(KeyArgs),
    /// Show whether a key is approved.
    Show {
        /// The key's address.
        #[arg(value_name = "ADDRESS")]
        key: Address,
    },
}

/// Which key.
#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    /// The key's address, as shown by `sublet wallet address` in the key's home.
    #[arg(value_name = "ADDRESS")]
    key: Address,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

impl OperatorKey {
    async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (KeyArgs { key, passphrase }, approved) = match self {
            Self::Show { key } => return money::operator(context, key).await,
            Self::Approve(args) => (args, true),
            Self::Revoke(args) => (args, false),
        };
        money::make(context, &passphrase, Move::Operator(types::Operator { key, approved })).await
    }
}

/// Reputation points.
#[derive(Debug, Subcommand)]
pub(crate) enum Points {
    /// Show an account's points, free balance and uptime credits.
    Show {
        /// The account's address; this node's own by default.
        #[arg(value_name = "ADDRESS")]
        address: Option<Address>,
    },
}

impl Wallet {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Address => {
                let address = unlock::address(context).await?;
                context.output.print(&json!({ "address": address }), |_| address.to_string())
            }
            Self::Encrypt { passphrase } => encrypt(context, &passphrase).await,
            Self::Passphrase { old, new_passphrase_file } => {
                change_passphrase(context, &old, new_passphrase_file).await
            }
            Self::Balance => money::balance(context).await,
            Self::History(history) => history.run(context).await,
            Self::Deposit { amount, from: Some(chain), bridge, yes, .. } => {
                bridge::deposit(context, chain, amount, &bridge, yes).await
            }
            Self::Withdraw { amount, to: Some(chain), bridge, yes, .. } => {
                bridge::withdraw(context, chain, amount, &bridge, yes).await
            }
            Self::Deposit { amount, passphrase, .. } => {
                money::make(context, &passphrase, Move::Deposit(amount)).await
            }
            Self::Withdraw { amount, yes, passphrase, .. } => {
                money::withdraw(context, &passphrase, amount, yes).await
            }
            Self::Send { to, amount, yes, passphrase } => {
                let name = names::of(to).map(|name| format!(" ({name})")).unwrap_or_default();
                note!("sending {} to {to}{name}; this cannot be undone", types::Amount(amount));
                confirm(yes)?;
                money::make(context, &passphrase, Move::Send { to, amount }).await
            }
            Self::Export(file) => file.export(context).await,
            Self::Import(file) => file.import(context).await,
            Self::Operator(operator) => operator.run(context).await,
        }
    }
}

impl Points {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let Self::Show { address } = self;
        let address = match address {
            Some(address) => address,
            None => context.maker().await?,
        };
        let points: FullPoints = match context.node_if_running().await? {
            Some(client) => client.points(address).await?,
            None => context.points_on_chain(address).await?,
        };
        context.output.print(&points, |points| {
            Facts::of("address", points.address)
                .row("points", points.points)
                .row("free in the Market", points.free.about())
                .row("uptime credits paid", points.extras.uptime_credited.about())
                .row("uptime credits unpaid", points.extras.uptime_unpaid.about())
        })
    }
}
