//! What this host's processors were busy with, as the kernel counts it (proc(5)): for measurements that others can spoil.

use std::{fmt::Display, fs, time::Instant};

use anyhow::Context as _;

/// The kernel tells processor time in hundredths of a second, on every architecture of ours.
const TICKS_PER_SECOND: f64 = 100.0;

/// The counters at one moment, in ticks. Reading them waits for no disk and no other process.
#[derive(Debug)]
pub struct Counters {
    at: Instant,
    /// user, nice, system, idle, iowait, irq, softirq, steal.
    host: [f64; 8],
    processes: Vec<(i32, f64)>,
}

/// Who has used how much between two moments.
#[derive(Debug)]
pub struct Load {
    /// Processors of each process that was named, in their order.
    pub processes: Vec<f64>,
    /// Processors of everything else, with what was stolen.
    pub others: f64,
    /// The share of all processors that was taken from this host, where it is a virtual machine itself.
    pub stolen: f64,
}

impl Counters {
    /// Of this host and of some of its processes.
    ///
    /// # Errors
    /// One of them has ended.
    pub fn now(processes: &[i32]) -> anyhow::Result<Self> {
        let processes = processes.iter().map(|&pid| Ok((pid, ticks_of(pid)?)));
        let processes = processes.collect::<anyhow::Result<_>>()?;
        Ok(Self { at: Instant::now(), host: fields(&fs::read_to_string("/proc/stat")?, 1)?, processes })
    }

    /// From then until now.
    ///
    /// # Errors
    /// One of the processes has ended.
    pub fn since(&self) -> anyhow::Result<Load> {
        let now = Self::now(&self.processes.iter().map(|(pid, _)| *pid).collect::<Vec<_>>())?;
        let ticks = now.at.duration_since(self.at).as_secs_f64() * TICKS_PER_SECOND;
        let host: [f64; 8] = std::array::from_fn(|at| now.host[at] - self.host[at]);
        let (all, [_, _, _, idle, waiting, _, _, stolen]) = (host.iter().sum::<f64>(), host);
        let pairs = now.processes.iter().zip(&self.processes);
        let processes: Vec<f64> = pairs.map(|(now, then)| (now.1 - then.1) / ticks).collect();
        let others = (all - idle - waiting) / ticks - processes.iter().sum::<f64>();
        Ok(Load { processes, others, stolen: stolen / all.max(1.0) })
    }
}

/// The user and system time of a process so far.
pub(crate) fn cpu_seconds(pid: u32) -> anyhow::Result<f64> {
    Ok(ticks_of(pid)? / TICKS_PER_SECOND)
}

fn ticks_of(pid: impl Display) -> anyhow::Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The program's name may have spaces. After it come eleven fields, then utime and stime.
    let [user, system] = fields(stat.rsplit(')').next().unwrap_or_default(), 11)?;
    Ok(user + system)
}

fn fields<const N: usize>(text: &str, skipped: usize) -> anyhow::Result<[f64; N]> {
    let numbers = text.split_ascii_whitespace().skip(skipped).take(N).map(str::parse);
    numbers.collect::<Result<Vec<_>, _>>()?.try_into().ok().context("the kernel tells too few counters")
}
