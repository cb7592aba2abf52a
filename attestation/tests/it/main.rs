//! Verification on AMD's real data and under the emulated root, and the release of disk keys.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "these are tests")]

mod formats;
mod holders;
mod launch;
mod measurement;
mod real;
mod samples;
mod shares;
mod shipped;
mod verification;
