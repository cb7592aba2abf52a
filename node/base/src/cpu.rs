//! How busy this host's processors are.

use std::{fs, io};

pub use crate::cpu_times::CpuTimes;
use crate::simulation;

/// `/proc/stat` counts hundredths of a second on every architecture that Sublet runs on.
const MS_PER_TICK: u64 = 10;

/// Reads the kernel's counters.
///
/// # Errors
/// `/proc/stat` is missing or has another format.
pub fn times() -> io::Result<CpuTimes> {
    if let Some(host) = simulation::host() {
        return Ok(host.cpu_times());
    }
    parse(&fs::read_to_string("/proc/stat")?).ok_or_else(|| io::Error::other("/proc/stat has no line `cpu`"))
}

/// See `proc_stat(5)`. The later columns, for guests, are part of `user` and `nice`.
fn parse(stat: &str) -> Option<CpuTimes> {
    let columns = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace();
    let ticks: Vec<u64> = columns.map(|column| column.parse().ok()).collect::<Option<_>>()?;
    let [user, nice, system, idle, iowait, irq, softirq, steal] = *ticks.first_chunk::<8>()?;
    let busy = user + nice + system + irq + softirq;
    Some(CpuTimes { total_ms: (busy + idle + iowait + steal) * MS_PER_TICK, busy_ms: busy * MS_PER_TICK })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_is_not_busy_and_guests_count_once() {
        let read = parse("cpu  10 1 2 100 20 3 4 5 7 0\ncpu0 1 1 1 1 1 1 1 1 0 0\n");
        assert_eq!(read, Some(CpuTimes { total_ms: 1_450, busy_ms: 200 }));
        assert_eq!(parse("intr 1"), None);
        assert!(times().unwrap().total_ms > 0);
    }
}
