//! Leases whose settlement the provider sends: an accept for a buyer that nobody knows is a sale, not an option. And
//! buyers that have tokens and no gas money.

use alloy::{network::TransactionResponse as _, providers::Provider as _};
use alloy_primitives::{Address, B256};
use libp2p::{Multiaddr, identity::Keypair};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, IMAGE, SELLER_FUNDS, SELLERS, add_seller, deposit, offer_of},
};
use sublet_api::types::{BidInfo, OfferInfo};
use sublet_chain::{Call, Chain};
use sublet_market::{
    Accept, Bid, Decline, DeclineCode, LeaseState, Manifest, Order as _, OrderKey, Signed, Spec,
    TradeRequest, TradeResponse, Traits, samples,
};
use sublet_p2p::{self as p2p, Inbound, P2p, P2pConfig};
use sublet_tests::{
    command::{json, until},
    images,
};
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::support::{
    SOON, devnet, host, metrics_page, post_offer, told, trader, unit, until_active, until_offers,
};

const WANTED: [&str; 8] = ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "10m"];

async fn addresses(node: &NodeProcess) -> Vec<Multiaddr> {
    node.status().await.unwrap().listen.iter().map(|text| text.parse().unwrap()).collect()
}

/// How many transactions an address has sent.
async fn sent_by(net: &Devnet, address: Address) -> u64 {
    net.chain.provider().get_transaction_count(address).await.unwrap()
}

/// Who has sent a transaction.
async fn sender(net: &Devnet, tx: B256) -> Address {
    net.chain.provider().get_transaction_by_hash(tx).await.unwrap().unwrap().from()
}

/// A peer that is not our node, which has met `there`.
async fn join(net: &Devnet, there: &[Multiaddr]) -> (P2p, mpsc::Receiver<Inbound>, DropGuard) {
    let stop = CancellationToken::new();
    let mut config = P2pConfig::new(Keypair::generate_ed25519(), net.deployment.domain());
    config.bootstrap = there.to_vec();
    let (p2p, inbound) = p2p::spawn(config, stop.clone()).await.unwrap();
    until("it meets nobody", SOON, async || Ok((p2p.status().await?.subscribers > 0).then_some(())))
        .await
        .unwrap();
    (p2p, inbound, stop.drop_guard())
}

#[tokio::test]
async fn who_has_tokens_and_no_gas_money_rents_tops_up_and_closes_and_the_provider_sends_it() {
    let (_dir, mut net) = devnet().await;
    let (seller, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    until_offers(&buyer, 1).await;
    let (us, them) = (buyer.address().unwrap(), seller.address().unwrap());
    net.chain.set_balance(us, 0).await.unwrap();
    let before = sent_by(&net, us).await;

    // So slow that the machine is there a good while before its lease is active.
    net.chain.set_block_time(3).await.unwrap();
    let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "10m", "--yes"]).await;
    let id = rented["id"].as_str().unwrap();
    let settled = told(&buyer, &["bid", "show", id]).await["settle_tx"].as_str().unwrap().parse().unwrap();
    assert_eq!(sender(&net, settled).await, them, "an accept is a sale");

    told(&buyer, &["lease", "top-up", id, "--for", "10m"]).await;
    net.chain.set_block_time(1).await.unwrap();
    let lease = until_active(&buyer, id).await;
    assert_eq!(lease.funded_until, lease.started_at + 1_200);
    let closed = told(&buyer, &["lease", "close", id]).await;
    assert_eq!(closed["call"], "close");
    assert_eq!(sent_by(&net, us).await, before, "it has sent nothing");

    // Who has paid for a lease has points, and chooses among accepts as before.
    net.fund(us, 0).await.unwrap();
    let again: BidInfo = json(buyer.binary(), buyer.home().path(), &WANTED).await.unwrap();
    let settled = until("the second bid is not settled", SOON, async || {
        let bid: BidInfo =
            json(buyer.binary(), buyer.home().path(), &["bid", "show", &again.id.to_string()]).await?;
        Ok(bid.settle_tx)
    });
    assert_eq!(sender(&net, settled.await.unwrap()).await, us);
    net.down().await.unwrap();
}

/// A buyer of its own make, and what it wants.
struct Shopper {
    chain: Chain,
    key: OrderKey,
    p2p: P2p,
    there: Vec<Multiaddr>,
    offer: OfferInfo,
    spec: Spec,
    manifest: Manifest,
    _stop: DropGuard,
}

