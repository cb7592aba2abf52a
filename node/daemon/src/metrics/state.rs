//! Metrics that are read off the node's state when a page is made.

use std::time::Duration;

use prometheus::{Registry, Result};
use sublet_base::{
    phase::{BuyerPhase, ProviderPhase},
    wall,
};
use sublet_core::{Core, counters::Register};
use sublet_market::Resources;
use sublet_provider::Provider;
use sublet_store::{Function, FunctionReplica, Job, Promise, Purchase, Volume};
use sublet_volumes::volumes::copies_of;

use super::{book, disk, money::MoneyMetrics, network, samples::Samples, workloads};
use crate::state::ApiState;

/// The network task answers within microseconds; a page must not wait for one that hangs.
const P2P_LIMIT: Duration = Duration::from_secs(2);
const MIB: f64 = 1_048_576.0;
const GIB: f64 = 1_024.0 * MIB;

/// The metrics.
pub(super) struct State {
    samples: Samples,
    money: MoneyMetrics,
}

impl State {
    /// Registers all of them, at 0.
    pub(super) fn new(registry: &Registry) -> Result<Self> {
        let samples = Samples::new(registry);
        book::show(&samples, None)?;
        network::show(&samples, None)?;
        disk::show_store(&samples, 0)?;
        disk::show(&samples, "home", 0, 0)?;
        disk::show(&samples, "machines", 0, 0)?;
        workloads::show_jobs(&samples, &[])?;
        workloads::show_functions(&samples, &[], &[])?;
        workloads::show_volumes(&samples, &[], &[], 0)?;
        show_chain(&samples, 0, 0, 0)?;
        show_phases(&samples, &[], &[])?;
        show_unfunded(&samples, 0)?;
        show_capacity(&samples, Default::default())?;
        Ok(Self { samples, money: MoneyMetrics::new(Register(registry))? })
    }

    /// Reads everything anew. What cannot be read keeps its value, and the log says why.
    pub(super) async fn refresh(&self, state: &ApiState) -> Result<()> {
        let samples = &self.samples;
        let core = &state.core;
        book::show(samples, Some(&core.book.lock()))?;
        disk::refresh_store(samples, &state.home.store())?;
        disk::refresh(samples, "home", state.home.path())?;
        if let Some(hypervisor) = state.config.hypervisor() {
            disk::refresh(samples, "machines", &hypervisor.state_dir)?;
        }
        let newest = core.chain.newest();
        let seen_at = wall::unix_seconds().saturating_sub(newest.age().as_secs());
        show_chain(samples, newest.head.timestamp, seen_at, core.seen.watched_until())?;
        for read in [
            self.refresh_trades(core, state.provider.as_deref()).await,
            self.money.refresh(core).await.map_err(Into::into),
            self.refresh_jobs(core),
            self.refresh_functions(core),
            self.refresh_volumes(core),
        ] {
            if let Err(error) = read {
                tracing::warn!(%error, "some metrics could not be read and keep their last values");
            }
        }
        match tokio::time::timeout(P2P_LIMIT, core.p2p.status()).await {
            Ok(Ok(status)) => network::show(samples, Some(&status))?,
            Ok(Err(error)) => tracing::warn!(%error, "the network's metrics keep their last values"),
            Err(_) => tracing::warn!("the network task does not answer; its metrics keep their last values"),
        }
        Ok(())
    }

    async fn refresh_trades(&self, core: &Core, provider: Option<&Provider>) -> anyhow::Result<()> {
        show_phases(&self.samples, &core.store.all::<Promise>()?, &core.store.all::<Purchase>()?)?;
        if let Some(provider) = provider {
            let refusals = provider.offers.refusals();
            show_unfunded(&self.samples, refusals.values().filter(|reason| **reason == "unfunded").count())?;
            show_capacity(&self.samples, provider.capacity.total_and_held().await?)?;
        }
        Ok(())
    }

