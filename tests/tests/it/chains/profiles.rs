//! A market's first day behind each profile: deploy, start late, rent, log in, close, bill, and count an idle node's requests.

use std::time::{Duration, Instant};

use futures::FutureExt as _;
use serde_json::{Value, json};
use sublet::devnet::{
    DEVNET_PARAMS, Devnet, DevnetOptions, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS},
};
use sublet_base::wall;
use sublet_chain::{Chain, Deployment, anvil::AnvilConfig};
use sublet_tests::{
    command::succeed,
    record,
    rpc_proxy::{Fault, L1_FEE, Quirk, RpcProxy, profile},
    sublet_binary,
};
use tempfile::TempDir;

use super::{endpoint, key_file};
use crate::support::{SOON, ask, host, reconfigured, told, until_active, until_ended, until_offers};

const DAY: u64 = 86_400;
/// Whole polls of an idle buyer and of an idle provider.
const MEASURED: Duration = Duration::from_secs(120);
/// Requests a day that are too rare to be measured: every ten minutes a node reads its deposits for validators.
const RARE: u64 = 288;

struct Market {
    net: Devnet,
    quirks: &'static [Quirk],
    is_gas_free: bool,
    _dir: TempDir,
}

impl Market {
    /// Deployed through the profile a day ago, and longer ago than any profile keeps state or logs.
    async fn aged(name: &str, block_time: Duration) -> Self {
        let (dir, binary, quirks) =
            (tempfile::tempdir().unwrap(), sublet_binary().unwrap(), profile(name).unwrap());
        let is_gas_free = name == "besu";
        let mut extra = vec![format!("--timestamp={}", wall::unix_seconds() - DAY)];
        if is_gas_free {
            extra.extend(["--base-fee=0", "--gas-price=0", "--disable-min-priority-fee"].map(String::from));
        }
        let chain = AnvilConfig { block_time: Some(block_time), extra, ..AnvilConfig::default() };
        let options =
            DevnetOptions { dir: dir.path().join("net"), binary: binary.clone(), params: DEVNET_PARAMS };
        let mut net = Devnet::start_on(chain, options).await.unwrap();

        let (deployer, proxy) = (net.wallet().await.unwrap(), endpoint(&net.chain, quirks).await);
        // A node that lags must know of the deployer's funds too.
        net.chain.mine(2).await.unwrap();
        let (key, out) = (key_file(dir.path(), &deployer), dir.path().join("deployment.json"));
        let args =
            ["chain", "deploy", "--rpc-url", proxy.url(), "--key", &key, "--out", out.to_str().unwrap()];
        net.chain.mine_during(succeed(&binary, dir.path(), &args)).await.unwrap().unwrap();
        net.deployment = Deployment::read(&out).unwrap();
        net.bank = Chain::connect(net.chain.url(), net.deployment.clone(), deployer).await.unwrap();
        net.chain.mine(320).await.unwrap();
        net.chain.advance(wall::unix_seconds() - net.bank.head().await.unwrap().timestamp).await.unwrap();
        Self { net, quirks, is_gas_free, _dir: dir }
    }

    /// A node with the default settings and an endpoint of its own.
    async fn join(&mut self, name: &str, funds: u128) -> (NodeProcess, RpcProxy) {
        let proxy = endpoint(&self.net.chain, &[]).await;
        self.net.rpc_url = proxy.url().into();
        let node = self.net.add_node(name, funds, (name == "seller").then(|| host(1, 512, 4))).await.unwrap();
        node.stop(SOON).await;
        std::fs::remove_file(node.home().store()).unwrap();
        if self.is_gas_free {
            self.net.chain.set_balance(node.address().unwrap(), 0).await.unwrap();
        }
        // A node that lags must know of the new account's funds too.
        self.net.chain.mine(2).await.unwrap();
        proxy.set(Fault::Quirks(self.quirks)).await.unwrap();
        let defaults = |text: String| {
            let is_tuned = |line: &&str| line.starts_with("poll =") || line.starts_with("confirmations =");
            assert_eq!(text.lines().filter(is_tuned).count(), 2);
            text.lines().filter(|line| !is_tuned(line)).collect::<Vec<_>>().join("\n")
        };
        (reconfigured(&mut self.net, name, defaults).await, proxy)
    }

