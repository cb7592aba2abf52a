//! `sublet up`: from nothing to a buyer that can rent, in one step: a home on a market, its node in the background, money in
//! the Market. What is done already is left as it is, so that the same line can be given again.

use std::time::{Duration, Instant};

use clap::Args;
use serde_json::json;
use sublet_api::{
    client::ApiClient,
    private_market::MarketCode,
    types::{Amount, MoveTokens, Status, Wallet},
};
use sublet_base::home::write_atomic;
use sublet_chain::ChainError;
use sublet_daemon::{config::Config, precautions};
use sublet_keys::NewWallet;

use super::{
    background::{self, NodeArgs},
    faucet,
    join::{MarketArgs, WalletArgs, make_home, passphrase_of},
    market,
    network_file::NetworkFile,
    setup::Setup,
    voucher_code::VoucherCode,
};
use crate::{
    commands::money::{held_voucher, note_relay_fee},
    context::Context,
    errors::refuse,
    output::note,
    values,
};

/// Where others sell, the first comparison of books takes a second or two; where nobody does, nobody waits for long.
const HEAR_OFFERS: Duration = Duration::from_secs(10);
/// In a private market the node has met a peer before it answers.
const HEAR_MEMBERS: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(200);

/// Join a market and be ready to rent: home, node in the background, money in the Market.
#[derive(Debug, Args)]
pub(crate) struct Up {
    #[command(flatten)]
    market: MarketArgs,
    #[command(flatten)]
    wallet: WalletArgs,
    /// Free balance to have in the Market, from which leases are paid.
    ///
    /// Any shortfall is deposited from the wallet. You can withdraw it at any time.
    #[arg(long, default_value = "10", value_parser = values::amount)]
    #[arg(value_name = "AMOUNT", help_heading = "Price and funds")]
    deposit: u128,
    /// Join with a sponsor's voucher: its code or link names the market, and pays for leases.
    #[arg(long, env = "SUBLET_VOUCHER", hide_env_values = true, value_name = "CODE")]
    #[arg(conflicts_with_all = ["network", "deployment", "wallet_key", "keystore", "maker"], help_heading = "Price and funds")]
    voucher: Option<String>,
    /// Join a private market with its founder's invitation.
    #[arg(
        long,
        env = "SUBLET_INVITE",
        hide_env_values = true,
        value_name = "CODE",
        help_heading = "Network"
    )]
    #[arg(conflicts_with_all = ["network", "deployment", "rpc_url", "voucher", "maker"])]
    invite: Option<String>,
    #[command(flatten)]
    node: NodeArgs,
}

