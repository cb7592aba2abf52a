//! What a long history costs: a node with 100,000 past leases against the same node with one.
//!
//! One real lease is traded. Its archived records are copied under new ids, as leases that ended a month ago.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use alloy_primitives::keccak256;
use anyhow::ensure;
use redb::{Database, ReadableTable as _, TableDefinition};
use serde_json::{Value, json};
use sublet::devnet::{
    Devnet,
    market::{BUYER_FUNDS, SELLERS, add_seller, deposit},
};
use sublet_api::types::OffersWanted;
use tokio::time::sleep;

use crate::{
    command::{succeed, until},
    images,
    load::cpu_seconds,
    network::{Ended, Tale},
    start::median,
    story::say,
    write_report,
};

const LEASES: u32 = 100_000;
const ROUNDS: usize = 3;
const LIMIT: Duration = Duration::from_secs(900);
const MONTH: u64 = 30 * 86_400;
/// The archives that get a record with each lease.
const TABLES: [&str; 4] = ["past_leases", "past_purchases", "past_promises", "past_usage_logs"];

/// The benchmark. It writes reports/archive.json.
pub struct Bench;

impl Tale for Bench {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        trade_once(net).await?;
        net.chain.advance(MONTH).await?;
        let mut rows = Vec::new();
        for node in net.nodes().to_vec() {
            let (name, store) = (node.name(), node.home().store());
            let short = medians(net, name).await?;
            multiply(&store)?;
            let [indexing, _] = run(net, name).await?;
            let long = medians(net, name).await?;
            let store_mib = fs::metadata(&store)?.len() >> 20;
            for ((what, short), long) in ["start", "passes"].into_iter().zip(short).zip(long) {
                let row = json!({
                    "name": format!("{name}: {what}"), "verdict": if long <= 2.0 * short { "pass" } else { "fail" },
                    "one_lease_seconds": short, "many_leases_seconds": long, "ratio": long / short,
                    "first_start_seconds": indexing, "store_mib": store_mib,
                });
                say(&row.to_string())?;
                rows.push(row);
            }
        }
        write_report("archive", &Value::Array(rows))?;
        Ok(())
    }

    fn close(&mut self, _net: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

/// Leaves a buyer and a provider stopped, with one ended lease.
async fn trade_once(net: &mut Devnet) -> anyhow::Result<()> {
    let (seller, _) = add_seller(net, &SELLERS[2], &images()?).await?;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
    deposit(&buyer, BUYER_FUNDS).await?;
    let client = buyer.client()?;
    until("no offer arrives", LIMIT, async || Ok(client.offers(&OffersWanted::default()).await?.pop()))
        .await?;
    for command in ["rent --name one --memory 256MiB --for 10m --yes", "close one"] {
        succeed(buyer.binary(), buyer.home().path(), &command.split(' ').collect::<Vec<_>>()).await?;
    }
    until("the machine stays", LIMIT, async || Ok(seller.machines().await?.is_empty().then_some(()))).await?;
    tokio::join!(seller.stop(LIMIT), buyer.stop(LIMIT));
    Ok(())
}

/// Writes the copies as a release without indexes would have.
fn multiply(store: &Path) -> anyhow::Result<()> {
    let database = Database::open(store)?;
    let tx = database.begin_write()?;
    let mut filled = 0;
    for name in TABLES {
        let mut table = tx.open_table(TableDefinition::<&[u8], &[u8]>::new(name))?;
        let first = table.first()?.map(|(key, record)| {
            (alloy_primitives::hex::encode_prefixed(key.value()), record.value().to_vec())
        });
        let Some((id, record)) = first else { continue };
        let record = String::from_utf8(record)?;
        let parts: Vec<&str> = record.split(&id).collect();
        for number in 1..LEASES {
            let new = keccak256(number.to_be_bytes());
            table.insert(new.as_slice(), parts.join(&new.to_string()).as_bytes())?;
        }
        filled += 1;
    }
    ensure!(filled >= 2, "the lease is not archived in {}", store.display());
    tx.open_table(TableDefinition::<&str, &[u8]>::new("meta"))?.remove("index_version")?;
    Ok(tx.commit()?)
}

async fn medians(net: &mut Devnet, name: &str) -> anyhow::Result<[f64; 2]> {
    let mut runs = Vec::new();
    for _ in 0..ROUNDS {
        runs.push(run(net, name).await?);
    }
    Ok([0, 1].map(|figure| median(runs.clone(), |run| run[figure])[figure]))
}

/// The seconds until the node answers, and the CPU seconds of its next twelve, in which conditions and budget are polled.
async fn run(net: &mut Devnet, name: &str) -> anyhow::Result<[f64; 2]> {
    let began = Instant::now();
    let node = net.restart(name, None)?;
    while node.status().await.is_err() {
        ensure!(
            node.exited().is_none() && began.elapsed() < LIMIT,
            "{name} does not start: {}",
            node.log_tail()
        );
        sleep(Duration::from_millis(5)).await;
    }
    let (start, before, client) = (began.elapsed(), cpu_seconds(node.pid())?, node.client()?);
    for _ in 0..24 {
        client.conditions().await?;
        client.budget().await?;
        sleep(Duration::from_millis(500)).await;
    }
    let passes = cpu_seconds(node.pid())? - before;
    node.stop(LIMIT).await;
    Ok([start.as_secs_f64(), passes])
}
