//! From `sublet rent` to the end of a first command on Debian: from a memory snapshot, against a cold boot.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::ensure;
use serde_json::json;
use sublet::{
    devnet::{
        Devnet, NodeProcess,
        market::{BUYER_FUNDS, OVERCOMMIT, SELLER_FUNDS, deposit, offer_of},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_api::types::OffersWanted;
use sublet_market::Resources;

use crate::{
    command::{succeed_within, until},
    images,
    network::{Ended, Tale},
    story::say,
    write_report,
};

const IMAGE: &str = "debian-12";
const ROUNDS: usize = 3;
pub(crate) const BLOCK_SECONDS: u64 = 1;
const LIMIT: Duration = Duration::from_secs(900);
/// How many times faster a warm start must be.
const MIN_RATIO: f64 = 5.0;

/// The benchmark. It writes reports/start.json.
pub struct Bench;

impl Tale for Bench {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        net.chain.set_block_time(BLOCK_SECONDS).await?;
        let (seller, buyer) = (seller(net).await?, net.add_node("buyer", BUYER_FUNDS, None).await?);
        deposit(&buyer, BUYER_FUNDS).await?;
        let first = time_to_shell(&buyer, &seller, "").await?;
        say(&format!("the first machine, while the snapshot is made: {first:.1?} s"))?;
        until_snapshot(&seller).await?;
        let (mut cold, mut warm) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            for (times, flag, name) in [(&mut cold, " --cold-boot", "cold"), (&mut warm, "", "warm")] {
                let time @ [rented, shell] = time_to_shell(&buyer, &seller, flag).await?;
                say(&format!("{name}: rented after {rented:.1} s, shell after {shell:.1} s"))?;
                times.push(time);
            }
        }
        let ([cold_rented, cold], [warm_rented, warm]) =
            (median(cold, |run| run[1]), median(warm, |run| run[1]));
        let ratio = cold / warm;
        let row = json!({
            "name": format!("bid to shell on {IMAGE}"), "verdict": if ratio >= MIN_RATIO { "pass" } else { "fail" },
            "cold_seconds": cold, "warm_seconds": warm, "ratio": ratio, "block_seconds": BLOCK_SECONDS,
            "cold_rented_seconds": cold_rented, "warm_rented_seconds": warm_rented,
        });
        say(&row.to_string())?;
        write_report("start", &json!([row]))?;
        ensure!(ratio >= MIN_RATIO, "a warm start is only {ratio:.1} times faster than a cold boot");
        Ok(())
    }

    fn close(&mut self, _net: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

async fn seller(net: &mut Devnet) -> anyhow::Result<NodeProcess> {
    let images_dir = images()?;
    ensure!(images_dir.join(IMAGE).is_dir(), "there is no image {IMAGE}: `make bench ONLY=start` builds it");
    let unit = Resources { vcpus: 2, memory_mib: 1024, disk_gib: 4, ..Resources::default() };
    // The rest of the disk is for kept disks.
    let (capacity, accel) = (Resources { disk_gib: 32, ..unit }, "tcg".into());
    let backend =
        Backend::Hypervisor { images_dir, capacity, overcommit: OVERCOMMIT, accel, network: Network::None };
    let seller = net
        .add_node("seller", SELLER_FUNDS, Some(ProviderSetup { claim_every: "1h".into(), backend }))
        .await?;
    deposit(&seller, SELLER_FUNDS).await?;
    seller.client()?.post_offer(&offer_of(unit, 1_000_000_000_000_000, false)).await?;
    Ok(seller)
}

/// Waits until a provider has a memory snapshot.
pub(crate) async fn until_snapshot(seller: &NodeProcess) -> anyhow::Result<()> {
    let log = seller.home().path().join("node.log");
    let is_made = async || Ok(fs::read_to_string(&log)?.find("new machines start warm"));
    until("the provider makes no snapshot", LIMIT, is_made).await.map(drop)
}

/// Waits until a buyer knows an offer with a free unit.
pub(crate) async fn until_unit(buyer: &NodeProcess) -> anyhow::Result<()> {
    let client = buyer.client()?;
    let offered =
        async || Ok(client.offers(&OffersWanted::default()).await?.into_iter().find(|it| it.terms.units > 0));
    until("no offer arrives", LIMIT, offered).await.map(drop)
}

/// Seconds until `rent` returns, and until a command has run in the machine.
async fn time_to_shell(buyer: &NodeProcess, seller: &NodeProcess, flag: &str) -> anyhow::Result<[f64; 2]> {
    until_unit(buyer).await?;
    let run = async |line: &str| succeed_within(LIMIT, buyer, &line.split(' ').collect::<Vec<_>>()).await;
    let began = Instant::now();
    run(&format!(
        "rent --name one --image {IMAGE} --vcpus 2 --memory 1GiB --disk 4GiB --for 10m --yes{flag}"
    ))
    .await?;
    let rented = began.elapsed();
    let name = run("exec one -- hostname").await?;
    let shell = began.elapsed();
    ensure!(name.trim() == "one", "the machine calls itself {name}");
    run("close one").await?;
    until("the machine stays", LIMIT, async || Ok(seller.machines().await?.is_empty().then_some(()))).await?;
    Ok([rented, shell].map(|time| time.as_secs_f64()))
}

/// The run with the median `key`.
///
/// # Panics
/// There is no run.
pub fn median<T>(mut runs: Vec<T>, key: impl Fn(&T) -> f64) -> T {
    runs.sort_by(|a, b| key(a).total_cmp(&key(b)));
    runs.swap_remove(runs.len() / 2)
}
