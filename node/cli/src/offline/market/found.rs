//! How a home gets into a private market: it founds one, or joins by an invitation. Both can be repeated after an interruption.

use std::time::{Duration, Instant};

use clap::Args;
use libp2p::Multiaddr;
use serde_json::json;
use sublet_api::{
    client::ClientError,
    private_market::{MarketCode, MemberCredit, MemberInfo, names},
};
use sublet_base::home::Home;
use sublet_daemon::{config::Config, identity, precautions};
use sublet_embedded::{Credit, Files, check_name};

use crate::{
    commands::members::{DEFAULT_CREDIT, credit, describe, name},
    context::Context,
    errors::refuse,
    offline::{
        background::{self, NodeArgs},
        join::{WalletArgs, listen_or_free, make_home, passphrase_of},
        setup::Setup,
        unlock,
    },
    output::note,
    values,
};

/// How long a node may wait for its chain without getting further.
const STANDSTILL: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(250);

/// What a market is founded with.
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The market's name, from a-z, 0-9 and -.
    #[arg(value_parser = name, value_name = "MARKET")]
    market: String,
    /// Your own name as a member [default: your user name, or admin for root].
    #[arg(long, value_parser = name, value_name = "NAME")]
    name: Option<String>,
    /// Your own credit: an amount once, or each month as in 100/month.
    #[arg(long, default_value = DEFAULT_CREDIT, value_parser = credit, value_name = "AMOUNT[/month]")]
    credit: MemberCredit,
    /// Address to listen on for members, such as /ip4/0.0.0.0/tcp/4001 (repeatable).
    #[arg(long, value_name = "MULTIADDR", value_parser = values::listen_address, help_heading = "Network")]
    listen: Vec<String>,
    #[command(flatten)]
    wallet: WalletArgs,
    #[command(flatten)]
    node: NodeArgs,
}

impl Create {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        precautions::refuse_root(self.node.allow_root)?;
        let (home, files) = (&context.home, Files::of(&context.home));
        let mut typed = None;
        if !home.has_node() {
            let setup = Setup {
                listen: listen_or_free(&self.listen),
                // Nobody is there after a reboot, and the market stands still while this node does.
                wallet: self.wallet.unattended_wallet(context.sdk).await?,
                passphrase_file: self.wallet.passphrase.passphrase_file.clone(),
                maker: self.wallet.maker,
                ..Setup::private()
            };
            typed = passphrase_of(&setup.wallet);
            make_home(context, setup).await?;
        } else if !self.listen.is_empty() {
            let own = Config::load(home)?.p2p.listen;
            if !own.iter().map(ToString::to_string).eq(self.listen.iter().cloned()) {
                refuse!(
                    "the home exists, and listens elsewhere: change p2p.listen in {}",
                    home.config().display()
                );
            }
        }
        require_private(home)?;
        if !files.has_joined() {
            let member = self.name.clone().unwrap_or_else(user_name);
            let first = (member.as_str(), identity::node(home)?, account(context).await?);
            let credit = Credit::new(self.credit.amount.0, self.credit.monthly);
            Box::pin(sublet_embedded::create(home, &self.market, first, credit)).await?;
        } else if files.charter()?.name != self.market || !files.founder_key().exists() {
            let (path, other) = (home.path().display(), files.charter()?.name);
            refuse!("{path} is in the market {other}: choose a new directory with --home");
        } else {
            note!(
                "note: the market exists already, and stays as it is: `sublet market credit` changes a credit"
            );
        }
        note("starting the node…");
        let node = background::start(context, &self.node, &self.wallet.passphrase, typed).await?;
        until_trading(context).await?;
        let all = context.client()?.members().await?;
        let own = all.members.iter().rfind(|member| member.is_own);
        let key = files.founder_key();
        let data = json!({ "market": all.market, "home": home.path(), "founder_key": key, "member": own, "node": node });
        context.output.print(&data, |_| {
            format!(
                "the market {} runs on this host{}\n\
                 keep a copy of {} elsewhere: it continues the market if this host is lost\n\
                 invite a member:  {}\n\
                 sell this host:   {}",
                all.market,
                own.map(membership).unwrap_or_default(),
                key.display(),
                context.command("market invite --name NAME"),
                context.command("provide"),
            )
        })
    }
}

/// Continues the sentence on where the market runs.
fn membership(own: &MemberInfo) -> String {
    let is_monthly = own.monthly.0 > 0;
    let credit = MemberCredit::new(if is_monthly { own.monthly } else { own.granted }, is_monthly);
    format!(", and you are its member {}, with {}", own.name, describe(credit))
}

/// The user's name, if it is fit to be a member's.
fn user_name() -> String {
    let user = std::env::var("USER").ok().map(|user| user.to_lowercase().replace(['.', '_'], "-"));
    user.filter(|user| user != "root" && check_name(user).is_ok()).unwrap_or_else(|| "admin".to_owned())
}

/// The account with which the home trades.
async fn account(context: &Context) -> anyhow::Result<alloy_primitives::Address> {
    if Config::load(&context.home)?.wallet.maker.is_some() {
        refuse!(
            "a member trades with its own wallet: leave out --maker, and remove wallet.maker from node.toml"
        );
    }
    unlock::address(context).await
}

pub(super) fn require_private(home: &Home) -> anyhow::Result<()> {
    if !Config::load(home)?.chain.is_embedded() {
        refuse!(
            "{} is on a market that is not private: choose another directory with --home",
            home.path().display()
        );
    }
    Ok(())
}

/// Makes the home, which is made for a private market, a member by `code`. A member's home that is removed joins anew.
pub(in crate::offline) async fn join(
    context: &Context,
    code: &MarketCode,
    is_repeated: bool,
) -> anyhow::Result<()> {
    let home = &context.home;
    require_private(home)?;
    let addresses =
        code.addresses.iter().filter_map(|bytes| Multiaddr::try_from(bytes.clone()).ok()).collect();
    note("joining the market…");
    let host = (code.host, addresses);
    Box::pin(sublet_embedded::join(home, account(context).await?, host, code.secret.as_slice(), is_repeated))
        .await?;
    adopt_names(home);
    Ok(())
}

/// From now on, accounts have the names of this home's market, if that is private.
pub(in crate::offline) fn adopt_names(home: &Home) {
    let files = Files::of(home);
    if let (Ok(roster), Ok(charter)) = (files.roster(), files.charter()) {
        names::adopt(roster.names(charter.founder));
    }
}

/// Waits until the home's node has its chain, for as long as its copy gets further.
pub(in crate::offline) async fn until_trading(context: &Context) -> anyhow::Result<()> {
    let (mut said, mut since) = (String::new(), Instant::now());
    loop {
        let why = match context.client()?.status().await {
            Err(ClientError::Refused(no)) if no.code == "chain" => no.error,
            // The API changes hands when the chain has come.
            Err(error) if background::running(&context.home).is_some() => error.to_string(),
            answered => return Ok(answered.map(drop)?),
        };
        if said.is_empty() {
            note!("waiting: {why}");
        }
        if why != said {
            (said, since) = (why, Instant::now());
        } else if since.elapsed() > STANDSTILL {
            anyhow::bail!("{said}. The node goes on trying: see `{}`", context.command("status"));
        }
        tokio::time::sleep(POLL).await;
    }
}
