//! What costs a bond, burns money or silences an offer is said before it is done; and what a buyer can do with its lease
//! while its node does not run.

use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLERS, add_seller, deposit},
};
use sublet_market::LeaseState;
use sublet_tests::{
    command::{Outcome, until},
    images,
};

use crate::support::{SOON, ask, devnet, metrics_page, told, until_active, until_ended, until_offers};

/// Nobody can answer, so it is not done; the reason names the price.
fn assert_asked(outcome: &Outcome, price: &str) {
    assert_eq!(outcome.code, Some(4), "{outcome:?}");
    assert!(outcome.stderr.contains(price) && outcome.stderr.contains("--yes"), "{outcome:?}");
}

/// The seller has 20 CTK and needs 1.5 of them for its offer.
async fn an_unfunded_offer_says_so_at_once(seller: &NodeProcess) {
    let withdraw = ["wallet", "withdraw", "19"];
    assert_asked(&ask(seller, &withdraw).await, "withdraw at most 18.5 CTK");
    told(seller, &[&withdraw[..], &["--yes"]].concat()).await;
    let offers = told(seller, &["offer", "list", "--mine"]).await;
    assert_eq!((&offers[0]["refused"], &offers[0]["digest"]), (&"unfunded".into(), &serde_json::Value::Null));
    let listed = ask(seller, &["offer", "list"]).await.stdout;
    assert!(listed.contains("unfunded: buyers do not see it"), "{listed}");
    until("the log does not say it", SOON, async || {
        Ok(seller.log_tail().contains("reason=\"unfunded\"").then_some(()))
    })
    .await
    .unwrap();
    until("the metrics do not say it", SOON, async || {
        Ok(metrics_page(seller.home().path()).await.contains("sublet_offers_unfunded 1").then_some(()))
    })
    .await
    .unwrap();
    told(seller, &["wallet", "deposit", "19"]).await;
}

#[tokio::test]
async fn nothing_is_forfeited_without_a_question_and_a_lease_outlives_its_buyers_node() {
    let (_dir, mut net) = devnet().await;
    let (seller, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    until_offers(&seller, 1).await;
    an_unfunded_offer_says_so_at_once(&seller).await;
    until_offers(&buyer, 1).await;
    let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "10m", "--yes"]).await;
    let id = rented["id"].as_str().unwrap();
    until_active(&buyer, id).await;

    assert_asked(&ask(&seller, &["lease", "close", id]).await, "costs you 0.0125 CTK of the bond");
    assert_asked(&ask(&buyer, &["lease", "reject", id]).await, "of your money");

    buyer.stop(SOON).await;
    let leases = told(&buyer, &["lease", "list"]).await;
    assert_eq!((&leases[0]["id"], &leases[0]["state"]), (&id.into(), &"active".into()));
    let login = ask(&buyer, &["lease", "ssh", id, "--", "uname"]).await;
    assert_eq!(login.stdout.trim(), "Linux", "{login:?}");
    let closed = told(&buyer, &["lease", "close", id]).await;
    assert_eq!(closed["call"], "close");
    let bill = told(&buyer, &["bill"]).await;
    assert!(bill["lines"].as_array().unwrap().iter().any(|line| line["tx"] == closed["tx"]), "{bill}");

    let buyer = net.restart("buyer", None).unwrap();
    buyer.wait_until_up().await.unwrap();
    let ended = until_ended(&buyer, id).await;
    assert_eq!(ended["access"], serde_json::Value::Null, "there is nothing to reach any more");
    assert_eq!(told(&buyer, &["bill"]).await["total"], bill["total"]);
    net.down().await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_provider_can_give_a_lease_up_while_its_activation_is_pending() {
        let (_dir, mut net) = devnet().await;
        let (seller, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        until_offers(&buyer, 1).await;
        let bid = ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "10m"];
        let id = told(&buyer, &bid).await["id"].as_str().unwrap().to_owned();
        let state = async || net.bank.lease(id.parse().unwrap()).await.unwrap().state;

        net.chain.set_block_time(0).await.unwrap();
        until("the bid is not settled", SOON, async || {
            net.chain.mine(1).await?;
            Ok((state().await == LeaseState::Opened).then_some(()))
        })
        .await
        .unwrap();
        // One more block confirms the settlement.
        net.chain.mine(1).await.unwrap();
        until("no activation is sent", SOON, async || Ok(net.chain.has_pending().await?.then_some(())))
            .await
            .unwrap();

        let machine = seller.home().path().join("machines").join(&id[2..]);
        assert!(machine.exists());
        let mine_once_removed = async {
            until("the machine stays", SOON, async || Ok((!machine.exists()).then_some(()))).await.unwrap();
            net.chain.set_block_time(1).await.unwrap();
        };
        let close = ["lease", "close", &id, "--yes"];
        let (closed, ()) = tokio::join!(told(&seller, &close), mine_once_removed);
        assert_eq!(closed["call"], "providerClose");
        assert_eq!(state().await, LeaseState::Ended);
        assert!(!machine.exists());
        net.down().await.unwrap();
    }
}
