//! A market in USDC, a second chain called `base`, and Across's contracts on both.

use std::{collections::HashMap, fs, time::Duration};

use alloy::{
    providers::{Provider as _, ProviderBuilder},
    signers::local::PrivateKeySigner,
};
use alloy_primitives::{Address, U256};
use axum::{Json, Router, extract::Query, routing::get};
use serde_json::{Value, json};
use sublet::devnet::{Devnet, NodeProcess, market::relaying};
use sublet_chain::anvil::{Anvil, AnvilConfig};
use sublet_contracts::CloudToken;
use sublet_tests::command::{run, until};
use tempfile::TempDir;
use tokio::process::Command;

use crate::{
    deployments::root,
    payments::{amount, usdc_devnet},
    support::{SOON, reconfigured, told},
};

pub(super) const USDC: u128 = 10_u128.pow(18);
/// What the fake API quotes.
pub(super) const BRIDGE_FEE: u128 = USDC / 100;
const COIN: u128 = 10_u128.pow(12);
const BLOCKS: Duration = Duration::from_millis(250);

pub(super) struct TwoChains {
    pub(super) dir: TempDir,
    pub(super) net: Devnet,
    pub(super) base: Anvil,
    /// What `across.js deploy` has printed for the market's chain, and for `base`.
    pub(super) ends: [Value; 2],
    /// A `[bridge]` section.
    pub(super) section: String,
}

async fn across(command: &str, given: &Value) -> Value {
    let mut node = Command::new("node");
    node.arg(root().join("tests/interop/across.js")).args([command, &given.to_string()]);
    let done = run(node).await.unwrap();
    assert_eq!(done.code, Some(0), "{}", done.stderr);
    serde_json::from_str(&done.stdout).unwrap()
}

/// Answers as Across's `suggested-fees` does, with a flat fee.
async fn fake_fee_api(ends: &[Value; 2]) -> String {
    let ends = ends.clone();
    let suggest = move |Query(asked): Query<HashMap<String, String>>| {
        let origin =
            ends.iter().find(|end| end["chain_id"] == asked["originChainId"].parse::<u64>().unwrap());
        std::future::ready(Json(json!({
            "totalRelayFee": { "total": (BRIDGE_FEE / COIN).to_string() },
            "estimatedFillTimeSec": 4,
            "isAmountTooLow": false,
            "limits": { "minDeposit": "500000", "maxDeposit": "1000000000" },
            "spokePoolAddress": origin.unwrap()["spoke_pool"],
        })))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().route("/suggested-fees", get(suggest))).into_future());
    url
}

fn address(value: &Value) -> Address {
    value.as_str().unwrap().parse().unwrap()
}

impl TwoChains {
    /// Its first node relays for wallets without gas.
    pub(super) async fn start() -> Self {
        let (dir, mut net) = usdc_devnet(BLOCKS).await;
        let config =
            AnvilConfig { block_time: Some(BLOCKS), chain_id: Some(1_001), ..AnvilConfig::default() };
        let base = Anvil::start(config).await.unwrap();
        let (here, there) = (net.wallet().await.unwrap(), base.funded_signer().await.unwrap());
        net.fund(here.address(), 1_000 * USDC).await.unwrap();
        let given = [
            json!({ "rpc": net.chain.url(), "key": here.to_bytes(), "token": net.deployment.token }),
            json!({ "rpc": base.url(), "key": there.to_bytes(), "token": null }),
        ];
        let ends: [Value; 2] = tokio::join!(across("deploy", &given[0]), across("deploy", &given[1])).into();
        let keys = |end: &Value, names: &[&str]| {
            names.iter().map(|key| format!("{key} = {}\n", end[key])).collect::<String>()
        };
        let section = format!(
            "\n[bridge]\nfee_api = \"{}\"\n{}[bridge.chains.base]\nrpc_urls = [\"{}\"]\n{}",
            fake_fee_api(&ends).await,
            keys(&ends[0], &["spoke_pool", "periphery", "handler"]),
            base.url(),
            keys(&ends[1], &["chain_id", "token", "spoke_pool", "periphery"]),
        );
        net.add_node("relayer", 0, None).await.unwrap();
        reconfigured(&mut net, "relayer", |text| relaying(&text) + &section).await;
        Self { dir, net, base, ends, section }
    }

