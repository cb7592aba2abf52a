//! Whose a machine is: nodes that share a cloud account leave each other's machines alone, and no two nodes have one
//! identity unnoticed.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use alloy_primitives::{Address, B256};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, deposit},
};
use sublet_base::{
    home::{Home, read_key},
    wall,
};
use sublet_chain::{Call, Chain};
use sublet_daemon::{config::Config, identity::owner};
use sublet_market::{Accept, Bid, Offer, Order as _, OrderKey, samples};
use sublet_tests::command::{sublet, until};

use crate::{
    attacks::strangers::Stranger,
    support::{SOON, devnet},
};

/// Base units a second.
const RATE: u64 = 1_000_000_000_000_000;

/// A copy of a home as somebody makes it who wants a second node quickly, without what only the running one has.
fn copy_home(from: &Path, to: PathBuf) -> PathBuf {
    fs::create_dir(&to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name();
        let running = ["api.address", "node.log", "sublet.redb"].iter().any(|own| name == *own);
        if entry.file_type().unwrap().is_file() && !running {
            fs::copy(entry.path(), to.join(name)).unwrap();
        }
    }
    to
}

async fn is_logged(node: &NodeProcess, words: &str, within: Duration) -> anyhow::Result<()> {
    until(words, within, || async {
        let log = fs::read_to_string(node.home().path().join("node.log"))?;
        Ok(log.contains(words).then_some(()))
    })
    .await
}

async fn until_logged(node: &NodeProcess, words: &str) {
    is_logged(node, words, SOON).await.unwrap();
}

/// An offer of this home's node, as a copy of it on another host would make one; a peer of both passes it on.
async fn sell_from(net: &Devnet, node: &NodeProcess, home: &Home) {
    let sells = OrderKey::from_bytes(&read_key(&home.wallet_key(), "wallet").unwrap()).unwrap();
    let identity = owner(home, &Config::load(home).unwrap()).unwrap();
    let peer = Stranger::new(net, node).await;
    // Gossip may lose one, and one of the second in which the node has begun to follow the chain may be its own.
    for _ in 0..10 {
        let now = wall::now().duration_since(UNIX_EPOCH).unwrap();
        let seq = u64::try_from(now.as_millis()).unwrap();
        let valid_until = net.bank.now() + 1_800;
        let offer = Offer { node: identity.node, seq, valid_until, ..samples::offer_of(&sells, 1) };
        peer.publish_signed(&sells, offer).await;
        if is_logged(node, "IDENTITY: it has signed an offer", Duration::from_secs(10)).await.is_ok() {
            return;
        }
    }
    panic!("nobody says that the copy sells");
}

/// A lease that the node of this home provides, as a copy of it on another host would agree to it.
async fn agree_to_a_lease(net: &Devnet, home: &Home) {
    let sells = OrderKey::from_bytes(&read_key(&home.wallet_key(), "wallet").unwrap()).unwrap();
    let identity = owner(home, &Config::load(home).unwrap()).unwrap();
    let wallet = net.wallet().await.unwrap();
    let buys = OrderKey::from_bytes(&wallet.to_bytes().0).unwrap();
    net.fund(buys.address(), BUYER_FUNDS).await.unwrap();
    let chain = Chain::connect(net.chain.url(), net.deployment.clone(), wallet).await.unwrap();
    for call in [Call::Approve { amount: BUYER_FUNDS }, Call::Deposit { amount: BUYER_FUNDS }] {
        chain.execute(call).await.unwrap();
    }
    let (now, domain) = (chain.head().await.unwrap().timestamp, chain.domain());
    let bid = Bid {
        buyer: buys.address(),
        settler: buys.address(),
        provider: Address::ZERO,
        arbiter: Address::ZERO,
        spec: B256::repeat_byte(1),
        node: B256::repeat_byte(2),
        max_rate: RATE,
        min_bond: 0,
        min_points: 0,
        duration: 600,
        max_activate_within: 1_800,
        valid_until: now + 300,
        epoch: 0,
        salt: 1,
    };
    let accept = Accept {
        bid: bid.digest(&domain),
        offer: B256::repeat_byte(3),
        provider: sells.address(),
        arbiter: Address::ZERO,
        node: identity.node,
        rate: RATE,
        bond_seconds: 600,
        activate_within: 600,
        max_duration: 600,
        burn: false,
        settle_by: now + 120,
    };
    let settle = Call::Settle { bid: buys.sign(bid, &domain), accept: sells.sign(accept, &domain) };
    chain.execute(settle).await.unwrap();
}

#[tokio::test]
async fn a_copied_home_is_refused_on_the_same_host_and_reported_elsewhere() {
    let (_dir, mut net) = devnet().await;
    let node = net.add_node("original", BUYER_FUNDS, None).await.unwrap();
    deposit(&node, BUYER_FUNDS).await.unwrap();
    let copy = copy_home(node.home().path(), net.dir().join("copy"));
    let refused = sublet(node.binary(), &copy, &["node", "run"]).await.unwrap();
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(
        refused.stderr.contains("same identity") && refused.stderr.contains("sublet init"),
        "{refused:?}"
    );

    // Elsewhere nothing refuses it: what it signs tells.
    let copy = Home::new(copy);
    sell_from(&net, &node, &copy).await;
    agree_to_a_lease(&net, &copy).await;
    until_logged(&node, "ANOTHER NODE RUNS WITH THIS NODE'S IDENTITY: it has agreed to a lease").await;
    net.down().await.unwrap();
}

