//! How often a unit that has all that is offered seems to have less: the same questions as those of `sublet offer try`, again and
//! again, to real machines of QEMU.
//!
//! This host may be a machine itself, whose processors others take now and then. Units here lack them too then: such trials do not
//! count.

use std::time::{Duration, Instant};

use alloy_primitives::B256;
use anyhow::{Context as _, ensure};
use serde::Serialize;
use sublet_adapter::{Adapter as _, Owner};
use sublet_adapter_hypervisor::{Hypervisor, HypervisorConfig, Network};
use sublet_buyer::{Tried, try_unit};
use sublet_market::Resources;
use sublet_provider::{TRIAL_PORT, trial_of};
use tokio::time::sleep;

use crate::{images, load::Counters, story::say, sublet_binary};

/// One processor, and two that have to work at the same time.
const UNITS: [(u32, u32); 2] = [(2, 256), (1, 128)];
/// Without an alarm in so many trials, there are fewer than 1 in 100 by 19 chances of 20.
const TRIALS: usize = 300;
const SAID_EVERY: usize = 10;
/// Share of this host's processors that others may take during a trial.
const MOST_STOLEN: f64 = 0.05;
const BOOTS_WITHIN: Duration = Duration::from_secs(120);

/// Trials of one kind of unit.
#[derive(Debug, Serialize)]
pub struct Seen {
    vcpus: u32,
    memory_mib: u32,
    trials: usize,
    /// Trials that do not count.
    disturbed: usize,
    /// What was said to be missing, although it was there.
    alarms: Vec<String>,
}

/// Tries honest units, equally often of each size.
///
/// # Errors
/// No machine can be started, or it stops answering.
pub async fn measure() -> anyhow::Result<Vec<Seen>> {
    let mut all = Vec::new();
    for (vcpus, memory_mib) in UNITS {
        let seen = try_often(vcpus, memory_mib, TRIALS / UNITS.len()).await?;
        say(&format!(
            "  {vcpus} processors and {memory_mib} MiB: {} false alarms in {} trials",
            seen.alarms.len(),
            seen.trials
        ))?;
        all.push(seen);
    }
    Ok(all)
}

async fn try_once(host: &Hypervisor, id: B256, unit: &Resources) -> anyhow::Result<Tried> {
    Ok(try_unit(host.connect(id, TRIAL_PORT).await?, unit).await?)
}

async fn try_often(vcpus: u32, memory_mib: u32, trials: usize) -> anyhow::Result<Seen> {
    let dir = tempfile::tempdir()?;
    let unit = Resources { vcpus, memory_mib, disk_gib: 1, ..Resources::default() };
    let mut config = HypervisorConfig::new(dir.path().join("machines"), images()?, unit);
    config.network = Network::None;
    config.keeper_binary = sublet_binary()?;
    let owner = Owner { market: B256::repeat_byte(1), node: B256::repeat_byte(2) };
    let host = Hypervisor::new(config, owner)?;
    let id = B256::repeat_byte(0x51);
    host.provision(&trial_of(unit, id)).await?;
    // Whatever becomes of the bench, the machine goes.
    host.stop_after(id, Duration::from_secs(3_600)).await?;
    let begun = Instant::now();
    while let Err(error) = try_once(&host, id, &unit).await {
        ensure!(begun.elapsed() < BOOTS_WITHIN, "the unit cannot be tried: {error:#}");
        sleep(Duration::from_secs(1)).await;
    }
    let mut seen = Seen { vcpus, memory_mib, trials: 0, disturbed: 0, alarms: Vec::new() };
    while seen.trials < trials {
        let before = Counters::now(&[])?;
        let tried = try_once(&host, id, &unit).await.with_context(|| format!("trial {}", seen.trials + 1))?;
        if before.since()?.stolen > MOST_STOLEN {
            seen.disturbed += 1;
            ensure!(seen.disturbed <= trials, "others take this host's processors: measure on a quieter one");
            continue;
        }
        seen.trials += 1;
        if let Some(missing) = tried.missing {
            say(&format!("  trial {}: {missing}", seen.trials))?;
            seen.alarms.push(missing);
        }
        if seen.trials.is_multiple_of(SAID_EVERY) {
            say(&format!("  {} of {trials} trials, {} beside them disturbed", seen.trials, seen.disturbed))?;
        }
    }
    host.deprovision(id).await?;
    Ok(seen)
}
