//! `sublet run` and a redeploy of a Compose project, each against Docker's own command in the same machine.

mod redeploy;
mod stages;

use std::time::{Duration, Instant, SystemTime};

use anyhow::Context as _;
use serde_json::{Value, json};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, deposit},
};

use self::stages::Stage;
use crate::{
    command::{succeed_within, until},
    demo::container::{IMAGE, SERVE, STARTED_WITHIN, offer, run},
    images,
    network::{Ended, Tale},
    start::{BLOCK_SECONDS, median, until_snapshot, until_unit},
    story::say,
    write_report,
};

const ROUNDS: usize = 3;
/// How many times its baseline a command should take at most.
const MAX_RATIO: f64 = 1.5;
/// The workload that [`run`] starts, and what it serves.
const CONTAINER: &str = "shop";
const GREETING: &str = "hello";
/// An ingress may hold a request until the container listens.
const REQUEST_LIMIT: Duration = Duration::from_secs(20);

/// The benchmark. It writes reports/run.json.
pub struct Bench;

/// Seconds from the start of a command.
#[derive(Debug, Clone, Copy)]
struct Times {
    /// Until the first answer of the version that it starts.
    answered: f64,
    returned: f64,
}

impl Tale for Bench {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        net.chain.set_block_time(BLOCK_SECONDS).await?;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
        deposit(&buyer, BUYER_FUNDS).await?;
        offer(net, &buyer, &images()?).await?;
        let seller = net.nodes().last().context("there is no provider")?;
        let mut rows = vec![Box::pin(first_run(&buyer, seller)).await?];
        // So that a failure of the second part does not lose the first.
        write_report("run", &rows)?;
        rows.extend(Box::pin(redeploy::measure(&buyer)).await?);
        remove(&buyer, seller, redeploy::PROJECT).await?;
        say(&serde_json::to_string_pretty(&rows)?)?;
        write_report("run", &rows).map(drop)
    }

    fn close(&mut self, _net: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

/// `sublet run` with its new machine, against a second container of the same image there.
async fn first_run(buyer: &NodeProcess, seller: &NodeProcess) -> anyhow::Result<Value> {
    until_unit(buyer).await?;
    let first = timed(buyer, CONTAINER, GREETING, run(buyer)).await?;
    remove(buyer, seller, CONTAINER).await?;
    say(&format!("the first container, while the snapshot is made: {first:.1?}"))?;
    until_snapshot(seller).await?;
    let variable = format!("GREETING={GREETING}");
    let command = ["docker", "run", "-d", "-p", "81:80", "-e", &variable, IMAGE, "sh", "-c", SERVE];
    let mut all_ours = Vec::new();
    let mut all_docker = Vec::new();
    for _ in 0..ROUNDS {
        until_unit(buyer).await?;
        let began = SystemTime::now();
        let ours = timed(buyer, CONTAINER, GREETING, run(buyer)).await?;
        let stages = stages::read(buyer, seller, began, ours.answered).await?;
        let docker = timed_in_machine(buyer, CONTAINER, GREETING, &command).await?;
        remove(buyer, seller, CONTAINER).await?;
        say(&format!("sublet run: {ours:.1?}; docker run: {docker:.1?}"))?;
        all_ours.push((ours, stages));
        all_docker.push(docker.answered);
    }
    let (ours, stages) = median(all_ours, |(times, _)| times.answered);
    let docker = median(all_docker, |it| *it);
    let stage = |Stage { name, seconds }| json!({ "name": name, "seconds": seconds, "ratio": seconds.map(|it| it / docker) });
    let mut row = row("sublet run to its first HTTP answer", ours.answered, docker);
    row["returned_seconds"] = json!(ours.returned);
    row["stages"] = stages.into_iter().map(stage).collect();
    Ok(row)
}

fn row(name: &str, seconds: f64, baseline: f64) -> Value {
    let ratio = seconds / baseline;
    let verdict = if ratio <= MAX_RATIO { "aim met" } else { "aim missed" };
    json!({ "name": name, "verdict": verdict, "seconds": seconds, "baseline_seconds": baseline, "ratio": ratio })
}

/// Times a command of the buyer, after which the workload `name` serves `text`. It may answer before the command returns.
async fn timed<T>(
    buyer: &NodeProcess,
    name: &str,
    text: &str,
    command: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<Times> {
    let began = Instant::now();
    let answered = async {
        until_served(buyer, name, text).await?;
        anyhow::Ok(began.elapsed().as_secs_f64())
    };
    let returned = async {
        command.await?;
        anyhow::Ok(began.elapsed().as_secs_f64())
    };
    let (answered, returned) = tokio::try_join!(Box::pin(answered), Box::pin(returned))?;
    Ok(Times { answered, returned })
}

async fn until_served(buyer: &NodeProcess, name: &str, text: &str) -> anyhow::Result<()> {
    let api = buyer.client()?;
    let address = async || {
        let workload = api.workloads().await?.into_iter().find(|it| it.name == name);
        Ok(workload.and_then(|it| it.addresses.into_iter().next()))
    };
    let url: reqwest::Url = until("the workload gets no address", STARTED_WITHIN, address).await?.parse()?;
    // A kept connection would stay with the old version.
    let client = reqwest::Client::builder().no_proxy().timeout(REQUEST_LIMIT).pool_max_idle_per_host(0);
    let client = client.resolve(url.host_str().unwrap_or_default(), ([127, 0, 0, 1], 0).into()).build()?;
    let is_served = async || {
        let Ok(response) = client.get(url.clone()).send().await else { return Ok(None) };
        Ok(response.text().await.ok().filter(|page| page.contains(text)))
    };
    until("the workload does not serve its page", STARTED_WITHIN, is_served).await.map(drop)
}

/// Times a command in a workload's machine, after which port 81 serves `text`. The login does not count.
async fn timed_in_machine(
    buyer: &NodeProcess,
    name: &str,
    text: &str,
    command: &[&str],
) -> anyhow::Result<Times> {
    let script = ["bash", "-c", include_str!("first_answer/baseline.sh"), "baseline", "81", text];
    let output = exec(buyer, name, &[&script[..], command].concat()).await?;
    let seconds = |key: &str| {
        let micros = values(&output, key).next().with_context(|| format!("no time `{key}` in: {output}"))?;
        anyhow::Ok(micros / 1e6)
    };
    Ok(Times { answered: seconds("answered")?, returned: seconds("returned")? })
}

/// What a command prints in a workload's machine.
async fn exec(buyer: &NodeProcess, name: &str, command: &[&str]) -> anyhow::Result<String> {
    let machine = format!("{name}-docker-1");
    let words = ["exec", machine.as_str(), "--"];
    succeed_within(STARTED_WITHIN, buyer, &[&words[..], command].concat()).await
}

/// The numbers of the lines `KEY NUMBER` with this key.
fn values<'a>(output: &'a str, key: &'a str) -> impl Iterator<Item = f64> + 'a {
    output.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(' ')?.parse().ok())
}

async fn remove(buyer: &NodeProcess, seller: &NodeProcess, name: &str) -> anyhow::Result<()> {
    let sublet = async |words: &[&str]| succeed_within(STARTED_WITHIN, buyer, words).await;
    sublet(&["container", "rm", "-y", name]).await?;
    let is_gone = async || {
        let is_listed = sublet(&["container", "ls"]).await?.contains(name);
        Ok((!is_listed && seller.machines().await?.is_empty()).then_some(()))
    };
    until("the machine stays", STARTED_WITHIN, is_gone).await
}
