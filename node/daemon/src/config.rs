//! The node's configuration: `node.toml` in its home.
//!
//! Every key has a default but the RPC URL's; an unknown key is an error that names it. Relative paths are
//! relative to the home directory. Environment variables override the file, `--set` flags override both: see
//! [`Override`].

mod api;
mod check;
#[cfg(feature = "aws")]
mod cloudwatch;
mod human;
mod identity;
mod ingress;
mod legacy;
mod notify;
mod orchestrator;
mod overflow;
mod overrides;
mod problem;
mod provider;
mod routers;
mod settings;
mod storage;
mod token;
mod validator;

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use libp2p::Multiaddr;
use serde::{Deserialize, Serialize};
use sublet_base::home::{Home, HomeError};
use sublet_base::text_file;
use sublet_keys::WalletConfig;
use sublet_market::{BookLimits, Shard, amount::ctk};

#[cfg(feature = "aws")]
pub use self::cloudwatch::CloudWatchConfig;
pub use self::{
    api::{ApiConfig, ApiTlsConfig},
    identity::IdentityConfig,
    ingress::{AcmeConfig, HttpIngressConfig, IngressConfig},
    notify::NotifySection,
    orchestrator::OrchestratorConfig,
    overflow::OverflowConfig,
    overrides::Override,
    provider::ProviderConfig,
    routers::RelaySection,
    storage::{BucketConfig, StorageConfig},
    validator::ValidatorConfig,
};

/// What can be wrong with a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The file is there and cannot be read.
    #[error("cannot read {path}: {source}")]
    Read {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// The file is not what it should be.
    #[error("{path} line {line}{}: {reason}", key_in_brackets(.key))]
    Parse {
        /// The file.
        path: PathBuf,
        /// Counted from 1.
        line: usize,
        /// The key with its section, as far as the line has them.
        key: String,
        /// What is wrong and what was expected.
        reason: String,
    },
    /// An environment variable or a flag does not fit.
    #[error("{key}: {problem}; the keys are explained in docs/reference/configuration.md")]
    Override {
        /// The variable or flag.
        key: String,
        /// What is wrong.
        problem: String,
    },
    /// A value is of the right type and still senseless.
    #[error("{path}: {key} {problem}")]
    Value {
        /// The file.
        path: PathBuf,
        /// The key, with its section.
        key: &'static str,
        /// What is wrong and a valid example.
        problem: String,
    },
}

/// All of `node.toml`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The chain that settles trades.
    pub chain: ChainConfig,
    /// The peers.
    #[serde(default)]
    pub p2p: P2pSection,
    /// The local API that the command line talks to.
    #[serde(default)]
    pub api: ApiConfig,
    /// The key that signs.
    #[serde(default)]
    pub wallet: WalletConfig,
    /// What this node asks of orders.
    #[serde(default)]
    pub market: MarketConfig,
    /// What the node does for the leases that it pays for.
    #[serde(default)]
    pub buyer: BuyerConfig,
    /// What becomes of records of what machines have used.
    #[serde(default)]
    pub usage: UsageConfig,
    /// Where issuers of credentials may be asked for their keys.
    #[serde(default)]
    pub identity: IdentityConfig,
    /// Where the metrics are served, beside the local API.
    #[serde(default)]
    pub metrics: Option<MetricsConfig>,
    /// Who is told when something needs a person.
    #[serde(default)]
    pub notify: Option<NotifySection>,
    /// Who asks CloudWatch for what deployments scale by.
    #[cfg(feature = "aws")]
    #[serde(default)]
    pub cloudwatch: Option<CloudWatchConfig>,
    /// Present on nodes that sell.
    #[serde(default)]
    pub provider: Option<ProviderConfig>,
    /// Present on nodes that run workers of an application on chain.
    #[serde(default)]
    pub orchestrator: Option<OrchestratorConfig>,
    /// Present on nodes that say whether others' machines are up.
    #[serde(default)]
    pub validator: Option<ValidatorConfig>,
}

