//! The same market with a machine as most tenants take it: a whole Debian, which installs a package from a mirror when it
//! starts for the first time. Its host and the mirror are on an [internet](crate::outside) of their own.

use std::{fs, path::Path, time::Duration};

use anyhow::ensure;
use sublet::{
    devnet::{
        DevChain, Devnet, NodeProcess,
        market::{SELLER_FUNDS, deposit, offer_of},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_api::types::{BidInfo, OfferInfo, Transaction};
use sublet_market::Resources;

use super::said;
use crate::{
    command::{json as sublet_json, succeed, until},
    outside::sources_list,
    story::Story,
};

const IMAGE: &str = "debian-12";
const UNIT: Resources =
    Resources { vcpus: 1, memory_mib: 512, disk_gib: 3, gpus: 0, disk_iops: 0, net_mbps: 0 };
/// 0.002 CTK a second, in base units.
const PRICE: u64 = 2_000_000_000_000_000;
const USER_DATA: &str = "#!/bin/sh\napt-get update && apt-get install -y greeting\n";
/// Under software emulation, on a host that does other things too.
const BOOTED_WITHIN: Duration = Duration::from_secs(600);

/// Rents a Debian of a provider that comes for it.
///
/// # Errors
/// A step that failed.
pub async fn rent_debian(
    net: &mut Devnet<impl DevChain>,
    buyer: &NodeProcess,
    images: &Path,
    story: &mut Story,
) -> anyhow::Result<()> {
    ensure!(images.join(IMAGE).is_dir(), "there is no image {IMAGE}: `sublet image build {IMAGE}` makes it");
    let files = net.dir().to_owned();
    fs::write(files.join("setup.sh"), USER_DATA)?;
    fs::write(files.join("sources.list"), sources_list())?;
    story.step("provider dora comes up and offers Debians with the internet", offer(net, images)).await?;
    let bid = story.step("the buyer rents one, and says what it is to install", rent(buyer, &files)).await?;
    story.step("it has installed that, and the lease ends", look(buyer, &bid)).await
}

async fn offer(net: &mut Devnet<impl DevChain>, images: &Path) -> anyhow::Result<((), Vec<String>)> {
    let (images_dir, capacity) = (images.to_path_buf(), UNIT);
    let (overcommit, accel, network) = (1, "tcg".into(), Network::Internet);
    let backend = Backend::Hypervisor { images_dir, capacity, overcommit, accel, network };
    let setup = ProviderSetup { claim_every: "30s".into(), backend };
    let dora = net.add_node("dora", SELLER_FUNDS, Some(setup)).await?;
    deposit(&dora, SELLER_FUNDS).await?;
    let offer: OfferInfo = dora.client()?.post("/v1/offers", &offer_of(UNIT, PRICE, false)).await?;
    let traits: Vec<_> = offer.terms.traits.iter().collect();
    Ok(((), vec![format!("1 vCPU, {} MiB; {}", UNIT.memory_mib, traits.join(" "))]))
}

async fn rent(buyer: &NodeProcess, files: &Path) -> anyhow::Result<(BidInfo, Vec<String>)> {
    let setup = files.join("setup.sh").display().to_string();
    let sources = format!("{}:/etc/apt/sources.list:0644", files.join("sources.list").display());
    let what = ["bid", "post", "--image", IMAGE, "--memory", "512MiB", "--disk", "3GiB", "--for", "30m"];
    let how = ["--max-rate", "0.002 CTK/s", "--user-data", &setup, "--file", &sources];
    let command = [&what[..], &how].concat();
    let bid = sublet_json(buyer.binary(), buyer.home().path(), &command).await?;
    Ok((bid, said("cat setup.sh sources.list", &(USER_DATA.to_owned() + &sources_list()))))
}

async fn look(buyer: &NodeProcess, bid: &BidInfo) -> anyhow::Result<((), Vec<String>)> {
    let (id, home) = (bid.id.to_string(), buyer.home().path());
    let command = "cloud-init status --wait >/dev/null; . /etc/os-release; echo $PRETTY_NAME; greeting";
    // Its own start has a say in when ssh answers.
    let text = until("the Debian has not installed its package", BOOTED_WITHIN, async || {
        Ok(succeed(buyer.binary(), home, &["lease", "ssh", &id, "--", command]).await.ok())
    })
    .await?;
    ensure!(text.contains("hello from a package"), "the machine answered: {text}");
    let _: Transaction = sublet_json(buyer.binary(), home, &["lease", "close", &id]).await?;
    Ok(((), said(&format!("sublet lease ssh {id} -- '{command}'"), &text)))
}