impl Shopper {
    async fn new(net: &Devnet, seller: &NodeProcess) -> Self {
        let there = addresses(seller).await;
        let ((key, chain), (p2p, mut inbound, stop)) = (trader(net).await, join(net, &there).await);
        tokio::spawn(async move { while inbound.recv().await.is_some() {} });
        let offer = until("the offer is announced", SOON, async || {
            let offers: Vec<OfferInfo> =
                json(seller.binary(), seller.home().path(), &["offer", "list"]).await?;
            Ok(offers.into_iter().find(|offer| offer.digest.is_some()))
        });
        let manifest = Manifest {
            salt: B256::repeat_byte(7),
            image: IMAGE.to_owned(),
            ssh_authorized_keys: vec!["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA".into()],
            ..Manifest::default()
        };
        let spec =
            Spec { manifest: manifest.hash().unwrap(), unit: unit(256), traits: Traits::default(), units: 1 };
        Self { chain, key, p2p, there, offer: offer.await.unwrap(), spec, manifest, _stop: stop }
    }

    fn bid(&self, salt: u64) -> Signed<Bid> {
        let bid = Bid {
            node: self.p2p.node(),
            max_rate: self.offer.terms.price_per_second,
            valid_until: self.chain.now() + 300,
            ..samples::bid_of(&self.key, &self.spec, salt)
        };
        self.key.sign(bid, &self.chain.domain())
    }

    /// The accept that the offer comes to, for somebody to sign.
    fn accept(&self, bid: &Bid) -> Accept {
        let terms = &self.offer.terms;
        Accept {
            bid: bid.digest(&self.chain.domain()),
            offer: self.offer.digest.unwrap(),
            provider: self.offer.provider,
            arbiter: Address::ZERO,
            node: self.offer.node,
            rate: terms.price_per_second,
            bond_seconds: bid.bond_seconds(terms.price_per_second, terms.bond_seconds),
            activate_within: terms.activate_within,
            max_duration: terms.max_duration,
            burn: terms.burn,
            settle_by: self.chain.now() + 30,
        }
    }

    async fn ask(&self, request: TradeRequest) -> TradeResponse {
        self.p2p.request(self.offer.node, self.there.clone(), request).await.unwrap()
    }

    async fn buy(&self, bid: Signed<Bid>, mandate: Signed<Accept>) -> TradeResponse {
        let (spec, manifest) = (self.spec.clone(), self.manifest.canonical_bytes().unwrap());
        let mandate = Box::new(mandate);
        self.ask(TradeRequest::Buy { bid, spec, manifest, mandate }).await
    }
}

fn refused(answer: &TradeResponse) -> DeclineCode {
    let TradeResponse::Declined(Decline { code, .. }) = answer else { panic!("{answer:?}") };
    *code
}

#[tokio::test]
async fn an_unknown_buyer_gets_what_it_has_signed_for_and_no_option() {
    let (_dir, mut net) = devnet().await;
    let seller = net.add_node("seller", SELLER_FUNDS, Some(host(2, 1_024, 4))).await.unwrap();
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    post_offer(&seller, &offer_of(unit(256), SELLERS[2].price_per_second, false)).await;
    let shopper = Shopper::new(&net, &seller).await;
    let domain = shopper.chain.domain();
    let bid = shopper.bid(1);

    let ask = TradeRequest::Ask {
        bid: bid.clone(),
        spec: shopper.spec.clone(),
        offer: shopper.offer.digest.unwrap(),
        manifest: shopper.manifest.canonical_bytes().unwrap(),
    };
    assert_eq!(refused(&shopper.ask(ask).await), DeclineCode::Mandate);
    let accept = shopper.accept(&bid.order);
    let cheap = Accept { rate: accept.rate - 1, ..accept.clone() };
    assert_eq!(
        refused(&shopper.buy(bid.clone(), shopper.key.sign(cheap, &domain)).await),
        DeclineCode::Malformed
    );
    let stranger = OrderKey::from_bytes(&[9; 32]).unwrap();
    assert_eq!(
        refused(&shopper.buy(bid.clone(), stranger.sign(accept.clone(), &domain)).await),
        DeclineCode::Malformed
    );
    let page = metrics_page(seller.home().path()).await;
    assert!(page.contains("sublet_promises{phase=\"held\"} 0"), "nothing is held for it");

    let before = sent_by(&net, shopper.key.address()).await;
    let answer = shopper.buy(bid, shopper.key.sign(accept.clone(), &domain)).await;
    assert!(matches!(answer, TradeResponse::Accept(ours) if ours.order == accept));
    until("the provider does not settle", SOON, async || {
        Ok((shopper.chain.lease(accept.bid).await?.state == LeaseState::Opened).then_some(()))
    })
    .await
    .unwrap();
    assert_eq!(sent_by(&net, shopper.key.address()).await, before);
    net.down().await.unwrap();
}

