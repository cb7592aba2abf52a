//! A command through the API, against the same on a kept OpenSSH connection to the same machine.

use std::{process::Stdio, time::Instant};

use anyhow::{Context as _, ensure};
use serde_json::json;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, IMAGE, SELLER_FUNDS, deposit, emulated_host, offer_of},
};
use sublet_api::types::BidInfo;
use sublet_market::Resources;
use tokio::process::Command;

use crate::{
    command::{json, run, succeed},
    images,
    network::{Ended, Tale},
    start::{median, until_unit},
    story::say,
    write_report,
};

const ROUNDS: usize = 41;
/// How many times as long a command through the API may take.
const MAX_RATIO: f64 = 1.5;

/// The benchmark. It writes reports/guest.json.
pub struct Bench;

impl Tale for Bench {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let (buyer, lease) = rent(net).await?;
        let home = buyer.home().path();
        succeed(buyer.binary(), home, &["ssh-config"]).await?;
        let ssh = |options: &[&str]| {
            let mut ssh = Command::new("ssh");
            ssh.current_dir(home)
                .arg("-F")
                .arg(buyer.home().ssh_config())
                .arg("-oBatchMode=yes")
                .args(options);
            ssh.args(["bench.sublet", "true"]).stdin(Stdio::null());
            ssh
        };
        let mut master = ssh(&["-Scontrol", "-M", "-oControlPersist=60"]);
        ensure!(
            master.stdout(Stdio::null()).stderr(Stdio::null()).status().await?.success(),
            "ssh cannot log in"
        );
        let token = succeed(buyer.binary(), home, &["token", "create", "--scope", "trade"]).await?;
        let address = std::fs::read_to_string(home.join("api.address"))?;
        let url = format!("http://{}/v1/leases/{lease}/exec", address.trim());
        let client = reqwest::Client::builder().no_proxy().build()?;
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let began = Instant::now();
            let request = client.post(&url).bearer_auth(token.trim()).json(&json!({ "command": ["true"] }));
            let events = request.send().await?.text().await?;
            ensure!(events.contains(r#""exit_code":0"#), "the command has failed: {events}");
            rounds.push([millis(began), time(ssh(&["-Scontrol"])).await?, time(ssh(&[])).await?]);
        }
        run(ssh(&["-Scontrol", "-Oexit"])).await?;
        let [api, kept, login] = [0_usize, 1, 2].map(|way| median(rounds.clone(), |round| round[way])[way]);
        let ratio = api / kept;
        let row = json!({
            "name": "a command through the API", "verdict": if ratio <= MAX_RATIO { "pass" } else { "fail" },
            "api_ms": api, "kept_openssh_ms": kept, "new_login_ms": login, "ratio": ratio,
        });
        say(&row.to_string())?;
        write_report("guest", &json!([row]))?;
        ensure!(
            ratio <= MAX_RATIO,
            "a command takes {ratio:.2} times as long as on a kept OpenSSH connection"
        );
        Ok(())
    }

    fn close(&mut self, _net: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

/// A buyer, and its lease of a machine called `bench`.
async fn rent(net: &mut Devnet) -> anyhow::Result<(NodeProcess, String)> {
    let unit = Resources { vcpus: 1, memory_mib: 256, disk_gib: 1, ..Resources::default() };
    let host = emulated_host(images()?, Resources { disk_gib: 8, ..unit });
    let seller = net.add_node("seller", SELLER_FUNDS, Some(host)).await?;
    deposit(&seller, SELLER_FUNDS).await?;
    seller.client()?.post_offer(&offer_of(unit, 1_000_000_000_000_000, false)).await?;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
    deposit(&buyer, BUYER_FUNDS).await?;
    until_unit(&buyer).await?;
    let line = format!("rent --yes --name bench --image {IMAGE} --memory 256MiB --disk 1GiB --for 10m");
    let words: Vec<&str> = line.split(' ').collect();
    let bid: BidInfo = json(buyer.binary(), buyer.home().path(), &words).await.context("no machine")?;
    Ok((buyer, bid.id.to_string()))
}

async fn time(mut ssh: Command) -> anyhow::Result<f64> {
    let began = Instant::now();
    let status = ssh.status().await?;
    ensure!(status.success(), "ssh has ended with {status}");
    Ok(millis(began))
}

fn millis(since: Instant) -> f64 {
    since.elapsed().as_secs_f64() * 1_000.0
}
