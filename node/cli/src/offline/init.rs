//! `sublet init`

pub(super) mod aws;

use std::path::{Path, PathBuf};

use alloy_primitives::B256;
use clap::{ArgGroup, Args};
use serde_json::json;
use sublet_adapter::Owner;
use sublet_adapter_hypervisor::{Network, namespaces_fault};
use sublet_aws_settings::Sdk;
use sublet_base::os::{SYSTEM, System};
use sublet_chain::Finality;
use sublet_market::Resources;

use super::{
    join::{MarketArgs, WalletArgs, make_home},
    setup::{Backend, ProviderSetup, Setup},
};
use crate::{
    context::Context, explicit::Explicit, output::note, placement::needs_linux, table::Facts, values,
};

/// Create a home: configuration, wallet, node key.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("sells_aws").arg("aws").requires("provider")))]
pub(crate) struct Init {
    #[command(flatten)]
    explicit: Explicit,
    #[command(flatten)]
    market: MarketArgs,
    #[command(flatten)]
    wallet: WalletArgs,
    /// Blocks to wait after an event before acting on it; well-known chains have a preset.
    #[arg(long, default_value_t = 2, value_name = "BLOCKS", help_heading = "Chain")]
    confirmations: u64,
    /// How often to poll for new blocks; well-known chains have a preset.
    #[arg(long, default_value = "1s", value_name = "DURATION", help_heading = "Chain")]
    poll: humantime::Duration,
    /// Sell machines; by default they run on this host under QEMU.
    #[arg(long, help_heading = "Provider")]
    provider: bool,
    /// Folder of the images created by `sublet image`.
    #[arg(
        long,
        default_value = "images",
        value_name = "DIR",
        requires = "provider",
        help_heading = "Provider"
    )]
    images: PathBuf,
    /// Acceleration: `kvm`, `tcg` or `auto`.
    ///
    /// `tcg` sells emulated machines. `auto` uses `kvm`, and falls back to `tcg` only on a development chain.
    #[arg(long, default_value = "auto", value_parser = ["auto", "kvm", "tcg"], requires = "provider")]
    #[arg(value_name = "KIND", help_heading = "Provider")]
    accel: String,
    /// Total virtual CPUs available to leases.
    #[arg(long, default_value_t = 2, requires = "provider", value_name = "N", help_heading = "Provider")]
    capacity_vcpus: u32,
    /// Total memory available to leases.
    #[arg(long, default_value = "2GiB", value_parser = values::memory, requires = "provider")]
    #[arg(value_name = "SIZE", help_heading = "Provider")]
    capacity_memory: u32,
    /// Total disk available to leases.
    #[arg(long, default_value = "20GiB", value_parser = values::disk, requires = "provider")]
    #[arg(value_name = "SIZE", help_heading = "Provider")]
    capacity_disk: u32,
    /// Overcommit ratio for this host's cores, memory and disk; offers disclose it.
    #[arg(long, default_value_t = 1, requires = "provider", value_name = "N", help_heading = "Provider")]
    overcommit: u32,
    #[command(flatten)]
    aws: aws::AwsArgs,
}

/// What machines are to reach: the internet, where this host can keep them from everything else.
pub(super) async fn network() -> Network {
    let Some(why) = namespaces_fault(Path::new("/proc/self/exe")).await else { return Network::Internet };
    note!(
        "note: machines get no network, as this host cannot isolate them: {why}. Once it can, set network = \"internet\" in \
         node.toml"
    );
    Network::None
}

impl Init {
    async fn backend(&self, chain_id: Option<u64>, sdk: &dyn Sdk) -> anyhow::Result<Backend> {
        if let Some(settings) = self.aws.settings()? {
            // A program without the SDK says so now, not after the account has been prepared. The home has no owner yet.
            sdk.account(&settings, Owner { market: B256::ZERO, node: B256::ZERO }, false)?;
            return Ok(Backend::Aws(Box::new(settings)));
        }
        if SYSTEM != System::Linux {
            return Err(needs_linux("init --provider").into());
        }
        Ok(Backend::Hypervisor {
            images_dir: self.images.clone(),
            capacity: Resources {
                vcpus: self.capacity_vcpus,
                memory_mib: self.capacity_memory,
                disk_gib: self.capacity_disk,
                ..Resources::default()
            },
            overcommit: self.overcommit,
            accel: sublet_daemon::backend::accel_of_new_host(&self.accel, chain_id).to_owned(),
            network: network().await,
        })
    }

    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let market = self.market.setup().await?;
        let has_deployment = market.deployment.is_some();
        if let Some(deployment) = &market.deployment {
            // Amounts among the flags are in the market's token.
            deployment.unit().adopt();
        }
        let chain_id = market.deployment.as_ref().map(|deployment| deployment.chain_id);
        let backend = if self.provider { Some(self.backend(chain_id, context.sdk).await?) } else { None };
        let permit = match backend {
            Some(Backend::Aws(_)) => {
                "give the node's IAM user what `sublet provider aws policy` prints, then "
            }
            _ => "",
        };
        let provider = backend.map(|backend| ProviderSetup { claim_every: "1h".into(), backend });
        let (maker, wallet) = (self.wallet.maker, self.wallet.wallet(context.sdk).await?);
        // A typed flag wins over the chain's preset, even if it equals the default.
        let has_depth = self.explicit.has("confirmations");
        let setup = Setup {
            poll: if self.explicit.has("poll") { self.poll.to_string() } else { market.poll.clone() },
            confirmations: if has_depth { self.confirmations } else { market.confirmations },
            // A tag would undercut the depth that was asked for.
            finality: if has_depth { Finality::Depth } else { market.finality },
            wallet,
            passphrase_file: self.wallet.passphrase.passphrase_file,
            maker,
            provider,
            ..market
        };
        let address = make_home(context, setup).await?;
        let home = context.home.path().display().to_string();
        let data = json!({ "home": home, "address": address });
        context.output.print(&data, |_| {
            let deployment = if has_deployment {
                String::new()
            } else {
                format!("put the market's deployment file at {home}/deployment.json, then ")
            };
            let facts = Facts::of("home", &home).row("address", address).rows("trades for", maker);
            let approve =
                |maker| format!("`sublet wallet operator approve {address}` in the home of {maker}, then ");
            let approve = maker.map(approve).unwrap_or_default();
            format!("{facts}\nnext: {deployment}{approve}{permit}`sublet node start --home {home}`")
        })
    }
}
