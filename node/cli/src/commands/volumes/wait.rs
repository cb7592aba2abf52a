//! Follows volumes while the node works on them. Ctrl-C ends only the waiting.

use std::time::Duration;

use alloy_primitives::B256;
use anyhow::{bail, ensure};
use sublet_api::{
    client::{ApiClient, ClientError, if_supported},
    volumes::{CopyState, VolumeInfo, VolumeState},
};
use sublet_infra::volume::Mounts;

use super::text;
use crate::{errors::Interrupted, ids, output::note, signals::Signals};

const POLL: Duration = Duration::from_millis(300);

async fn pause(signals: &mut Signals) -> Result<(), Interrupted> {
    let remains = "the node goes on, so keep it running: see `sublet volume list`";
    signals.or_interrupted(tokio::time::sleep(POLL), remains).await
}

fn newest(volume: &VolumeInfo) -> Option<String> {
    volume.backups.last().map(|backup| backup.id.clone())
}

pub(crate) async fn all(client: &ApiClient) -> Result<Vec<VolumeInfo>, ClientError> {
    Ok(if_supported(client.volumes().await)?.unwrap_or_default())
}

/// The volumes that a lease's machine has.
pub(crate) async fn of_lease(
    client: &ApiClient,
    lease: Option<B256>,
) -> Result<Vec<VolumeInfo>, ClientError> {
    Ok(all(client).await?.into_iter().filter(|volume| lease.is_some() && volume.lease == lease).collect())
}

pub(super) async fn while_pending(client: &ApiClient, mut volume: VolumeInfo) -> anyhow::Result<VolumeInfo> {
    let mut signals = Signals::new()?;
    while volume.pending {
        pause(&mut signals).await?;
        volume = client.volume(&volume.name).await?;
    }
    Ok(volume)
}

/// Waits until the backups are in a new target. On the market, that is with all copies.
pub(super) async fn until_moved(client: &ApiClient, mut volume: VolumeInfo) -> anyhow::Result<VolumeInfo> {
    if !volume.storage.as_ref().is_some_and(|storage| storage.moving) {
        return Ok(volume);
    }
    note("setting up the new target, and copying the backups there…");
    let (mut signals, name) = (Signals::new()?, volume.name.clone());
    while let Some(storage) = &volume.storage {
        let current = storage.copies.iter().filter(|copy| copy.state == CopyState::Current).count();
        if !storage.moving && volume.settings.copies.is_some_and(|wanted| current >= wanted.into()) {
            break;
        }
        let error = storage.copies.iter().find_map(|copy| copy.error.as_ref());
        if let Some(problem) = storage.problem.as_ref().or(error).or(volume.problem.as_ref()) {
            bail!("the volume {name}: {problem}; the node keeps trying: see `sublet volume show {name}`");
        }
        pause(&mut signals).await?;
        volume = client.volume(&name).await?;
    }
    Ok(volume)
}

pub(super) async fn backup(client: &ApiClient, name: &str) -> anyhow::Result<VolumeInfo> {
    let asked = client.back_up_volume(name).await?;
    let (before, volume) = (newest(&asked), while_pending(client, asked).await?);
    if let Some(problem) = &volume.problem {
        bail!("the volume {name}: {problem}");
    }
    ensure!(
        newest(&volume) != before,
        "the machine of {name} has stopped before the backup: see `sublet status`"
    );
    Ok(volume)
}

/// Backs up the volumes of a machine that is about to stop. A failure is only a warning, because its disk stays.
pub(crate) async fn back_up_all(client: &ApiClient, lease: B256) -> anyhow::Result<()> {
    for volume in of_lease(client, Some(lease)).await?.iter().filter(|one| one.state == VolumeState::Attached)
    {
        note!("backing up the volume {}…", volume.name);
        match backup(client, &volume.name).await {
            Ok(volume) => note(text::backed_up(&volume)),
            Err(error) if error.is::<Interrupted>() => {
                return Err(error.context("the machine was not stopped"));
            }
            Err(error) => note!("warning: {error}"),
        }
    }
    Ok(())
}

/// Waits until a new machine has its volumes.
pub(crate) async fn until_mounted(
    client: &ApiClient,
    lease: B256,
    machine: Option<&str>,
    mounts: &Mounts,
) -> anyhow::Result<()> {
    let called = ids::called(lease, machine);
    let mut signals = Signals::new()?;
    for (name, path) in mounts {
        note!("mounting the volume {name} at {path}…");
        loop {
            let all = client.volumes().await?;
            match all.into_iter().find(|one| one.name == *name && one.lease == Some(lease)) {
                Some(volume) if volume.state != VolumeState::Restoring => break,
                Some(VolumeInfo { problem: Some(problem), .. }) => {
                    bail!(
                        "the volume {name}: {problem}; the machine is still rented, and `sublet close {called}` ends it"
                    );
                }
                _ => ensure!(
                    client.lease(lease).await?.ended.is_none(),
                    "the lease has ended: see `sublet status`"
                ),
            }
            pause(&mut signals).await?;
        }
    }
    Ok(())
}

/// Waits for the last backups of a lease that is closing. `volumes` are those that it had before.
pub(crate) async fn until_saved(client: &ApiClient, volumes: &[VolumeInfo]) -> anyhow::Result<()> {
    let mut signals = Signals::new()?;
    for before in
        volumes.iter().filter(|one| matches!(one.state, VolumeState::Attached | VolumeState::Closing))
    {
        let (name, mut shown) = (&before.name, None);
        note!(
            "making the last backup of the volume {name}; `sublet volume detach {name}` ends the lease without it…"
        );
        let mut volume = client.volume(name).await?;
        while volume.lease == before.lease {
            if let Some(problem) = volume.problem.filter(|problem| shown.as_ref() != Some(problem)) {
                note!("warning: {problem}\n  the lease ends without this backup after about ten minutes");
                shown = Some(problem);
            }
            pause(&mut signals).await?;
            volume = client.volume(name).await?;
        }
        ensure!(!volume.behind, "the lease ends, but {}", text::loss(&volume));
        note(text::backed_up(&volume));
    }
    Ok(())
}