/// `[chain]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainConfig {
    /// The JSON-RPC endpoint of any EVM chain that has the contracts.
    pub rpc_url: String,
    /// Further endpoints of the same chain, asked while that one fails, serves another chain or lags behind;
    /// best first.
    #[serde(default)]
    pub fallback_rpc_urls: Vec<String>,
    /// The deployment file that `sublet chain deploy` wrote.
    #[serde(default = "default_deployment")]
    pub deployment: PathBuf,
    /// How often the head is asked for.
    #[serde(default = "default_poll", with = "human")]
    pub poll: Duration,
    /// How many blocks must lie on top of an event before the node acts on it.
    #[serde(default = "default_confirmations")]
    pub confirmations: u64,
    /// Which blocks count as confirmed sooner, on the chain's word.
    #[serde(default)]
    pub finality: sublet_chain::Finality,
    /// How often the head is asked for while nothing is pending; see [`Config::idle_poll`].
    #[serde(default = "default_idle_poll", with = "human")]
    pub idle_poll: Duration,
    /// A WebSocket endpoint that announces new blocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ws_url: Option<String>,
    /// The most to pay per gas, in gwei (10^9 wei).
    #[serde(default = "default_max_fee_gwei")]
    pub max_fee_gwei: u64,
    /// The most of it that is a tip for validators, in gwei.
    #[serde(default = "default_max_tip_gwei")]
    pub max_tip_gwei: u64,
    /// What one unit of the chain's native currency is worth, written as `2500 CTK`; base units here, 0 if unknown.
    #[serde(default, with = "ctk")]
    pub native_price: u128,
}

impl ChainConfig {
    /// All endpoints, the preferred one first.
    pub fn rpc_urls(&self) -> Vec<&str> {
        std::iter::once(&self.rpc_url).chain(&self.fallback_rpc_urls).map(String::as_str).collect()
    }
}

/// `[p2p]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct P2pSection {
    /// Where this node listens for peers.
    pub listen: Vec<Multiaddr>,
    /// Where others are told to reach it, in place of the addresses that it listens on.
    pub announce: Vec<Multiaddr>,
    /// Peers to meet first.
    pub bootstrap: Vec<Multiaddr>,
    /// Whether peers on the same local network are met by mDNS.
    pub mdns: bool,
    /// Whether peers of peers are met, by the routing table.
    pub discover: bool,
    /// The regions whose shards of the order book this node follows, beside the main one; all if none is named.
    pub shards: Vec<String>,
    /// Connections at most; a quarter is kept for those that this node opens.
    pub max_connections: u32,
    /// Peers that may come to this node from one IPv4 address, or one IPv6 network of 56 bits.
    pub max_peers_per_address: usize,
    /// Trade requests a second that one peer may make over time; eight times as many at once.
    pub trade_requests_per_second: u32,
    /// Sync requests a second that one peer may make over time; 512 at once.
    pub sync_requests_per_second: u32,
    /// How often the book is compared with a peer's.
    #[serde(with = "human")]
    pub sync_interval: Duration,
    /// Peers that are written down at most, to find them again after a restart; 0 for none.
    pub stored_peers: usize,
    /// Whether the router is asked to forward a port to this node.
    pub upnp: bool,
    /// How a node behind a router is reached.
    pub relay: RelaySection,
}

/// `[market]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MarketConfig {
    /// The least free balance that a maker's orders need to count, written as `1 CTK`; base units here.
    #[serde(with = "ctk")]
    pub floor: u128,
    /// Offers in the book at most, and bids.
    pub max_orders: usize,
    /// Offers that every funded maker may have in the book, and bids; one more for each floor of free balance.
    pub orders_per_maker: usize,
    /// Offers of one maker at most, and bids.
    pub max_orders_per_maker: usize,
    /// How long an offer of ours lives before it must be renewed (at most one hour).
    #[serde(with = "human")]
    pub offer_lifetime: Duration,
}

