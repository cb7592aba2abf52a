//! A market in a token of six decimals and without permits: deposited, spent on a machine, withdrawn.

use alloy::{providers::Provider as _, rpc::types::TransactionReceipt};
use alloy_primitives::{Address, B256, hex};
use serde_json::{Value, json};
use sublet::devnet::{
    Devnet,
    market::{BUYER_FUNDS, SELLERS, add_seller},
};
use sublet_chain::{Chain, Deployment};
use sublet_market::amount::BASE_UNITS_PER_CTK;
use sublet_tests::{
    command::{succeed, until},
    images,
};

use crate::{
    chains::key_file,
    support::{SOON, ask, devnet, told, until_offers},
};

/// `DividedToken` of contracts/test/market/Tokens.sol, as `forge build` makes it. Its symbol is DIV.
const CODE: &str = include_str!("../../fixtures/divided-token.hex");
const DECIMALS: u8 = 6;

/// Makes the token, whose supply goes to `holder`.
async fn create_token(net: &Devnet, holder: Address) -> Address {
    let chain = net.chain.provider();
    let _: Value = chain.raw_request("hardhat_impersonateAccount".into(), json!([holder])).await.unwrap();
    let data = format!("0x{}{}", CODE.trim(), hex::encode(B256::with_last_byte(DECIMALS)));
    let creation = json!([{ "from": holder, "data": data }]);
    let hash: B256 = chain.raw_request("eth_sendTransaction".into(), creation).await.unwrap();
    let receipt: TransactionReceipt =
        until("the token is not made", SOON, async || Ok(chain.get_transaction_receipt(hash).await?))
            .await
            .unwrap();
    receipt.contract_address.unwrap()
}

/// Puts a market for such a token in the place of the network's own.
async fn change_token(net: &mut Devnet) {
    let deployer = net.wallet().await.unwrap();
    let token = create_token(net, deployer.address()).await.to_string();
    let file = net.dir().join("deployment.json");
    let (key, out) = (key_file(net.dir(), &deployer), file.display().to_string());
    let args =
        ["chain", "deploy", "--rpc-url", net.chain.url(), "--key", &key, "--token", &token, "--out", &out];
    let params = ["--force", "--hold", "60s", "--notice", "5s"];
    let binary = sublet_tests::sublet_binary().unwrap();
    let said = succeed(&binary, net.dir(), &[&args[..], &params].concat()).await.unwrap();
    assert!(said.contains("(DIV)"), "{said}");
    net.deployment = Deployment::read(&file).unwrap();
    net.bank = Chain::connect(net.chain.url(), net.deployment.clone(), deployer).await.unwrap();
}

#[tokio::test]
async fn a_token_of_six_decimals_is_deposited_spent_and_withdrawn() {
    let (_dir, mut net) = devnet().await;
    change_token(&mut net).await;
    add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();

    let refused = ask(&buyer, &["wallet", "deposit", "1.2345678"]).await;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.stderr.contains("6 decimals; deposit 1.234567 instead"), "{refused:?}");
    let done = told(&buyer, &["wallet", "deposit", "30 DIV"]).await;
    assert_eq!(done.as_array().unwrap().len(), 2, "approved and deposited: {done}");
    let refused = ask(&buyer, &["wallet", "deposit", "1 CTK"]).await;
    assert!(refused.stderr.contains("give it in DIV"), "{refused:?}");

    until_offers(&buyer, 1).await;
    let offers = ask(&buyer, &["offer", "list"]).await;
    assert!(offers.stdout.contains("9 DIV/h"), "{offers:?}");
    let rent = ["rent", "--memory", "256MiB", "--for", "10m", "--max-rate", "9 DIV/h", "--yes"];
    let rented = told(&buyer, &rent).await;
    let id = rented["id"].as_str().unwrap();
    told(&buyer, &["lease", "close", id]).await;
    until("nothing is metered", SOON, async || {
        let lease = told(&buyer, &["lease", "show", id]).await;
        Ok((lease["metered"] != "0").then_some(()))
    })
    .await
    .unwrap();

    told(&buyer, &["wallet", "withdraw", "20"]).await;
    let wallet = told(&buyer, &["wallet", "balance"]).await;
    assert_eq!(wallet["wallet"], (40 * BASE_UNITS_PER_CTK).to_string(), "{wallet}");
    let shown = ask(&buyer, &["wallet", "balance"]).await.stdout;
    assert!(shown.contains("40 DIV") && !shown.contains("CTK"), "{shown}");
    net.down().await.unwrap();
}

#[tokio::test]
async fn a_new_network_is_paid_in_the_token_that_its_founder_names() {
    let (dir, net) = devnet().await;
    let token = create_token(&net, net.bank.address()).await;
    let (binary, home) = (sublet_tests::sublet_binary().unwrap(), dir.path().join("founder"));
    let file = dir.path().join("network.json").display().to_string();
    let create = async |token: Address| {
        let market = ["network", "create", "--name", "test", "--rpc-url", net.chain.url(), "--out", &file];
        let more = ["--bootstrap", "/ip4/127.0.0.1/tcp/1", "--token", &token.to_string()];
        succeed(&binary, &home, &[&market[..], &more].concat()).await
    };
    let said = create(token).await.unwrap();
    assert!(said.contains(" in DIV"), "{said}");
    let refused = create(net.deployment.token).await.unwrap_err().to_string();
    assert!(refused.contains("is paid in DIV"), "{refused}");
    net.down().await.unwrap();
}
