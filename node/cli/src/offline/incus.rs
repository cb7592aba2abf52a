//! `sublet provider incus`: an Incus or LXD server, seen by who leases its machines out.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_adapter_incus::{Incus, Place};

use crate::context::Context;

/// What a provider asks of its server.
#[derive(Debug, Subcommand)]
pub(crate) enum IncusCommand {
    /// Migrate a machine to another cluster member or storage pool.
    ///
    /// The machine is stopped during the migration, and the running node starts it again.
    Move {
        /// Lease id or id prefix.
        lease: String,
        #[command(flatten)]
        to: To,
    },
    /// Create the lease network and apply its firewall rules.
    ///
    /// Use this when the node's restricted certificate cannot do so.
    SetupNetwork {
        /// An unrestricted certificate with its private key (PEM), used instead of client_certificate.
        #[arg(long, value_name = "FILE")]
        certificate: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct To {
    /// The destination cluster member.
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// The destination storage pool.
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
}

impl IncusCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (provider, owner) = super::host::provider(context)?;
        let mut settings = provider.incus.context("node.toml has no [provider.incus] section")?;
        match self {
            Self::Move { lease, to: To { member, pool } } => {
                let lease = context.lease_id(&lease).await?;
                Incus::new(settings, owner)?.relocate(lease, &Place { member, pool }).await?;
                context.output.print(&json!({ "lease": lease, "moved": true }), |_| {
                    format!("the machine of lease {lease} has been migrated; the node starts it again")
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
