//! The node's configuration: `node.toml` in its home.
//!
//! Every key has a default but the RPC URL's; an unknown key is an error that names it. Relative paths are
//! relative to the home directory. Environment variables override the file, `--set` flags override both: see
//! [`Override`].
//!
//! The first paragraph of each field's doc comment is its entry in `docs/reference/configuration.md`, which the test in
//! `config/reference.rs` generates.

mod api;
mod check;
mod cloudwatch;
mod confidential;
mod gasless;
mod human;
mod identity;
mod ingress;
mod legacy;
mod notify;
mod orchestrator;
mod overflow;
mod overrides;
mod parse;
mod pricing;
mod problem;
mod provider;
#[cfg(test)]
mod reference;
mod routers;
mod settings;
mod storage;
mod token;
mod validator;

use std::{collections::BTreeSet, net::SocketAddr, path::PathBuf, time::Duration};

use libp2p::Multiaddr;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_base::home::{Home, HomeError};
use sublet_base::text_file;
use sublet_chain::Preset;
use sublet_keys::WalletConfig;
use sublet_market::{BookLimits, Shard, amount::ctk};

pub use self::cloudwatch::CloudWatchConfig;
pub use self::{
    api::{ApiConfig, ApiTlsConfig},
    confidential::{ConfidentialConfig, MinTcbConfig, TcbConfig},
    gasless::GaslessConfig,
    identity::IdentityConfig,
    ingress::{AcmeConfig, HttpIngressConfig, IngressConfig},
    notify::NotifySection,
    orchestrator::OrchestratorConfig,
    overflow::OverflowConfig,
    overrides::Override,
    pricing::{GeneratedOffersConfig, GeneratedPrice, IdleConfig, PriceFeedConfig},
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
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The chain that settles trades.
    pub chain: ChainConfig,
    /// The peer-to-peer network.
    #[serde(default)]
    pub p2p: P2pSection,
    /// The local API, which the command line uses. See `docs/reference/api.md`.
    #[serde(default)]
    pub api: ApiConfig,
    /// The key that signs. It is stored in the home unless `kms_key` names one in AWS KMS. `docs/operating/keys.md`
    /// compares the options.
    #[serde(default)]
    pub wallet: WalletConfig,
    /// The limits of this node's order book, and the lifetime of its offers.
    #[serde(default)]
    pub market: MarketConfig,
    /// Where the token's price in dollars comes from, and when offers stop following it. See
    /// `docs/providing/pricing.md`.
    #[serde(default)]
    pub price_feed: PriceFeedConfig,
    /// How the node rents machines and watches them.
    #[serde(default)]
    pub buyer: BuyerConfig,
    /// Records of what machines have used.
    #[serde(default)]
    pub usage: UsageConfig,
    /// Deposits and withdrawals of wallets without gas. See `docs/workloads/paying.md`.
    #[serde(default)]
    pub gasless: GaslessConfig,
    /// Which confidential machines this node trusts, and whose keys it holds. See `docs/trust/confidential.md`.
    #[serde(default)]
    pub confidential: ConfidentialConfig,
    /// Where the keys of credential issuers may be fetched.
    #[serde(default)]
    pub identity: IdentityConfig,
    /// A separate listener for metrics and health checks. Without it, they are served only on the local API's address.
    /// See `docs/operating/monitoring.md`.
    #[serde(default)]
    pub metrics: Option<MetricsConfig>,
    /// Sends alerts when something needs attention. Set `command`, `webhook` or both. See `docs/operating/alerts.md`.
    #[serde(default)]
    pub notify: Option<NotifySection>,
    /// Credentials for reading the CloudWatch metrics that scale a deployment's groups
    /// (`docs/workloads/deployments.md`). Without this section the node uses AWS's standard credential chain:
    /// environment, profile files, container or instance role. Requires the `aws` feature of the `sublet` crate.
    #[serde(default)]
    pub cloudwatch: Option<CloudWatchConfig>,
    /// Only for nodes that sell. Selling machines requires exactly one backend: `[provider.hypervisor]`,
    /// `[provider.incus]` or `[provider.aws]`.
    #[serde(default)]
    pub provider: Option<ProviderConfig>,
    /// For hosts of an on-chain application (`docs/workloads/applications.md`). Runs the workers assigned to this
    /// node's seats. They use the `[provider]` backend, separately from the machines that it sells.
    #[serde(default)]
    pub orchestrator: Option<OrchestratorConfig>,
    /// Makes the node a validator, which attests whether other nodes' machines are up. See `docs/trust/uptime.md`.
    #[serde(default)]
    pub validator: Option<ValidatorConfig>,
}

