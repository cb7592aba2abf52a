//! Providers with money and the cheapest offers that never answer: the one that works gets the lease all the same.
//! Its buyer changes its mind before the machine has started.

use std::time::Instant;

use libp2p::{Multiaddr, identity::Keypair};
use sublet::devnet::{
    Devnet,
    market::{BUYER_FUNDS, SELLERS, add_seller, deposit},
};
use sublet_api::types::{BidInfo, LeaseInfo};
use sublet_base::phase::BuyerPhase;
use sublet_chain::{Call, Chain};
use sublet_market::{EndReason, Offer, OrderKey, amount::BASE_UNITS_PER_CTK, samples};
use sublet_p2p::{self as p2p, P2pConfig};
use sublet_tests::{
    attack::{Attack, Attacker},
    command::{json, until},
    images,
};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::support::{SOON, ask, devnet, unit, until_offers};

const SILENT: usize = 5;
const OFFERS_OF_EACH: usize = 2;
const FUNDS: u128 = 2 * BASE_UNITS_PER_CTK;

/// Announces offers that are nearly free, takes every question, and says nothing.
async fn keep_silent(net: &Devnet, meet: &[Multiaddr]) -> DropGuard {
    let wallet = net.wallet().await.unwrap();
    net.fund(wallet.address(), FUNDS).await.unwrap();
    let key = OrderKey::from_bytes(&wallet.to_bytes().0).unwrap();
    let chain = Chain::connect(net.chain.url(), net.deployment.clone(), wallet).await.unwrap();
    for call in [Call::Approve { amount: FUNDS }, Call::Deposit { amount: FUNDS }] {
        chain.execute(call).await.unwrap();
    }
    let stop = CancellationToken::new();
    let mut config = P2pConfig::new(Keypair::generate_ed25519(), chain.domain());
    config.bootstrap = meet.to_vec();
    let (p2p, mut questions) = p2p::spawn(config, stop.clone()).await.unwrap();
    let node = p2p.node();
    until("it meets the others", SOON, async || Ok((p2p.status().await?.subscribers > 0).then_some(())))
        .await
        .unwrap();
    for series in 0..OFFERS_OF_EACH {
        let offer = Offer {
            node,
            unit: unit(512),
            price_per_second: 1_000 + u64::try_from(series).unwrap(),
            valid_until: chain.now() + 600,
            ..samples::offer_of(&key, u64::try_from(series).unwrap())
        };
        p2p.publish(key.sign(offer, &chain.domain()).into()).await.unwrap();
    }
    tokio::spawn(async move {
        // Kept, so that nobody is told that no answer comes.
        let mut kept = Vec::new();
        while let Some(question) = questions.recv().await {
            kept.push(question);
        }
        drop(p2p);
    });
    stop.drop_guard()
}

#[tokio::test]
async fn silent_providers_do_not_keep_a_bid_from_the_one_that_answers() {
    let (_dir, mut net) = devnet().await;
    let (live, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    let meet: Vec<Multiaddr> =
        buyer.status().await.unwrap().listen.iter().map(|text| text.parse().unwrap()).collect();
    let mut silent = Vec::new();
    for _ in 0..SILENT {
        silent.push(keep_silent(&net, &meet).await);
    }
    until_offers(&buyer, 1 + SILENT * OFFERS_OF_EACH).await;

    let (binary, home) = (buyer.binary(), buyer.home().path());
    let posted = ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "10m"];
    let begun = Instant::now();
    let bid: BidInfo = json(binary, home, &posted).await.unwrap();
    let id = bid.id.to_string();
    let settled = until("the lease is settled", SOON, async || {
        let bid: BidInfo = json(binary, home, &["bid", "show", &id]).await?;
        Ok(matches!(bid.phase, BuyerPhase::Settled | BuyerPhase::Leased).then_some(bid))
    })
    .await
    .unwrap();
    assert_eq!(settled.provider, Some(live.address().unwrap()));
    let row = Attack {
        name: "silent providers",
        by: Attacker::Provider,
        cost: format!("{SILENT} CTK that stay theirs, for {} offers", SILENT * OFFERS_OF_EACH),
        got: format!(
            "a bid was settled with an honest provider after {:.0} s",
            begun.elapsed().as_secs_f64()
        ),
    };
    row.record().unwrap();

    // Its owner does not want it any more, and need not wait until that is possible.
    let cancelled = ask(&buyer, &["bid", "cancel", &id]).await;
    assert!(cancelled.stderr.contains(&format!("sublet lease close {id}")), "{cancelled:?}");
    let closed = ask(&buyer, &["lease", "close", &id]).await;
    assert_eq!(closed.code, Some(0), "{closed:?}");
    assert!(closed.stdout.contains("as soon as it can"), "{closed:?}");
    let lease = until("the lease is closed once it has begun", SOON, async || {
        let leases: Vec<LeaseInfo> = json(binary, home, &["lease", "list"]).await?;
        Ok(leases.into_iter().find(|lease| lease.ended.is_some()))
    })
    .await
    .unwrap();
    assert_eq!(lease.ended.map(|end| end.reason), Some(EndReason::Closed));
    drop(silent);
    net.down().await.unwrap();
}
