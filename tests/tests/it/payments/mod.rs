//! A market in USDC, on which buyers never have gas. `make payments-test` runs all of these.

pub(crate) mod machines;
mod reservations;

mod payments_suite {
    mod containers;
    mod foreign;
    mod jobs;
}

use std::time::Duration;

use alloy::{
    network::TransactionBuilder as _,
    providers::{Provider as _, ProviderBuilder},
    rpc::types::TransactionRequest,
};
use alloy_primitives::{Address, Bytes};
use serde_json::Value;
use sublet::devnet::{DEVNET_PARAMS, Devnet, NodeProcess, market::relaying};
use sublet_chain::{Chain, DeployOptions, deploy};
use tempfile::TempDir;

use crate::support::{devnet_with_blocks, reconfigured};

const FAKE_USDC: &str = include_str!("../../../../contracts/test/payments/FakeUsdc.json");

/// A devnet without nodes, whose market trades in a token with USDC's decimals, permits and authorizations.
pub(crate) async fn usdc_devnet(block_time: Duration) -> (TempDir, Devnet) {
    let (dir, mut net) = devnet_with_blocks(block_time).await;
    let (key, url) = (net.wallet().await.unwrap(), net.chain.url().to_owned());
    let code: Bytes =
        serde_json::from_value(serde_json::from_str::<Value>(FAKE_USDC).unwrap()["bytecode"].take()).unwrap();
    let deploying = async {
        let sender = ProviderBuilder::new().wallet(key.clone()).connect_http(url.parse().unwrap());
        let sent =
            sender.send_transaction(TransactionRequest::default().with_deploy_code(code)).await.unwrap();
        let token = sent.get_receipt().await.unwrap().contract_address;
        let mut options = DeployOptions { params: DEVNET_PARAMS, token, ..DeployOptions::default() };
        options.chain.send.receipt_poll = Duration::from_millis(20);
        Box::pin(deploy(&url, key.clone(), options)).await.unwrap().0
    };
    let deployment = net.chain.mine_during(deploying).await.unwrap();
    deployment.unit().adopt();
    net.bank = Chain::connect(&url, deployment.clone(), key).await.unwrap();
    net.deployment = deployment;
    (dir, net)
}

async fn make_relayer(net: &mut Devnet, name: &str) -> NodeProcess {
    reconfigured(net, name, |text| relaying(&text)).await
}

/// Fails if the address has gas, or has ever sent a transaction.
pub(crate) async fn assert_never_paid_gas(net: &Devnet, address: Address) {
    let chain = net.chain.provider();
    let (gas, sent) =
        (chain.get_balance(address).await.unwrap(), chain.get_transaction_count(address).await.unwrap());
    assert!(gas.is_zero() && sent == 0, "{gas} wei, {sent} transactions");
}

pub(crate) fn amount(value: &Value) -> u128 {
    value.as_str().unwrap().parse().unwrap()
}

/// Adds a row to `reports/payments.json` for a case whose assertions have held.
fn passed(name: &str) {
    crate::support::passed("payments", name);
}
