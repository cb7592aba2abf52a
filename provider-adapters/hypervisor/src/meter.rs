//! What a machine has used: counted by the kernel and by QEMU, kept over its restarts.
//!
//! All counters begin anew with each start, so what earlier starts came to is on disk, with the last reading of the present
//! one. The watchdog reads every few seconds, the node when it is asked and before it ends a machine.

use std::{fs, io, os::unix::fs::MetadataExt as _, path::Path};

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_adapter::AdapterError;
use sublet_market::Usage;

use crate::{
    bridge,
    folder::DISK,
    ledger::{self, Ledger},
    process::Process,
    qmp,
    shared::Shared,
    state::{StateDir, replace, replace_lazily},
    tap::Tap,
    uplink,
};

const FILE: &str = "usage.json";
/// The kernel tells processor time to programs in hundredths of a second, on every architecture of ours.
const MS_PER_TICK: u64 = 10;

/// The file.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Meter {
    /// Which start of the machine `now` is about.
    start: String,
    /// Of all earlier starts.
    before: Usage,
    /// The last reading.
    now: Usage,
    /// [`ledger::devices`] when the ledger was last read.
    #[serde(default)]
    devices: String,
}

impl Meter {
    fn sum(&self) -> Usage {
        self.before.plus(&self.now)
    }

    fn note(&mut self, start: String, now: Usage) {
        if start != self.start {
            self.before = self.before.plus(&self.now);
            self.start = start;
        } else if now.net_received_bytes < self.now.net_received_bytes {
            // The uplink was started anew, and counts from 0.
            self.before = self.before.plus(&traffic_of(self.now, Usage::default()));
        }
        self.now = now;
    }
}

impl Shared {
    /// What a lease's machine has used until now, running or not.
    pub(crate) async fn usage(&self, lease: B256) -> Result<Usage, AdapterError> {
        self.known(lease).await?;
        let process = self.process(lease).await?;
        read(&self.state.lease_dir(lease), process.as_ref()).await.map_err(|error| {
            let problem = format!("the counters of lease {lease} cannot be read: {error}");
            AdapterError::retryable(problem, "ask again")
        })
    }
}

impl Shared {
    /// What was last noted of all machines.
    pub(crate) async fn usages(&self) -> Result<Vec<(B256, Usage)>, AdapterError> {
        let leases = self.leases().await?;
        let read = move |state: &StateDir| {
            let of = |lease: B256| {
                let dir = state.lease_dir(lease);
                let mut usage = noted(&dir).sum();
                if Process::find(lease, &dir)?.is_none() {
                    usage.memory_bytes = 0;
                }
                Ok((lease, usage))
            };
            leases.into_iter().map(of).collect()
        };
        self.blocking("read the meters", read).await
    }
}

/// What was noted of a machine; nothing where that cannot be read.
fn noted(dir: &Path) -> Meter {
    fs::read(dir.join(FILE)).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
}

/// Reads all counters, notes them, and gives the sum.
pub(crate) async fn read(dir: &Path, process: Option<&Process>) -> io::Result<Usage> {
    read_and(replace, dir, process).await
}

/// The same for the watchdog, which tells nobody what it has read.
pub(crate) async fn note(dir: &Path, process: &Process) -> io::Result<()> {
    read_and(replace_lazily, dir, Some(process)).await.map(drop)
}

async fn read_and(
    save: fn(&Path, &[u8]) -> io::Result<()>,
    dir: &Path,
    process: Option<&Process>,
) -> io::Result<Usage> {
    let path = dir.join(FILE);
    let mut meter = noted(dir);
    let disk_bytes = disk_bytes(dir);
    let Some(process) = process else {
        return Ok(Usage { memory_bytes: 0, disk_bytes, ..meter.sum() });
    };
    let (start, mut now) = of_process(process)?;
    now.disk_bytes = disk_bytes;
    match qmp::disk(dir).await {
        Ok(disk) => {
            now.disk_read_bytes = disk.read_bytes;
            now.disk_written_bytes = disk.written_bytes;
            now.disk_reads = disk.reads;
            now.disk_writes = disk.writes;
        }
        // One that boots or hangs: what was known is true still.
        Err(_) if start == meter.start => {
            let known = meter.now;
            now.disk_read_bytes = known.disk_read_bytes;
            now.disk_written_bytes = known.disk_written_bytes;
            now.disk_reads = known.disk_reads;
            now.disk_writes = known.disk_writes;
        }
        Err(_) => {}
    }
    if Tap::of(dir, process).is_some() {
        now = with_tap_traffic(now, &mut meter, &start, process).await;
    }
    meter.note(start, now);
    // On a full disk the next reading that can be noted has it all.
    let _ = save(&path, &serde_json::to_vec(&meter)?);
    Ok(meter.sum())
}

