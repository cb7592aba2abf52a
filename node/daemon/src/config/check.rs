//! Validation of configured values: each error names the key, its value, its bounds and a valid example.

use std::{path::Path, time::Duration};

use libp2p::{Multiaddr, multiaddr::Protocol};
use sublet_market::Traits;
use sublet_p2p::MAX_ADDRESSES;

use super::{
    BuyerConfig, ChainConfig, Config, ConfigError, MarketConfig, NotifySection, P2pSection, ProviderConfig,
    UsageConfig,
    ingress::IngressConfig,
    overflow::OverflowConfig,
    problem::{Problem, is_http, number, time, wrong},
};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);
/// The maximum of durations for which operators write a large value to mean "never": ten years.
const LONGEST: Duration = Duration::from_secs(315_576_000);

/// Whether an address names a host and a port, and nothing beyond.
fn can_be_dialled(address: &Multiaddr) -> bool {
    let mut parts = address.iter();
    let host = match parts.next() {
        Some(Protocol::Ip4(ip)) => !ip.is_unspecified(),
        Some(Protocol::Ip6(ip)) => !ip.is_unspecified(),
        Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)) => true,
        _ => false,
    };
    let port = match parts.next() {
        Some(Protocol::Tcp(port)) => port != 0,
        Some(Protocol::Udp(port)) => port != 0 && parts.next() == Some(Protocol::QuicV1),
        _ => false,
    };
    host && port && parts.next().is_none()
}

impl ChainConfig {
    fn check(&self) -> Result<(), Problem> {
        if !is_http(&self.rpc_url) {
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

impl P2pSection {
    fn check(&self) -> Result<(), Problem> {
        if self.listen.is_empty() {
            return wrong("p2p.listen", "needs an address, for example [\"/ip4/0.0.0.0/tcp/4001\"]");
        }
        if self.announce.len() > MAX_ADDRESSES || !self.announce.iter().all(can_be_dialled) {
            return wrong(
                "p2p.announce",
                "must list at most 16 addresses where other peers reach this node, without /p2p/ and its id, \
                 for example [\"/dns4/node.example.org/tcp/4001\"]",
            );
        }
        if self.shards.iter().any(|region| Traits::new([format!("region={region}")]).is_err()) {
            return wrong("p2p.shards", "must name regions as offers do, for example [\"eu-north-1\"]");
        }
        number("p2p.max_connections", self.max_connections, 8, 100_000, 256)?;
        number("p2p.max_peers_per_address", self.max_peers_per_address, 1, 100_000, 16)?;
        number("p2p.trade_requests_per_second", self.trade_requests_per_second, 1, 100_000, 64)?;
        number("p2p.sync_requests_per_second", self.sync_requests_per_second, 1, 100_000, 4)?;
        time("p2p.sync_interval", self.sync_interval, SECOND, DAY, 60 * SECOND)?;
        number("p2p.stored_peers", self.stored_peers, 0, 10_000, 256)?;
        self.relay.check()
    }
}

impl MarketConfig {
    fn check(&self) -> Result<(), Problem> {
        number("market.max_orders", self.max_orders, 1_000, 1_000_000, 100_000)?;
        number("market.orders_per_maker", self.orders_per_maker, 1, 1_000_000, 16)?;
        if !(self.orders_per_maker..=self.max_orders).contains(&self.max_orders_per_maker) {
            let problem = "must lie between market.orders_per_maker and market.max_orders, for example 1024";
            return wrong("market.max_orders_per_maker", problem);
        }
        time("market.offer_lifetime", self.offer_lifetime, 10 * SECOND, HOUR, 600 * SECOND)
    }
}

impl BuyerConfig {
    fn check(&self) -> Result<(), Problem> {
        time("buyer.give_up_after", self.give_up_after, 10 * SECOND, LONGEST, 120 * SECOND)?;
        time("buyer.collect_for", self.collect_for.unwrap_or_default(), Duration::ZERO, 30 * SECOND, SECOND)
    }
}

impl UsageConfig {
    fn check(&self) -> Result<(), Problem> {
        if self.anchor_every.is_zero() {
            return Ok(());
        }
        time("usage.anchor_every", self.anchor_every, HOUR, 366 * DAY, DAY)
    }
}

impl ProviderConfig {
    fn check(&self) -> Result<(), Problem> {
        if self.backends() > 1 || (self.backends() == 0 && self.storage.is_none()) {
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
}

impl Config {
    pub(super) fn check(&self, path: &Path) -> Result<(), ConfigError> {
        self.problem().map_err(|(key, problem)| ConfigError::Value { path: path.into(), key, problem })
    }

    fn problem(&self) -> Result<(), Problem> {
        self.chain.check()?;
        self.p2p.check()?;
        self.api.check()?;
        if self.metrics.as_ref().is_some_and(|metrics| metrics.listen.port() == 0) {
            return wrong("metrics.listen", "must name a port, for example \"127.0.0.1:9464\"");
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
