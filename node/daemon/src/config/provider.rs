//! `[provider]`: what a node that sells promises, claims and answers, and where its machines are.

use std::{collections::BTreeMap, path::Path, time::Duration};

use alloy_primitives::keccak256;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_adapter_hypervisor::HypervisorSection;
use sublet_adapter_incus::IncusConfig;
use sublet_aws_settings::AwsConfig;
use sublet_base::home::Home;
use sublet_identity::Requirements;
use sublet_market::amount::ctk;
use sublet_provider::{PolicySettings, ProviderSettings, TrialBootSettings};

use super::{
    GeneratedOffersConfig, IdleConfig, MarketConfig, PriceFeedConfig,
    abuse::{HistoryConfig, NewcomersConfig},
    human,
    ingress::IngressConfig,
    overflow::OverflowConfig,
    power::PowerConfig,
    problem::{HOUR, LONGEST, MINUTE, Problem, SECOND, number, time, wrong},
    storage::StorageConfig,
};

/// `[provider]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ProviderConfig {
    /// How long capacity and bond are held for an accepted bid; `5s` to `5m`. It is extended to two blocks plus 10 s if
    /// that is longer.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub settle_within: Duration,
    /// The node claims once pay for this much time is older than the Market's `HOLD`; at least `1s`. Each claim costs
    /// gas, so leases that have reached a quarter of the threshold join the same transaction.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub claim_every: Duration,
    /// Minimum amount of a claim. Unclaimed pay is paid out when the lease ends.
    ///
    /// The field holds base units.
    #[serde(with = "ctk")]
    #[schemars(with = "String", extend("format" = "amount"))]
    pub claim_at_least: u128,
    /// How long a buyer that let an accept lapse must wait for another. It doubles with each further lapse, up to an
    /// hour, and applies to both the buyer's account and its node.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub backoff: Duration,
    /// Minimum reputation points of a buyer.
    pub min_buyer_points: u64,
    /// `{ claims, issuers }`: the claims that a buyer's credentials must contain, and the DIDs of the trusted issuers.
    /// See `docs/trust/credentials.md`.
    #[serde(skip_serializing_if = "Requirements::is_empty")]
    #[schemars(with = "BTreeMap<String, Vec<String>>")]
    pub require: Requirements,
    /// The share of unleased capacity that may be held, pending settlement, for buyers without points or a lease here;
    /// 1 to 100. See `docs/design/trading.md#capacity-holds`.
    pub unknown_buyers_percent: u8,
    /// A folder that all homes name which sell this host, each on its market. They then have one capacity together. See
    /// `docs/operating/private-markets.md#selling-on-a-public-market-too`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_capacity: Option<std::path::PathBuf>,
    /// Whether this node settles its accepts for buyers without points or a lease here itself, and pays the gas.
    /// Otherwise they settle, or let the accept lapse. See `docs/reference/protocols.md#mandates`.
    pub settle_for_unknown: bool,
    /// Whether validators, and accounts that could pay for ten minutes of a free unit, may test its size. Trials run
    /// one at a time, for a minute each, and use at most a tenth of one unit's time. See `docs/trust/uptime.md`.
    pub trials: bool,
    /// Whether each image must pass a trial boot and login before it is sold.
    pub trial_boot: bool,
    /// Whether this node answers bids in its book with a quote. A quote is non-binding and reserves nothing. Without
    /// quotes, a buyer that has not received this node's offers cannot find them. See
    /// `docs/reference/protocols.md#quotes`.
    pub answer_bids: bool,
    /// Maximum discount on an offer's price when quoting against the best competing offer in the book; at most 90. The
    /// quoted rate is one base unit below that offer, and never below the discounted price.
    pub discount_percent: u8,
    /// How long machines keep running while the node sees no new block; at least `10s`. They are then stopped, keep
    /// their disks, and restart at the next block. `max_blind` is an alias, and a file may set only one of the two.
    /// In a private market there is no limit by default.
    #[serde(with = "human", alias = "max_blind")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub max_offline: Duration,
    /// How long a machine's disk is kept after its lease ends, for a later lease of the same buyer
    /// (`sublet lease revive`); `"0s"` keeps none. Offers show it as the trait `disk-kept=3600s`. Kept disks are
    /// deleted, oldest first, when machines need the space. On AWS, disks are kept only with `provider.aws.keep_disks`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub keep_disk_for: Duration,
    /// The maintenance window: how long buyers wait for their machines after `sublet provider drain`, once a day; at
    /// most `1h`, or `"0s"` for none. Offers posted afterwards state it.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub maintenance: Duration,
    /// How many memory snapshots of stock images a QEMU host keeps for warm starts; 0 turns them off.
    pub warm_starts: usize,
    /// Whether `[provider.aws]` launches instances with AMD SEV-SNP. Buyers cannot attest them. See
    /// `docs/providing/aws.md`.
    pub aws_sev_snp: bool,
    /// When the host counts as idle, for offers posted with `--when-idle`. See `docs/providing/pricing.md`.
    pub idle: IdleConfig,
    /// What is kept to find the lease behind a complaint. See `docs/providing/abuse.md`.
    pub history: HistoryConfig,
    /// What buyers without a history here may lease. See `docs/providing/abuse.md`.
    pub newcomers: NewcomersConfig,
    /// The prices of the offers that `[provider.aws.selling]` generates. See `docs/providing/pricing.md`.
    pub generated_offers: GeneratedOffersConfig,
    /// Public ports and names for machines whose buyers request them. See `docs/providing/linux-host.md`.
    pub ingress: Option<IngressConfig>,
    /// Resells other providers' machines once this host is full. See `docs/providing/linux-host.md`.
    pub overflow: Option<OverflowConfig>,
    /// What the host's electricity costs, for the profit in `sublet provider earnings`. See
    /// `docs/providing/earnings.md`.
    pub power: Option<PowerConfig>,
    /// Where sold storage is kept. With this section, a provider needs no backend for machines. See
    /// `docs/workloads/storage.md`.
    pub storage: Option<StorageConfig>,
    /// For a host that is itself an AWS spot instance: an interruption notice drains the host. See
    /// `docs/workloads/migration.md`. Requires the `aws` feature of the `sublet` crate.
    pub spot_host: Option<crate::spot_host::SpotHostConfig>,
    /// Sells QEMU machines on this host. See `docs/providing/linux-host.md`.
    pub hypervisor: Option<HypervisorSection>,
    /// Sells machines on an Incus or LXD server or cluster. See `docs/providing/incus.md`.
    pub incus: Option<IncusConfig>,
    /// Sells instances from an AWS account. See `docs/providing/aws.md`. Requires the `aws` feature of the `sublet`
    /// crate. A key `provider` with an address is accepted but unused: the node key and the market identify machines.
    pub aws: Option<AwsConfig>,
}

