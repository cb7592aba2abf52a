//! Changes to the stored records of volumes.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_core::{Core, incidents::VOLUME_BEHIND};
use sublet_market::amount::format_duration;
use sublet_store::{Incident, Purchase, Volume, VolumeCopy};

use super::{decide::Work, error::VolumeError, repository::Repository};

#[derive(Clone)]
pub(crate) struct Records(pub(super) Arc<Core>);

impl Records {
    /// A volume with the default settings, which is not stored yet.
    pub(super) fn blank(&self, name: &str) -> Volume {
        Volume { name: name.to_owned(), checked_at: self.0.now(), ..Volume::default() }
    }

    pub(super) fn get(&self, name: &str) -> Result<Volume, VolumeError> {
        self.0.store.get(name.as_bytes())?.ok_or_else(|| VolumeError::Unknown { name: name.to_owned() })
    }

    pub(super) fn update(&self, name: &str, change: impl FnOnce(&mut Volume)) -> Result<Volume, VolumeError> {
        self.0
            .store
            .update(name.as_bytes(), change)?
            .ok_or_else(|| VolumeError::Unknown { name: name.to_owned() })
    }

    pub(super) fn update_copy(
        &self,
        name: &str,
        lease: B256,
        change: impl FnOnce(&mut VolumeCopy),
    ) -> Result<(), VolumeError> {
        self.update(name, |volume| {
            _ = volume.storage.copies.iter_mut().find(|it| it.lease == lease).map(change)
        })
        .map(drop)
    }

    /// Records backups that were made after the chain time `since`, while this node was off. A loss that it has reported is smaller.
    pub(super) fn note_adopted(
        &self,
        name: &str,
        repository: &Repository,
        since: u64,
        bytes: u64,
    ) -> Result<(), VolumeError> {
        self.update(name, |volume| {
            repository.copy_to(volume);
            volume.unchecked_bytes = volume.unchecked_bytes.saturating_add(bytes);
            // Most of them expire at once, and the next backup may need their room.
            if volume.plan().is_some_and(|plan| bytes >= (u64::from(plan.gib) << 30) / 20) {
                volume.checked_at = 0;
            }
        })?;
        let newest = repository.catalog.backups.last().map_or(since, |backup| backup.at);
        self.0.store.update::<Incident>(&Incident::key_of(VOLUME_BEHIND, &format!("{name}@{since}")), |incident| {
            let time = format_duration(incident.at.saturating_sub(newest));
            incident.what = format!("the volume {name} has lost its machine while this node was off: it may lack the writes of {time}");
        })?;
        Ok(())
    }

    /// Takes over the target's catalog. A restored home may learn from it that the volume has gone on in another machine.
    pub(super) fn take_catalog(&self, name: &str, repository: &Repository) -> Result<Volume, VolumeError> {
        self.update(name, |volume| {
            if let Some(newest) =
                repository.catalog.backups.last().filter(|it| Some(*it) != volume.catalog.backups.last())
            {
                volume.holder.take_if(|holder| holder.mounted_at.is_some() && holder.lease != newest.lease);
            }
            repository.copy_to(volume);
        })
    }

    /// Records the end of work that began on `before`. A failure counts as `seconds` of a closing lease's patience.
    pub(super) fn note_outcome(
        &self,
        before: &Volume,
        work: Work,
        problem: Option<String>,
        seconds: u64,
    ) -> Result<(), VolumeError> {
        let now = self.0.now();
        let lease = before.holder.as_ref().map(|holder| holder.lease);
        self.update(&before.name, |volume| {
            if work == Work::Check {
                volume.check_requests = volume.check_requests.saturating_sub(before.check_requests);
                // A check that fails is not repeated at once, because backups wait for it.
                volume.checked_bytes = volume.checked_bytes.saturating_add(volume.unchecked_bytes);
                (volume.checked_at, volume.unchecked_bytes, volume.check_problem) = (now, 0, problem);
                return;
            }
            // A poll says nothing about the machine's last transfer.
            if work == Work::Poll
                && volume.holder.is_some()
                && volume.problem.is_some()
                && !volume.is_poll_problem
            {
                return;
            }
            volume.is_poll_problem = work == Work::Poll;
            volume.backup_requests = volume.backup_requests.saturating_sub(before.backup_requests);
            if volume.holder.as_ref().map(|holder| holder.lease) != lease {
                return;
            }
            match (work, &problem, &mut volume.holder) {
                (Work::Attach, None, Some(holder)) => holder.mounted_at = Some(now),
                (Work::Close, Some(_), Some(holder)) => holder.failed_for += seconds,
                (Work::Close | Work::Detach, None, holder) => {
                    (*holder, volume.backup_requests, volume.is_behind) = (None, 0, false)
                }
                _ => {}
            }
            volume.problem = problem;
        })?;
        self.0.wake.buyer.notify_one();
        Ok(())
    }

    /// Reports, once, that a volume's backups lack something from the chain time `since` on.
    pub(super) fn raise(&self, name: &str, since: u64, what: &str) -> Result<(), VolumeError> {
        Ok(self.0.store.incidents().raise(&Incident {
            kind: VOLUME_BEHIND.to_owned(),
            subject: format!("{name}@{since}"),
            at: self.0.now(),
            what: format!("the volume {name} {what}"),
            remedy: format!("sublet volume show {name}"),
        })?)
    }

    /// Takes a volume from a machine that makes no further backup, and reports what that may lose.
    pub(super) fn abandon(&self, name: &str, lease: B256) -> Result<Volume, VolumeError> {
        let volume = self.get(name)?;
        if volume.holder.as_ref().is_none_or(|holder| holder.lease != lease) {
            return Ok(volume);
        }
        if let Some(since) = volume.unsaved_since() {
            let machine =
                self.0.store.find::<Purchase>(lease.as_slice())?.map(|it| it.called()).unwrap_or_default();
            let time = format_duration(self.0.now().saturating_sub(since));
            self.raise(
                name,
                since,
                &format!("has left {machine} without a last backup: it may lack the writes of {time}"),
            )?;
        }
        self.update(name, |volume| {
            volume.is_behind |= volume.unsaved_since().is_some();
            (volume.holder, volume.problem, volume.backup_requests) = (None, None, 0);
        })
    }
}
