//! `[provider]`: what a node that sells promises, claims and answers, and where its machines are.

use std::{path::Path, time::Duration};

use serde::{Deserialize, Serialize};
#[cfg(feature = "aws")]
use sublet_adapter_aws::AwsConfig;
use sublet_adapter_hypervisor::HypervisorConfig;
use sublet_adapter_incus::IncusConfig;
use sublet_identity::Requirements;
use sublet_market::amount::ctk;

use super::{human, ingress::IngressConfig, overflow::OverflowConfig, storage::StorageConfig};

/// `[provider]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderConfig {
    /// How long the capacity is held for a bid that we accepted (at most five minutes); longer where two blocks take
    /// longer.
    #[serde(default = "default_settle_within", with = "human")]
    pub settle_within: Duration,
    /// How often pay is claimed from a running lease.
    #[serde(default = "default_claim_every", with = "human")]
    pub claim_every: Duration,
    /// The least that a claim must bring, written as `0.5 CTK`; base units here.
    #[serde(default, with = "ctk")]
    pub claim_at_least: u128,
    /// How long a buyer that let an accept lapse waits for the next one; doubles with each further one, up to an hour.
    #[serde(default = "default_backoff", with = "human")]
    pub backoff: Duration,
    /// The reputation points that a buyer needs.
    #[serde(default)]
    pub min_buyer_points: u64,
    /// What a buyer's credentials must say, and whose count.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub require: Requirements,
    /// How much of what is not leased may be held for buyers without points or a lease here, before they settle, in
    /// percent.
    #[serde(default = "default_unknown_buyers_percent")]
    pub unknown_buyers_percent: u8,
    /// Whether this node settles by itself, and pays the gas of it, what it accepts of such buyers.
    #[serde(default = "default_settle_for_unknown")]
    pub settle_for_unknown: bool,
    /// Whether a free unit proves its size to validators, and to those who could pay for one: a minute of it at a time, a tenth of its
    /// time at most.
    #[serde(default = "default_trials")]
    pub trials: bool,
    /// Whether each image is booted and logged in to once before it is sold.
    #[serde(default = "default_trial_boot")]
    pub trial_boot: bool,
    /// Whether bids in the book are answered with a quote, unasked.
    #[serde(default = "default_answer_bids")]
    pub answer_bids: bool,
    /// How far below its price an offer is quoted to beat the best other one in the book, in percent.
    #[serde(default)]
    pub discount_percent: u8,
    /// How long machines run on while no new block of the chain is seen: then they are stopped, with their disks kept,
    /// until it is there again.
    #[serde(default = "default_max_offline", with = "human", alias = "max_blind")]
    pub max_offline: Duration,
    /// How long a disk is kept after the end of its lease, for a later lease of the same buyer; 0 for not at all.
    #[serde(default = "default_keep_disk_for", with = "human")]
    pub keep_disk_for: Duration,
    /// How long announced maintenance may take a machine down, once a day; 0 for none. Offers state it.
    #[serde(default = "default_maintenance", with = "human")]
    pub maintenance: Duration,
    /// How many memory snapshots of stock images a QEMU host keeps, from which new machines start; 0 for none.
    #[serde(default = "default_warm_starts")]
    pub warm_starts: usize,
    /// Ports and names by which everybody reaches machines whose buyers want that.
    #[serde(default)]
    pub ingress: Option<IngressConfig>,
    /// Machines of other providers that are let once this host is full.
    #[serde(default)]
    pub overflow: Option<OverflowConfig>,
    /// Where the data of storage leases is kept.
    #[serde(default)]
    pub storage: Option<StorageConfig>,
    /// This host is a spot instance of AWS, and is emptied when that takes it back.
    #[cfg(feature = "aws")]
    #[serde(default)]
    pub spot_host: Option<crate::spot_host::SpotHostConfig>,
    /// Machines on this host.
    #[serde(default)]
    pub hypervisor: Option<HypervisorConfig>,
    /// Machines of an Incus or LXD server or cluster.
    #[serde(default)]
    pub incus: Option<IncusConfig>,
    /// Machines of an AWS account.
    #[cfg(feature = "aws")]
    #[serde(default)]
    pub aws: Option<AwsConfig>,
}

impl ProviderConfig {
    /// Relative paths are meant from the home.
    pub(super) fn resolve(&mut self, home: &Path) {
        if let Some(ingress) = &mut self.ingress {
            ingress.resolve(home);
        }
        if let Some(hypervisor) = &mut self.hypervisor {
            hypervisor.state_dir = home.join(&hypervisor.state_dir);
            hypervisor.images_dir = home.join(&hypervisor.images_dir);
        }
        if let Some(incus) = &mut self.incus {
            for file in [&mut incus.client_certificate, &mut incus.server_certificate].into_iter().flatten() {
                *file = home.join(&*file);
            }
        }
        #[cfg(feature = "aws")]
        if let Some(aws) = &mut self.aws {
            aws.state_dir = home.join(&aws.state_dir);
            aws.credentials_file = aws.credentials_file.as_ref().map(|file| home.join(file));
            if let Some(file) = aws.selling.as_mut().and_then(|selling| selling.price_file.as_mut()) {
                *file = home.join(&*file);
            }
        }
    }

    pub(super) fn backends(&self) -> usize {
        #[cfg(feature = "aws")]
        let aws = usize::from(self.aws.is_some());
        #[cfg(not(feature = "aws"))]
        let aws = 0;
        usize::from(self.hypervisor.is_some()) + usize::from(self.incus.is_some()) + aws
    }
}

/// Two blocks of a chain that makes one in ten seconds, and a margin: it costs the buyer nothing.
fn default_settle_within() -> Duration {
    Duration::from_secs(30)
}

fn default_unknown_buyers_percent() -> u8 {
    50
}

/// An accept that its buyer may settle or not is an option that costs nobody but the provider.
fn default_settle_for_unknown() -> bool {
    true
}

fn default_trial_boot() -> bool {
    true
}

/// Two images in three sizes, at some hundred MiB each.
fn default_warm_starts() -> usize {
    6
}

fn default_trials() -> bool {
    true
}

fn default_claim_every() -> Duration {
    Duration::from_secs(3600)
}

fn default_backoff() -> Duration {
    Duration::from_secs(300)
}

/// A quote costs a message and binds nobody.
fn default_answer_bids() -> bool {
    true
}

/// Longer than RPC outages usually are; what is at stake is this much unpaid work for each lease that ends meanwhile.
fn default_max_offline() -> Duration {
    Duration::from_secs(1800)
}

/// Enough for a restart of the host.
fn default_maintenance() -> Duration {
    Duration::from_secs(600)
}

/// Long enough to notice that a lease has ended and to take another.
fn default_keep_disk_for() -> Duration {
    Duration::from_secs(3600)
}