    /// Gives the endpoints of buyer and seller, and the seconds that `rent` took.
    async fn trade(&mut self) -> ([RpcProxy; 2], u64) {
        let (seller, sellers) = self.join("seller", SELLER_FUNDS).await;
        told(&seller, &["wallet", "deposit", "20"]).await;
        told(&seller, &["offer", "post", "--memory", "256MiB", "--disk", "1GiB", "--price", "9/h"]).await;
        let (buyer, buyers) = self.join("buyer", BUYER_FUNDS).await;
        until_offers(&buyer, 1).await;
        until_at_rest(&sellers).await;

        let turn = turn_to_boot().await;
        let started = Instant::now();
        let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "10m", "--yes"]).await;
        let (id, seconds) = (rented["id"].as_str().unwrap(), started.elapsed().as_secs());
        let login = ask(&buyer, &["ssh", id, "--", "uname"]).await;
        assert_eq!(login.stdout.trim(), "Linux", "{login:?}");
        drop(turn);
        until_active(&buyer, id).await;
        told(&buyer, &["close", id]).await;
        tokio::join!(self.check_books(&buyer, id, BUYER_FUNDS), self.check_books(&seller, id, SELLER_FUNDS));
        ([buyers, sellers], seconds)
    }

    async fn check_books(&self, node: &NodeProcess, id: &str, funds: u128) {
        until_ended(node, id).await;
        let total = told(node, &["bill"]).await["total"].take();
        let amount = |value: &Value| value.as_str().unwrap().parse::<i128>().unwrap();
        let has = self.net.bank.balances(node.address().unwrap()).await.unwrap();
        assert_eq!(
            funds.checked_add_signed(amount(&total["balance"])),
            Some(has.wallet + has.free),
            "{total}"
        );
        let gas = amount(&total["gas_wei"]).unsigned_abs();
        assert_eq!(
            (gas == 0, gas > L1_FEE),
            (self.is_gas_free, self.quirks.contains(&Quirk::L1Fee(L1_FEE))),
            "{total}"
        );
        let status = ask(node, &["status"]).await.stdout;
        assert!(!["pruned", "behind", "no gas"].iter().any(|word| status.contains(word)), "{status}");
    }
}

/// The profiles wait side by side, in processes of their own. Nine emulated guests at once would not boot in time.
pub(super) async fn turn_to_boot() -> std::fs::File {
    let file = std::fs::File::create(concat!(env!("CARGO_TARGET_TMPDIR"), "/profiles.lock")).unwrap();
    tokio::task::spawn_blocking(|| file.lock().map(|()| file)).await.unwrap().unwrap()
}

/// Waits for a pause that is longer than a busy node makes.
async fn until_at_rest(proxy: &RpcProxy) {
    let (started, mut seen) = (Instant::now(), 0);
    while seen != proxy.requests() {
        assert!(started.elapsed() < SOON, "the node does not come to rest");
        seen = proxy.requests();
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
}

/// HTTP requests, and the calls in them.
async fn requests_a_day(proxy: &RpcProxy) -> [u64; 2] {
    until_at_rest(proxy).await;
    // Finding the cap on log ranges is not repeated all day.
    let served = || [proxy.posts(), proxy.requests()].map(|count| count - proxy.refusals());
    let before = served();
    tokio::time::sleep(MEASURED).await;
    [0, 1].map(|kind| (served()[kind] - before[kind]) * DAY / MEASURED.as_secs() + RARE)
}

async fn first_day(name: &str, buyers_calls: u64) -> String {
    let mut market = Market::aged(name, Duration::from_secs(2)).await;
    let ([buyers, sellers], seconds) = Box::pin(market.trade()).await;
    if name == "narrow_logs" {
        // A node that was never behind learns the cap in its first three idle polls.
        tokio::time::sleep(Duration::from_secs(210)).await;
    }
    let (buyer, seller) = tokio::join!(requests_a_day(&buyers), requests_a_day(&sellers));
    let got =
        format!("rented in {seconds} s; idle [requests, calls] a day: buyer {buyer:?}, provider {seller:?}");
    assert!((RARE + 1..=5_000).contains(&buyer[0]) && buyer[1] <= buyers_calls, "{got}");
    assert!((RARE + 1..=10_000).contains(&seller[1]), "{got}");
    market.net.down().await.unwrap();
    got
}

async fn report(name: &str, buyers_calls: u64) {
    let got = std::panic::AssertUnwindSafe(Box::pin(first_day(name, buyers_calls))).catch_unwind().await.ok();
    let verdict = if got.is_some() { "pass" } else { "FAILED" };
    record("chains", name, &json!({ "name": name, "verdict": verdict, "got": got })).unwrap();
    assert_eq!(verdict, "pass");
}

macro_rules! each {
    ($($name:ident: $buyers_calls:literal,)*) => {
        mod chains_suite {
            $(#[tokio::test]
            async fn $name() {
                super::report(stringify!($name), $buyers_calls).await;
            })*
        }
    };
}

each! {
    archive: 5_000,
    reth: 5_000,
    besu: 5_000,
    // The logs of a day alone take 4,320 calls.
    narrow_logs: 9_000,
    expired_logs: 5_000,
    load_balanced: 5_000,
    rate_limited: 5_000,
    minimum_tip: 5_000,
    rollup: 5_000,
}

#[tokio::test]
async fn a_machine_is_traded_behind_all_quirks_at_once() {
    let mut market = Market::aged("combined", Duration::from_millis(500)).await;
    Box::pin(market.trade()).await;
    market.net.down().await.unwrap();
}