/// `[chain]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChainConfig {
    /// The chain's HTTP or HTTPS JSON-RPC endpoint, such as `"http://127.0.0.1:8545"`.
    #[schemars(extend("format" = "URL"))]
    pub rpc_url: String,
    /// More endpoints for the same chain, best first, each from a different operator. The node uses the first endpoint
    /// that serves the chain, does not lag the others and reports a plausible time. It compares them every 20 s (5
    /// minutes at rest), and immediately when the current one fails. With a fallback, two must agree before a
    /// machine is removed. With three endpoints, one that lies has no effect. See
    /// `docs/design/chain-client.md#endpoint-agreement`.
    #[serde(default)]
    #[schemars(extend("format" = "URL"))]
    pub fallback_rpc_urls: Vec<String>,
    /// The file written by `sublet chain deploy`: chain id, contracts, domain salt, first block, constants and code
    /// hashes. The node checks all of it against the chain at start-up.
    #[serde(default = "default_deployment")]
    #[schemars(extend("format" = "path"))]
    pub deployment: PathBuf,
    /// How often the node polls for the newest block; `50ms` to `1h`.
    #[serde(default = "default_poll", with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub poll: Duration,
    /// Blocks required on top of an event before the node acts on it. Raise it for chains with deep reorganisations.
    #[serde(default = "default_confirmations")]
    pub confirmations: u64,
    /// The time that the blocks on top of an event must span; at most `10m`. The node measures the block time, and waits for
    /// more than `confirmations` where blocks come faster. The default is that of the chain's preset, or `4s` if it has none.
    /// It is `0s` on a development chain, and where `confirmations` is below 2. See `docs/operating/chains.md`.
    ///
    /// [`ChainConfig::confirmation_time_on`] gives the effective value.
    #[serde(default, with = "human::optional", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>", extend("format" = "duration", "x-preset" = true))]
    pub confirmation_time: Option<Duration>,
    /// With `"safe"` or `"finalized"`, blocks up to that tag count as confirmed before they have `confirmations`. See
    /// `docs/operating/rpc-endpoints.md`.
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = ["depth", "safe", "finalized"]))]
    pub finality: sublet_chain::Finality,
    /// How often the node polls while its leases merely run, or it has none. At most `90s`. With `"0s"`, the node
    /// always uses `poll`. See `docs/operating/rpc-endpoints.md`.
    ///
    /// [`Config::idle_poll`] gives the effective value.
    #[serde(default = "default_idle_poll", with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub idle_poll: Duration,
    /// A WebSocket endpoint that announces new blocks, which saves the polls between them: `"wss://rpc.example.org"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "URL"))]
    pub ws_url: Option<String>,
    /// Maximum gas price, in gwei (10^9 wei); at least 1. Above it, transactions wait and `sublet status` says so. The
    /// default is that of the chain's preset: 10000 on Polygon, and 500 elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-preset" = true))]
    pub max_fee_gwei: Option<u64>,
    /// Maximum priority fee (tip) within that price, in gwei. The RPC endpoint suggests the tip, so this caps what a
    /// dishonest endpoint can take. The default is that of the chain's preset: 1000 on Polygon, and 50 elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-preset" = true))]
    pub max_tip_gwei: Option<u64>,
    /// What one unit of the chain's native currency (such as ether) is worth to you. If set, a lease transaction that
    /// would cost more than the lease's escrow and bond waits and reports an error. Zero means unknown and disables
    /// this limit.
    ///
    /// The field holds base units.
    #[serde(default, with = "ctk")]
    #[schemars(with = "String", extend("format" = "amount"))]
    pub native_price: u128,
}

impl ChainConfig {
    /// All endpoints, the preferred one first.
    pub fn rpc_urls(&self) -> Vec<&str> {
        std::iter::once(&self.rpc_url).chain(&self.fallback_rpc_urls).map(String::as_str).collect()
    }

