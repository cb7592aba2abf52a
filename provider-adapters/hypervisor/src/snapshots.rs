//! Snapshots of a machine's disk.
//!
//! They are inside of the disk's own file, as qcow2 has them: taking one copies tables and no data, they go where the disk
//! goes (to a kept disk, and to the lease that takes it), and they end with it. What a snapshot costs is space: what the
//! guest writes over is kept. That is counted as promised to the lease, so it is taken from nobody.

use alloy_primitives::B256;
use serde::Deserialize;
use sublet_adapter::AdapterError;
use sublet_market::{Snapshot, SnapshotAction, machine::check_name};

use crate::{
    arguments::DRIVE, capacity, folder::DISK, qemu, qmp, shared::Shared, space::promised_more, state::Record,
    transfer_lock,
};

/// What the disk tool tells of a disk.
#[derive(Deserialize)]
struct Disk {
    #[serde(default)]
    snapshots: Vec<Taken>,
}

#[derive(Deserialize)]
struct Taken {
    name: String,
    #[serde(rename = "date-sec")]
    at: u64,
}

impl Shared {
    /// Does what is wanted and gives the snapshots that there are then.
    pub(crate) async fn snapshots(
        &self,
        lease: B256,
        action: SnapshotAction,
    ) -> Result<Vec<Snapshot>, AdapterError> {
        let Some(_guard) = self.locks.try_lock(lease) else {
            let problem = format!("the machine of lease {lease} is just being started or stopped");
            return Err(AdapterError::retryable(problem, "try again in a moment"));
        };
        let record = self.known(lease).await?;
        let all = self.taken(lease).await?;
        if matches!(action, SnapshotAction::Restore(_) | SnapshotAction::Delete(_))
            && transfer_lock::is_busy(&self.state.lease_dir(lease))
        {
            let problem = "a snapshot of this machine is on its way";
            return Err(AdapterError::retryable(problem, "wait until it has arrived"));
        }
        let is_there = |name: &str| all.iter().any(|snapshot| snapshot.name == name);
        match action {
            SnapshotAction::List => return Ok(all),
            SnapshotAction::Take(name) if is_there(&name) => {
                let problem = format!("there is a snapshot {name} already");
                return Err(AdapterError::permanent(problem, "choose another name, or delete that one"));
            }
            SnapshotAction::Take(name) => self.take_snapshot(&record, all.len(), &name).await?,
            SnapshotAction::Restore(name) | SnapshotAction::Delete(name) if !is_there(&name) => {
                let names: Vec<_> = all.into_iter().map(|snapshot| snapshot.name).collect();
                let there = if names.is_empty() { "there is none yet".to_owned() } else { names.join(", ") };
                return Err(AdapterError::permanent(format!("there is no snapshot {name}"), there));
            }
            SnapshotAction::Restore(name) => {
                // What it has not written yet is not wanted any more.
                self.end(lease, None).await?;
                self.change(lease, "-a", &name).await?;
                // The lease may have got a larger disk since.
                let dir = self.state.lease_dir(lease);
                let grown = qemu::grow_disk(&self.config, &dir, record.total().disk_gib).await;
                grown.map_err(|error| failed("grow the disk that was set back", &error))?;
                tracing::info!(%lease, name, "the disk is set back");
            }
            SnapshotAction::Delete(name) if self.process(lease).await?.is_some() => {
                let deleted = qmp::delete_snapshot(&self.state.lease_dir(lease), DRIVE, &name).await;
                deleted.map_err(|error| failed("delete the snapshot", &error))?;
            }
            SnapshotAction::Delete(name) => self.change(lease, "-d", &name).await?,
        }
        self.taken(lease).await
    }

    async fn take_snapshot(&self, record: &Record, count: usize, name: &str) -> Result<(), AdapterError> {
        let lease = record.lease;
        let most = self.config.snapshots;
        if count >= most as usize {
            let problem = format!("this provider keeps {most} snapshots of a machine");
            return Err(AdapterError::permanent(problem, "delete one before you take another"));
        }
        // Held until it is taken, so that no new machine gets the same space.
        let _room = self.room.lock().await;
        let disk_gib = record.total().disk_gib;
        if let Some(space) = self.space().await? {
            let need_gib = promised_more(disk_gib, &self.state.lease_dir(lease).join(DISK));
            capacity::check_space(&space, self.config.overcommit, need_gib)?;
        }
        if self.process(lease).await?.is_none() {
            return self.change(lease, "-c", name).await;
        }
        let taken = qmp::take_snapshot(&self.state.lease_dir(lease), DRIVE, name).await;
        taken.map_err(|error| failed("take the snapshot", &error))
    }

    /// Changes the snapshots of a disk that no machine uses.
    async fn change(&self, lease: B256, how: &str, name: &str) -> Result<(), AdapterError> {
        // Said, not guessed: the tenant decides what is in the disk.
        let disk = format!("driver=qcow2,file.driver=file,file.filename={DISK}");
        let arguments = ["snapshot", "-q", how, name, "--image-opts", &disk];
        let done = qemu::qemu_img(&self.config, &self.state.lease_dir(lease), Some(DISK), &arguments).await;
        done.map(drop).map_err(|error| failed("change the snapshots", &error))
    }

    /// The snapshots of a disk, whether it is in use or not, the oldest first.
    pub(crate) async fn taken(&self, lease: B256) -> Result<Vec<Snapshot>, AdapterError> {
        let arguments = ["info", "-U", "-f", "qcow2", "--output=json", DISK];
        let told = qemu::qemu_img(&self.config, &self.state.lease_dir(lease), None, &arguments).await;
        let told = told.map_err(|error| failed("read the snapshots", &error))?;
        let disk: Disk =
            serde_json::from_slice(&told).map_err(|error| failed("read the snapshots", &error))?;
        let mut all: Vec<_> =
            disk.snapshots.into_iter().filter(|one| check_name(&one.name).is_ok()).collect();
        all.sort_by_key(|taken| taken.at);
        Ok(all.into_iter().map(|Taken { name, at }| Snapshot { name, taken_at: at }).collect())
    }
}

fn failed(what: &str, error: &dyn std::fmt::Display) -> AdapterError {
    AdapterError::retryable(format!("could not {what}: {error}"), "try again, or look into the host's disk")
}
