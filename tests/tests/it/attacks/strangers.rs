//! Orders of keys that were made for the purpose: they cost the node a few questions, and keep nobody out.

use alloy_primitives::B256;
use libp2p::{Multiaddr, identity::Keypair};
use sublet::devnet::{Devnet, NodeProcess};
use sublet_market::{Domain, Offer, OrderKey, samples};
use sublet_p2p::{self as p2p, P2p, P2pConfig, PublishError};
use sublet_tests::{
    attack::{Attack, Attacker},
    command::until,
    rpc_proxy::RpcProxy,
};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::support::{SOON, devnet, metrics_page, told, trader};

const FLOOD: u64 = 1_000;
/// Questions that a flood may cost: a few seconds of four rounds each.
const MOST_READS: u64 = 100;

/// A node that is not ours, connected with `victim`.
pub(crate) struct Stranger {
    p2p: P2p,
    domain: Domain,
    valid_until: u64,
    _stop: DropGuard,
}

impl Stranger {
    pub(crate) async fn new(net: &Devnet, victim: &NodeProcess) -> Self {
        let (domain, stop) = (net.deployment.domain(), CancellationToken::new());
        let mut config = P2pConfig::new(Keypair::generate_ed25519(), domain);
        let listen = victim.status().await.unwrap().listen;
        config.bootstrap = listen.iter().map(|text| text.parse::<Multiaddr>().unwrap()).collect();
        let (p2p, mut inbound) = p2p::spawn(config, stop.clone()).await.unwrap();
        tokio::spawn(async move { while inbound.recv().await.is_some() {} });
        Self { p2p, domain, valid_until: net.bank.now() + 1_800, _stop: stop.drop_guard() }
    }

    /// An offer of so many units; more of them are a newer version.
    async fn publish(&self, key: &OrderKey, units: u32) {
        let (seq, valid_until) = (units.into(), self.valid_until);
        self.publish_signed(key, Offer { seq, units, valid_until, ..samples::offer_of(key, 1) }).await;
    }

    /// Signs an offer and publishes it once somebody listens.
    pub(crate) async fn publish_signed(&self, key: &OrderKey, offer: Offer) {
        let order = key.sign(offer, &self.domain);
        until("nobody listens", SOON, async || match self.p2p.publish(order.clone().into()).await {
            Err(PublishError::NoPeers | PublishError::Congested { .. }) => Ok(None),
            published => {
                published?;
                Ok(Some(()))
            }
        })
        .await
        .unwrap();
    }
}

async fn until_offered(victim: &NodeProcess, units: u32) {
    until("the maker's offer does not get in", SOON, async || {
        let offers = told(victim, &["offer", "list"]).await;
        Ok(offers.as_array().unwrap().iter().any(|offer| offer["units"] == units).then_some(()))
    })
    .await
    .unwrap();
}

async fn received(victim: &NodeProcess) -> u64 {
    let page = metrics_page(victim.home().path()).await;
    let line = page.lines().find_map(|line| line.strip_prefix("sublet_gossip_received_total "));
    line.unwrap().parse().unwrap()
}

#[tokio::test]
async fn a_flood_of_throw_away_keys_costs_few_questions_and_keeps_nobody_out() {
    let (_dir, mut net) = devnet().await;
    let proxy = RpcProxy::start(net.chain.url()).await.unwrap();
    net.rpc_url = proxy.url().to_owned();
    let victim = net.add_node("victim", 0, None).await.unwrap();
    let (honest, _) = trader(&net).await;
    let (flooder, other) = (Stranger::new(&net, &victim).await, Stranger::new(&net, &victim).await);

    let before = proxy.reads();
    for n in 1..=FLOOD {
        let key = OrderKey::from_bytes(&B256::left_padding_from(&n.to_be_bytes()).0).unwrap();
        flooder.publish(&key, 1).await;
        if n == FLOOD / 2 {
            other.publish(&honest, 1).await;
            until_offered(&victim, 1).await;
            // By now its maker is known.
            other.publish(&honest, 2).await;
        }
    }
    until_offered(&victim, 2).await;
    until("the flood does not arrive", SOON, async || {
        Ok((received(&victim).await >= FLOOD / 2).then_some(()))
    })
    .await
    .unwrap();
    let reads = proxy.reads() - before;
    assert!((1..MOST_READS).contains(&reads), "{reads} questions");
    net.down().await.unwrap();
    let attack = Attack {
        name: "orders of throw-away keys",
        by: Attacker::Peer,
        cost: format!("{FLOOD} signatures"),
        got: format!("{reads} questions to the chain"),
    };
    attack.record().unwrap();
}
