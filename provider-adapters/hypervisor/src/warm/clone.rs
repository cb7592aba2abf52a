//! Restores a new machine from its template. The caller holds the lease's lock.

use std::{
    fs::{self, File},
    io,
    path::Path,
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use serde_json::json;
use sublet_adapter::AdapterError;
use tokio::time::{sleep, timeout};

use super::{MEMORY, Shape, Template, open};
use crate::{
    control::Control,
    folder::DISK,
    greeting::prints,
    process::Process,
    qemu,
    qmp::QmpError,
    shared::Shared,
    state::{Record, StateDir, link_or_copy, remove_file},
    transfer::NEW_DISK,
};

/// In a machine's folder until it is restored: its empty disk.
const RESTORING: &str = "restoring";
/// What the agent prints when the clone has its own entropy, clock and machine id.
const RESTORED_LINE: &str = "sublet: started from a memory snapshot";
/// It takes a few seconds under emulation. After this, a boot still has its whole time.
const RESTORED_WITHIN: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_millis(10);

impl Shared {
    /// Starts a machine that has never run from its template. Without a usable one it starts nothing, and has one made.
    pub(crate) async fn start_warm(self: &Arc<Self>, record: &mut Record) -> Result<(), AdapterError> {
        if !self.can_start_warm(record).await? {
            return Ok(());
        }
        let (lease, shape) = (record.lease, Shape::of(record));
        let (key, templates) = (self.template_key(&shape).await?, self.templates.state.clone());
        let Ok(template) = open(&templates, key) else {
            tokio::spawn(Arc::clone(self).make_template(key, shape));
            return Ok(());
        };
        let (Template { disk, memory }, _turn) = (template, self.templates.restores.acquire().await);
        self.blocking("copy a template's disk", move |state| swap_disk(&state.lease_dir(lease), disk))
            .await?;
        let Err(error) = self.restore(record, memory).await else {
            tracing::info!(%lease, "the machine has started warm");
            return Ok(());
        };
        let log = self.tail(lease, qemu::LOG, 2).join(" | ");
        tracing::warn!(%lease, %error, log, "the memory snapshot does not work and is deleted: the machine boots");
        self.end(lease, None).await?;
        let undo = move |state: &StateDir| {
            let dir = state.lease_dir(lease);
            fs::rename(dir.join(RESTORING), dir.join(DISK))?;
            templates.remove_kept(key)
        };
        self.blocking("give up a warm start", undo).await
    }

    /// Ends a machine whose warm start was cut off. It boots from the disk that it has, which may be a tenant's by now.
    pub(crate) async fn abandon_warm_start(&self, lease: B256) -> Result<(), AdapterError> {
        let marker = self.state.lease_dir(lease).join(RESTORING);
        if !marker.exists() {
            return Ok(());
        }
        self.end(lease, None).await?;
        self.blocking("give up a warm start", move |_| remove_file(&marker)).await
    }

    async fn restore(&self, record: &mut Record, memory: File) -> io::Result<()> {
        let process = self.spawn(record, true).await.map_err(io::Error::other)?;
        let process = process.ok_or_else(|| io::Error::other("QEMU has ended at once"))?;
        tokio::select! {
            restored = timeout(RESTORED_WITHIN, self.resume_from(record, &process, memory)) => restored??,
            _ = process.ended() => return Err(io::Error::other("QEMU has ended")),
        }
        remove_file(&self.state.lease_dir(record.lease).join(RESTORING))
    }

    async fn resume_from(&self, record: &Record, process: &Process, memory: File) -> io::Result<()> {
        let dir = self.state.lease_dir(record.lease);
        self.link_out(record, process).await?;
        self.listens(record.lease).await;
        load(&dir, memory).await.map_err(io::Error::other)?;
        prints(&dir, RESTORED_LINE, 0).await;
        Ok(())
    }
}

fn swap_disk(dir: &Path, mut template: File) -> io::Result<()> {
    let mut own = File::create(dir.join(NEW_DISK))?;
    io::copy(&mut template, &mut own)?;
    own.sync_all()?;
    link_or_copy(&dir.join(DISK), &dir.join(RESTORING))?;
    fs::rename(dir.join(NEW_DISK), dir.join(DISK))
}

/// QEMU copies the file into the machine's own pages, so tenants share none.
async fn load(dir: &Path, memory: File) -> Result<(), QmpError> {
    let mut qemu = Control::open(dir).await?;
    qemu.give(MEMORY, memory.into()).await?;
    qemu.ask("migrate-incoming", json!({ "uri": format!("fd:{MEMORY}") })).await?;
    while qemu.state().await? == "inmigrate" {
        sleep(POLL).await;
    }
    qemu.ask("cont", json!({})).await.map(drop)
}
