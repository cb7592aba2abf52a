//! Limits and sizes of batch jobs that clients and the node share.

/// The most tasks of one job.
pub const MAX_TASKS: u32 = 250_000;

/// What the system, with or without Docker, takes of a machine's memory.
#[must_use]
pub const fn reserved_memory_mib(has_docker: bool) -> u32 {
    if has_docker { 384 } else { 128 }
}
