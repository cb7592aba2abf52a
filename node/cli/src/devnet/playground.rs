//! The network of `sublet devnet`, on which the manual's examples run.
//!
//! It has the demo's three small [sellers](SELLERS), which are also validators, a buyer, and two equal hosts. The
//! hosts fit the default size of `sublet rent`, offer every image of the images folder, have ingress on loopback, relay
//! for wallets without gas and promise uptime. Machines can migrate between them.

use std::{fs, path::Path, time::Duration};

use alloy::signers::local::PrivateKeySigner;
use anyhow::Context as _;
use futures::future::try_join_all;
use sublet_api::types::{OffersWanted, PostOffer};
use sublet_base::{
    home::{Home, write_atomic},
    port::free_port,
};
use sublet_chain::{Chain, HashChain, TrustCall, Version};
use sublet_keys::NewWallet;
use sublet_market::{
    Resources, Traits,
    sla::{EPOCH, SlaTerms},
};

use super::{
    DevChain, Devnet, DevnetError, DevnetOptions, NodeProcess,
    market::{
        BUYER_FUNDS, SELLER_FUNDS, SELLERS, SLOW_START, deposit, emulated_host, ingress_sections, offer_of,
        post_offer, relaying, storage_offer, with_slow_boots,
    },
};
use crate::offline::{
    network_file::NetworkFile,
    setup::{ProviderSetup, Setup, init},
};

const BUYER: &str = "buyer";
const HOSTS: [&str; 2] = ["dora", "emil"];
/// One machine of a host: large enough for `debian-12`.
const HOST_UNIT: Resources =
    Resources { vcpus: 1, memory_mib: 1024, disk_gib: 4, gpus: 0, disk_iops: 0, net_mbps: 0 };
/// Machines of each host: one host alone can run the example deployment and take one more by migration.
const HOST_UNITS: u32 = 4;
/// What each small seller offers for backups.
const STORAGE_GIB: u32 = 10;
/// Disk capacity of a host as a multiple of what it offers: each machine may have three snapshots.
const DISK_FACTOR: u32 = 4;
/// 9 CTK/h, in base units a second.
const HOST_PRICE: u64 = 2_500_000_000_000_000;
/// The uptime that the hosts promise, as `--uptime` takes it.
const UPTIME: &str = "99.5";
/// Seconds from a validator's stake until it can be drawn.
const VALIDATOR_DELAY: u64 = 3 * EPOCH;
/// An offer that gossip has lost arrives with the next book sync, within a minute.
const OFFERS_LIMIT: Duration = Duration::from_secs(150);
const POLL: Duration = Duration::from_millis(100);

/// A node to be started.
struct Member {
    name: &'static str,
    key: PrivateKeySigner,
    /// What it deposits in the Market, in base units.
    funds: u128,
    is_validator: bool,
    relays: bool,
    provider: Option<ProviderSetup>,
    /// Further sections of its `node.toml`.
    sections: String,
}

impl Member {
    fn new(name: &'static str, funds: u128, provider: Option<ProviderSetup>) -> Self {
        let key = PrivateKeySigner::random();
        Self { name, key, funds, is_validator: false, relays: false, provider, sections: String::new() }
    }
}

/// Starts the chain and deploys the contracts.
///
/// The chain begins [`VALIDATOR_DELAY`] in the past. [`start_nodes`] stakes the validators and then moves it to the present, so
/// they can be drawn at once and chain time agrees with the clock.
pub(crate) async fn start_chain<C: DevChain>(options: DevnetOptions) -> Result<Devnet<C>, DevnetError> {
    C::begin(options, VALIDATOR_DELAY).await
}

/// Starts all nodes on the chain of [`start_chain`], and returns the buyer once its book has every offer.
pub(crate) async fn start_nodes(
    net: &mut Devnet<impl DevChain>,
    images: &Path,
) -> anyhow::Result<NodeProcess> {
    let members = members(net, images)?;
    for member in &members {
        Box::pin(fund(net, member)).await?;
    }
    net.chain.catch_up(VALIDATOR_DELAY).await?;

    // The first node is the bootstrap peer of the others, which start concurrently.
    let (first, others) = members.split_first().context("the devnet has no nodes")?;
    let first = spawn(net, first, Vec::new())?;
    first.wait_until_up().await?;
    net.publish(&first).await?;
    let bootstrap = first.status().await?.listen;
    for member in others {
        spawn(net, member, bootstrap.clone())?;
    }
    try_join_all(net.nodes().iter().zip(&members).map(|(node, member)| async move {
        node.wait_until_up().await?;
        deposit(node, member.funds).await
    }))
    .await?;

    for seller in &SELLERS {
        post_offer(net.node(seller.name)?, &seller.offer()).await?;
        // A disk that is nearly full must not keep the network from starting.
        if let Err(error) = post_offer(net.node(seller.name)?, &storage_offer(STORAGE_GIB)?).await {
            crate::output::note(format_args!("warning: {} offers no storage: {error}", seller.name));
        }
    }
    // One after the other: the first offer with these uptime terms deploys their contract.
    for host in HOSTS {
        post_offer(net.node(host)?, &host_offer()?).await?;
    }
    let buyer = net.node(BUYER)?;
    wait_for_offers(buyer).await?;
    Ok(buyer.clone())
}

