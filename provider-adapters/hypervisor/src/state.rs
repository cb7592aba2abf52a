//! What the adapter keeps on disk: one folder per lease, named by the lease's id in hexadecimal.
//!
//! ```text
//! STATE_DIR/              0700
//!   <lease>/              instance.json  the record below
//!                         disk.qcow2     the tenant's disk, over base.qcow2
//!                         image.toml base.qcow2 kernel initrd    the image's (hard links: a rebuilt image changes nothing)
//!                         seed.img, or hostkey authorized_keys hostname setup   what the guest is given, 0600
//!                         launch lease manifest platform         given to a confidential guest, which gets no hostkey
//!                         console.log console.sock console.lock  what the machine prints, the way in, and who has it
//!                         qemu.log qmp.sock pid                  of the running machine
//!                         incoming.qcow2 outgoing.qcow2 new-disk.qcow2 transfer.lock   while a snapshot moves
//!                         incoming-image/ next-image/            while another build of its image arrives
//!                         leaving.qcow2, or arriving             while the machine moves to another host, or here
//!                         nbd.sock                               where its disk comes in, if it runs meanwhile
//!                         keeper.lock stop-at                    of the process beside it, and when it ends the machine
//!                         tap.json router.log                    where the guest has a tap
//!   .flows-<lease>        what the machine has contacted, until the node takes it (flows.rs)
//!   .kept-<lease>/        what is left of a machine whose disk is kept: instance.json, disk.qcow2, the image's files
//!   .new-<lease>/         a folder in the making: nothing was reserved or started yet
//!   .gone-<lease>/        a folder being removed: nothing of it runs any more
//!   .warm/                the templates of warm starts (warm/mod.rs)
//!   accel.json            what the KVM probe found
//! ```
//!
//! The folder is locked by the node that uses it, and each record names its owner.
//!
//! A lease's folder appears by one rename, complete, and disappears by one. So whatever moment the node dies
//! at, the next one finds either a whole record or leftovers that it may delete.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_adapter::Owner;
use sublet_market::Resources;

const RECORD: &str = "instance.json";
const DRAFT_PREFIX: &str = ".new-";
const GRAVE_PREFIX: &str = ".gone-";
pub(crate) const KEPT_PREFIX: &str = ".kept-";
/// The version of [`Record`] that this code writes and reads.
pub(crate) const RECORD_VERSION: u32 = 1;

/// What is known of a lease's machine, on disk before anything is started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Record {
    pub(crate) version: u32,
    pub(crate) lease: B256,
    /// Whose machine it is. None in records of before there were owners: those are whose folder it is.
    #[serde(default)]
    pub(crate) owner: Option<Owner>,
    pub(crate) id: String,
    pub(crate) image: String,
    pub(crate) unit: Resources,
    pub(crate) units: u32,
    /// Hash of the manifest that the machine was made from.
    pub(crate) manifest: B256,
    pub(crate) user: String,
    /// The public half of the guest's host key, as an OpenSSH line.
    pub(crate) host_key: String,
    /// The host's port that leads to the guest's ssh, from the first start on.
    pub(crate) ssh_port: Option<u16>,
    pub(crate) wanted: Wanted,
    /// Whether it has come up since the last start.
    pub(crate) ready: bool,
    /// The TCP ports that are or were open, beside ssh's: those of the manifest, then those that were opened later. A
    /// confidential machine has its agent's first.
    #[serde(default)]
    pub(crate) ports: Vec<u16>,
    /// The same for UDP.
    #[serde(default)]
    pub(crate) udp_ports: Vec<u16>,
    /// Whether it was last started in namespaces of its own.
    #[serde(default)]
    pub(crate) confined: bool,
    /// Whether its provider has cut it off from every network.
    #[serde(default)]
    pub(crate) isolated: bool,
    /// What tells that it has.
    #[serde(default)]
    pub(crate) ready_by: ReadyBy,
    /// The host's processors that are its own, where machines are pinned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) cpus: Vec<u32>,
    /// The addresses of its GPUs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) gpus: Vec<String>,
    /// Its own address on the host's bridge, where machines are connected to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<Ipv4Addr>,
    /// The lease in which the machine began, where that was another one, with another provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) machine: Option<B256>,
    /// It has gone on elsewhere: it must not be started here.
    #[serde(default, skip_serializing_if = "is_no")]
    pub(crate) fenced: bool,
    /// It comes while it runs, and its other host has not let it go: it must not run here yet.
    #[serde(default, skip_serializing_if = "is_no")]
    pub(crate) arriving: bool,
    /// Its manifest has a launch document. Its `host_key` is then a placeholder: the guest makes its own.
    #[serde(default, skip_serializing_if = "is_no")]
    pub(crate) confidential: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde's form")]
fn is_no(flag: &bool) -> bool {
    !flag
}

