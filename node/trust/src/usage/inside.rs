//! What a machine uses, as it says itself: the node logs in with the key of its home, as its owner could, and reads the
//! kernel's counters. Who pays need not believe the provider's meters.

use alloy_primitives::B256;
use sublet_buyer::Buyer;
use sublet_core::{EngineError, error::AccessError};
use sublet_market::Usage;

/// What runs in the machine. All of it works for any user and on the smallest Linux.
const QUESTION: &str = "grep '^cpu ' /proc/stat; grep -E '^Mem(Total|Available):' /proc/meminfo; \
                        cat /proc/diskstats /proc/net/dev";
/// Processor time is counted in hundredths of a second (`USER_HZ`).
const MS_PER_TICK: u64 = 10;
/// Whatever a disk's own sectors are, the kernel counts in these.
const SECTOR_BYTES: u64 = 512;
/// Disks that are parts of others, or none.
const NO_DISKS: [&str; 6] = ["loop", "ram", "zram", "sr", "fd", "dm-"];

/// What the machine of a lease of ours has used since it was started last.
///
/// # Errors
/// When this node cannot log in to the machine, or it says nothing that makes sense.
pub async fn counters_of(buyer: &Buyer, lease: B256) -> Result<Usage, EngineError> {
    read(&buyer.connections.run_script(lease, QUESTION).await?)
        .ok_or_else(|| EngineError::from(AccessError::NoUsage))
}

/// The kernel's counters. They are the tenant's report to itself: nothing is paid by them.
fn read(said: &str) -> Option<Usage> {
    let mut usage = Usage::default();
    let mut total = 0_u64;
    let mut available = 0_u64;
    let mut disks = Vec::new();
    for line in said.lines() {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let Some(first) = fields.first() else { continue };
        let number = |at: usize| fields.get(at).and_then(|field| field.parse::<u64>().ok()).unwrap_or(0);
        match *first {
            // user, nice, system, idle, iowait, irq, softirq
            "cpu" => {
                let busy = [1, 2, 3, 6, 7].into_iter().fold(0_u64, |sum, at| sum.saturating_add(number(at)));
                usage.cpu_ms = busy.saturating_mul(MS_PER_TICK);
            }
            "MemTotal:" => total = number(1),
            "MemAvailable:" => available = number(1),
            "lo:" => {}
            name if name.ends_with(':') && fields.len() > 10 => {
                let sum = |so_far: u64, at| so_far.saturating_add(number(at));
                usage.net_received_bytes = sum(usage.net_received_bytes, 1);
                usage.net_received_packets = sum(usage.net_received_packets, 2);
                usage.net_sent_bytes = sum(usage.net_sent_bytes, 9);
                usage.net_sent_packets = sum(usage.net_sent_packets, 10);
            }
            major if fields.len() > 10 && major.parse::<u32>().is_ok() => {
                disks.extend(fields.get(2).map(|name| (*name, [3, 5, 7, 9].map(number))));
            }
            _ => {}
        }
    }
    // A partition has the name of its disk and more: vda and vda1, nvme0n1 and nvme0n1p1.
    let is_part = |name: &str| disks.iter().any(|(other, _)| *other != name && name.starts_with(other));
    let is_disk = |name: &str| !is_part(name) && !NO_DISKS.iter().any(|other| name.starts_with(other));
    for (_, [reads, read, writes, written]) in disks.iter().filter(|(name, _)| is_disk(name)) {
        usage.disk_reads = usage.disk_reads.saturating_add(*reads);
        usage.disk_read_bytes = usage.disk_read_bytes.saturating_add(read.saturating_mul(SECTOR_BYTES));
        usage.disk_writes = usage.disk_writes.saturating_add(*writes);
        usage.disk_written_bytes =
            usage.disk_written_bytes.saturating_add(written.saturating_mul(SECTOR_BYTES));
    }
    usage.memory_bytes = total.saturating_sub(available).saturating_mul(1_024);
    (total > 0 && usage.cpu_ms > 0).then_some(usage)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAID: &str = "cpu  100 0 50 9000 7 1 2 0 0 0
MemTotal:         200000 kB
MemAvailable:     150000 kB
 254       0 vda 10 1 200 5 20 2 400 6 0 1 1 0 0 0 0 0 0
 254       1 vda1 9 1 190 5 20 2 400 6 0 1 1 0 0 0 0 0 0
   7       0 loop0 99 0 99 0 99 0 99 0 0 0 0 0 0 0 0 0 0
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:    5000      10    0    0    0     0          0         0     5000      10    0    0    0     0       0          0
  eth0:    1234       7    0    0    0     0          0         0     4321       8    0    0    0     0       0          0
";

    #[test]
    fn the_kernels_counters_become_usage_and_partitions_do_not_count_twice() {
        let usage = read(SAID).unwrap();
        assert_eq!((usage.cpu_ms, usage.memory_bytes), (1_530, 50_000 * 1_024));
        assert_eq!((usage.disk_reads, usage.disk_read_bytes), (10, 200 * 512));
        assert_eq!((usage.disk_writes, usage.disk_written_bytes), (20, 400 * 512));
        assert_eq!((usage.net_received_bytes, usage.net_sent_bytes), (1_234, 4_321));
        assert_eq!((usage.net_received_packets, usage.net_sent_packets), (7, 8));
    }

    #[test]
    fn a_machine_that_says_nonsense_says_nothing() {
        for said in ["", "\n", "cpu\n", "cpu a b c\nMemTotal: x kB\n", "vda vda vda\n"] {
            assert_eq!(read(said), None, "{said:?}");
        }
        let huge = format!("cpu {0} {0} {0} 0 0 {0} {0}\nMemTotal: {0} kB\n", u64::MAX);
        assert_eq!(read(&huge).unwrap().cpu_ms, u64::MAX);
    }
}