/// The peer id that has signed the network file, as `--publisher` takes it.
pub(crate) fn publisher(net: &Devnet<impl DevChain>) -> anyhow::Result<String> {
    Ok(NetworkFile::read(&fs::read_to_string(net.network_file())?, None)?.publisher)
}

/// The nodes in the order of the JSON field `homes`. Programs may index it, so new ones go at the end.
fn members(net: &Devnet<impl DevChain>, images: &Path) -> anyhow::Result<Vec<Member>> {
    let mut members = Vec::new();
    for seller in &SELLERS {
        let member = Member::new(seller.name, SELLER_FUNDS, Some(seller.setup(net, images)?));
        members.push(Member {
            is_validator: true,
            sections: "\n[validator]\nstay = true\n".into(),
            ..member
        });
    }
    members.push(Member::new(BUYER, BUYER_FUNDS, None));
    let capacity = Resources {
        vcpus: HOST_UNIT.vcpus * HOST_UNITS,
        memory_mib: HOST_UNIT.memory_mib * HOST_UNITS,
        disk_gib: HOST_UNIT.disk_gib * HOST_UNITS * DISK_FACTOR,
        ..Resources::default()
    };
    for host in HOSTS {
        let member = Member::new(host, SELLER_FUNDS, Some(emulated_host(images.to_path_buf(), capacity)));
        members.push(Member { sections: ingress_sections(host, free_port()?), relays: true, ..member });
    }
    Ok(members)
}

/// A host's offer. It also serves bids that ask for no uptime.
fn host_offer() -> anyhow::Result<PostOffer> {
    let mut offer = offer_of(HOST_UNIT, HOST_PRICE, false);
    (offer.terms.units, offer.terms.activate_within) = (HOST_UNITS, SLOW_START);
    offer.terms.traits = Traits::new([UPTIME.parse::<SlaTerms>()?.uptime_trait()])?;
    Ok(offer)
}

/// Gives a member gas and tokens, and locks its stake if it is a validator.
async fn fund(net: &Devnet<impl DevChain>, member: &Member) -> anyhow::Result<()> {
    let address = member.key.address();
    if !member.is_validator {
        return Ok(net.fund(address, member.funds).await?);
    }
    let (_, _, stake) = net.bank.validators().validator(Version::Second, address).await?;
    net.fund(address, member.funds.saturating_add(stake.saturating_to())).await?;
    let chain = Chain::connect(net.chain.url(), net.deployment.clone(), member.key.clone()).await?;
    let commitment =
        HashChain::new(chain.validators().beacon_secret(&member.key.clone().into(), 1).await?).commitment();
    for call in [TrustCall::ApproveStake { coins: stake }, TrustCall::JoinWith { commitment }] {
        chain.execute(Version::Second.call(call)).await?;
    }
    Ok(())
}

/// Makes a member's home and starts its process, which the devnet owns from then on.
fn spawn(
    net: &mut Devnet<impl DevChain>,
    member: &Member,
    bootstrap: Vec<String>,
) -> anyhow::Result<NodeProcess> {
    let home = Home::new(net.dir().join(member.name));
    let wallet = NewWallet::Key { key: Some(member.key.clone()), passphrase: None };
    init(&home, &Setup { provider: member.provider.clone(), wallet, ..net.setup(bootstrap) })?;
    let config = with_slow_boots(&fs::read_to_string(home.config())?) + &member.sections;
    write_atomic(&home.config(), &if member.relays { relaying(&config) } else { config }, 0o600)?;
    let node = NodeProcess::spawn(member.name, &net.binary, home, None)?;
    net.remains.nodes.push(node.clone());
    Ok(node)
}

async fn wait_for_offers(buyer: &NodeProcess) -> anyhow::Result<()> {
    let client = buyer.client()?;
    let arrived = async {
        while client.offers(&OffersWanted::default()).await?.len() < SELLERS.len() + HOSTS.len() {
            tokio::time::sleep(POLL).await;
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(OFFERS_LIMIT, arrived).await.with_context(|| {
        let (seconds, log) = (OFFERS_LIMIT.as_secs(), buyer.log_tail());
        format!("the offers did not reach the buyer within {seconds} s; the end of its log:\n{log}")
    })?
}