/// What tells that a machine has come up. A tenant who decides what it does at its start can keep ssh from ever answering,
/// or switch it off: that must not look like the provider's failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReadyBy {
    /// The greeting of its ssh server: nobody but the provider has a hand in the start.
    #[default]
    Greeting,
    /// The greeting; after a while, QEMU's word that the machine runs.
    Patience,
    /// QEMU's word at once: the machine has switched itself off before it greeted.
    Running,
}

/// What the machine was last asked to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Wanted {
    Run,
    Stop,
}

impl Record {
    /// What the whole lease needs. It was computed before the record was written, so it fits.
    pub(crate) fn total(&self) -> Resources {
        self.unit.checked_mul(self.units).unwrap_or(self.unit)
    }
}

/// The folder of all leases. All methods block on the disk.
#[derive(Debug, Clone)]
pub(crate) struct StateDir {
    root: PathBuf,
}

impl StateDir {
    pub(crate) fn new(root: PathBuf) -> Self {
        Self { root }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn lease_dir(&self, lease: B256) -> PathBuf {
        self.root.join(hex::encode(lease))
    }

    fn draft_dir(&self, lease: B256) -> PathBuf {
        self.root.join(format!("{DRAFT_PREFIX}{}", hex::encode(lease)))
    }

    /// Where the disk of a lease without a machine is.
    pub(crate) fn kept_dir(&self, lease: B256) -> PathBuf {
        self.root.join(format!("{KEPT_PREFIX}{}", hex::encode(lease)))
    }

    fn grave_dir(&self, lease: B256) -> PathBuf {
        self.root.join(format!("{GRAVE_PREFIX}{}", hex::encode(lease)))
    }

    /// Makes the folder if it is not there, and sees that it can be written and is nobody else's to read.
    pub(crate) fn prepare(&self) -> io::Result<()> {
        private_dir_builder().recursive(true).create(&self.root)?;
        let mode = fs::metadata(&self.root)?.permissions().mode();
        if mode & 0o077 != 0 {
            fs::set_permissions(&self.root, fs::Permissions::from_mode(0o700))?;
        }
        let probe = self.root.join(".writable");
        write_private(&probe, b"")?;
        // Another call may be here at the same time.
        remove_file(&probe)
    }

    /// Locks the folder for as long as the file is open, so not beyond the life of this process; `None` when another
    /// node has it.
    pub(crate) fn claim(&self) -> io::Result<Option<File>> {
        let root = File::open(&self.root)?;
        match root.try_lock() {
            Ok(()) => Ok(Some(root)),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// All leases that have a folder, sorted.
    pub(crate) fn leases(&self) -> io::Result<Vec<B256>> {
        let mut leases = self.with_prefix("")?;
        leases.sort();
        Ok(leases)
    }

    /// Leases of which a removal or an unfinished beginning is left.
    pub(crate) fn leftovers(&self) -> io::Result<Vec<B256>> {
        let mut leases = self.with_prefix(DRAFT_PREFIX)?;
        leases.extend(self.with_prefix(GRAVE_PREFIX)?);
        Ok(leases)
    }

    pub(crate) fn with_prefix(&self, prefix: &str) -> io::Result<Vec<B256>> {
        let entries = match fs::read_dir(&self.root) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut leases = Vec::new();
        for entry in entries {
            let name = entry?.file_name();
            let Some(digits) = name.to_str().and_then(|name| name.strip_prefix(prefix)) else { continue };
            let mut lease = B256::ZERO;
            if hex::decode_to_slice(digits, lease.as_mut_slice()).is_ok() {
                leases.push(lease);
            }
        }
        Ok(leases)
    }

    /// The record of a lease; `None` when the lease has no folder.
    pub(crate) fn load(&self, lease: B256) -> io::Result<Option<Record>> {
        let dir = self.lease_dir(lease);
        match load_in(&dir, lease) {
            Err(error) if error.kind() == ErrorKind::NotFound && !dir.exists() => Ok(None),
            record => record.map(Some),
        }
    }

    /// Whether the machine or the disk that is kept of a lease is another owner's. Read loosely: a record of a newer
    /// version, of which no more is understood, says that too.
    pub(crate) fn is_anothers(&self, lease: B256, us: Owner) -> bool {
        #[derive(Deserialize)]
        struct Owned {
            owner: Option<Owner>,
        }
        let dirs = [self.lease_dir(lease), self.kept_dir(lease)];
        let Some(text) = dirs.iter().find_map(|dir| fs::read(dir.join(RECORD)).ok()) else { return false };
        let owner = serde_json::from_slice::<Owned>(&text).ok().and_then(|record| record.owner);
        owner.is_some_and(|owner| owner != us)
    }

    /// Replaces a record; after this it survives a power failure.
    pub(crate) fn save(&self, record: &Record) -> io::Result<()> {
        save_in(&self.lease_dir(record.lease), record)
    }

    /// Makes a lease's folder: `fill` puts the files into a draft, which then becomes the folder in one step.
    pub(crate) fn create<E: From<io::Error>>(
        &self,
        record: &Record,
        fill: impl FnOnce(&Path) -> Result<(), E>,
    ) -> Result<(), E> {
        let draft = self.draft_dir(record.lease);
        remove_all(&draft)?;
        private_dir_builder().create(&draft)?;
        let filled = fill(&draft).and_then(|()| {
            save_in(&draft, record)?;
            fs::rename(&draft, self.lease_dir(record.lease))?;
            Ok(sync_dir(&self.root)?)
        });
        if filled.is_err() {
            // The first error is the one to tell; whatever stays is swept later.
            let _ = remove_all(&draft);
        }
        filled
    }

    /// Removes everything of a lease. Its machine must not run any more.
    pub(crate) fn remove(&self, lease: B256) -> io::Result<()> {
        self.bury(lease, &self.lease_dir(lease))?;
        self.remove_kept(lease)
    }

    /// Removes the disk that is kept of a lease.
    pub(crate) fn remove_kept(&self, lease: B256) -> io::Result<()> {
        self.bury(lease, &self.kept_dir(lease))?;
        self.sweep(lease)
    }

    fn bury(&self, lease: B256, dir: &Path) -> io::Result<()> {
        let grave = self.grave_dir(lease);
        remove_all(&grave)?;
        match fs::rename(dir, &grave) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            renamed => renamed.and_then(|()| sync_dir(&self.root)),
        }
    }

    /// Keeps only record and disk of a lease. Its machine must not run any more.
    pub(crate) fn retire(&self, lease: B256, disk: &[&str]) -> io::Result<()> {
        let kept = self.kept_dir(lease);
        if self.lease_dir(lease).exists() {
            // A second name for the same disk, that was not taken away yet.
            self.remove_kept(lease)?;
        }
        match fs::rename(self.lease_dir(lease), &kept) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            renamed => renamed.and_then(|()| sync_dir(&self.root))?,
        }
        let entries = match fs::read_dir(&kept) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        // The tenant's keys and console are nobody's business any more.
        for entry in entries {
            let entry = entry?;
            let stays = entry.file_name().to_str().is_some_and(|name| name == RECORD || disk.contains(&name));
            if entry.file_type()?.is_dir() {
                remove_all(&entry.path())?;
            } else if !stays {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    /// The leases whose disks are kept, sorted, with their records where these can be read.
    pub(crate) fn kept(&self) -> io::Result<Vec<(B256, Option<Record>)>> {
        let mut leases = self.with_prefix(KEPT_PREFIX)?;
        leases.sort();
        Ok(leases.into_iter().map(|lease| (lease, load_in(&self.kept_dir(lease), lease).ok())).collect())
    }

    /// Removes what an interrupted beginning or removal has left of a lease.
    pub(crate) fn sweep(&self, lease: B256) -> io::Result<()> {
        remove_all(&self.draft_dir(lease))?;
        remove_all(&self.grave_dir(lease))
    }
}

/// Writes a file that only its owner may read.
pub(crate) fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Replaces a file in one step: readers see the old or the new one, also after a power failure.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_lazily(path, bytes)?;
    path.parent().map_or(Ok(()), sync_dir)
}

/// The same at half the cost, where a power failure in the next seconds may bring the old one back.
pub(crate) fn replace_lazily(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let draft = path.with_extension("tmp");
    write_private(&draft, bytes)?;
    fs::rename(&draft, path)
}

/// The same content under a second name, without a copy where the file system can do that.
pub(crate) fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    // A link to a link would lead out of the machine's folder.
    let from = &from.canonicalize()?;
    if fs::hard_link(from, to).is_ok() {
        return Ok(());
    }
    // Another file system, or an image of another user.
    fs::copy(from, to).map(drop)
}

fn load_in(dir: &Path, lease: B256) -> io::Result<Record> {
    let record: Record = serde_json::from_slice(&fs::read(dir.join(RECORD))?)?;
    if record.version != RECORD_VERSION || record.lease != lease {
        let problem = format!("{RECORD} has version {} and lease {}", record.version, record.lease);
        return Err(io::Error::new(ErrorKind::InvalidData, problem));
    }
    Ok(record)
}

fn save_in(dir: &Path, record: &Record) -> io::Result<()> {
    replace(&dir.join(RECORD), &serde_json::to_vec_pretty(record)?)
}

fn private_dir_builder() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Removes a file, if it is there.
pub(crate) fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

/// Removes a folder with all in it, if it is there.
pub(crate) fn remove_all(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

#[cfg(test)]
pub(crate) mod tests;
