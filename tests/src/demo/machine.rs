//! What the demo's buyer does with its machine, and how its provider is found.

use std::{process::Stdio, time::Duration};

use anyhow::Context as _;
use sublet::devnet::NodeProcess;
use sublet_api::{
    reach::{ReachReport, Reached},
    types::{BidInfo, LeaseInfo},
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::Command,
};

use super::{SOON, said};
use crate::{
    command::{json as sublet_json, succeed, until},
    sublet_binary,
};

/// How long the reader watches the meter run.
const METERED: Duration = Duration::from_secs(4);

/// A provider behind a router is found at a relay first, within a few seconds.
pub(super) async fn found(provider: &NodeProcess) -> anyhow::Result<((), Vec<String>)> {
    let home = provider.home().path();
    until("nobody reaches the provider", SOON, async || {
        let how: ReachReport = provider.client()?.get("/v1/reach").await?;
        Ok(matches!(how.reached, Reached::Direct | Reached::Relayed).then_some(()))
    })
    .await?;
    Ok(((), said("sublet node reach", &succeed(provider.binary(), home, &["node", "reach"]).await?)))
}

pub(super) async fn log_in(buyer: &NodeProcess, bid: &BidInfo) -> anyhow::Result<((), Vec<String>)> {
    let command = "uname -sr; echo memory $(grep MemTotal /proc/meminfo); df -h /data | tail -1";
    let id = bid.id.to_string();
    let text = succeed(buyer.binary(), buyer.home().path(), &["lease", "ssh", &id, "--", command]).await?;
    anyhow::ensure!(text.contains("Linux"), "the guest answered: {text}");
    Ok(((), said(&format!("sublet lease ssh {id} -- '{command}'"), &text)))
}

pub(super) async fn read_page(buyer: &NodeProcess, bid: &BidInfo) -> anyhow::Result<((), Vec<String>)> {
    let serve = "mkdir /tmp/www; echo \"<h1>$(hostname)</h1>\" >/tmp/www/index.html; httpd -p 80 -h /tmp/www";
    let id = bid.id.to_string();
    succeed(buyer.binary(), buyer.home().path(), &["lease", "ssh", &id, "--", serve]).await?;
    // Where this process is, and not where the node is.
    let mut forward = Command::new(sublet_binary()?);
    forward.arg("--home").arg(buyer.home().path()).args(["lease", "forward", &id, "0:80"]);
    let mut forward = forward.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let mut told = BufReader::new(forward.stdout.take().context("no output")?).lines();
    let told = told.next_line().await?.context("`sublet lease forward` ended at once")?;
    let place = told.split(' ').next().unwrap_or_default();
    let page = fetch(&format!("http://{place}/")).await?;
    anyhow::ensure!(page.contains("<h1>"), "the page is: {page}");
    let mut lines = said(&format!("sublet lease forward {id} 0:80"), &told);
    lines.extend(said(&format!("curl http://{place}/"), &page));
    Ok(((), lines))
}

/// The machine's provider is behind a router, so a public one serves the page.
pub(super) async fn publish_page(
    buyer: &NodeProcess,
    bid: &BidInfo,
    gateway: &NodeProcess,
) -> anyhow::Result<((), Vec<String>)> {
    let (id, via) = (bid.id.to_string(), gateway.address()?.to_string());
    let words = ["address", "add", &id, "80", "--via", &via];
    let url = succeed(buyer.binary(), buyer.home().path(), &words).await?;
    let page = fetch(url.trim()).await?;
    anyhow::ensure!(page.contains("<h1>"), "the page is: {page}");
    Ok((
        (),
        [said(&format!("sublet {}", words.join(" ")), &url), said(&format!("curl {}", url.trim()), &page)]
            .concat(),
    ))
}

/// A page of this host. Every name leads to loopback, as those under `localhost` do for browsers.
pub(super) async fn fetch(url: &str) -> anyhow::Result<String> {
    let url: reqwest::Url = url.parse()?;
    let client = reqwest::Client::builder().no_proxy().timeout(SOON);
    let client = client.resolve(url.host_str().unwrap_or_default(), ([127, 0, 0, 1], 0).into()).build()?;
    Ok(client.get(url).send().await?.error_for_status()?.text().await?)
}

pub(super) async fn watch_meter(buyer: &NodeProcess, bid: &BidInfo) -> anyhow::Result<((), Vec<String>)> {
    let id = bid.id.to_string();
    let mut lines = Vec::new();
    let begun = tokio::time::Instant::now();
    let mut last = 0;
    while begun.elapsed() < METERED {
        let lease: LeaseInfo =
            sublet_json(buyer.binary(), buyer.home().path(), &["lease", "show", &id]).await?;
        if lease.metered_seconds > last {
            last = lease.metered_seconds;
            lines.push(format!("{last:>3} s  {}", lease.metered));
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    anyhow::ensure!(lines.len() > 1, "the meter stood still");
    Ok(((), lines))
}
