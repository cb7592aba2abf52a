//! What the server has left: for a new provider's capacity, and for the disk that is sold from then on.

use std::{collections::BTreeMap, time::Duration};

use serde::Deserialize;
use serde_json::Value;
use sublet_adapter::AdapterError;
use sublet_market::Resources;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

use crate::{
    client::{Client, Failure},
    config::{IncusConfig, IncusImage},
    hosts,
    machine::Entry,
};

/// A measurement takes a request for each member, and the capacity is asked for twice a second.
const MEASURE_EVERY: Duration = Duration::from_secs(30);
/// A member that does not answer must not hold up the offers.
const MEASURE_WITHIN: Duration = Duration::from_secs(3);
/// Drivers whose one pool all members share.
const SHARED: [&str; 5] = ["ceph", "cephfs", "lvmcluster", "linstor", "truenas"];
/// An alias that begins so names an image for sale.
const FOR_SALE: &str = "sublet/";

/// Bytes.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(default)]
struct Level {
    used: u64,
    total: u64,
}

impl Level {
    fn free(self) -> u64 {
        self.total.saturating_sub(self.used)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Levels {
    cpu: Level,
    memory: Level,
    space: Level,
}

#[derive(Deserialize)]
struct Alias {
    name: String,
}

struct Pool {
    /// Bytes, over all members.
    free: u64,
    /// Whether a disk takes its whole size at once.
    is_thick: bool,
}

/// The members of a cluster, or one empty name for a server that is in none.
async fn targets(client: &Client) -> Result<Vec<String>, Failure> {
    let server: Value = client.get("/1.0").await?.unwrap_or_default();
    if server["environment"]["server_clustered"] != true {
        return Ok(vec![String::new()]);
    }
    Ok(hosts::members(client).await?.into_iter().map(|member| member.server_name).collect())
}

/// `None` if there is no such pool, or it does not tell its size.
async fn pool(client: &Client, name: &str) -> Result<Option<Pool>, Failure> {
    let path = format!("/1.0/storage-pools/{name}");
    let Some(pool) = client.get::<Value>(&path).await? else { return Ok(None) };
    let driver = pool["driver"].as_str().unwrap_or_default();
    let targets = if SHARED.contains(&driver) { vec![String::new()] } else { targets(client).await? };
    let mut free = 0_u64;
    for target in targets {
        let levels: Option<Levels> = client.get(&format!("{path}/resources?target={target}")).await?;
        let Some(levels) = levels.filter(|levels| levels.space.total > 0) else { return Ok(None) };
        free = free.saturating_add(levels.space.free());
    }
    let is_thick = driver == "lvmcluster" || pool["config"]["lvm.use_thinpool"] == "false";
    Ok(Some(Pool { free, is_thick }))
}

/// What the server, or all members of its cluster, can sell now. Each keeps one thread in eight, and a tenth of its memory
/// beyond what is in use. A tenth of the pool's free space stays too. The capacity and the images of `config` do not matter.
///
/// # Errors
/// The server cannot be asked, or does not tell that to this certificate.
pub async fn spare_capacity(config: &IncusConfig) -> Result<Resources, AdapterError> {
    let client = Client::new(config)?;
    let number = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
    let mut spare = Resources::default();
    for target in targets(&client).await? {
        let Levels { cpu, memory, .. } =
            client.get(&format!("/1.0/resources?target={target}")).await?.unwrap_or_default();
        let threads = cpu.total.saturating_sub(cpu.total.div_ceil(8)).max(1);
        let memory_mib = memory.free().saturating_sub(memory.total / 10) >> 20;
        spare.vcpus = spare.vcpus.saturating_add(number(threads));
        spare.memory_mib = spare.memory_mib.saturating_add(number(memory_mib - memory_mib % 256));
    }
    let pool = pool(&client, &config.storage_pool).await?.ok_or_else(|| {
        let problem = format!("the server tells no size of a storage pool {:?}", config.storage_pool);
        AdapterError::configuration(problem, "name another pool")
    })?;
    Ok(Resources { disk_gib: number((pool.free - pool.free / 10) >> 30), ..spare })
}

/// The threads and the memory of the member that has the most threads; `None` if none tells them.
pub(crate) async fn largest_member(client: &Client) -> Option<Resources> {
    let number = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
    let mut largest = (0, 0);
    for target in targets(client).await.ok()? {
        let path = format!("/1.0/resources?target={target}");
        if let Ok(Ok(Some(Levels { cpu, memory, .. }))) = timeout(MEASURE_WITHIN, client.get(&path)).await {
            largest = largest.max((number(cpu.total), number(memory.total >> 20)));
        }
    }
    let (vcpus, memory_mib) = largest;
    (vcpus > 0 && memory_mib > 0).then(|| Resources { vcpus, memory_mib, ..Resources::default() })
}

/// The project's images with an alias `sublet/NAME`, by that name, with the default settings.
///
/// # Errors
/// The server cannot be asked.
pub async fn published_images(config: &IncusConfig) -> Result<BTreeMap<String, IncusImage>, AdapterError> {
    let aliases: Option<Vec<Alias>> = Client::new(config)?.get("/1.0/images/aliases?recursion=1").await?;
    let for_sale = |Alias { name: alias }| {
        let name = alias.strip_prefix(FOR_SALE)?.to_owned();
        Some((name, IncusImage { alias, user: "root".into(), cloud_init: true }))
    };
    Ok(aliases.into_iter().flatten().filter_map(for_sale).collect())
}

/// Follows the space that other volumes and files leave in the pool.
#[derive(Debug, Default)]
pub(crate) struct DiskLimit(Mutex<Option<(Instant, u32)>>);

impl DiskLimit {
    /// The limit in GiB: never below what the machines among `entries` have, nor above the configured capacity. While the pool
    /// cannot be measured, the last limit holds.
    pub(crate) async fn gib(&self, client: &Client, config: &IncusConfig, entries: &[Entry]) -> u32 {
        let configured = config.capacity.disk_gib;
        let mut last = self.0.lock().await;
        let mut limit = last.map_or(configured, |(_, gib)| gib);
        if last.is_none_or(|(at, _)| at.elapsed() >= MEASURE_EVERY) {
            if let Ok(Ok(Some(pool))) = timeout(MEASURE_WITHIN, pool(client, &config.storage_pool)).await {
                // Kept disks count as free, because they give way to new ones.
                let taken = |entry: &Entry| {
                    if pool.is_thick { u64::from(entry.total().disk_gib) << 30 } else { entry.written() }
                };
                let bytes = entries.iter().map(taken).fold(pool.free, u64::saturating_add);
                limit = u32::try_from(bytes >> 30).unwrap_or(u32::MAX);
            }
            *last = Some((Instant::now(), limit));
        }
        let machines = entries.iter().filter(|entry| !entry.is_kept());
        let leased = machines.map(|entry| entry.total().disk_gib).fold(0, u32::saturating_add);
        limit.max(leased).min(configured)
    }
}
