//! The providers of the test, and one of them that is emptied.

use std::time::Instant;

use anyhow::{Context as _, ensure};
use futures::future::try_join_all;
use sublet::{
    devnet::{
        Devnet, NodeProcess,
        market::{OVERCOMMIT, SELLER_FUNDS, deposit, offer_of},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_api::types::OfferInfo;
use sublet_market::{OfferTerms, Resources};

use super::machine::{Machine, ask};
use crate::images;

/// In the order in which the machine goes round.
pub(super) const NAMES: [&str; 3] = ["cleo", "dora", "emil"];
/// 0.0001 CTK a second, in base units.
const PRICE: u64 = 100_000_000_000_000;
const EVACUATED: usize = 5;

/// A provider with room for one machine of 256 MiB and some small ones.
pub(super) async fn add(net: &mut Devnet, name: &str) -> anyhow::Result<()> {
    let capacity = Resources { vcpus: 8, memory_mib: 2_048, disk_gib: 16, ..Resources::default() };
    let (accel, network) = ("tcg".into(), Network::None);
    let backend =
        Backend::Hypervisor { images_dir: images()?, capacity, overcommit: OVERCOMMIT, accel, network };
    let setup = ProviderSetup { claim_every: "30s".into(), backend };
    let node = net.add_node(name, SELLER_FUNDS, Some(setup)).await?;
    deposit(&node, SELLER_FUNDS).await?;
    for (memory_mib, units, price) in [(256, 1, 2 * PRICE), (128, 5, PRICE)] {
        let unit = Resources { vcpus: 1, memory_mib, disk_gib: 1, ..Resources::default() };
        let mut offer = offer_of(unit, price, false);
        offer.terms = OfferTerms { units, ..offer.terms };
        let _: OfferInfo = node.client()?.post("/v1/offers", &offer).await?;
    }
    Ok(())
}

pub(super) fn of(net: &Devnet, which: usize) -> anyhow::Result<NodeProcess> {
    let name = NAMES.get(which).context("there is no such provider")?;
    let found = net.nodes().iter().find(|node| node.name() == *name);
    Ok(found.context("there is no such provider")?.clone())
}

/// How many machines each provider runs, whether its node does or not.
pub(super) async fn running(net: &Devnet) -> anyhow::Result<[usize; 3]> {
    let mut counts = [0; 3];
    for (which, count) in counts.iter_mut().enumerate() {
        let machines = of(net, which)?.machines().await?;
        *count = machines.iter().filter(|machine| machine.state.is_up()).count();
    }
    Ok(counts)
}

/// Rents five machines of a provider and lets it empty its host. Gives how long that took.
pub(super) async fn empty(net: &Devnet, machine: &Machine) -> anyhow::Result<u128> {
    let which = machine.next();
    let host = of(net, which)?;
    let provider = host.status().await?.address.to_string();
    let rent = ["bid", "post", "--memory", "128MiB", "--max-rate", "0.0002 CTK/s", "--for", "30m", "--wait"];
    let rent = [&rent[..], &["--allow-evacuation", "--provider", &provider]].concat();
    try_join_all((0..EVACUATED).map(|_| ask(&machine.buyer, &rent))).await?;
    let before = running(net).await?;
    ensure!(before[which] == EVACUATED, "the providers run {before:?}");
    let begun = Instant::now();
    let left = ask(&host, &["provider", "drain", "--wait"]).await?;
    let took = begun.elapsed().as_millis();
    let after = running(net).await?;
    ensure!(
        after[which] == 0 && after.iter().sum::<usize>() == EVACUATED + 1,
        "the providers run {after:?}: {left}"
    );
    Ok(took)
}
