//! `[chain]`: the RPC endpoints, confirmations and caps on fees.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_chain::{EMBEDDED_SCHEME, Preset, SendOptions};
use sublet_market::amount::ctk;

use super::{
    human,
    problem::{HOUR, Problem, SECOND, is_http, number, time, wrong},
};

pub(crate) const WEI_PER_GWEI: u128 = 1_000_000_000;

/// `chain.rpc_url` in a private market.
pub const EMBEDDED: &str = "embedded";

/// `[chain]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChainConfig {
    /// The chain's HTTP or HTTPS JSON-RPC endpoint, such as `"http://127.0.0.1:8545"`. In a private market it is
    /// `"embedded"`, and the node keeps the chain itself: see `docs/operating/private-markets.md`.
    #[schemars(extend("format" = "URL"))]
    pub rpc_url: String,
    /// In a private market, an address on which the node serves Ethereum's JSON-RPC, such as `"127.0.0.1:8545"`. Whoever
    /// reaches it reads the whole chain, and sends transactions within this member's limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "IP address and port"))]
    pub serve: Option<SocketAddr>,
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
    /// [`Config::idle_poll`](super::Config::idle_poll) gives the effective value.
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
    /// Whether the node keeps the chain of a private market itself.
    #[must_use]
    pub fn is_embedded(&self) -> bool {
        self.rpc_url == EMBEDDED || self.socket().is_some()
    }

    /// Where the node serves that chain to itself and to the home's commands.
    pub(crate) fn socket(&self) -> Option<&Path> {
        self.rpc_url.strip_prefix(EMBEDDED_SCHEME).map(Path::new)
    }

    pub(super) fn resolve(&mut self, home: &Path) {
        self.deployment = home.join(&self.deployment);
        if self.rpc_url == EMBEDDED {
            self.rpc_url = format!("{EMBEDDED_SCHEME}{}", home.join("chain.sock").display());
        }
    }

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

    /// The caps on the fees of transactions on a chain.
    pub(crate) fn send_options(&self, chain_id: u64) -> SendOptions {
        SendOptions {
            max_fee_per_gas: u128::from(self.max_fee_gwei_on(chain_id)) * WEI_PER_GWEI,
            max_tip_per_gas: u128::from(self.max_tip_gwei_on(chain_id)) * WEI_PER_GWEI,
            ..SendOptions::default()
        }
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.rpc_url == EMBEDDED {
            if !self.fallback_rpc_urls.is_empty() {
                return wrong("chain.fallback_rpc_urls", "must be empty in a private market");
            }
        } else if self.serve.is_some() {
            return wrong("chain.serve", "is only for a private market: remove it");
        } else if !is_http(&self.rpc_url) {
            return wrong("chain.rpc_url", "must be an HTTP URL, for example \"http://127.0.0.1:8545\"");
        }
        if !self.fallback_rpc_urls.iter().all(|url| is_http(url)) {
            let problem = "must be HTTP URLs, for example [\"https://rpc.example.org\"]";
            return wrong("chain.fallback_rpc_urls", problem);
        }
        time("chain.poll", self.poll, Duration::from_millis(50), HOUR, SECOND)?;
        time("chain.idle_poll", self.idle_poll, Duration::ZERO, 90 * SECOND, 60 * SECOND)?;
        if self.ws_url.as_ref().is_some_and(|url| !url.starts_with("ws://") && !url.starts_with("wss://")) {
            return wrong("chain.ws_url", "must be a WebSocket URL, for example \"wss://rpc.example.org\"");
        }
        number("chain.confirmations", self.confirmations, 0, 10_000, 2)?;
        let confirmation_time = self.confirmation_time.unwrap_or_default();
        time("chain.confirmation_time", confirmation_time, Duration::ZERO, 600 * SECOND, 4 * SECOND)?;
        number("chain.max_tip_gwei", self.max_tip_gwei.unwrap_or(0), 0, 1_000_000_000, 50)?;
        number("chain.max_fee_gwei", self.max_fee_gwei.unwrap_or(1), 1, 1_000_000_000, 500)
    }
}

pub(super) fn default_deployment() -> PathBuf {
    "deployment.json".into()
}

/// A head a second is enough for chains with blocks of two seconds and more.
pub(super) fn default_poll() -> Duration {
    Duration::from_secs(1)
}

fn default_idle_poll() -> Duration {
    Duration::from_secs(60)
}

/// Two blocks: deep enough for proof-of-stake chains without a reorg, raise it where money is at stake.
fn default_confirmations() -> u64 {
    2
}
