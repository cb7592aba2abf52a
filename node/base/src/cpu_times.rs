//! The counters that real and simulated hosts report.

/// Processor time since the host's start, summed over all processors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CpuTimes {
    /// All of it, in milliseconds.
    pub total_ms: u64,
    /// What programs, guests and the kernel have used, in milliseconds.
    pub busy_ms: u64,
}
