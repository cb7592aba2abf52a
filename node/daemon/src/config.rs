//! The node's configuration: `node.toml` in its home.
//!
//! Every key has a default but the RPC URL's; an unknown key is an error that names it. Relative paths are
//! relative to the home directory. Environment variables override the file, `--set` flags override both: see
//! [`Override`].
//!
//! The first paragraph of each field's doc comment is its entry in `docs/reference/configuration.md`, which the test in
//! `config/reference.rs` generates.

mod abuse;
mod api;
mod bridge;
mod chain;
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
mod p2p;
mod parse;
mod power;
mod pricing;
mod private;
mod problem;
mod provider;
#[cfg(test)]
mod reference;
mod routers;
mod storage;
mod token;
mod trading;
mod validator;

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_adapter_hypervisor::HypervisorSection;
use sublet_base::{
    home::{Home, HomeError},
    text_file,
};
use sublet_keys::WalletConfig;

pub(crate) use self::chain::WEI_PER_GWEI;
pub use self::{
    abuse::{HistoryConfig, NewcomersConfig},
    api::{ApiConfig, ApiTlsConfig},
    bridge::{BridgeConfig, BridgedChainConfig},
    chain::{ChainConfig, EMBEDDED},
    cloudwatch::CloudWatchConfig,
    confidential::{ConfidentialConfig, MinTcbConfig, TcbConfig},
    gasless::GaslessConfig,
    identity::IdentityConfig,
    ingress::{AcmeConfig, HttpIngressConfig, IngressConfig},
    notify::NotifySection,
    orchestrator::OrchestratorConfig,
    overflow::OverflowConfig,
    overrides::{Override, OverrideError},
    p2p::{DEFAULT_LISTEN, P2pSection},
    power::{EnergyPrice, PowerConfig},
    pricing::{GeneratedOffersConfig, GeneratedPrice, IdleConfig, PriceFeedConfig},
    provider::ProviderConfig,
    routers::RelaySection,
    storage::{BucketConfig, StorageConfig},
    trading::{BuyerConfig, MarketConfig, UsageConfig},
    validator::ValidatorConfig,
};
use self::{
    chain::default_poll,
    problem::{Problem, wrong},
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
    /// Routes to other chains, in place of those in the network file. See `docs/workloads/other-chains.md`.
    pub bridge: Option<BridgeConfig>,
    /// Serves the market's offers to the console that runs without a node. See `docs/start/console-without-a-node.md`.
    pub offer_feed: Option<OfferFeedConfig>,
    /// Which confidential machines this node trusts, and whose keys it holds. See `docs/trust/confidential.md`.
    #[serde(default)]
    pub confidential: ConfidentialConfig,
    /// Where the keys of credential issuers may be fetched.
    #[serde(default)]
    pub identity: IdentityConfig,
    /// A separate listener for metrics and health checks. Without it, they are served only on the local API's address.
    /// See `docs/operating/monitoring.md`.
    pub metrics: Option<MetricsConfig>,
    /// Sends alerts when something needs attention. Set `command`, `webhook` or both. See `docs/operating/alerts.md`.
    pub notify: Option<NotifySection>,
    /// Credentials for reading the CloudWatch metrics that scale a deployment's groups
    /// (`docs/workloads/deployments.md`). Without this section the node uses AWS's standard credential chain:
    /// environment, profile files, container or instance role. Requires the `aws` feature of the `sublet` crate.
    pub cloudwatch: Option<CloudWatchConfig>,
    /// Only for nodes that sell. Selling machines requires exactly one backend: `[provider.hypervisor]`,
    /// `[provider.incus]` or `[provider.aws]`.
    pub provider: Option<ProviderConfig>,
    /// For hosts of an on-chain application (`docs/workloads/applications.md`). Runs the workers assigned to this
    /// node's seats. They use the `[provider]` backend, separately from the machines that it sells.
    pub orchestrator: Option<OrchestratorConfig>,
    /// Makes the node a validator, which attests whether other nodes' machines are up. See `docs/trust/uptime.md`.
    pub validator: Option<ValidatorConfig>,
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

/// `[offer_feed]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OfferFeedConfig {
    /// The address that serves `/offers` to everybody over plain HTTP, such as `"127.0.0.1:8081"` behind a proxy with TLS. The
    /// port must not be 0.
    #[schemars(extend("format" = "IP address and port"))]
    pub listen: SocketAddr,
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
        Self::load_text(home, &text, flags)
    }

    /// The same for a text that is to become the file of `home`.
    pub fn load_text(home: &Home, text: &str, flags: &[Override]) -> Result<Self, ConfigError> {
        let mut overrides = Override::from_environment(std::env::vars());
        overrides.extend_from_slice(flags);
        token::adopt(home, text, &overrides);
        let mut config = Self::parse_with(&home.config(), text, &overrides)?;
        config.chain.resolve(home.path());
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

    /// `[provider.hypervisor]`, on a node that sells QEMU machines.
    pub(crate) fn hypervisor(&self) -> Option<&HypervisorSection> {
        self.provider.as_ref()?.hypervisor.as_ref()
    }

    /// Checks each section. An error names the key, its value, its bounds and a valid example.
    fn check(&self) -> Result<(), Problem> {
        self.chain.check()?;
        self.p2p.check()?;
        self.api.check()?;
        if self.metrics.as_ref().is_some_and(|metrics| metrics.listen.port() == 0) {
            return wrong("metrics.listen", "must name a port, for example \"127.0.0.1:9464\"");
        }
        if self.offer_feed.as_ref().is_some_and(|feed| feed.listen.port() == 0) {
            return wrong("offer_feed.listen", "must name a port, for example \"127.0.0.1:8081\"");
        }
        if let Some(fault) = self.bridge.as_ref().and_then(BridgeConfig::fault) {
            return wrong("bridge", fault);
        }
        self.market.check()?;
        self.price_feed.check()?;
        self.buyer.check()?;
        self.usage.check()?;
        self.gasless.check(&self.chain)?;
        self.confidential.check(self.provider.as_ref())?;
        self.wallet.check()?;
        self.notify.as_ref().map_or(Ok(()), NotifySection::check)?;
        self.orchestrator.as_ref().map_or(Ok(()), |section| section.check(self.provider.is_some()))?;
        self.provider.as_ref().map_or(Ok(()), ProviderConfig::check)
    }
}

fn key_in_brackets(key: &str) -> String {
    if key.is_empty() { String::new() } else { format!(" ({key})") }
}

#[cfg(test)]
mod tests;
