//! A machine boots while its settlement gets deep: nobody gets in before that, and it goes when the settlement is undone.

use std::{fs, time::Duration};

use alloy_primitives::B256;
use sublet::devnet::market::{BUYER_FUNDS, SELLERS, add_seller, deposit};
use sublet_market::LeaseState;
use sublet_tests::{command::until, images};

use crate::support::{SOON, ask, devnet_with_blocks, reconfigured, told, until_offers};

/// Far more blocks than this test lasts.
const DEEP: &str = "confirmations = 2000";

#[tokio::test]
async fn a_machine_boots_behind_its_door_and_goes_when_its_settlement_is_undone() {
    let (_dir, mut net) = devnet_with_blocks(Duration::from_secs(1)).await;
    net.add_node("hub", 0, None).await.unwrap();
    add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let provider = reconfigured(&mut net, SELLERS[2].name, |text| {
        text.replace("confirmations = 1", DEEP)
            .replace("[provider]", "[provider]\nsettle_within = \"15s\"\nsettle_for_unknown = false")
    })
    .await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    until_offers(&buyer, 1).await;
    let bid = ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "10m"];
    let id = told(&buyer, &bid).await["id"].as_str().unwrap().to_owned();

    let machine = provider.home().path().join("machines").join(&id[2..]);
    until("no machine boots", SOON, async || {
        let console = fs::read_to_string(machine.join("console.log")).unwrap_or_default();
        Ok(console.contains("sublet-guest: ready").then_some(()))
    })
    .await
    .unwrap();
    let lease: B256 = id.parse().unwrap();
    assert_eq!(net.bank.lease(lease).await.unwrap().state, LeaseState::Opened, "it is not activated yet");
    assert!(!machine.join("forward").exists(), "no port of the host leads to it");
    let shown = told(&buyer, &["bid", "show", &id]).await;
    assert!(shown["access"].is_null(), "{shown}");
    let login = ask(&buyer, &["lease", "ssh", &id, "--", "true"]).await;
    assert_ne!(login.code, Some(0), "{login:?}");

    // It would settle again.
    buyer.kill();
    let mut depth = 1;
    while net.bank.lease(lease).await.unwrap().state != LeaseState::None {
        net.chain.reorg(depth).await.unwrap();
        depth += 1;
    }
    // The provider waits until every block up to the deadline is deep enough.
    net.chain.advance(20).await.unwrap();
    net.chain.mine(2_050).await.unwrap();
    until("the machine of an undone settlement stays", SOON, async || Ok((!machine.exists()).then_some(())))
        .await
        .unwrap();
    net.down().await.unwrap();
}
