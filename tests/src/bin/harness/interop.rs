//! `make interop-test`: a peer that is not ours, in JavaScript (`tests/interop`), trades with a real node; writes the
//! orders of that trade to reports/interop.json, leaves nothing else behind. Before that, did-jwt-vc and the node read each
//! other's credentials.

use std::{
    path::Path,
    process::{ExitCode, Stdio},
    time::{Duration, Instant},
};

use alloy::hex;
use anyhow::Context as _;
use serde_json::{Value, json};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLERS, add_seller, offer_of},
};
use sublet_api::types::OfferInfo;
use sublet_market::Resources;
use sublet_tests::{
    command::{json, until},
    images,
    network::{Ended, Tale, conclude, with_network},
    story::say,
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::Command,
};

/// The whole trade takes some 20 s.
const LIMIT: Duration = Duration::from_secs(100);
/// Base units a second: what the foreign peer is offered.
const PRICE: u64 = 1_000_000_000_000_000;

pub(crate) async fn run() -> ExitCode {
    conclude("interop-test", &with_network("interop", &mut Interop).await)
}

struct Interop;

impl Tale for Interop {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let (seller, _) = add_seller(net, &SELLERS[2], &images()?).await?;
        // The foreign buyer settles itself.
        let path = seller.home().config();
        let text = std::fs::read_to_string(&path)?;
        std::fs::write(&path, text.replace("[provider]\n", "[provider]\nsettle_for_unknown = false\n"))?;
        let seller = net.restart(seller.name(), None)?;
        seller.wait_until_up().await?;
        credentials(net, &seller).await?;
        tokio::time::timeout(LIMIT, trade(net, &seller))
            .await
            .with_context(|| format!("the foreign peer is not done within {} s", LIMIT.as_secs()))?
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

/// The foreign library checks what the node says, and the other way round.
async fn credentials(net: &Devnet, node: &NodeProcess) -> anyhow::Result<()> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("interop");
    let file = net.dir().join("credential.jwt");
    let path = file.to_str().context("the folder's name is plain")?;
    let tell = async |args: &[&str]| json::<Value>(node.binary(), node.home().path(), args).await;
    let script = |args: &[&str]| {
        let mut command = std::process::Command::new("node");
        command.arg(dir.join("credentials.js")).args(args);
        command
    };
    let identity = tell(&["id", "show"]).await?;
    let own = node.address()?.to_string();
    let issued = tell(&["credential", "issue", "--to", &own, "--claim", "certification=iso27001"]).await?;
    let id = issued["id"].as_str().context("it has an id")?;
    let shown =
        tell(&["credential", "present", id, "--audience", "did:example:shop", "--nonce", "n1"]).await?;
    let all = json!({ "identity": identity, "credential": issued["jwt"], "presentation": shown["jwt"] });
    std::fs::write(&file, all.to_string())?;
    let mut check = script(&["check", "did:example:shop", "n1"]);
    let checked = check.stdin(std::fs::File::open(&file)?).output().context("cannot run Node.js")?;
    let said = String::from_utf8_lossy(&checked.stderr);
    anyhow::ensure!(checked.status.success(), "did-jwt-vc refuses our credentials: {said}");
    say(String::from_utf8_lossy(&checked.stdout).trim_end())?;
    let subject = identity["account"]["did"].as_str().context("the account has a DID")?;
    let foreign = script(&["issue", subject]).output().context("cannot run Node.js")?;
    std::fs::write(&file, &foreign.stdout)?;
    let read = tell(&["credential", "verify", path, "--subject", subject]).await?;
    anyhow::ensure!(read[0]["claims"]["energy"] == "renewable", "did-jwt-vc's credential says {read}");
    say(&format!("{} says energy=renewable of {subject}", read[0]["issuer"]))?;
    Ok(())
}

async fn trade(net: &Devnet, seller: &NodeProcess) -> anyhow::Result<()> {
    let begun = Instant::now();
    let mut peer = foreign_peer(net, seller).await?.spawn().context("cannot run Node.js")?;
    let mut lines = BufReader::new(peer.stdout.take().context("its output is piped")?).lines();
    while let Some(line) = lines.next_line().await? {
        say(&format!("[{:>5.1} s] {line}", begun.elapsed().as_secs_f64()))?;
        match line.split_once(' ').unwrap_or((&line, "")) {
            // It hears what is announced from now on.
            ("connected", _) => post_offer(seller).await?,
            ("announced", digest) => until_known(seller, digest).await?,
            _ => {}
        }
    }
    let ended = peer.wait().await?;
    anyhow::ensure!(ended.success(), "the foreign peer ended with {ended}; its reason is above");
    Ok(())
}

async fn foreign_peer(net: &Devnet, seller: &NodeProcess) -> anyhow::Result<Command> {
    let account = net.wallet().await?;
    net.fund(account.address(), BUYER_FUNDS).await?;
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("interop");
    let reports = std::env::current_dir()?.join("reports");
    std::fs::create_dir_all(&reports)?;
    let status = seller.status().await?;
    let mut command = Command::new("node");
    command
        .arg(dir.join("interop.js"))
        .arg(status.listen.first().context("the node listens")?)
        .arg(net.chain.url())
        .arg(net.dir().join("deployment.json"))
        .arg(reports.join("interop.json"))
        .env("ACCOUNT_KEY", hex::encode_prefixed(account.to_bytes()))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    Ok(command)
}

async fn post_offer(seller: &NodeProcess) -> anyhow::Result<()> {
    let unit = Resources { vcpus: 1, memory_mib: 256, disk_gib: 1, ..Resources::default() };
    let _: OfferInfo = seller.client()?.post("/v1/offers", &offer_of(unit, PRICE, false)).await?;
    Ok(())
}

async fn until_known(seller: &NodeProcess, digest: &str) -> anyhow::Result<()> {
    until("the node's book does not take the foreign offer", Duration::from_secs(20), async || {
        let offers: Vec<OfferInfo> = seller.client()?.get("/v1/offers").await?;
        let is_it = |offer: &OfferInfo| offer.digest.is_some_and(|found| found.to_string() == digest);
        Ok(offers.iter().any(is_it).then_some(()))
    })
    .await
}
