//! `sublet provider incus`: an Incus or LXD server, seen by who leases its machines out.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_adapter_incus::{Incus, Place};
use sublet_daemon::{config::Config, identity};

use crate::context::Context;

/// What a provider asks of its server.
#[derive(Debug, Subcommand)]
pub(crate) enum IncusCommand {
    /// Move a lease's machine to another member of the cluster, or to another storage pool. It stands still meanwhile, and the
    /// running node starts it again.
    Move {
        /// The lease's id, or its first digits.
        lease: String,
        #[command(flatten)]
        to: To,
    },
    /// Create the network of the leases and apply its firewall rules, for a node whose restricted certificate cannot.
    SetupNetwork {
        /// An unrestricted certificate with its private key (PEM), used in place of client_certificate.
        #[arg(long, value_name = "FILE")]
        certificate: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct To {
    /// The member that is to run it.
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// The storage pool that is to have its disk.
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
}

impl IncusCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let config = Config::load(&context.home)?;
        let owner = identity::owner(&context.home, &config)?;
        let provider = config.provider.as_ref().context("node.toml has no [provider] section")?;
        let mut settings = provider.incus.clone().context("node.toml has no [provider.incus] section")?;
        match self {
            Self::Move { lease, to: To { member, pool } } => {
                let lease = context.lease_id(&lease).await?;
                Incus::new(settings, owner)?.relocate(lease, &Place { member, pool }).await?;
                context.output.print(&json!({ "lease": lease, "moved": true }), |_| {
                    format!("the machine of lease {lease} is moved; the node starts it again")
                })
            }
            Self::SetupNetwork { certificate } => {
                settings.client_certificate = certificate.or(settings.client_certificate);
                let network = settings.network.clone();
                Incus::new(settings, owner)?.setup_network().await?;
                context.output.print(&json!({ "network": network }), |_| {
                    format!("the network {network} has the rules of this configuration")
                })
            }
        }
    }
}