/// A guest's outgoing TCP passes no device of its own, so on a tap the ledger counts all traffic.
async fn with_tap_traffic(now: Usage, meter: &mut Meter, start: &str, process: &Process) -> Usage {
    let is_known = meter.start == start;
    let devices = ledger::devices(process).unwrap_or_default();
    if process.has_own_network()
        && !(is_known && devices == meter.devices)
        && let Ok(ledger) = Ledger::open(process)
        && let Ok(reading) = ledger.counters().await
    {
        meter.devices = devices;
        return Usage {
            net_received_bytes: reading.count("received", "bytes"),
            net_received_packets: reading.count("received", "packets"),
            net_sent_bytes: reading.count("sent", "bytes"),
            net_sent_packets: reading.count("sent", "packets"),
            ..now
        };
    }
    traffic_of(if is_known { meter.now } else { Usage::default() }, now)
}

/// The traffic of one reading, and the rest of another.
fn traffic_of(traffic: Usage, rest: Usage) -> Usage {
    let Usage { net_received_bytes, net_sent_bytes, net_received_packets, net_sent_packets, .. } = traffic;
    Usage { net_received_bytes, net_sent_bytes, net_received_packets, net_sent_packets, ..rest }
}

/// What the machine's disk takes of the host's: what was never written takes nothing.
fn disk_bytes(dir: &Path) -> u64 {
    // POSIX counts in blocks of 512 bytes, whatever the file system's are.
    fs::metadata(dir.join(DISK)).map_or(0, |file| file.blocks().saturating_mul(512))
}

/// Which start this is, and what the kernel has counted of it.
fn of_process(process: &Process) -> io::Result<(String, Usage)> {
    let qemu = process.qemu();
    let stat = fs::read_to_string(format!("/proc/{qemu}/stat"))?;
    // The program's name may have spaces; after it come the state, and what proc(5) numbers from 4.
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let field =
        |number: usize| fields.get(number.saturating_sub(3)).and_then(|field| field.parse::<u64>().ok());
    let ticks = field(14).unwrap_or(0).saturating_add(field(15).unwrap_or(0));
    let status = fs::read_to_string(format!("/proc/{qemu}/status"))?;
    let kib = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or(0)
    };
    let mut usage = Usage {
        cpu_ms: ticks.saturating_mul(MS_PER_TICK),
        memory_bytes: ["RssAnon:", "RssShmem:", "HugetlbPages:"].map(kib).iter().sum::<u64>() << 10,
        ..Usage::default()
    };
    if process.has_own_network() {
        let devices = fs::read_to_string(format!("/proc/{}/net/dev", process.pid()))?;
        let counter = |index: usize| {
            let of_device = |name| counter_of(&devices, name, index);
            of_device(uplink::DEVICE).saturating_add(of_device(bridge::DEVICE))
        };
        usage.net_received_bytes = counter(0);
        usage.net_received_packets = counter(1);
        usage.net_sent_bytes = counter(8);
        usage.net_sent_packets = counter(9);
    }
    Ok((format!("{qemu}-{}", field(22).unwrap_or(0)), usage))
}

/// A counter of an interface, by what the kernel tells of all; 0 where there is none of that name.
fn counter_of(devices: &str, name: &str, index: usize) -> u64 {
    let mut lines = devices.lines().filter_map(|line| line.trim().split_once(':'));
    let counters = lines.find(|(device, _)| *device == name).map(|(_, counters)| counters);
    counters.and_then(|all| all.split_whitespace().nth(index)?.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(cpu_ms: u64, net_received_bytes: u64) -> Usage {
        Usage { cpu_ms, net_received_bytes, ..Usage::default() }
    }

    #[test]
    fn restarts_of_the_machine_and_of_its_uplink_lose_nothing() {
        let mut meter = Meter::default();
        for (start, now) in
            [("a", usage(5, 50)), ("a", usage(7, 70)), ("a", usage(9, 10)), ("b", usage(1, 5))]
        {
            meter.note(start.to_owned(), now);
        }
        assert_eq!(meter.sum(), usage(10, 85));
    }
}
