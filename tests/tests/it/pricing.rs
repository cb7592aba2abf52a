//! A price in dollars, from the market's feed to a buyer's quote, budget and bill. No guest boots.

use alloy_primitives::Address;
use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit},
};
use sublet_base::wall;
use sublet_chain::{Deployment, anvil::FakePriceFeed};
use sublet_tests::command::until;

use crate::support::{SOON, ask, devnet, host, reconfigured, told, until_offers};

const FEED: Address = Address::repeat_byte(0xfe);

/// A round of `age` seconds ago, in which a token is worth so many cents.
async fn publish(net: &Devnet, cents: i128, age: u64) {
    let feed = FakePriceFeed { answer: cents * 1_000_000, updated_at: wall::unix_seconds() - age };
    net.chain.set_code(FEED, feed.code()).await.unwrap();
}

/// Waits until a provider's only offer has this reason, and checks that people are told it in words.
async fn until_paused(seller: &NodeProcess, code: &str, words: &str) {
    let is_paused = async || Ok((told(seller, &["offer", "list"]).await[0]["refused"] == code).then_some(()));
    until("the offer does not pause", SOON, is_paused).await.unwrap();
    for command in [&["offer", "list"][..], &["status"]] {
        let said = ask(seller, command).await.stdout;
        assert!(said.contains(words), "{said}");
    }
}

async fn shows(node: &NodeProcess, command: &[&str], texts: &[&str]) {
    let outcome = ask(node, command).await;
    let said = format!("{}{}", outcome.stdout, outcome.stderr);
    assert!(texts.iter().all(|text| said.contains(text)), "{command:?}: {said}");
}

/// Names the feed as the market's operator does, in the seller's own deployment file.
async fn name_feed(net: &mut Devnet, seller: &NodeProcess) {
    let (file, feed) = (seller.home().path().join("deployment.json"), FEED.to_string());
    let url = net.rpc_url.clone();
    let extend =
        ["chain", "extend", "--rpc-url", &url, "--deployment", file.to_str().unwrap(), "--price-feed", &feed];
    shows(seller, &extend, &["no price feed at"]).await;
    assert_eq!(Deployment::read(&file).unwrap().price_feed(), None);
    publish(net, 5, 0).await;
    shows(seller, &extend, &["1 CTK = $0.05"]).await;
    net.deployment = Deployment::read(&file).unwrap();
}

#[tokio::test]
async fn an_offer_in_dollars_follows_the_markets_feed_and_pauses_when_that_fails() {
    let (_dir, mut net) = devnet().await;
    net.trial_boot = false;
    let seller = net.add_node("seller", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    let post = ["offer", "post", "--memory", "256MiB", "--disk", "1GiB", "--price", "0.18USD/h"];
    shows(&seller, &post, &["set price_feed.address"]).await;
    shows(&seller, &["rent", "--max-rate", "$0.18/h"], &["is in dollars", "no price feed"]).await;
    name_feed(&mut net, &seller).await;
    let seller = reconfigured(&mut net, "seller", |text| text + "\n[price_feed]\npoll = '1s'\n").await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();

    let posted = told(&seller, &post).await;
    assert_eq!(posted["policy"]["price"]["fixed"]["usd_per_hour"], "0.18");
    assert_eq!(until_offers(&buyer, 1).await[0]["price_per_second"], "1000000000000000");
    shows(&buyer, &["offer", "list"], &["3.6 CTK/h", "$0.18/h", "1 CTK = $0.05"]).await;
    // Without --yes it only quotes.
    shows(
        &buyer,
        &["rent", "--memory", "256MiB", "--disk", "1GiB"],
        &["3.6 CTK/h", "$0.18/h", "$129.60/month"],
    )
    .await;
    let limited = ["rent", "--memory", "256MiB", "--max-rate", "$0.18/h"];
    shows(&buyer, &limited, &["$0.18/h is 3.6 CTK/h now", "1 provider fits", "you get 1 vCPU"]).await;
    shows(&buyer, &["budget", "set", "20/day"], &["20 CTK ($1.00) a day"]).await;
    assert_eq!(told(&buyer, &["bill"]).await["price_feed"]["usd_per_token"], "0.05");

    publish(&net, 500, 0).await;
    until_paused(&seller, "feed_jumped", "jumped from 1 CTK = $0.05 to 1 CTK = $5").await;
    until_offers(&buyer, 0).await;
    publish(&net, 5, 3 * 3_600).await;
    until_paused(&seller, "feed_stale", "the price feed is stale").await;
    publish(&net, 5, 0).await;
    until_offers(&buyer, 1).await;

    let series = posted["series"].as_str().unwrap();
    let change = async |flags: &[&str]| told(&seller, &[&["offer", "change", series], flags].concat()).await;
    let auto =
        change(&["--price", "auto", "--floor", "0.36USD/h", "--ceiling", "1USD/h", "--when-idle"]).await;
    assert_eq!(auto["price_per_second"], "2000000000000000");
    until_paused(&seller, "host_not_idle", "has not been idle for long enough").await;
    assert_eq!(change(&["--price", "9/h", "--always"]).await["policy"], Value::Null);
    told(&seller, &[&post[..], &["--interruptible", "2m"]].concat()).await;
    until_offers(&buyer, 2).await;
    shows(&buyer, &["offer", "list", "--wide"], &["NOTICE", " 2m ", "9 CTK/h"]).await;
    net.down().await.unwrap();
}