/// `[buyer]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BuyerConfig {
    /// How long a paid machine may be gone before its lease is ended.
    #[serde(with = "human")]
    pub give_up_after: Duration,
    /// How long quotes for a new bid are collected before the best provider is asked. By default a second, and only
    /// if no offer in the book fits.
    #[serde(with = "human::optional", skip_serializing_if = "Option::is_none")]
    pub collect_for: Option<Duration>,
    /// The names of the claims that are proved to a provider that asks.
    pub disclose: Vec<String>,
    /// Whether machines may be at private addresses although their providers' nodes are not.
    pub private_machines: bool,
}

/// `[usage]`
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct UsageConfig {
    /// How often the node anchors new usage records on the chain by itself; 0 for never: it costs gas money.
    #[serde(with = "human")]
    pub anchor_every: Duration,
}

/// `[metrics]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetricsConfig {
    /// Any address: who reaches it needs no token but for the amounts.
    pub listen: SocketAddr,
    /// The host names by which others ask for it; its addresses need not be named.
    #[serde(default)]
    pub hosts: Vec<String>,
}

impl MarketConfig {
    /// How much the book takes, and from whom.
    pub fn book_limits(&self) -> BookLimits {
        BookLimits {
            floor: self.floor,
            max_orders: self.max_orders,
            base_orders_per_maker: self.orders_per_maker,
            max_orders_per_maker: self.max_orders_per_maker,
        }
    }
}

impl P2pSection {
    /// The shards that this node follows.
    pub fn followed(&self) -> BTreeSet<Shard> {
        if self.shards.is_empty() {
            return Shard::all().collect();
        }
        self.shards.iter().map(|region| Shard::of_region(region)).chain([Shard::MAIN]).collect()
    }
}

impl Default for P2pSection {
    fn default() -> Self {
        Self {
            listen: default_listen(),
            announce: Vec::new(),
            bootstrap: Vec::new(),
            mdns: false,
            discover: true,
            shards: Vec::new(),
            max_connections: 256,
            max_peers_per_address: 16,
            trade_requests_per_second: 64,
            sync_requests_per_second: 4,
            sync_interval: Duration::from_secs(60),
            stored_peers: 256,
            upnp: true,
            relay: RelaySection::default(),
        }
    }
}

impl Default for MarketConfig {
    fn default() -> Self {
        let BookLimits { floor, max_orders, base_orders_per_maker, max_orders_per_maker } =
            BookLimits::default();
        Self {
            floor,
            max_orders,
            orders_per_maker: base_orders_per_maker,
            max_orders_per_maker,
            offer_lifetime: Duration::from_secs(600),
        }
    }
}

impl Default for BuyerConfig {
    fn default() -> Self {
        Self {
            give_up_after: Duration::from_secs(120),
            disclose: Vec::new(),
            collect_for: None,
            private_machines: false,
        }
    }
}

impl Config {
    /// Reads and checks the file of `home`, with what the environment overrides.
    pub fn load(home: &Home) -> Result<Self, ConfigError> {
        Self::load_with(home, &[])
    }

    /// The same, with flags that override the environment.
    pub fn load_with(home: &Home, flags: &[Override]) -> Result<Self, ConfigError> {
        home.require()?;
        let path = home.config();
        let text = text_file::read(&path, text_file::USUAL_LIMIT)
            .map_err(|source| ConfigError::Read { path: path.clone(), source })?;
        let mut overrides = Override::from_environment(std::env::vars());
        overrides.extend_from_slice(flags);
        token::adopt(home, &text, &overrides);
        let mut config = Self::parse_with(&path, &text, &overrides)?;
        config.chain.deployment = home.path().join(&config.chain.deployment);
        config.wallet.resolve(home.path());
        config.api.resolve(home.path());
        if let Some(provider) = &mut config.provider {
            provider.resolve(home.path());
        }
        #[cfg(feature = "aws")]
        if let Some(cloudwatch) = &mut config.cloudwatch {
            cloudwatch.resolve(home.path());
        }
        Ok(config)
    }