mod long_suite {
    use serde_json::{Value, json};
    use sublet::devnet::{
        DEVNET_PARAMS, NewNode,
        market::{SELLER_FUNDS, offer_of},
    };
    use sublet_adapter::Owner;
    use sublet_chain::{DeployOptions, deploy};
    use sublet_moto::{IMAGE_ID, Moto};
    use sublet_tests::experiments::Site;

    use super::*;
    use crate::support::{SOON, ask, post_offer, reconfigured, told, until_offers};

    async fn state(moto: &Moto, lease: &str) -> String {
        let found = moto.instances_with_tag("sublet:lease", lease).await.unwrap();
        assert_eq!(found.len(), 1, "{found:?}");
        found[0]["State"]["Name"].as_str().unwrap().to_owned()
    }

    /// An instance of this owner that belongs to no lease, with the tags of one that does. Gives its lease.
    async fn orphan(moto: &Moto, like: &Value, owner: Owner) -> String {
        let lease = owner.market ^ owner.node;
        let own = [("sublet:lease", lease), ("sublet:market", owner.market), ("sublet:node", owner.node)];
        let mut tags = like["Tags"].as_array().unwrap().clone();
        tags.retain(|tag| own.iter().all(|(key, _)| tag["Key"] != *key));
        tags.extend(own.map(|(key, value)| json!({ "Key": key, "Value": value })));
        let tags = json!([{ "ResourceType": "instance", "Tags": tags }]).to_string();
        let run = ["--image-id", IMAGE_ID, "--instance-type", "t3.micro", "--tag-specifications", &tags];
        moto.aws_cli(&[&["ec2", "run-instances"][..], &run].concat()).await.unwrap();
        lease.to_string()
    }

    #[tokio::test]
    async fn nodes_with_one_aws_account_leave_each_others_machines_alone() {
        let (_dir, mut net) = devnet().await;
        let site = Site::aws().await.unwrap();
        let Site::Aws(moto) = &site else { unreachable!("it is asked for") };
        let setup = site.provider(net.dir()).unwrap();
        let seller = net.add_node("seller", SELLER_FUNDS, Some(setup.clone())).await.unwrap();
        net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        // It looks after its machine twice in this time.
        let watchful = |text: String| text + "\n[buyer]\ngive_up_after = \"10s\"\n";
        let buyer = reconfigured(&mut net, "buyer", watchful).await;
        deposit(&seller, SELLER_FUNDS).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        post_offer(&seller, &offer_of(site.unit(), RATE, false)).await;
        until_offers(&buyer, 1).await;
        let bid = ["bid", "post", "--max-rate", "0.0025 CTK/s", "--for", "1h", "--wait"];
        let bid = told(&buyer, &[&bid[..], &site.wanted()].concat()).await;
        let lease = bid["id"].as_str().unwrap();
        let machine = moto.instances_with_tag("sublet:lease", lease).await.unwrap().remove(0);

        // A second node of the same maker, and the same home on another market.
        let new = NewNode { provider: Some(setup), maker: seller.address().ok(), ..NewNode::default() };
        let second = net.add_node_with("second", new).await.unwrap();
        let key = second.address().unwrap().to_string();
        let approved = ask(&seller, &["wallet", "operator", "approve", &key]).await;
        assert_eq!(approved.code, Some(0), "{approved:?}");
        let deploying = DeployOptions { params: DEVNET_PARAMS, ..DeployOptions::default() };
        let (other, _) = deploy(net.chain.url(), net.wallet().await.unwrap(), deploying).await.unwrap();
        let home = copy_home(seller.home().path(), net.dir().join("elsewhere"));
        other.write(&home.join("deployment.json")).unwrap();
        let elsewhere = NodeProcess::start("elsewhere", seller.binary(), Home::new(home)).await.unwrap();

        // Each looks after what is its own and belongs to no lease; so it has seen the seller's machine, too.
        for node in [&second, &elsewhere] {
            let owner = owner(node.home(), &Config::load(node.home()).unwrap()).unwrap();
            let orphan = orphan(moto, &machine, owner).await;
            until("the machine without a lease runs on", SOON, || async {
                Ok((state(moto, &orphan).await == "stopped").then_some(()))
            })
            .await
            .unwrap();
            until_logged(node, "machines of another node or market are in this AWS account").await;
        }
        assert_eq!(state(moto, lease).await, "running");
        assert_eq!(told(&buyer, &["lease", "show", lease]).await["state"], "active");
        elsewhere.stop(SOON).await;

        // Somebody else ends it: there is another one, and its buyer hears that the disk is gone.
        let id = machine["InstanceId"].as_str().unwrap();
        moto.aws_cli(&["ec2", "terminate-instances", "--instance-ids", id]).await.unwrap();
        until("the buyer is not told", SOON, || async {
            let lease = told(&buyer, &["lease", "show", lease]).await;
            Ok(lease["warning"]
                .as_str()
                .is_some_and(|warning| warning.contains("its disk is empty"))
                .then_some(()))
        })
        .await
        .unwrap();
        net.down().await.unwrap();
    }
}