    /// A node that knows the bridge from a network file. Its wallet has `funds` and gas on `base`, and nothing on the market's chain.
    pub(super) async fn buyer(&mut self, funds: u128) -> NodeProcess {
        let buyer = self.net.add_node("buyer", 0, None).await.unwrap();
        let owner = buyer.address().unwrap();
        self.net.chain.set_balance(owner, 0).await.unwrap();
        self.base.set_balance(owner, 10_u128.pow(18)).await.unwrap();
        let key: PrivateKeySigner = self.ends[1]["key"].as_str().unwrap().parse().unwrap();
        let sender = ProviderBuilder::new().wallet(key).connect_http(self.base.url().parse().unwrap());
        sender.client().set_poll_interval(BLOCKS);
        let token = CloudToken::new(address(&self.ends[1]["token"]), sender);
        token.transfer(owner, U256::from(funds / COIN)).send().await.unwrap().get_receipt().await.unwrap();

        let [routes, file] =
            ["bridge.toml", "network.json"].map(|name| self.dir.path().join(name).display().to_string());
        fs::write(&routes, &self.section).unwrap();
        let create = [
            "network",
            "create",
            "--name=two",
            "--rpc-url",
            self.net.chain.url(),
            "--bridge",
            &routes,
            "--out",
            &file,
        ];
        let made = told(&self.net.nodes()[0], &create).await;
        buyer.stop(SOON).await;
        told(&buyer, &["network", "update", &file, "--publisher", made["publisher"].as_str().unwrap()]).await;
        self.restart(None).await
    }

    /// Starts the buyer's node again, and waits until it knows the relayer.
    pub(super) async fn restart(&mut self, failpoint: Option<&str>) -> NodeProcess {
        let buyer = self.net.restart("buyer", failpoint).unwrap();
        buyer.wait_until_up().await.unwrap();
        let client = buyer.client().unwrap();
        until("the buyer meets no relayer", SOON, async || Ok(client.relay_fee().await.ok())).await.unwrap();
        buyer
    }

    /// Has Across `fill` or `refund` deposits of one direction. Returns how many there have ever been, and how many it has handled.
    pub(super) async fn across(&self, command: &str, is_deposit: bool) -> (u64, u64) {
        let [market, base] = &self.ends;
        let (origin, destination) = if is_deposit { (base, market) } else { (market, base) };
        let done = across(command, &json!({ "origin": origin, "destination": destination })).await;
        (done["deposits"].as_u64().unwrap(), done["handled"].as_u64().unwrap())
    }

    /// Delivers the next transfer of one direction, and returns how many there have ever been.
    pub(super) async fn deliver(&self, is_deposit: bool) -> u64 {
        let filled = until("nothing enters the bridge", SOON, async || {
            Ok(Some(self.across("fill", is_deposit).await).filter(|(_, handled)| *handled > 0))
        });
        filled.await.unwrap().0
    }

    /// An account's tokens: in its wallet on `base`, in its wallet on the market's chain, and free in the Market.
    pub(super) async fn holdings(&self, node: &NodeProcess) -> [u128; 3] {
        let owner = node.address().unwrap();
        let token = CloudToken::new(address(&self.ends[1]["token"]), self.base.provider());
        let here = self.net.bank.balances(owner).await.unwrap();
        [token.balanceOf(owner).call().await.unwrap().to::<u128>() * COIN, here.wallet, here.free]
    }

    pub(super) async fn advance(&self, seconds: u64) {
        self.base.advance(seconds).await.unwrap();
        self.net.chain.advance(seconds).await.unwrap();
    }
}

/// The node's transfers, the latest first.
pub(super) async fn transfers(node: &NodeProcess) -> Vec<Value> {
    let all = node.client().unwrap().bridge().await.unwrap().transfers;
    all.iter().map(|one| serde_json::to_value(one).unwrap()).collect()
}

/// Waits until the node's transfers have these states, in any order, and returns what the latest delivers.
pub(super) async fn until_states(node: &NodeProcess, states: &[&str]) -> u128 {
    let what = format!("the transfers are not {states:?}");
    let reached = until(&what, SOON, async || {
        let all = transfers(node).await;
        let count = |state: &&str| all.iter().filter(|one| one["state"] == *state).count();
        let is_so = all.len() == states.len()
            && states.iter().all(|it| count(it) == states.iter().filter(|s| *s == it).count());
        Ok(is_so.then(|| amount(&all[0]["arriving"])))
    });
    match reached.await {
        Ok(arriving) => arriving,
        Err(error) => panic!("{error}: {:#?}\n{}", transfers(node).await, node.log_tail()),
    }
}
