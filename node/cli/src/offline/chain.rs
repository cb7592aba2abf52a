//! `sublet chain`

mod extend;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use alloy_primitives::{Address, B256};
use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_base::wall;
use sublet_chain::{
    ChainOptions, Check, CheckResult, ContractFault, DeployOptions, Deployment, PRESETS, Preset, TxReport,
    check_deployment, deploy, read_price_feed,
};
use sublet_daemon::config::Config;
use sublet_keys::{WalletSigner, read_wallet_key};
use sublet_market::lease::Params;

use self::extend::Extend;
use super::unlock::PassphraseArgs;
use crate::{
    context::Context,
    errors::refuse,
    output::note,
    table::{Facts, Table},
    values,
};

/// The contracts.
#[derive(Debug, Subcommand)]
pub(crate) enum Chain {
    /// Deploy the Market and write the deployment file for nodes.
    ///
    /// Uses an existing token, or deploys a new CloudToken.
    Deploy(Deploy),
    /// Deploy the auxiliary contracts that a deployment lacks, and add them to its file.
    ///
    /// With --replace, it also replaces those that have known faults.
    Extend(Extend),
    /// Verify that a deployment's contracts match this binary or a release, and name their known faults.
    Verify(Verify),
    /// List the `[chain]` presets for well-known chains.
    Presets,
}

/// What to check.
#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// JSON-RPC endpoint of the chain.
    #[arg(long, default_value = "http://127.0.0.1:8545", value_name = "URL", help_heading = "Chain")]
    rpc_url: String,
    /// Deployment file to check.
    #[arg(long, default_value = "deployment.json", value_name = "FILE", help_heading = "Chain")]
    deployment: PathBuf,
}

/// What to deploy where.
#[derive(Debug, Args)]
pub(crate) struct Deploy {
    /// JSON-RPC endpoint of the chain.
    #[arg(long, default_value = "http://127.0.0.1:8545", value_name = "URL", help_heading = "Chain")]
    rpc_url: String,
    /// Key file (mode 0600) that pays for gas and receives the token's whole supply; by default the home's wallet.
    #[arg(long, value_name = "FILE", help_heading = "Wallet")]
    key: Option<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    /// Payment token, an ERC-20 with at most 18 decimals; by default a new CloudToken (CTK).
    #[arg(long, value_name = "ADDRESS", help_heading = "Chain")]
    token: Option<Address>,
    /// Contract that gives the token's price in US dollars, with Chainlink's AggregatorV3Interface.
    #[arg(long, value_name = "ADDRESS", help_heading = "Chain")]
    price_feed: Option<Address>,
    /// Where to write the deployment file.
    #[arg(long, default_value = "deployment.json", value_name = "FILE", help_heading = "Output")]
    out: PathBuf,
    /// Replace an existing deployment file.
    #[arg(long, help_heading = "Output")]
    force: bool,
    /// Share of each payment that is burned, in basis points.
    #[arg(long, default_value_t = 100, value_name = "BPS", help_heading = "Market parameters")]
    fee_bps: u16,
    /// How long accrued pay is held before it can be claimed.
    #[arg(long, default_value = "10m", value_parser = values::duration)]
    #[arg(value_name = "DURATION", help_heading = "Market parameters")]
    hold: u32,
    /// Notice period that a buyer pays for when it closes a lease.
    #[arg(long, default_value = "1m", value_parser = values::duration)]
    #[arg(value_name = "DURATION", help_heading = "Market parameters")]
    notice: u32,
    /// Half-life of points, in days.
    #[arg(long, default_value_t = 90, value_name = "DAYS", help_heading = "Market parameters")]
    half_life_days: u16,
    /// Extra penalty for rejecting a lease, in basis points of all that the rejection burns.
    #[arg(long, default_value_t = 2500, value_name = "BPS", help_heading = "Market parameters")]
    reject_bps: u16,
    /// Salt of the orders' EIP-712 domain, 64 hexadecimal digits; random by default.
    #[arg(long, value_name = "HEX", help_heading = "Market parameters")]
    salt: Option<B256>,
}

impl Chain {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Deploy(args) => args.run(context).await,
            Self::Extend(args) => args.run(context).await,
            Self::Verify(args) => args.run(context).await,
            Self::Presets => context.output.print(&PRESETS, |all| presets(all)),
        }
    }
}

impl Verify {
    async fn run(self, context: &Context) -> anyhow::Result<()> {
        let deployment = Deployment::read(&self.deployment)?;
        let timeout = ChainOptions::default().request_timeout;
        let checks = check_deployment(&self.rpc_url, &deployment, timeout).await?;
        let file = self.deployment.display();
        context.output.print(&checks, |checks| {
            Table::of(checks)
                .column("what", |check| check.what)
                .column("verdict", |check| match check.verdict {
                    CheckResult::Ok => "ok",
                    CheckResult::Differs => "DIFFERS",
                    CheckResult::Unchecked => "NOT CHECKED",
                })
                .column("expected", |check| &check.expected)
                .column("on chain", |check| &check.seen)
        })?;
        note_faults(&checks);
        let wrong = checks.iter().filter(|check| check.verdict == CheckResult::Differs).count();
        if wrong > 0 {
            refuse!(
                "{wrong} of {} checks failed: the contracts are not those of {file} and this binary; do not \
                 trade on them: get the right file from whoever runs the market, or the release that matches \
                 it",
                checks.len()
            );
        }
        if !checks.iter().all(Check::holds) {
            refuse!(
                "cannot check through {} whether the code is that of this binary: use an RPC that runs \
                 `eth_call` with overridden code, as geth, reth and anvil do",
                self.rpc_url
            );
        }
        Ok(())
    }
}

