//! What all machines of this node use together, for the metrics page. What each of them uses, `sublet lease show --usage`
//! tells: labels are no place for leases, of which there is no end.

use std::collections::HashMap;

use alloy_primitives::B256;
use parking_lot::Mutex;
use prometheus::{Counter, IntCounter, IntGauge, Registry};
use sublet_market::Usage;

use crate::register::Register;

/// Counters over all leases.
pub struct MachineMeters {
    cpu: Counter,
    memory: IntGauge,
    disk: [IntCounter; 2],
    network: [IntCounter; 2],
    /// What was counted of each machine; `None` before the first poll, whose readings are of earlier times.
    counted: Mutex<Option<HashMap<B256, Usage>>>,
}

impl MachineMeters {
    /// All at 0, in `registry`.
    ///
    /// # Errors
    /// Two metrics have the same name, which is a bug.
    pub(super) fn new(registry: &Registry) -> prometheus::Result<Self> {
        let new = Register(registry);
        let both = |name: &str, help: &str, directions: [&str; 2]| {
            let family = new.counters(name, help, &["direction"])?;
            prometheus::Result::Ok(directions.map(|direction| family.with_label_values(&[direction])))
        };
        Ok(Self {
            cpu: new.register(Counter::new(
                "sublet_machines_cpu_seconds_total",
                "CPU time used by this node's machines, over all leases; 0 if the backend does not measure usage. For \
                 one lease, use `sublet lease show --usage`.",
            )?)?,
            memory: new.gauge(
                "sublet_machines_memory_bytes",
                "Current memory use of this node's machines; 0 if the backend does not measure usage.",
            )?,
            disk: both(
                "sublet_machines_disk_bytes_total",
                "Disk reads and writes of this node's machines; 0 if the backend does not measure usage.",
                ["read", "written"],
            )?,
            network: both(
                "sublet_machines_network_bytes_total",
                "Network traffic of this node's machines, including logins; 0 if the backend does not measure usage.",
                ["received", "sent"],
            )?,
            counted: Mutex::default(),
        })
    }

    /// Takes in the newest readings of all machines that there are.
    #[allow(clippy::cast_precision_loss)] // Milliseconds of a few seconds are exact in a double.
    pub fn note(&self, readings: HashMap<B256, Usage>) {
        let mut counted = self.counted.lock();
        let memory = readings.values().fold(0_u64, |sum, usage| sum.saturating_add(usage.memory_bytes));
        self.memory.set(i64::try_from(memory).unwrap_or(i64::MAX));
        if let Some(counted) = counted.as_ref() {
            for (lease, now) in &readings {
                let before = counted.get(lease).copied().unwrap_or_default();
                self.cpu.inc_by(now.cpu_ms.saturating_sub(before.cpu_ms) as f64 / 1000.0);
                let more = |now: u64, before: u64| now.saturating_sub(before);
                self.disk[0].inc_by(more(now.disk_read_bytes, before.disk_read_bytes));
                self.disk[1].inc_by(more(now.disk_written_bytes, before.disk_written_bytes));
                self.network[0].inc_by(more(now.net_received_bytes, before.net_received_bytes));
                self.network[1].inc_by(more(now.net_sent_bytes, before.net_sent_bytes));
            }
        }
        *counted = Some(readings);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_machines_use_is_counted_from_the_nodes_start() {
        let meters = MachineMeters::new(&Registry::new()).unwrap();
        let usage = |cpu_ms, memory_bytes, net_sent_bytes| Usage {
            cpu_ms,
            memory_bytes,
            net_sent_bytes,
            ..Usage::default()
        };
        let (old, new) = (B256::repeat_byte(1), B256::repeat_byte(2));
        meters.note(HashMap::from([(old, usage(60_000, 100, 1_000))]));
        assert_eq!((meters.cpu.get(), meters.network[1].get()), (0.0, 0), "that was before");
        meters.note(HashMap::from([(old, usage(61_500, 90, 1_010)), (new, usage(500, 50, 7))]));
        assert_eq!((meters.cpu.get(), meters.memory.get(), meters.network[1].get()), (2.0, 140, 17));
        meters.note(HashMap::new());
        assert_eq!((meters.cpu.get(), meters.memory.get()), (2.0, 0), "what has ended was used all the same");
    }
}