    /// The time between two polls while nothing is pending; zero for a node that never rests.
    #[must_use]
    pub fn idle_poll(&self) -> Duration {
        let is_on_duty = self.validator.is_some() || self.orchestrator.is_some();
        // Only a chain of one's own is polled so fast, and the clock of a development chain jumps.
        if is_on_duty || self.chain.poll < default_poll() {
            return Duration::ZERO;
        }
        // A provider must catch up within a buyer's request.
        if self.provider.is_some() { self.chain.idle_poll / 3 } else { self.chain.idle_poll }
    }

    /// Parses and checks `text`, which came from `path`.
    pub fn parse(path: &Path, text: &str) -> Result<Self, ConfigError> {
        Self::parse_with(path, text, &[])
    }

    fn parse_with(path: &Path, text: &str, overrides: &[Override]) -> Result<Self, ConfigError> {
        let mut table: toml::Table = toml::from_str(text).map_err(|e| parse_error(path, text, &e))?;
        for one in overrides {
            let wrong = |problem| ConfigError::Override { key: one.source.clone(), problem };
            one.apply(&mut table).map_err(wrong)?;
        }
        let had_unused = legacy::remove_unused(&mut table).map_err(|error| ConfigError::Value {
            path: path.into(),
            key: "provider.aws.provider",
            problem: format!("is not an address, and can be left out: {}", error.message()),
        })?;
        let config: Self = if overrides.is_empty() && !had_unused {
            // From the text, so that an error names its line.
            toml::from_str(text).map_err(|error| parse_error(path, text, &error))?
        } else {
            let sources = overrides.iter().map(|one| one.source.as_str());
            let names = sources.chain(had_unused.then_some("provider.aws.provider")).collect::<Vec<_>>();
            table.try_into().map_err(|error: toml::de::Error| ConfigError::Override {
                key: format!("{} with {}", path.display(), names.join(", ")),
                problem: error.message().to_owned(),
            })?
        };
        config.check(path)?;
        Ok(config)
    }
}

/// The parser's error, which draws the place over several lines, in one.
fn parse_error(path: &Path, text: &str, error: &toml::de::Error) -> ConfigError {
    let at = error.span().map_or(0, |span| span.start);
    let before: Vec<_> = text.get(..at).unwrap_or(text).split('\n').collect();
    let line = before.len();
    let name = |line: &str| line.trim().trim_matches(['[', ']']).trim().to_owned();
    let here = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let section = before.iter().rev().skip(1).find(|line| line.trim_start().starts_with('['));
    let key = match (here.split_once('='), section) {
        (Some((key, _)), Some(section)) => format!("{}.{}", name(section), key.trim()),
        (Some((key, _)), None) => key.trim().to_owned(),
        (None, _) if here.trim_start().starts_with('[') => name(here),
        (None, _) => String::new(),
    };
    let reason = error.message().split_whitespace().collect::<Vec<_>>().join(" ");
    ConfigError::Parse { path: path.into(), line, key, reason }
}

fn key_in_brackets(key: &str) -> String {
    if key.is_empty() { String::new() } else { format!(" ({key})") }
}

fn default_deployment() -> PathBuf {
    "deployment.json".into()
}

/// A head a second is enough for chains with blocks of two seconds and more.
fn default_poll() -> Duration {
    Duration::from_secs(1)
}

/// Two blocks: deep enough for proof-of-stake chains without a reorg, raise it where money is at stake.
fn default_idle_poll() -> Duration {
    Duration::from_secs(60)
}

fn default_confirmations() -> u64 {
    2
}

/// Some chains take no less than 30.
fn default_max_tip_gwei() -> u64 {
    50
}

/// Several times what the dearest public chains ask in a rush.
fn default_max_fee_gwei() -> u64 {
    500
}

/// Everywhere: literal, and covered by the test below.
pub const DEFAULT_LISTEN: [&str; 4] = [
    "/ip4/0.0.0.0/tcp/4001",
    "/ip4/0.0.0.0/udp/4001/quic-v1",
    "/ip6/::/tcp/4001",
    "/ip6/::/udp/4001/quic-v1",
];

fn default_listen() -> Vec<Multiaddr> {
    DEFAULT_LISTEN.iter().filter_map(|address| address.parse().ok()).collect()
}

#[cfg(test)]
mod tests;
