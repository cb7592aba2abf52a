//! What a job adds to its tasks: time against `xargs` with `docker run`, paid seconds outside tasks, and gas against a single rent.
//! Also what a gateway adds to a function's call.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, emulated_host, offer_of},
};
use sublet_api::{
    jobs::TasksWanted,
    types::{LeaseInfo, LeasesWanted, OffersWanted},
};
use sublet_market::{MarketEvent, Resources};
use tokio::time::{Instant, sleep_until};

use crate::{
    command::{succeed_within, until},
    demo::container::{IMAGE, STARTED_WITHIN, offer},
    images,
    ingress::function::warm_calls,
    network::{Ended, Tale},
    start::BLOCK_SECONDS,
    story::say,
    write_report,
};

/// Timed on each side, after one that warms the caches.
const TASKS: u32 = 10;
/// What a user would type, and the same with the network that the job's tasks get.
const BASELINES: [&str; 2] = ["docker run", "docker run --network=host"];
const JOB_TIME: Duration = Duration::from_secs(600);
const POOL: u32 = 4;
const SMALL: Resources =
    Resources { vcpus: 1, memory_mib: 128, disk_gib: 1, gpus: 0, disk_iops: 0, net_mbps: 0 };

/// The benchmark. It writes reports/jobs-bench.json.
pub struct Bench;

fn row(name: &str, ratio: f64, is_met: impl Fn(f64) -> bool) -> anyhow::Result<Value> {
    let row = json!({ "name": name, "verdict": if is_met(ratio) { "aim met" } else { "aim missed" }, "ratio": ratio });
    say(&row.to_string())?;
    Ok(row)
}

async fn sublet(buyer: &NodeProcess, line: &str, more: &[&str]) -> anyhow::Result<String> {
    succeed_within(STARTED_WITHIN, buyer, &line.split(' ').chain(more.iter().copied()).collect::<Vec<_>>())
        .await
}

/// Those of a job, or with `None` the others.
async fn leases(buyer: &NodeProcess, job: Option<&str>) -> anyhow::Result<Vec<LeaseInfo>> {
    let all = buyer.client()?.leases(&LeasesWanted::default()).await?.into_iter().map(|lease| lease.base);
    Ok(all.filter(|lease| lease.labels.get("job").map(String::as_str) == job).collect())
}

