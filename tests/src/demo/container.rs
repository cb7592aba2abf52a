//! The same market with a container, which gets a public address. Its image is a static busybox, sent from this host's Docker.

use std::{path::Path, time::Duration};

use anyhow::{Context as _, ensure};
use sublet::devnet::{
    DevChain, Devnet, NodeProcess,
    market::{SELLER_FUNDS, SLOW_START, deposit, emulated_host, ingress_sections, offer_of, with_slow_boots},
};
use sublet_api::types::OffersWanted;
use sublet_base::port::free_port;
use sublet_market::Resources;

use super::{SOON, machine::fetch, said, shell};
use crate::{
    command::{sublet_within, succeed, until},
    story::Story,
};

/// `make demo` loads it into this host's Docker.
pub(crate) const IMAGE: &str = "sublet-demo/busybox:1";
const UNIT: Resources =
    Resources { vcpus: 1, memory_mib: 1024, disk_gib: 4, gpus: 0, disk_iops: 0, net_mbps: 0 };
/// 0.001 CTK a second, in base units.
const PRICE: u64 = 1_000_000_000_000_000;
pub(crate) const SERVE: &str = "echo \"<h1>$GREETING</h1>\" >/tmp/index.html; exec httpd -f -h /tmp";
/// Under software emulation, on a host that does other things too.
pub(crate) const STARTED_WITHIN: Duration = Duration::from_secs(1_200);

/// Runs a web server at a provider that comes for it, and fetches its page.
///
/// # Errors
/// A step that failed.
pub async fn run_container(
    net: &mut Devnet<impl DevChain>,
    buyer: &NodeProcess,
    images: &Path,
    story: &mut Story,
) -> anyhow::Result<()> {
    story
        .step("provider emil comes up, with the image docker and an ingress", offer(net, buyer, images))
        .await?;
    let url = story.step("the buyer runs a container", run(buyer)).await?;
    story.step("its page is public; the container and its lease end", visit(buyer, &url)).await
}

/// Starts the provider emil, and waits until the buyer has its offer.
pub(crate) async fn offer(
    net: &mut Devnet<impl DevChain>,
    buyer: &NodeProcess,
    images: &Path,
) -> anyhow::Result<((), Vec<String>)> {
    net.add_node("emil", SELLER_FUNDS, Some(emulated_host(images.to_path_buf(), UNIT))).await?;
    let ingress = ingress_sections("emil", free_port()?);
    let emil = net.reconfigure("emil", |config| with_slow_boots(&config) + &ingress).await?;
    deposit(&emil, SELLER_FUNDS).await?;
    let mut offer = offer_of(UNIT, PRICE, false);
    offer.terms.activate_within = SLOW_START;
    let (offer, client) = (emil.client()?.post_offer(&offer).await?, buyer.client()?);
    let heard = async || {
        Ok(client
            .offers(&OffersWanted::default())
            .await?
            .into_iter()
            .find(|it| it.provider == offer.provider))
    };
    until("the offer did not reach the buyer", SOON, heard).await?;
    Ok(((), vec![offer.terms.traits.iter().collect::<Vec<_>>().join(" ")]))
}

/// Starts the container `shop`, and returns its address.
pub(crate) async fn run(buyer: &NodeProcess) -> anyhow::Result<(String, Vec<String>)> {
    let words = [
        "run",
        "-dy",
        "--send-images",
        "--name",
        "shop",
        "-p",
        "80",
        "-e",
        "GREETING=hello",
        "--for",
        "30m",
        IMAGE,
        "sh",
        "-c",
        SERVE,
    ];
    let out = sublet_within(STARTED_WITHIN, buyer.binary(), buyer.home().path(), &words).await?;
    ensure!(out.code == Some(0), "sublet run: {}", out.stderr);
    let url = out.stdout.lines().next().context("the container has no address")?.to_owned();
    Ok((url, said(&format!("sublet {}", shell(&words)), &(out.stderr + &out.stdout))))
}

/// Waits for the page: the ingress may get the address a moment after the container has become healthy.
async fn first_page(url: &str) -> anyhow::Result<String> {
    let page =
        until("the container serves no page", STARTED_WITHIN, async || Ok(fetch(url).await.ok())).await?;
    ensure!(page.trim() == "<h1>hello</h1>", "the page is: {page}");
    Ok(page)
}

async fn visit(buyer: &NodeProcess, url: &str) -> anyhow::Result<((), Vec<String>)> {
    let page = first_page(url).await?;
    let removed = succeed(buyer.binary(), buyer.home().path(), &["container", "rm", "-y", "shop"]).await?;
    Ok(((), [said(&format!("curl {url}"), &page), said("sublet container rm -y shop", &removed)].concat()))
}
