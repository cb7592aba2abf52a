//! Reads the load of machines, with one lasting command in each, because a command for every reading would be load itself.
//!
//! The machine is asked and not its provider, who earns more when a group grows.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_buyer::Buyer;
use sublet_core::{EngineError, error::AccessError};
use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};

/// What runs in the machine: the kernel's counters every few seconds, each time with a dot behind them. Any user may read
/// them, on the smallest Linux too.
const SCRIPT: &str = "while head -n 1 /proc/stat && grep -E '^Mem(Total|Available):' /proc/meminfo && cat /proc/net/dev && echo .; \
                      do sleep 3; done";
/// One reading has a line for each network card.
const MAX_READING_BYTES: usize = 32 * 1024;
/// Bytes that are read at a time.
const BUFFER: usize = 4_096;

/// The counters of a machine at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Reading {
    /// Time of its processors in which they worked, in ticks of the kernel.
    pub(super) busy: u64,
    /// All of their time.
    pub(super) total: u64,
    /// Memory in use, %.
    pub(super) memory: f64,
    /// Bytes that its network has carried, both ways.
    pub(super) network: u64,
}

impl Reading {
    /// Reads what the script has printed, up to the dot.
    fn parse(text: &str) -> Option<Self> {
        let line = |name: &str| text.lines().find_map(|line| line.trim_start().strip_prefix(name));
        let ticks = line("cpu ")?.split_ascii_whitespace().map(|field| field.parse::<u64>().ok());
        let ticks: Vec<u64> = ticks.collect::<Option<_>>()?;
        // user, nice, system, idle, iowait, irq, softirq, steal; guests' time is in the user's already.
        let total = ticks.iter().take(8).fold(0_u64, |sum, ticks| sum.saturating_add(*ticks));
        let idle = ticks.iter().skip(3).take(2).fold(0_u64, |sum, ticks| sum.saturating_add(*ticks));
        let kib = |name| line(name)?.trim().strip_suffix(" kB")?.trim().parse::<f64>().ok();
        let all = kib("MemTotal:")?;
        let available = kib("MemAvailable:")?;
        let cards = text.lines().filter_map(|line| line.split_once(':'));
        // What goes through WireGuard comes by another card too.
        let cards =
            cards.filter(|(name, _)| !["lo", "wg"].iter().any(|other| name.trim().starts_with(other)));
        let carried = cards.filter_map(|(_, counters)| {
            let counters: Vec<u64> =
                counters.split_ascii_whitespace().map_while(|one| one.parse().ok()).collect();
            // Eight of what came, eight of what went.
            (counters.len() >= 16).then(|| {
                counters.first().zip(counters.get(8)).map(|(came, went)| came.saturating_add(*went))
            })?
        });
        Some(Self {
            busy: total.saturating_sub(idle),
            total,
            memory: if all > 0.0 { 100.0 * (1.0 - available / all) } else { return None },
            network: carried.fold(0, u64::saturating_add),
        })
    }
}

/// Hands over the counters of a machine as they come, and `None` when a session ends. The next one follows after `pause`.
pub(super) async fn gauge(
    buyer: &Buyer,
    lease: B256,
    pause: Duration,
    mut take: impl FnMut(Option<Reading>),
) {
    loop {
        if let Err(error) = Box::pin(session(buyer, lease, |reading| take(Some(reading)))).await {
            tracing::debug!(%lease, %error, "cannot read a machine's counters");
        }
        take(None);
        tokio::time::sleep(pause).await;
    }
}

async fn session(buyer: &Buyer, lease: B256, take: impl FnMut(Reading)) -> Result<(), EngineError> {
    let access = buyer.purchases.get(lease)?.access;
    let access = access.ok_or_else(|| unavailable("it cannot be logged in to yet"))?;
    let guest = buyer.connections.guest_at(lease, access);
    let (output, session) = duplex(BUFFER);
    tokio::select! {
        ended = guest.pipe(SCRIPT, Box::new(session)) => ended.map(drop).map_err(unavailable),
        read = read_counters(output, take) => read,
    }
}

fn unavailable(why: impl ToString) -> EngineError {
    AccessError::Load { why: why.to_string() }.into()
}

async fn read_counters(mut output: DuplexStream, mut take: impl FnMut(Reading)) -> Result<(), EngineError> {
    let mut text = String::new();
    let mut buffer = [0; BUFFER];
    loop {
        let length = output.read(&mut buffer).await.map_err(unavailable)?;
        let Some(more) = buffer.get(..length).filter(|more| !more.is_empty()) else { return Ok(()) };
        text.push_str(&String::from_utf8_lossy(more));
        while let Some((one, rest)) = text.split_once("\n.\n") {
            take(Reading::parse(one).ok_or_else(|| unavailable("it is no Linux"))?);
            text = rest.to_owned();
        }
        if text.len() > MAX_READING_BYTES {
            return Err(unavailable("it talks without an end"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_counters_are_read() {
        let text = "cpu  100 0 50 800 50 0 0 0 0 0\nMemTotal:  200 kB\nMemAvailable:  50 kB\nInter-|   Receive  |  Transmit\n \
                    face |bytes packets\n    lo: 9 1 0 0 0 0 0 0 9 1 0 0 0 0 0 0\n  eth0: 1000 1 0 0 0 0 0 0 500 1 0 0 0 0 0 0\n\
                    wg-shop: 7 1 0 0 0 0 0 0 7 1 0 0 0 0 0 0";
        let reading = Reading::parse(text).unwrap();
        assert_eq!(reading, Reading { busy: 150, total: 1_000, memory: 75.0, network: 1_500 });
        for wrong in ["", "cpu  1 2 x\n", "cpu  1 2 3 4\nMemTotal: 0 kB\nMemAvailable: 0 kB", "welcome!"] {
            assert_eq!(Reading::parse(wrong), None, "{wrong}");
        }
    }
}