impl Tale for Bench {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        net.chain.set_block_time(BLOCK_SECONDS).await?;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
        deposit(&buyer, BUYER_FUNDS).await?;
        let mut rows = Vec::new();
        for (name, [ours, theirs]) in
            ["a warm call", "a warm call after a pause"].into_iter().zip(warm_calls(net, &buyer).await?)
        {
            let name = format!("{name}: {ours:.2} ms, of {theirs:.2} ms through nginx");
            rows.push(row(&name, ours / theirs, |_| ours - theirs <= 2.0)?);
        }
        let gas = row(
            "the buyer's gas for a machine of a pool, of a single rent's",
            gas(net, &buyer).await?,
            |it| it <= 0.7,
        )?;
        offer(net, &buyer, &images()?).await?;
        let (throughput, in_tasks) = time(net, &buyer).await?;
        for (docker, ratio) in BASELINES.into_iter().zip(throughput) {
            rows.push(row(&format!("throughput, of xargs with {docker}"), ratio, |it| it >= 0.9)?);
        }
        let in_tasks = row("paid seconds in tasks, in a job of ten minutes", in_tasks, |it| it >= 0.9)?;
        rows.extend([in_tasks, gas]);
        write_report("jobs-bench", &rows).map(drop)
    }

    fn close(&mut self, _net: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

/// The job's last task waits, while the baseline runs in its machine and then until ten minutes are over.
async fn time(net: &Devnet, buyer: &NodeProcess) -> anyhow::Result<([f64; 2], f64)> {
    let (client, out) = (buyer.client()?, net.dir().join("timed").display().to_string());
    let run = format!(
        "job run -dy --name timed --image {IMAGE} --send-images --budget 9 --no-duplicates --range 0..{} --out",
        TASKS + 1
    );
    let script = format!("[ $0 -le {TASKS} ] || until [ -e {{shared}}/go ]; do sleep 5; done");
    sublet(buyer, &run, &[&out, "--", "sh", "-c", &script, "{1}"]).await?;
    until(
        "no task runs",
        STARTED_WITHIN,
        async || Ok((client.job("timed").await?.running > 0).then_some(())),
    )
    .await?;
    let end = Instant::now() + JOB_TIME;
    until("tasks are left", STARTED_WITHIN, async || {
        Ok((client.job("timed").await?.done > TASKS).then_some(()))
    })
    .await?;
    let lease = leases(buyer, Some("timed")).await?.pop().context("the job has no lease")?;
    let (exec, mut baselines) = (format!("exec {} -- sh -ec", lease.id), [0.0_f64; 2]);
    for (millis, docker) in baselines.iter_mut().zip(BASELINES) {
        let docker = format!("{docker} --rm {IMAGE} sh -c :");
        let baseline = format!(
            "{docker}; began=$(date +%s%3N); seq {TASKS} | xargs -n 1 -P $(nproc) {docker}; echo $(($(date +%s%3N) - began))"
        );
        *millis = sublet(buyer, &exec, &[&baseline]).await?.trim().parse()?;
    }
    sleep_until(end).await;
    sublet(buyer, &exec, &["touch /data/sublet-job/bundle/files/go"]).await?;
    sublet(buyer, "job wait timed", &[]).await?;
    let millis: Option<Vec<u64>> =
        client.job_tasks("timed", &TasksWanted::default()).await?.iter().map(|it| it.millis).collect();
    let millis = millis.context("a session was cut off, so a task has no duration")?;
    let (timed, all) = (millis[1..=TASKS as usize].iter().sum::<u64>(), millis.iter().sum::<u64>());
    let paid = client.job("timed").await?.spent.0 / u128::from(lease.rate);
    say(&format!(
        "{TASKS} tasks: {timed} ms, with xargs {baselines:?} ms; all tasks: {all} ms of {paid} s that were paid"
    ))?;
    Ok((baselines.map(|it| it / timed as f64), all as f64 / 1_000.0 / paid as f64))
}

/// Settlements and closes. The first lease between two accounts costs more, and does not count.
async fn gas(net: &mut Devnet, buyer: &NodeProcess) -> anyhow::Result<f64> {
    let host = emulated_host(images()?, SMALL.checked_mul(2 * POOL).context("the host is too large")?);
    let (seller, mut small) =
        (net.add_node("ada", SELLER_FUNDS, Some(host)).await?, offer_of(SMALL, 10_u64.pow(15), false));
    deposit(&seller, SELLER_FUNDS).await?;
    small.terms.units = 2 * POOL;
    seller.client()?.post_offer(&small).await?;
    let provider = seller.address()?;
    until("the offer does not arrive", STARTED_WITHIN, async || {
        Ok(buyer
            .client()?
            .offers(&OffersWanted::default())
            .await?
            .into_iter()
            .find(|it| it.provider == provider))
    })
    .await?;
    for name in ["first", "second"] {
        sublet(buyer, "rent -y --memory 128MiB --disk 1GiB --for 10m --name", &[name]).await?;
        sublet(buyer, "close -y", &[name]).await?;
    }
    let run = format!(
        "job run -y --name pool --machine-image tiny --budget 9 --machines {POOL} --range 1..{} --out",
        30 * POOL
    );
    sublet(buyer, &run, &[&net.dir().join("pool").display().to_string(), "--", "sleep", "1"]).await?;
    let (pool, single) = (leases(buyer, Some("pool")).await?, leases(buyer, None).await?);
    ensure!(pool.len() == POOL as usize, "the pool had {} machines", pool.len());
    let mut used = [0, 0];
    for (sum, leases) in used.iter_mut().zip([&pool[..], &single[..1]]) {
        let events = leases.iter().flat_map(|lease| &lease.events);
        let own = events.filter(|it| {
            matches!(it.event, MarketEvent::LeaseOpened { .. } | MarketEvent::LeaseEnded { .. })
        });
        for hash in own.map(|it| it.tx).collect::<BTreeSet<_>>() {
            let gas = net.bank.report_of("a call", hash).await?.gas_used;
            say(&format!("a transaction for {} machine(s): {gas} gas", leases.len()))?;
            *sum += gas;
        }
    }
    Ok(used[0] as f64 / f64::from(POOL) / used[1] as f64)
}