    /// The time that an event's confirmations must span on a chain.
    #[must_use]
    pub fn confirmation_time_on(&self, chain_id: u64) -> Duration {
        let preset = Preset::or_default(chain_id);
        // Whoever has lowered the number of blocks wants to wait less.
        let is_lowered = self.confirmations < preset.confirmations.min(default_confirmations());
        let seconds = if is_lowered { 0 } else { preset.confirmation_seconds };
        self.confirmation_time.unwrap_or(Duration::from_secs(seconds))
    }

    /// The cap on the gas price on a chain, in gwei.
    #[must_use]
    pub fn max_fee_gwei_on(&self, chain_id: u64) -> u64 {
        self.max_fee_gwei.unwrap_or(Preset::or_default(chain_id).max_fee_gwei)
    }

    /// The cap on the tip on a chain, in gwei.
    #[must_use]
    pub fn max_tip_gwei_on(&self, chain_id: u64) -> u64 {
        self.max_tip_gwei.unwrap_or(Preset::or_default(chain_id).max_tip_gwei)
    }
}

/// `[p2p]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct P2pSection {
    /// Listen addresses for peers; must not be empty. Port 0 picks a free port. Hosts without IPv6 skip `/ip6/::/…`.
    #[schemars(with = "Vec<String>", extend("format" = "multiaddr"))]
    pub listen: Vec<Multiaddr>,
    /// At most 16 external addresses to announce instead of the listen addresses, for a node behind a router or load
    /// balancer that forwards a port: `["/dns4/node.example.org/tcp/4001", "/ip4/192.0.2.7/udp/4001/quic-v1"]`. Without
    /// them the node discovers its addresses itself, and is reached through relays if necessary. See
    /// `docs/operating/routers.md`.
    #[schemars(with = "Vec<String>", extend("format" = "multiaddr"))]
    pub announce: Vec<Multiaddr>,
    /// Peers to connect to first, dialled until they answer: `["/ip4/192.0.2.7/tcp/4001/p2p/12D3KooW…"]`. The `/p2p/…`
    /// suffix is optional. `sublet node status` shows a node's own address.
    #[schemars(with = "Vec<String>", extend("format" = "multiaddr"))]
    pub bootstrap: Vec<Multiaddr>,
    /// Whether to discover nodes on the local network by multicast DNS. At home or in an office it replaces a bootstrap
    /// peer. In a data centre it reveals the node to its neighbours, and anyone on the network can make it dial
    /// addresses and cache names.
    pub mdns: bool,
    /// Whether to discover more peers through the routing table, and share this node's table. Use `false` for a closed
    /// network, limited to `bootstrap`, mDNS and inbound peers. A provider must then be connected to its buyers.
    pub discover: bool,
    /// The regions whose order book shards this node follows, such as `["eu-north-1"]`, in addition to orders without a
    /// region. `[]` follows all. A provider must follow the regions of its offers. A buyer can bid in any region. See
    /// `docs/reference/protocols.md#shards`.
    #[schemars(extend("format" = "region"))]
    pub shards: Vec<String>,
    /// Maximum connections, inbound and outbound; at least 8. A quarter is reserved for outbound connections, so that
    /// unknown peers cannot isolate the node. When the rest are in use, a new peer evicts a less valuable one. Gossip
    /// needs a dozen connections, and the rest are for new peers. Each may queue several megabytes.
    pub max_connections: u32,
    /// Maximum inbound peers per IPv4 address or IPv6 /56 network; at least 1. Loopback is exempt. Identities are free
    /// but addresses are not: with the defaults, filling the 192 inbound connections takes twelve addresses. Raise it
    /// if many nodes share an address, as in a data centre.
    pub max_peers_per_address: usize,
    /// Sustained rate of trade requests per peer, with a burst of eight times as many. Excess requests are declined as
    /// `busy`. A buyer sends at most two asks a second per bid, and occasional access requests.
    pub trade_requests_per_second: u32,
    /// Sustained rate of requests per peer to compare books and fetch orders. The burst is 512, enough for two full
    /// transfers of 100,000 orders. All peers together are limited to 2 MiB/s, with a burst of 256 MiB. See
    /// `docs/reference/protocols.md#sync`.
    pub sync_requests_per_second: u32,
    /// How often the node compares its book with a peer's, choosing a different peer each time; `1s` to `1d`. It syncs
    /// with a new peer immediately and after 5 s. Comparing equal books takes half a kilobyte.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub sync_interval: Duration,
    /// Number of peers saved in `peers.json`, so that a restarted node needs no bootstrap peer; 0 for none, at most
    /// 10,000. The first eight are written immediately, and later changes within ten seconds. They are dialled while
    /// fewer than eight peers are connected. A peer that fails to answer ten times in three hours is dropped.
    pub stored_peers: usize,
    /// Whether to ask the router to forward this node's port (UPnP). It has no effect if the node listens only on
    /// loopback.
    pub upnp: bool,
    /// Relays make nodes behind routers reachable. See `docs/operating/routers.md`.
    pub relay: RelaySection,
}

