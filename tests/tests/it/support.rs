//! What many subjects need: a network, or a chain without one, providers, and how to ask a node.

use std::{fs, net::SocketAddr, os::unix::fs::symlink, path::Path, time::Duration};

use alloy::signers::local::PrivateKeySigner;
use serde_json::Value;
use sublet::{
    devnet::{
        DEVNET_PARAMS, Devnet, DevnetOptions, NodeProcess,
        market::{BUYER_FUNDS, OVERCOMMIT},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_api::types::{LeaseInfo, OfferInfo, PostOffer};
use sublet_chain::{
    Call, Chain, DeployOptions, Deployment,
    anvil::{Anvil, AnvilConfig},
    deploy,
};
use sublet_market::{LeaseState, OrderKey, Resources};
use sublet_tests::{
    command::{Outcome, json, sublet, until},
    images, sublet_binary,
};
use tempfile::TempDir;

/// Far longer than any one step takes, also where other tests have the processors: a guest boots under emulation.
pub(crate) const SOON: Duration = Duration::from_secs(150);
/// What gossip lost comes with the next comparison of books, within a minute.
const HEARD: Duration = Duration::from_secs(100);
/// A page of metrics is made within a second; a loaded machine takes longer.
const PAGE_LIMIT: Duration = Duration::from_secs(60);

/// Where blocks are not what is tested, nobody waits a second for each.
const QUICK_BLOCKS: Duration = Duration::from_millis(250);

/// A network without nodes, and the folder around it.
pub(crate) async fn devnet() -> (TempDir, Devnet) {
    devnet_with_blocks(QUICK_BLOCKS).await
}

/// The same, with a block each `block_time`.
pub(crate) async fn devnet_with_blocks(block_time: Duration) -> (TempDir, Devnet) {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("net");
    let options = DevnetOptions { dir: root, binary: sublet_binary().unwrap(), params: DEVNET_PARAMS };
    let chain = AnvilConfig { block_time: Some(block_time), ..AnvilConfig::default() };
    (dir, Devnet::start_on(chain, options).await.unwrap())
}

/// From now on new nodes take the market for one that was deployed before the second versions of its contracts.
pub(crate) fn forget_second_versions(net: &mut Devnet) {
    net.deployment.companions.retain(|name, _| !name.ends_with('2'));
}

/// A chain that makes a block of each transaction at once.
pub(crate) async fn instant_chain() -> Anvil {
    Anvil::start(AnvilConfig { block_time: None, ..AnvilConfig::default() }).await.unwrap()
}

/// Such a chain with a market on it, and the key that deployed it.
pub(crate) async fn instant_market() -> (Anvil, Deployment, PrivateKeySigner) {
    let anvil = instant_chain().await;
    let deployer = anvil.funded_signer().await.unwrap();
    let (deployment, _) = deploy(anvil.url(), deployer.clone(), DeployOptions::default()).await.unwrap();
    (anvil, deployment, deployer)
}

/// A key with money in the Market and its way to the chain, for a trader that is not our node.
pub(crate) async fn trader(net: &Devnet) -> (OrderKey, Chain) {
    let wallet = net.wallet().await.unwrap();
    net.fund(wallet.address(), BUYER_FUNDS).await.unwrap();
    let key = OrderKey::from_bytes(&wallet.to_bytes().0).unwrap();
    let chain = Chain::connect(net.chain.url(), net.deployment.clone(), wallet).await.unwrap();
    for call in [Call::Approve { amount: BUYER_FUNDS }, Call::Deposit { amount: BUYER_FUNDS }] {
        chain.execute(call).await.unwrap();
    }
    (key, chain)
}

/// A host of so much, which boots the demo's guest under emulation.
pub(crate) fn host(vcpus: u32, memory_mib: u32, disk_gib: u32) -> ProviderSetup {
    let capacity = Resources { vcpus, memory_mib, disk_gib, ..Resources::default() };
    let images_dir = images().unwrap();
    let (accel, network) = ("tcg".into(), Network::None);
    let backend = Backend::Hypervisor { images_dir, capacity, overcommit: OVERCOMMIT, accel, network };
    ProviderSetup { claim_every: "30s".into(), backend }
}

/// Makes the small image in a folder, whose kernel starts with another command line; `more` stands before its description.
pub(crate) fn image_that_starts(to: &Path, start: &str, more: &str) {
    copy_image("tiny", to, |text| more.to_owned() + &text.replace("quiet panic=5", start));
}

/// Makes a stock image in a folder, with an edited description.
pub(crate) fn copy_image(name: &str, to: &Path, edit: impl FnOnce(String) -> String) {
    let from = images().unwrap().join(name);
    fs::create_dir_all(to).unwrap();
    for file in ["kernel", "initrd", "base.qcow2"] {
        symlink(from.join(file), to.join(file)).unwrap();
    }
    let text = fs::read_to_string(from.join("image.toml")).unwrap();
    fs::write(to.join("image.toml"), edit(text)).unwrap();
}

/// One vCPU, so much memory, 1 GiB of disk.
pub(crate) fn unit(memory_mib: u32) -> Resources {
    Resources { vcpus: 1, memory_mib, disk_gib: 1, ..Resources::default() }
}

/// Announces an offer.
pub(crate) async fn post_offer(node: &NodeProcess, offer: &PostOffer) {
    let _: OfferInfo = node.client().unwrap().post("/v1/offers", offer).await.unwrap();
}

/// Starts a node again with another text in its configuration.
pub(crate) async fn reconfigured(
    net: &mut Devnet,
    name: &str,
    edit: impl FnOnce(String) -> String,
) -> NodeProcess {
    net.reconfigure(name, edit).await.unwrap()
}

/// What a command on a node's home comes to, whatever it is.
pub(crate) async fn ask(node: &NodeProcess, args: &[&str]) -> Outcome {
    sublet(node.binary(), node.home().path(), args).await.unwrap()
}

/// What a command on a node's home answers; it must succeed.
pub(crate) async fn told(node: &NodeProcess, args: &[&str]) -> Value {
    json(node.binary(), node.home().path(), args).await.unwrap()
}

/// A lease once it is paid for: its machine is told of up to a block earlier, and its start when that block is confirmed.
pub(crate) async fn until_active(node: &NodeProcess, id: &str) -> LeaseInfo {
    until("the lease does not become active", SOON, async || {
        let lease: LeaseInfo = json(node.binary(), node.home().path(), &["lease", "show", id]).await?;
        Ok((lease.state == LeaseState::Active && lease.started_at > 0).then_some(lease))
    })
    .await
    .unwrap()
}

/// A lease as a node knows it once it is over.
pub(crate) async fn until_ended(node: &NodeProcess, id: &str) -> Value {
    until("the lease does not end", SOON, async || {
        let lease = told(node, &["lease", "show", id]).await;
        Ok(lease["ended"].is_object().then_some(lease))
    })
    .await
    .unwrap()
}

/// Waits until a node's book has so many offers, and says which.
pub(crate) async fn until_offers(node: &NodeProcess, count: usize) -> Value {
    until("the book does not have the offers", HEARD, async || {
        let offers = told(node, &["offer", "list"]).await;
        Ok((offers.as_array().unwrap().len() == count).then_some(offers))
    })
    .await
    .unwrap()
}

/// Waits until a node is connected with so many peers.
pub(crate) async fn until_peers(node: &NodeProcess, count: usize) {
    until(&format!("{} does not have {count} peers", node.name()), SOON, async || {
        Ok((node.status().await?.peers.len() == count).then_some(()))
    })
    .await
    .unwrap();
}

/// Where a running node's API and its page of metrics are.
pub(crate) fn api_address(home: &Path) -> SocketAddr {
    fs::read_to_string(home.join("api.address")).unwrap().trim().parse().unwrap()
}

/// The page of metrics of the node that runs in this home.
pub(crate) async fn metrics_page(home: &Path) -> String {
    let client = reqwest::Client::builder().no_proxy().timeout(PAGE_LIMIT).build().unwrap();
    let page = client.get(format!("http://{}/metrics", api_address(home))).send().await.unwrap();
    page.text().await.unwrap()
}

/// One sample of a node's metrics.
pub(crate) async fn sample(node: &NodeProcess, name: &str) -> f64 {
    let page = metrics_page(node.home().path()).await;
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("no {name} in:\n{page}")).parse().unwrap()
}

/// Waits until a buyer's node has itself logged in to a machine. `rent` may end before that.
pub(crate) async fn until_inspected(buyer: &NodeProcess) {
    let has_worked =
        async || Ok(told(buyer, &["peer", "history"]).await.to_string().contains("\"worked\"").then_some(()));
    until("the buyer's node does not log in", SOON, has_worked).await.unwrap();
}

/// Adds a row to a report for a case whose assertions have held.
pub(crate) fn passed(report: &str, name: &str) {
    let file: String = name.chars().filter(|c| c.is_alphanumeric() || *c == ' ').collect();
    sublet_tests::record(report, &file, &serde_json::json!({ "name": name, "verdict": "passed" })).unwrap();
}
