//! Writes `[provider.incus]` from flags, and from what the server has.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::Context as _;
use clap::Args;
use sublet_adapter_incus::{IncusConfig, published_images, spare_capacity};
use sublet_market::Resources;

use super::{capacity::CapacityArgs, draft::Draft};
use crate::{
    errors::refuse,
    offline::setup::{Backend, absolute},
};

const SECTION: &str = "incus";

/// An Incus or LXD server as the backend. In a provider's home, what is not given stays as it is.
#[derive(Debug, Args)]
pub(super) struct IncusArgs {
    /// Sell machines of an Incus or LXD server or cluster instead, with its images whose alias is sublet/NAME.
    #[arg(long, conflicts_with = "aws", help_heading = "Incus")]
    incus: bool,
    /// The server's socket, or https://HOST:8443; by default this host's socket.
    #[arg(long, requires = "incus", value_name = "PATH|URL", help_heading = "Incus")]
    incus_server: Option<String>,
    /// For https: a PEM file with a certificate that the server trusts, and its key.
    #[arg(long, requires = "incus", value_name = "FILE", help_heading = "Incus")]
    incus_certificate: Option<PathBuf>,
    /// For https: a PEM file with the server's certificate.
    #[arg(long, requires = "incus", value_name = "FILE", help_heading = "Incus")]
    incus_server_certificate: Option<PathBuf>,
    /// The project of the machines; by default `default`.
    #[arg(long, requires = "incus", value_name = "NAME", help_heading = "Incus")]
    incus_project: Option<String>,
    /// The storage pool of their disks; by default `default`.
    #[arg(long, requires = "incus", value_name = "NAME", help_heading = "Incus")]
    incus_pool: Option<String>,
    /// The network for leases, which is created if it is missing; by default `sublet0`.
    #[arg(long, requires = "incus", value_name = "NAME", help_heading = "Incus")]
    incus_network: Option<String>,
    /// The server's address on a new network, such as 10.77.0.1/24; by default the server picks a free one.
    #[arg(long, requires = "incus", value_name = "CIDR", help_heading = "Incus")]
    incus_network_address: Option<String>,
}

impl IncusArgs {
    pub(super) fn is_given(&self) -> bool {
        self.incus
    }

    pub(super) async fn prepare(&self, capacity: &CapacityArgs, draft: &mut Draft) -> anyhow::Result<()> {
        if draft.get(&[SECTION]).is_none() {
            return draft.add(&Backend::Incus(Box::new(self.new_settings(capacity).await?)));
        }
        let own = draft.provider()?.incus.context("node.toml has no [provider.incus] section")?;
        let wanted = self.over(own.clone());
        if wanted != own {
            refuse!(
                "this home has other settings for its server, which may have machines by them: change [provider.incus] in \
                 node.toml, or leave out the --incus-… flags"
            );
        }
        capacity.write(SECTION, draft)
    }

    /// `settings` with what the flags name.
    fn over(&self, settings: IncusConfig) -> IncusConfig {
        let file = |given: &Option<PathBuf>| given.as_deref().map(absolute);
        IncusConfig {
            server: self.incus_server.clone().unwrap_or(settings.server),
            client_certificate: file(&self.incus_certificate).or(settings.client_certificate),
            server_certificate: file(&self.incus_server_certificate).or(settings.server_certificate),
            project: self.incus_project.clone().unwrap_or(settings.project),
            storage_pool: self.incus_pool.clone().unwrap_or(settings.storage_pool),
            network: self.incus_network.clone().unwrap_or(settings.network),
            network_address: self.incus_network_address.clone().or(settings.network_address),
            ..settings
        }
    }

    async fn new_settings(&self, capacity: &CapacityArgs) -> anyhow::Result<IncusConfig> {
        let defaults = IncusConfig::new(Resources::default(), BTreeMap::new());
        let mut settings = self.over(IncusConfig { internet: true, ..defaults });
        let has_certificates = settings.client_certificate.is_some() && settings.server_certificate.is_some();
        if !settings.server.starts_with('/') && !has_certificates {
            refuse!(
                "a server at https:// needs --incus-certificate and --incus-server-certificate: name both files"
            );
        }
        settings.images = published_images(&settings).await?;
        if settings.images.is_empty() {
            refuse!(
                "the server has no image with an alias sublet/NAME: publish one with cloud-init and an ssh server, as \
                 docs/providing/incus.md shows"
            );
        }
        let spare = if capacity.is_complete() {
            Resources::default()
        } else {
            spare_capacity(&settings).await.context(
                "without --capacity-vcpus, --capacity-memory and --capacity-disk, the server must tell what it has",
            )?
        };
        settings.capacity = capacity.or(spare)?;
        Ok(settings)
    }
}
