//! A market under Ethereum's Amsterdam rules, where new state costs five to eight times the gas. The chain is `tests/ethereumjs`.

use std::{path::Path, time::Duration};

use alloy::providers::Provider as _;
use futures::FutureExt as _;
use serde_json::{Value, json};
use sublet::devnet::{
    DEVNET_PARAMS, Devnet, DevnetOptions,
    market::{BUYER_FUNDS, SELLER_FUNDS, relaying},
};
use sublet_chain::{
    Work,
    anvil::{Anvil, AnvilConfig},
};
use sublet_tests::{
    command::{sublet, until},
    record, sublet_binary,
};

use super::{key_file, profiles::turn_to_boot};
use crate::support::{SOON, ask, host, reconfigured, told, until_active, until_ended, until_offers};

/// EthereumJS behind anvil's options.
fn amsterdam(block_gas_limit: u64) -> AnvilConfig {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("ethereumjs/server.js");
    assert!(
        script.with_file_name("node_modules").is_dir(),
        "EthereumJS is not installed: run `make chains-test`"
    );
    AnvilConfig {
        binary: Some(script),
        block_time: Some(Duration::from_millis(500)),
        extra: vec![format!("--gas-limit={block_gas_limit}")],
        ..AnvilConfig::default()
    }
}

/// The gas of the first transaction that a command reports.
fn gas_used(reports: &Value) -> u64 {
    reports[0]["gas"].as_u64().unwrap()
}

/// Gives the gas of the deposit and of the withdrawal.
async fn trade_without_gas(net: &mut Devnet) -> (u64, u64) {
    net.add_node("hub", 0, None).await.unwrap();
    net.add_node("seller", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    let seller = reconfigured(net, "seller", |text| relaying(&text)).await;
    told(&seller, &["wallet", "deposit", "20"]).await;
    told(&seller, &["offer", "post", "--memory", "256MiB", "--disk", "1GiB", "--price", "9/h"]).await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    let (address, client) = (buyer.address().unwrap(), buyer.client().unwrap());
    net.chain.set_balance(address, 0).await.unwrap();
    until("the buyer meets no relayer", SOON, async || Ok(client.relay_fee().await.ok())).await.unwrap();
    let deposit = told(&buyer, &["wallet", "deposit", "10"]).await;
    until_offers(&buyer, 1).await;

    let turn = turn_to_boot().await;
    let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "10m", "--yes"]).await;
    let id = rented["id"].as_str().unwrap();
    let login = ask(&buyer, &["ssh", id, "--", "uname"]).await;
    assert_eq!(login.stdout.trim(), "Linux", "{login:?}");
    drop(turn);
    until_active(&buyer, id).await;
    told(&buyer, &["close", id]).await;
    assert_eq!(until_ended(&buyer, id).await["ended"]["reason"], "closed");

    let withdrawal = told(&buyer, &["wallet", "withdraw", "--all"]).await;
    let has = net.bank.balances(address).await.unwrap();
    assert!(has.free == 0 && has.wallet > BUYER_FUNDS / 10 * 9, "{has:?}");
    assert_eq!(net.chain.provider().get_transaction_count(address).await.unwrap(), 0);
    (gas_used(&deposit), gas_used(&withdrawal))
}

async fn first_day() -> String {
    let dir = tempfile::tempdir().unwrap();
    let options = DevnetOptions {
        dir: dir.path().join("net"),
        binary: sublet_binary().unwrap(),
        params: DEVNET_PARAMS,
    };
    // The largest contracts fit, and the sender's usual margin on top of them does not.
    let mut net = Devnet::start_on(amsterdam(40_000_000), options).await.unwrap();
    let all: u64 = net.deploy_reports.iter().map(|report| report.gas_used).sum();
    let largest = net.deploy_reports.iter().map(|report| report.gas_used).max().unwrap();
    assert!(largest > 30_000_000, "these are not Amsterdam's prices: {largest}");
    let trade = net.bank.gas().schedule().await.unwrap().gas(Work::TRADE);
    assert!(trade > 400_000, "doctor and status count {trade} gas for a trade");

    let (deposit, withdrawal) = Box::pin(trade_without_gas(&mut net)).await;
    net.down().await.unwrap();
    format!(
        "gas: deployment {all}, largest contract {largest}, relayed deposit {deposit}, withdrawal {withdrawal}"
    )
}

mod chains_suite {
    use super::*;

    #[tokio::test]
    async fn a_markets_first_day_under_amsterdams_rules() {
        let got = std::panic::AssertUnwindSafe(Box::pin(first_day())).catch_unwind().await.ok();
        let verdict = if got.is_some() { "pass" } else { "FAILED" };
        record("chains", "amsterdam", &json!({ "name": "amsterdam", "verdict": verdict, "got": got }))
            .unwrap();
        assert_eq!(verdict, "pass");
    }

    #[tokio::test]
    async fn nothing_is_deployed_where_the_blocks_or_the_balance_suffice_only_at_earlier_prices() {
        let (dir, binary) = (tempfile::tempdir().unwrap(), sublet_binary().unwrap());
        let out = dir.path().join("market.json").display().to_string();
        for (block_gas_limit, wei, reason) in [
            (30_000_000, 10_u128.pow(21), "this chain's blocks hold 30000000"),
            (60_000_000, 3 * 10_u128.pow(17), "deploying the contracts may cost"),
        ] {
            let chain = Anvil::start(amsterdam(block_gas_limit)).await.unwrap();
            let deployer = chain.funded_signer().await.unwrap();
            chain.set_balance(deployer.address(), wei).await.unwrap();
            let key = key_file(dir.path(), &deployer);
            let args = ["chain", "deploy", "--rpc-url", chain.url(), "--key", &key, "--out", &out];
            let refused = sublet(&binary, dir.path(), &args).await.unwrap();
            assert!(refused.stderr.contains(reason), "{refused:?}");
            assert_eq!(
                chain.provider().get_transaction_count(deployer.address()).pending().await.unwrap(),
                0
            );
        }
    }
}
