//! From `sublet run` to the first HTTP answer, against `docker run` in a machine that is running.

use std::time::Instant;

use anyhow::{Context as _, ensure};
use serde_json::json;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, deposit},
};

use crate::{
    command::{succeed_within, until},
    demo::container::{IMAGE, SERVE, STARTED_WITHIN, first_page, offer, run},
    images,
    network::{Ended, Tale},
    start::{BLOCK_SECONDS, median, until_snapshot, until_unit},
    story::say,
    write_report,
};

const ROUNDS: usize = 3;

/// The benchmark. It writes reports/run.json.
pub struct Bench;

impl Tale for Bench {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        net.anvil.set_block_time(BLOCK_SECONDS).await?;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
        deposit(&buyer, BUYER_FUNDS).await?;
        offer(net, &buyer, &images()?).await?;
        let seller = net.nodes().last().context("there is no provider")?;
        let first = sublet_run(&buyer).await?;
        remove(&buyer, seller).await?;
        say(&format!("the first container, while the snapshot is made: {first:.1} s"))?;
        until_snapshot(seller).await?;
        let (mut all_ours, mut all_docker) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            let (ours, docker) = (sublet_run(&buyer).await?, docker_run(&buyer).await?);
            remove(&buyer, seller).await?;
            say(&format!("sublet run: {ours:.1} s; docker run: {docker:.1} s"))?;
            all_ours.push(ours);
            all_docker.push(docker);
        }
        let (ours, docker) = (median(all_ours, |it| *it), median(all_docker, |it| *it));
        let aim = 1.5_f64.mul_add(docker, f64::from(u32::try_from(2 * BLOCK_SECONDS + 1)?));
        let row = json!({
            "name": "sublet run to its first HTTP answer", "verdict": if ours <= aim { "aim met" } else { "aim missed" },
            "seconds": ours, "docker_run_seconds": docker, "ratio": ours / docker, "aim_seconds": aim,
        });
        say(&row.to_string())?;
        write_report("run", &json!([row])).map(drop)
    }

    fn close(&mut self, _net: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

/// Seconds until the first answer of `sublet run`, with its new machine.
async fn sublet_run(buyer: &NodeProcess) -> anyhow::Result<f64> {
    until_unit(buyer).await?;
    let began = Instant::now();
    first_page(&run(buyer).await?.0).await?;
    Ok(began.elapsed().as_secs_f64())
}

/// The same of a second container in that machine. It is timed there, so that the login does not count.
async fn docker_run(buyer: &NodeProcess) -> anyhow::Result<f64> {
    let script = format!(
        r#"began=$(date +%s%3N); docker run -d -p 81:80 -e GREETING=hello {IMAGE} sh -c "$0" >/dev/null
        answers() {{ exec 3<>/dev/tcp/127.0.0.1/81 && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && grep -q hello <&3; }}
        until (answers) 2>/dev/null; do sleep 0.2; done; echo $(($(date +%s%3N) - began))"#
    );
    let words = ["exec", "shop-docker-1", "--", "bash", "-ec", &script, SERVE];
    let millis: f64 = succeed_within(STARTED_WITHIN, buyer, &words).await?.trim().parse()?;
    ensure!(millis > 0.0, "the machine's clock stands still");
    Ok(millis / 1_000.0)
}

async fn remove(buyer: &NodeProcess, seller: &NodeProcess) -> anyhow::Result<()> {
    let sublet = async |words: &[&str]| succeed_within(STARTED_WITHIN, buyer, words).await;
    sublet(&["container", "rm", "-y", "shop"]).await?;
    let is_gone = async || {
        let is_listed = sublet(&["container", "ls"]).await?.contains("shop");
        Ok((!is_listed && seller.machines().await?.is_empty()).then_some(()))
    };
    until("the machine stays", STARTED_WITHIN, is_gone).await
}