    fn refresh_jobs(&self, core: &Core) -> anyhow::Result<()> {
        Ok(workloads::show_jobs(&self.samples, &core.store.all::<Job>()?)?)
    }

    fn refresh_functions(&self, core: &Core) -> anyhow::Result<()> {
        let replicas = core.store.all::<FunctionReplica>()?;
        Ok(workloads::show_functions(&self.samples, &replicas, &core.store.all::<Function>()?)?)
    }

    fn refresh_volumes(&self, core: &Core) -> anyhow::Result<()> {
        let volumes = core.store.all::<Volume>()?;
        let copies = volumes
            .iter()
            .map(|volume| copies_of(core, volume))
            .collect::<std::result::Result<Vec<_>, _>>()?;
        Ok(workloads::show_volumes(&self.samples, &volumes, &copies, core.now())?)
    }
}

fn show_chain(samples: &Samples, head: u64, seen_at: u64, watched_until: u64) -> Result<()> {
    samples.gauge(
        "sublet_chain_head_timestamp_seconds",
        "The newest block's timestamp, in Unix seconds of chain time.",
        head as f64,
    )?;
    samples.gauge(
        "sublet_chain_head_seen_timestamp_seconds",
        "When the newest block was first seen, by this host's clock.",
        seen_at as f64,
    )?;
    samples.gauge(
        "sublet_chain_watched_timestamp_seconds",
        "Events up to this block time are processed. It is 0 before the first block, and after a \
         reorganisation until the new blocks are read.",
        watched_until as f64,
    )
}

fn show_phases(samples: &Samples, promises: &[Promise], purchases: &[Purchase]) -> Result<()> {
    let promised = |phase| promises.iter().filter(|promise| promise.phase == phase).count() as f64;
    samples.gauges(
        "sublet_promises",
        "The provider's records of accepts: awaiting settlement (`held`), on chain (`leased`), never settled \
         (`lapsed`), or about to be archived (`done`).",
        ["phase"],
        &ProviderPhase::ALL.map(|phase| ([phase.as_str()], promised(phase))),
    )?;
    let purchased = |phase| purchases.iter().filter(|purchase| purchase.phase == phase).count() as f64;
    samples.gauges(
        "sublet_purchases",
        "The buyer's records of bids. Those that are `done`, `expired` or `cancelled` are about to be \
         archived.",
        ["phase"],
        &BuyerPhase::ALL.map(|phase| ([phase.as_str()], purchased(phase))),
    )
}

fn show_unfunded(samples: &Samples, offers: usize) -> Result<()> {
    samples.gauge(
        "sublet_offers_unfunded",
        "This node's offers that are hidden from buyers because the free balance does not cover one unit's \
         bond or `market.floor`.",
        offers as f64,
    )
}

fn show_capacity(samples: &Samples, (capacity, held): (Resources, Resources)) -> Result<()> {
    for (of, what, resources) in [
        ("capacity", "in total for leases; 0 on a node that sells nothing.", capacity),
        ("held", "held by accepts and leases.", held),
    ] {
        for (unit, name, value) in [
            ("vcpus", "Virtual CPUs", resources.vcpus.into()),
            ("memory_bytes", "Memory", f64::from(resources.memory_mib) * MIB),
            ("disk_bytes", "Disk space", f64::from(resources.disk_gib) * GIB),
            ("gpus", "GPUs", resources.gpus.into()),
        ] {
            samples.gauge(&format!("sublet_{of}_{unit}"), &format!("{name} {what}"), value)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::samples::tests::lines_of;

    #[test]
    fn amounts_are_in_base_units() {
        let held = Resources { vcpus: 2, memory_mib: u32::MAX, disk_gib: 3, ..Resources::default() };
        let lines = lines_of(|samples| show_capacity(samples, (Resources::default(), held)));
        for line in ["sublet_held_memory_bytes 4503599626321920", "sublet_held_disk_bytes 3221225472"] {
            assert!(lines.iter().any(|found| found == line), "{lines:?}");
        }
    }
}