/// Warns of the known faults of verified contracts.
pub(super) fn note_faults(checks: &[Check]) {
    let faults: Vec<_> = checks.iter().flat_map(|check| &check.faults).collect();
    for fault in &faults {
        note!("warning: {fault}");
    }
    if !faults.is_empty() {
        note(ContractFault::REMEDY);
    }
}

/// Fails unless a feed gives a price, and shows that: nobody but its user can tell whether it is of the right token.
pub(super) async fn check_feed(rpc_url: &str, feed: Address) -> anyhow::Result<()> {
    let round = read_price_feed(rpc_url, feed, ChainOptions::default().request_timeout).await?;
    // A development chain's time may be far ahead of this host's.
    let rate = round.rate(wall::unix_seconds().max(round.updated_at), u64::MAX).ok();
    let rate =
        rate.with_context(|| format!("{feed} gives no valid price: name a feed that is in service"))?;
    note!("the price feed says {rate}, as of {}", values::time(round.updated_at));
    Ok(())
}

/// The key of a file, or the home's wallet.
pub(super) async fn signer(
    context: &Context,
    key: Option<&Path>,
    passphrase: PassphraseArgs,
) -> anyhow::Result<WalletSigner> {
    match key {
        Some(path) => Ok(read_wallet_key(path)?.into()),
        None => Ok(passphrase.unlock(context, &Config::load(&context.home)?.wallet).await?),
    }
}

impl Deploy {
    async fn run(self, context: &Context) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.force || !self.out.exists(),
            "{} already exists: choose another file with --out, or replace it with --force",
            self.out.display()
        );
        let params = Params {
            fee_bps: self.fee_bps,
            hold: self.hold,
            notice: self.notice,
            half_life_days: self.half_life_days,
            reject_bps: self.reject_bps,
        };
        params.check()?;
        if let Some(feed) = self.price_feed {
            check_feed(&self.rpc_url, feed).await?;
        }
        let signer = signer(context, self.key.as_deref(), self.passphrase).await?;
        note!("deploying to {}…", self.rpc_url);
        let options =
            DeployOptions { params, salt: self.salt, token: self.token, ..DeployOptions::default() };
        let (mut deployment, reports) = deploy_into(&self.out, &self.rpc_url, signer, options).await?;
        if let Some(feed) = self.price_feed {
            deployment.set_price_feed(feed);
            deployment.write(&self.out)?;
        }
        let data = json!({ "deployment": deployment, "transactions": reports, "file": self.out });
        context.output.print(&data, |_| text(&deployment, &self.out.display().to_string()))
    }
}

/// Deploys a market and writes its file. Until then, a file beside it records the contracts that are paid for.
pub(crate) async fn deploy_into(
    out: &Path,
    rpc_url: &str,
    signer: WalletSigner,
    options: DeployOptions,
) -> anyhow::Result<(Deployment, Vec<TxReport>)> {
    let progress = out.with_added_extension("progress");
    if progress.exists() {
        note!("resuming from {}", progress.display());
    }
    let options = DeployOptions { progress: Some(progress.clone()), ..options };
    let (deployment, reports) = Box::pin(deploy(rpc_url, signer, options)).await.inspect_err(|_| {
        if progress.exists() {
            note!("the same command resumes from {}", progress.display());
        }
    })?;
    deployment.write(out)?;
    std::fs::remove_file(&progress)?;
    Ok((deployment, reports))
}

fn presets(presets: &[Preset]) -> Table<&Preset> {
    Table::of(presets)
        .column("preset", |preset| preset.name)
        .column("chain", |preset| preset.chain_id.map_or_else(|| "any".to_owned(), |id| id.to_string()))
        .column("block", |preset| format!("{:?}", Duration::from_millis(preset.block_ms)))
        .column("poll", |preset| format!("{}s", preset.poll_seconds))
        .column("confirmations", |it| format!("{}, {}s", it.confirmations, it.confirmation_seconds))
        .column("finality", |preset| preset.finality.as_str())
        .column("fee and tip caps", |preset| format!("{}, {} gwei", preset.max_fee_gwei, preset.max_tip_gwei))
        .column("note", |preset| preset.note)
}

fn text(deployment: &Deployment, file: &str) -> String {
    let facts = Facts::of("chain", deployment.chain_id)
        .row("token", format!("{} ({})", deployment.token, deployment.symbol))
        .row("market", deployment.market)
        .row("block", deployment.block)
        .row("written to", file);
    format!("{facts}\nnext: give the file to every node, `sublet init --deployment {file}`")
}
