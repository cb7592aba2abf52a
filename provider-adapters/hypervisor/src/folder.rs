//! File names and locks in a machine's folder.

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use alloy_primitives::B256;
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};

pub(crate) const DISK: &str = "disk.qcow2";
pub(crate) const HOST_KEY: &str = "hostkey";
pub(crate) const AUTHORIZED_KEYS: &str = "authorized_keys";
pub(crate) const HOST_NAME: &str = "hostname";
/// The script of setup.rs, where there is one.
pub(crate) const SETUP: &str = "setup";
/// Of a confidential machine: its launch document, and its lease and its manifest's hash in hexadecimal.
pub(crate) const LAUNCH: &str = "launch";
pub(crate) const LEASE: &str = "lease";
pub(crate) const MANIFEST: &str = "manifest";
/// What the emulated attester reports of this start.
pub(crate) const PLATFORM: &str = "platform";
pub(crate) const CONSOLE: &str = "console.log";
/// Where QEMU listens for one client.
pub(crate) const CONSOLE_SOCKET: &str = "console.sock";
/// The machine's own copy of its firmware's memory, in its folder.
pub(crate) const VARS: &str = "uefi-vars.fd";

/// The lease after which a machine's folder is named.
pub(crate) fn lease_of(dir: &Path) -> io::Result<B256> {
    let mut lease = B256::ZERO;
    let name = dir.file_name().unwrap_or_default().as_encoded_bytes();
    hex::decode_to_slice(name, lease.as_mut_slice())
        .map_err(|_| io::Error::other(format!("{} is not the folder of a machine", dir.display())))?;
    Ok(lease)
}

/// A lock in a machine's folder, `None` while another process has it, or another part of this one.
pub(crate) fn lock(dir: &Path, name: &str) -> io::Result<Option<File>> {
    let file =
        OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(dir.join(name))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Ok(None),
        done => Ok(done.map(|()| Some(file))?),
    }
}
