//! The adapter with real machines: QEMU under software emulation, the guest image, an ssh client. Nothing is skipped: a
//! host that lacks something fails with the remedy.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "these are tests")]

mod bench;
mod confidential;
mod conformance;
mod debian;
mod full_disk;
mod grub;
mod host;
mod images;
mod keeper;
mod live;
mod machine;
mod moves;
mod power;
mod prepare;
mod transfers;
mod uefi;
mod warm;