impl Up {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let code = self.voucher.as_deref().map(VoucherCode::decode).transpose()?;
        let invitation = self.invite.as_deref().map(str::parse::<MarketCode>).transpose()?;
        let has_home = context.home.has_node();
        let typed = if has_home {
            self.require_same_market(context, code.as_ref()).await?;
            None
        } else {
            let sponsor = code.as_ref().map(|code| code.sponsor_node);
            let setup = self.setup(context, code).await?;
            let typed = passphrase_of(&setup.wallet);
            make_home(context, setup).await?;
            if let Some(node) = sponsor {
                let path = context.home.config();
                let config = std::fs::read_to_string(&path)?;
                write_atomic(&path, &format!("{config}\n[gasless]\nsponsor = \"{node}\"\n"), 0o600)?;
            }
            typed
        };
        if let Some(invitation) = &invitation {
            // The code is good once, so it is not spent on a node that cannot start.
            if background::running(&context.home).is_none() {
                precautions::refuse_root(self.node.allow_root)?;
            }
            Box::pin(market::join(context, invitation, has_home)).await?;
        }
        note("starting the node…");
        let mut node = background::start(context, &self.node, &self.wallet.passphrase, typed).await?;
        if context.is_private() {
            market::until_trading(context).await?;
            node.waits = None;
        }
        if let Some(why) = &node.waits {
            anyhow::bail!("{why}. `sublet up` goes on from here once it does");
        }
        let client = context.client()?;
        // The node runs on for the leases that it has, and nothing is deposited.
        context.deployment()?.require_current()?;
        let wallet = self.fund(context, &client).await?;
        let status = hear_offers(context, &client).await?;
        let data = json!({
            "home": context.home.path(), "address": wallet.address, "free": wallet.free, "wallet": wallet.wallet,
            "peers": status.peers.len(), "offers": status.book.offers, "node": node,
        });
        context.output.print(&data, |_| {
            format!(
                "ready: {} free in the Market, {} peers and {} offers known\nrent a machine:  {}\ncheck status:    {}",
                wallet.free.about(),
                status.peers.len(),
                status.book.offers,
                context.command("rent --for 1h"),
                context.command("status"),
            )
        })
    }

    /// What a new home is made of.
    async fn setup(&self, context: &Context, code: Option<VoucherCode>) -> anyhow::Result<Setup> {
        let passphrase_file = self.wallet.passphrase.passphrase_file.clone();
        if let Some(code) = code {
            let market = self.market.setup_of(code.market.load().await?);
            // The code is the key, so a passphrase is used only if one is given.
            let wallet =
                NewWallet::Key { key: Some(code.key), passphrase: self.wallet.passphrase.given(None)? };
            return Ok(Setup { wallet, passphrase_file, maker: Some(code.account), ..market });
        }
        if !self.market.names_one() && self.invite.is_none() {
            refuse!(
                "{} is not a home yet, and a new one needs a market: `sublet up --network FILE|URL`, with the network \
                 file of its publisher, or `sublet up --invite CODE`; `sublet market create` founds a private market, and \
                 `sublet devnet` runs one for tests on this machine",
                context.home.path().display()
            );
        }
        let market =
            if self.invite.is_some() { self.market.setup_private() } else { self.market.setup().await? };
        Ok(Setup {
            wallet: self.wallet.wallet(context.sdk).await?,
            passphrase_file,
            maker: self.wallet.maker,
            ..market
        })
    }

    /// A home stays on its market, and with its account.
    async fn require_same_market(&self, context: &Context, code: Option<&VoucherCode>) -> anyhow::Result<()> {
        let config = Config::load(&context.home)?;
        if code.is_some_and(|code| config.wallet.maker != Some(code.account)) {
            let home = context.home.path().display();
            refuse!("{home} spends another account: a voucher needs a home of its own, chosen with --home");
        }
        self.market.require_own(&context.home).await
    }

    /// Sees to it that there is gas money, and that the Market holds what was asked for, or as much of it as the wallet has.
    async fn fund(&self, context: &Context, client: &ApiClient) -> anyhow::Result<Wallet> {
        let mut wallet: Wallet = client.wallet().await?.base;
        let missing = |wallet: &Wallet| self.deposit.saturating_sub(wallet.free.0);
        // Only the maker's own home moves its tokens.
        if wallet.operator.is_some() {
            if let Some(voucher) = held_voucher(client).await {
                if voucher.ended {
                    refuse!("{}", sublet_market::sponsor::VoucherRefusal::Ended);
                }
                note!(
                    "the voucher of {} pays for leases until {}",
                    voucher.cap.about(),
                    values::time(voucher.end)
                );
            }
            return Ok(wallet);
        }
        if use_faucet(context, &wallet, missing(&wallet)).await? {
            wallet = client.wallet().await?.base;
        }
        // A member without a credit can still sell.
        if wallet.wallet.0.saturating_add(wallet.free.0) == 0 && !context.is_private() {
            refuse!("{}", how_to_pay_in(context, &wallet));
        }
        let amount = missing(&wallet).min(wallet.wallet.0);
        if amount > 0 {
            deposit(client, Amount(amount)).await?;
            wallet = client.wallet().await?.base;
        }
        Ok(wallet)
    }
}

/// On a development chain, fills a wallet that has no gas or fewer tokens than are `needed`. Returns whether it may have
/// changed.
pub(super) async fn use_faucet(context: &Context, wallet: &Wallet, needed: u128) -> anyhow::Result<bool> {
    if (wallet.gas_wei.0 > 0 && wallet.wallet.0 >= needed) || context.is_private() {
        return Ok(false);
    }
    match faucet::fill(context, needed.max(faucet::TOKENS)).await {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.downcast_ref(), Some(ChainError::NotADevnet { .. })) => Ok(false),
        // It has got gas, and what it lacks of the tokens is said by who needs them.
        Err(error)
            if matches!(
                error.downcast_ref(),
                Some(ChainError::NoFaucet { .. } | ChainError::FaucetLimit { .. })
            ) =>
        {
            note!("warning: {error}");
            Ok(true)
        }
        Err(error) => Err(error),
    }
}

pub(super) async fn deposit(client: &ApiClient, amount: Amount) -> anyhow::Result<()> {
    note!("depositing {} into the Market…", amount.about());
    note_relay_fee(&client.deposit(&MoveTokens { amount }).await?);
    Ok(())
}

/// ` (URL gives some)`, if the network file names a faucet.
pub(super) fn faucet_hint(context: &Context) -> String {
    let page = NetworkFile::joined(&context.home).and_then(|network| network.faucet);
    page.map(|page| format!(" ({page} gives some)")).unwrap_or_default()
}

/// What a newcomer on a chain without a faucet of ours has to do.
fn how_to_pay_in(context: &Context, wallet: &Wallet) -> String {
    let symbol = sublet_market::Token::adopted();
    let page = faucet_hint(context);
    format!(
        "the node runs, and its wallet is empty: send {symbol} to {}{page}, then run `{}`. Unless a peer relays, it also needs \
         some of the chain's native currency, for gas",
        wallet.address,
        context.command("up")
    )
}

/// Waits a moment for what is on offer.
pub(super) async fn hear_offers(context: &Context, client: &ApiClient) -> anyhow::Result<Status> {
    let deadline = Instant::now() + if context.is_private() { HEAR_MEMBERS } else { HEAR_OFFERS };
    loop {
        let status = client.status().await?;
        if status.book.offers > 0 || Instant::now() > deadline {
            return Ok(status);
        }
        tokio::time::sleep(POLL).await;
    }
}
