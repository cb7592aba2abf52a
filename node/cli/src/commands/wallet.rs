//! `sublet wallet` and `sublet points`.

use std::path::PathBuf;

use alloy_primitives::Address;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_api::{extras::FullPoints, types};

use super::money::{self, Move};
use crate::{
    context::Context,
    offline::{
        history::History,
        keyfile::FileArgs,
        keystore::{change_passphrase, encrypt},
        unlock::{self, PassphraseArgs},
    },
    output::facts,
    values,
};

/// Wallet: address, balances, passphrase, deposit, withdraw, operator keys.
#[derive(Debug, Subcommand)]
pub(crate) enum Wallet {
    /// Show the wallet's address (needs no running node and no passphrase).
    Address,
    /// Encrypt the wallet's key with a passphrase: keystore.json replaces the plain wallet.key.
    Encrypt {
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Change the passphrase of keystore.json.
    Passphrase {
        #[command(flatten)]
        old: PassphraseArgs,
        /// File (mode 0600) whose first line is the new passphrase. Without it: SUBLET_NEW_PASSPHRASE, then
        /// the terminal.
        #[arg(long, value_name = "FILE")]
        new_passphrase_file: Option<PathBuf>,
    },
    /// Show tokens in the wallet and in the Market, gas money, points (needs no running node).
    Balance,
    /// List every movement of tokens with its transaction, the latest first (needs no running node).
    History(History),
    /// Move tokens from the wallet into the Market, where bids and bonds are paid from (needs no running node).
    Deposit {
        /// Amount of tokens, for example `10` or `2.5`.
        #[arg(value_parser = values::some_amount, value_name = "AMOUNT")]
        amount: u128,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Move free tokens from the Market back to the wallet (needs no running node).
    Withdraw {
        /// Amount of tokens, for example `10` or `2.5`.
        #[arg(value_parser = values::some_amount, value_name = "AMOUNT", required_unless_present = "all")]
        amount: Option<u128>,
        /// All that is free.
        #[arg(long, conflicts_with = "amount")]
        all: bool,
        /// Skip the confirmation that is asked for when offers of this node would no longer count.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Send tokens from the wallet to another address (needs no running node).
    Send {
        /// Who gets them.
        #[arg(value_name = "ADDRESS")]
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
    /// Write the wallet's key into a keystore file, as other wallets import it.
    Export(FileArgs),
    /// Use another key from now on: a keystore file, or a plain key file. The old one is kept beside it.
    Import(FileArgs),
    /// Operator keys: they may trade for this wallet's account but never withdraw, for nodes without its key.
    #[command(subcommand)]
    Operator(OperatorKey),
}

/// Operators of the account.
#[derive(Debug, Subcommand)]
pub(crate) enum OperatorKey {
    /// Approve a key: it may sign orders and drive leases in this account's name.
    Approve(KeyArgs),
    /// Revoke a key at once: orders that it has signed and that are not settled no longer count.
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
    /// The key's address, as `sublet wallet address` prints it in the key's home.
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
    /// Show points, free balance and uptime credits of an address.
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
            Self::Deposit { amount, passphrase } => {
                money::make(context, &passphrase, Move::Deposit(amount)).await
            }
            Self::Withdraw { amount, yes, passphrase, .. } => {
                money::withdraw(context, &passphrase, amount, yes).await
            }
            Self::Send { to, amount, yes, passphrase } => {
                money::send(context, &passphrase, to, amount, yes).await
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
            facts(&[
                ("address", points.address.to_string()),
                ("points", points.points.to_string()),
                ("free in the Market", points.free.to_string()),
                ("uptime credits paid", points.extras.uptime_credited.to_string()),
                ("uptime credits unpaid", points.extras.uptime_unpaid.to_string()),
            ])
        })
    }
}