impl Default for ProviderConfig {
    fn default() -> Self {
        Self {
            // Two blocks of a chain that makes one in ten seconds, and a margin: it costs the buyer nothing.
            settle_within: 30 * SECOND,
            claim_every: HOUR,
            claim_at_least: 0,
            backoff: 5 * MINUTE,
            min_buyer_points: 0,
            require: Requirements::default(),
            unknown_buyers_percent: 50,
            shared_capacity: None,
            // An accept that its buyer may settle or not is an option that costs nobody but the provider.
            settle_for_unknown: true,
            trials: true,
            trial_boot: true,
            // A quote costs a message and binds nobody.
            answer_bids: true,
            discount_percent: 0,
            // Longer than most RPC outages. Each lease that ends meanwhile may run unpaid for this long.
            max_offline: 30 * MINUTE,
            // Long enough to notice that a lease has ended and to take another.
            keep_disk_for: HOUR,
            // Enough for a restart of the host.
            maintenance: 10 * MINUTE,
            // Two images in three sizes, at some hundred MiB each.
            warm_starts: 6,
            aws_sev_snp: false,
            idle: IdleConfig::default(),
            history: HistoryConfig::default(),
            newcomers: NewcomersConfig::default(),
            generated_offers: GeneratedOffersConfig::default(),
            ingress: None,
            overflow: None,
            power: None,
            storage: None,
            spot_host: None,
            hypervisor: None,
            incus: None,
            aws: None,
        }
    }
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
        if let Some(aws) = &mut self.aws {
            aws.state_dir = home.join(&aws.state_dir);
            aws.credentials_file = aws.credentials_file.as_ref().map(|file| home.join(file));
            if let Some(file) = aws.selling.as_mut().and_then(|selling| selling.price_file.as_mut()) {
                *file = home.join(&*file);
            }
        }
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        let backends = usize::from(self.hypervisor.is_some())
            + usize::from(self.incus.is_some())
            + usize::from(self.aws.is_some());
        if backends > 1 || (backends == 0 && self.storage.is_none()) {
            return wrong(
                "provider",
                "needs one backend: [provider.hypervisor], [provider.incus] or [provider.aws]; or only [provider.storage]",
            );
        }
        time("provider.settle_within", self.settle_within, 5 * SECOND, 300 * SECOND, 30 * SECOND)?;
        time("provider.claim_every", self.claim_every, SECOND, LONGEST, HOUR)?;
        time("provider.backoff", self.backoff, Duration::ZERO, LONGEST, 300 * SECOND)?;
        number("provider.unknown_buyers_percent", self.unknown_buyers_percent, 1, 100, 50)?;
        self.require.check().or_else(|error| wrong("provider.require", format!("cannot be met: {error}")))?;
        number("provider.discount_percent", self.discount_percent, 0, 90, 10)?;
        time("provider.max_offline", self.max_offline, 10 * SECOND, LONGEST, 1_800 * SECOND)?;
        time("provider.keep_disk_for", self.keep_disk_for, Duration::ZERO, LONGEST, HOUR)?;
        time("provider.maintenance", self.maintenance, Duration::ZERO, HOUR, 600 * SECOND)?;
        self.idle.check()?;
        self.history.check()?;
        self.newcomers.check()?;
        self.power.as_ref().map_or(Ok(()), PowerConfig::check)?;
        self.generated_offers.check()?;
        self.ingress.as_ref().map_or(Ok(()), IngressConfig::check)?;
        self.overflow.as_ref().map_or(Ok(()), OverflowConfig::check)?;
        let refused =
            |key| move |error: sublet_adapter::AdapterError| (key, format!("cannot be used: {error}"));
        if let Some(hypervisor) = &self.hypervisor {
            hypervisor.validate().map_err(refused("provider.hypervisor"))?;
        }
        if let Some(incus) = &self.incus {
            incus.validate().map_err(refused("provider.incus"))?;
        }
        let metadata_url = self.spot_host.as_ref().and_then(|host| host.metadata_url.as_deref());
        if metadata_url.is_some_and(|url| url.parse::<hyper::Uri>().is_err()) {
            return wrong(
                "provider.spot_host.metadata_url",
                "is no address: write one like http://169.254.169.254",
            );
        }
        if let Some(aws) = &self.aws {
            aws.validate().map_err(refused("provider.aws"))?;
        }
        Ok(())
    }

    /// The provider engine's settings.
    pub(crate) fn settings(
        &self,
        market: &MarketConfig,
        feed: &PriceFeedConfig,
        home: &Home,
    ) -> ProviderSettings {
        ProviderSettings {
            floor: market.floor,
            offer_lifetime: market.offer_lifetime,
            settle_within: self.settle_within,
            claim_every: self.claim_every,
            claim_at_least: self.claim_at_least,
            backoff: self.backoff,
            min_buyer_points: self.min_buyer_points,
            newcomers: self.newcomers.settings(),
            history: self.history.settings(),
            unknown_buyers_percent: self.unknown_buyers_percent,
            shared_capacity: self.shared_capacity.as_ref().map(|folder| home.path().join(folder)),
            settle_for_unknown: self.settle_for_unknown,
            trials: self.trials,
            trial_boot: self.trial_boot.then(|| self.trial_boot_settings(home)),
            discount_percent: self.discount_percent,
            max_offline: self.max_offline,
            keep_disk_for: self.keep_disk_for,
            maintenance: self.maintenance,
            ingress: self.ingress.as_ref().and_then(IngressConfig::settings),
            policies: self.policies(feed),
        }
    }

    fn trial_boot_settings(&self, home: &Home) -> TrialBootSettings {
        let logs_in = self.aws.as_ref().is_none_or(|aws| aws.ready == sublet_aws_settings::Ready::Ssh);
        // How much is sold changes no machine, and a host that has shrunk may have no room for new trials.
        let mut hypervisor = self.hypervisor.clone();
        let mut incus = self.incus.clone();
        hypervisor.iter_mut().for_each(|it| it.capacity = Default::default());
        incus.iter_mut().for_each(|it| it.capacity = Default::default());
        let configuration = keccak256(format!("{:?}", (hypervisor, incus, &self.aws)));
        TrialBootSettings { configuration, logs_in, home: home.clone() }
    }

    fn policies(&self, feed: &PriceFeedConfig) -> PolicySettings {
        let is_in_dollars = self.aws.iter().flat_map(|aws| &aws.selling).any(|it| it.follows_feed());
        PolicySettings {
            feed: feed.settings(),
            idle: self.hypervisor.is_some().then(|| self.idle.limits()),
            catalog: self.generated_offers.pricing(is_in_dollars),
        }
    }
}