/// `[market]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct MarketConfig {
    /// The free balance in the Market that a maker needs for its orders to count in this node's book. This applies to
    /// the node's own orders too.
    ///
    /// The field holds base units.
    #[serde(with = "ctk")]
    #[schemars(with = "String", extend("format" = "amount"))]
    pub floor: u128,
    /// Maximum offers in the book, and likewise bids; 1,000 to 1,000,000. A full book evicts an order of the maker with
    /// the most orders relative to its balance. An offer takes 500 bytes and a bid 700, and an ended series is
    /// remembered for an hour. The default therefore needs at most about 250 MB, or twice that with crafted orders. A
    /// book too small for all orders in the market diverges from its neighbours' books. See
    /// `docs/reference/order-book.md`.
    pub max_orders: usize,
    /// Base quota of offers per funded maker, and likewise bids; at least 1. It grows by one per `floor` of free
    /// balance. Few providers sell more machine types at once, and with the defaults a flood of 100,000 offers needs
    /// 5,900 CTK.
    pub orders_per_maker: usize,
    /// Maximum offers per maker, and likewise bids, regardless of balance; from `orders_per_maker` to `max_orders`. The
    /// default is a hundredth of the book.
    pub max_orders_per_maker: usize,
    /// How long this node's offers are valid; `10s` to `1h`. They are renewed at half their lifetime. A vanished
    /// provider's offers stay in the books this long.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub offer_lifetime: Duration,
}

/// `[buyer]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct BuyerConfig {
    /// How long a paid machine may be unavailable before the node ends its lease, unless the bid has
    /// `--on-failure keep`; at least `10s`. A first boot with user data, files, variables or your own image gets five
    /// times as long. See `docs/workloads/machines.md`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub give_up_after: Duration,
    /// How long the node collects quotes for a new bid before asking the best provider; at most `30s`. Without it, an
    /// offer in the book that fits is asked at once, and otherwise the node waits a second. See
    /// `docs/reference/protocols.md#quotes`.
    #[serde(with = "human::optional", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>", extend("format" = "duration"))]
    pub collect_for: Option<Duration>,
    /// The names of the credential claims that this node discloses to any provider that asks. See
    /// `docs/trust/credentials.md`.
    pub disclose: Vec<String>,
    /// Whether to allow a machine at a private or loopback address when its provider's node has a public address, as in
    /// a VPN. Otherwise the node connects to private addresses only for providers in the same private network, and to
    /// loopback only for providers on this host. It never connects to link-local addresses or cloud metadata services.
    pub private_machines: bool,
}

/// `[usage]`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct UsageConfig {
    /// How often the node anchors new usage records on chain; `1h` to `366d`, or `"0s"` for never. Each run with new
    /// records costs about 24,000 gas. See `docs/workloads/bills.md`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub anchor_every: Duration,
}

/// `[metrics]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetricsConfig {
    /// An additional address that serves `/metrics`, `/healthz` and `/readyz` without a token, such as
    /// `"0.0.0.0:9464"`. The port must not be 0.
    #[schemars(extend("format" = "IP address and port"))]
    pub listen: SocketAddr,
    /// The host names that clients may use, such as `["provider.example.org"]`. `localhost` and IP addresses need no
    /// entry.
    #[serde(default)]
    #[schemars(extend("format" = "host name"))]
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
        config.confidential.resolve(home.path());
        if let Some(provider) = &mut config.provider {
            provider.resolve(home.path());
        }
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
        // An outage counts only from the end of a rest.
        let longest = self.provider.as_ref().map_or(Duration::MAX, |provider| provider.max_offline / 2);
        self.chain.idle_poll.min(longest)
    }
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

fn default_idle_poll() -> Duration {
    Duration::from_secs(60)
}

/// Two blocks: deep enough for proof-of-stake chains without a reorg, raise it where money is at stake.
fn default_confirmations() -> u64 {
    2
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