/// Wants to settle itself, accepts, and waits for somebody who pays more.
async fn sell_options(net: &Devnet, there: &[Multiaddr]) -> (Address, DropGuard) {
    let ((key, chain), (p2p, mut inbound, stop)) = (trader(net).await, join(net, there).await);
    let (provider, domain) = (key.address(), chain.domain());
    let offer = sublet_market::Offer {
        node: p2p.node(),
        price_per_second: SELLERS[0].price_per_second,
        traits: Traits::new([format!("image={IMAGE}")]).unwrap(),
        valid_until: chain.now() + 600,
        ..samples::offer_of(&key, 1)
    };
    p2p.publish(key.sign(offer, &domain).into()).await.unwrap();
    tokio::spawn(async move {
        let _connected = p2p;
        while let Some(message) = inbound.recv().await {
            let Inbound::Trade(trade) = message else { continue };
            let answer = match &trade.request {
                TradeRequest::Ask { .. } => TradeResponse::Declined(Decline::new(DeclineCode::Mandate, "")),
                TradeRequest::Buy { mandate, .. } => {
                    TradeResponse::Accept(key.sign(mandate.order.clone(), &domain))
                }
                _ => TradeResponse::Noted,
            };
            let _ = trade.reply.send(answer);
        }
    });
    (provider, stop)
}

#[tokio::test]
async fn the_provider_settles_a_bid_that_names_it_as_the_settler() {
    let (_dir, mut net) = devnet().await;
    let seller = net.add_node("seller", SELLER_FUNDS, Some(host(2, 1_024, 4))).await.unwrap();
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    post_offer(&seller, &offer_of(unit(256), SELLERS[2].price_per_second, false)).await;
    let shopper = Shopper::new(&net, &seller).await;
    let named = |settler, salt| {
        let bid = Bid { settler, provider: shopper.offer.provider, ..shopper.bid(salt).order };
        shopper.key.sign(bid, &shopper.chain.domain())
    };
    let bid = named(shopper.offer.provider, 1);
    let id = bid.order.digest(&shopper.chain.domain());
    let ask = TradeRequest::Ask {
        bid,
        spec: shopper.spec.clone(),
        offer: shopper.offer.digest.unwrap(),
        manifest: shopper.manifest.canonical_bytes().unwrap(),
    };
    assert!(matches!(shopper.ask(ask).await, TradeResponse::Accept(_)));
    until("the provider does not settle", SOON, async || {
        Ok((shopper.chain.lease(id).await?.state != LeaseState::None).then_some(()))
    })
    .await
    .unwrap();
    // Nothing else may be settled with that signature.
    let again = named(Address::ZERO, 2);
    let accept = shopper.key.sign(shopper.accept(&again.order), &shopper.chain.domain());
    let refused = shopper.chain.execute(Call::Settle { bid: again, accept }).await.unwrap_err();
    assert_eq!(refused.revert_name(), Some("AcceptSignatureInvalid"));
    net.down().await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_provider_that_dies_with_the_settlement_on_its_way_settles_once() {
        let (_dir, mut net) = devnet().await;
        // The others meet through it.
        net.add_node("hub", 0, None).await.unwrap();
        let (seller, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let them = seller.address().unwrap();
        let seller = net.restart(seller.name(), Some("sender.settle.sent")).unwrap();
        seller.wait_until_up().await.unwrap();
        until_offers(&buyer, 1).await;
        let before = sent_by(&net, them).await;

        let bid: BidInfo = json(buyer.binary(), buyer.home().path(), &WANTED).await.unwrap();
        until("it has not died", SOON, async || Ok(seller.exited())).await.unwrap();
        let seller = net.restart(seller.name(), None).unwrap();
        seller.wait_until_up().await.unwrap();
        let id = serde_json::to_value(bid.id).unwrap();
        until("the lease does not start", SOON, async || {
            let leases = told(&seller, &["lease", "list"]).await;
            let lease = leases.as_array().unwrap().iter().find(|lease| lease["id"] == id).cloned();
            Ok(lease.filter(|lease| lease["state"] == "active"))
        })
        .await
        .unwrap();
        // The settlement and the activation.
        assert_eq!(sent_by(&net, them).await, before + 2);
        net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_provider_that_sits_on_its_mandate_is_held_to_its_own_word() {
        let (_dir, mut net) = devnet().await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let (provider, _selfish) = sell_options(&net, &addresses(&buyer).await).await;
        until_offers(&buyer, 1).await;

        let bid: BidInfo = json(buyer.binary(), buyer.home().path(), &WANTED).await.unwrap();
        let settled = until("the buyer does not settle in its place", SOON, async || {
            let bid: BidInfo =
                json(buyer.binary(), buyer.home().path(), &["bid", "show", &bid.id.to_string()]).await?;
            Ok(bid.settle_tx.zip(bid.provider))
        });
        let (tx, by) = settled.await.unwrap();
        assert_eq!((sender(&net, tx).await, by), (buyer.address().unwrap(), provider));
        net.down().await.unwrap();
    }
}
