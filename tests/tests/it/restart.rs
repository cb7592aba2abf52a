//! A node that crashes, and is back while its peers still have its QUIC connection.

use sublet::devnet::market::{SELLER_FUNDS, deposit, offer_of};

use crate::support::{devnet, host, post_offer, reconfigured, unit, until_offers, until_peers};

#[tokio::test]
async fn its_offers_reach_its_peers_by_gossip() {
    let (_dir, mut net) = devnet().await;
    net.add_node("buyer", 0, None).await.unwrap();
    let buyer = reconfigured(&mut net, "buyer", |text| {
        assert!(text.contains("/tcp/0") && text.contains("[p2p]\n"), "{text}");
        // A comparison of books would bring the offer too.
        text.replace("/tcp/0", "/udp/0/quic-v1").replace("[p2p]\n", "[p2p]\nsync_interval = \"1d\"\n")
    })
    .await;
    let provider = net.add_node("provider", SELLER_FUNDS, Some(host(1, 256, 1))).await.unwrap();
    deposit(&provider, SELLER_FUNDS).await.unwrap();
    until_peers(&buyer, 1).await;

    provider.kill();
    let provider = net.restart("provider", None).unwrap();
    provider.wait_until_up().await.unwrap();
    until_peers(&provider, 1).await;
    post_offer(&provider, &offer_of(unit(256), 100_000_000_000_000, false)).await;
    until_offers(&buyer, 1).await;
    net.down().await.unwrap();
}
