//! Nodes that were away while the chain went on.

use serde_json::Value;
use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLERS, add_seller},
};
use sublet_tests::{
    command::until,
    images,
    rpc_proxy::{Fault, Quirk},
};

use crate::{
    chains::endpoint,
    support::{SOON, ask, devnet, told, until_active, until_ended, until_offers},
};

async fn until_condition(node: &NodeProcess, kind: &str, is_there: bool) {
    let looked = until(kind, SOON, async || {
        let all: Vec<Value> = node.client()?.get("/v1/conditions").await?;
        Ok((all.iter().any(|one| one["kind"] == kind) == is_there).then_some(()))
    });
    looked.await.unwrap();
}

#[tokio::test]
async fn a_provider_declines_bids_while_it_is_behind_and_a_buyer_gets_over_pruned_logs() {
    let (_dir, mut net) = devnet().await;
    let (sellers, buyers) =
        (endpoint(&net.chain, &[]).await, endpoint(&net.chain, &[Quirk::LogsKept(150)]).await);
    net.rpc_url = sellers.url().into();
    let (seller, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    net.rpc_url = buyers.url().into();
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    told(&buyer, &["wallet", "deposit", "20"]).await;
    until_offers(&buyer, 1).await;

    // Everything works but the logs.
    sellers.set(Fault::Quirks(&[Quirk::LogRange(0)])).await.unwrap();
    until_condition(&seller, "catching_up", true).await;
    let status = ask(&seller, &["status"]).await;
    assert!(status.code != Some(0) && status.stdout.contains("declines bids"), "{status:?}");
    let bid = told(&buyer, &["bid", "post", "--memory", "256MiB", "--max-rate", "9/h", "--for", "1h"]).await;
    let id = bid["id"].as_str().unwrap();
    let declined = until("the bid is not declined", SOON, async || {
        Ok(told(&buyer, &["bid", "explain", id]).await.to_string().contains("catching up").then_some(()))
    });
    declined.await.unwrap();

    sellers.set(Fault::Quirks(&[Quirk::LogRange(10)])).await.unwrap();
    until_condition(&seller, "catching_up", false).await;
    let leased = until("the bid is not taken", SOON, async || {
        Ok(told(&buyer, &["lease", "list"]).await.get(0).cloned())
    });
    leased.await.unwrap();
    until_active(&buyer, id).await;

    buyer.stop(SOON).await;
    told(&seller, &["lease", "close", id, "--yes"]).await;
    let ended = until_ended(&seller, id).await;
    net.chain.mine(200).await.unwrap();
    let buyer = net.restart("buyer", None).unwrap();
    buyer.wait_until_up().await.unwrap();
    until_condition(&buyer, "events_missed", true).await;
    let seen = until_ended(&buyer, id).await;
    assert_eq!(seen["ended"]["reason"], ended["ended"]["reason"], "{seen}");
    net.down().await.unwrap();
}
