//! Has storage providers fetch backups while this node is off, and takes those over when it is back.

use std::cmp::Reverse;

use alloy_primitives::{B256, keccak256};
use sublet_backup::{BackupError, Kind, Link, Object, Receipt, Replica, Schedule};
use sublet_base::certificate::without_comment;
use sublet_buyer::Buyer;
use sublet_core::{EngineError, node_key};
use sublet_market::{Pass, Ticket, limits::SSH_PORT};
use sublet_store::{Purchase, Volume, VolumeBackup, VolumeCatalog, VolumeHolder};

use super::Poll;
use crate::volumes::{
    agent,
    error::VolumeError,
    keys,
    records::Records,
    repository::{Repository, newest_link},
};

pub(super) struct Unattended<'a> {
    pub(super) buyer: &'a Buyer,
    pub(super) records: &'a Records,
    pub(super) poll: &'a Poll,
}

/// The authentic receipts that continue the catalog, and are newer than its last backup.
fn continuation<'a>(catalog: &VolumeCatalog, lines: &'a str, secret: &str) -> Vec<Receipt<'a>> {
    let newest = newest_link(catalog);
    let listed = catalog.backups.iter().map(|it| Link { mark: it.mark, snapshot: it.snapshot });
    let roots: Vec<_> = listed.chain([newest]).collect();
    let mut chain: Vec<Receipt<'_>> = Vec::new();
    for receipt in lines.lines().map_while(Receipt::parse) {
        if roots.iter().any(|root| receipt.follows(*root, secret)) {
            chain = vec![receipt];
        } else if chain.last().is_some_and(|last| receipt.follows(last.backup, secret)) {
            chain.push(receipt);
        }
    }
    // A copy that has missed the last schedule continues an earlier backup, so only the time can tell.
    let is_direct = chain.first().is_some_and(|first| first.after.mark == newest.mark);
    let newest_at = catalog.backups.last().map_or(0, |it| it.at);
    chain.retain(|it| (is_direct || it.at > newest_at) && !roots.contains(&it.backup));
    chain
}

impl Unattended<'_> {
    /// Acknowledges the backups of the copy that has the latest sound ones.
    pub(super) async fn adopt(
        &self,
        volume: &Volume,
        repository: &mut Repository,
    ) -> Result<(), VolumeError> {
        let Some((lease, path)) = repository.catalog.unattended.clone() else { return Ok(()) };
        let mirror = &self.poll.mirror;
        let secret = keys::receipt_secret(self.buyer.home(), volume.catalog.id, lease)?;
        let chain_of = |it: &Replica| {
            continuation(
                &repository.catalog,
                self.poll.receipts.get(&it.id).map_or("", String::as_str),
                &secret,
            )
        };
        let mut chains: Vec<_> =
            mirror.replicas().iter().filter(|it| it.is_sound()).map(|it| (it, chain_of(it))).collect();
        chains.retain(|(_, chain)| !chain.is_empty());
        chains.sort_by_key(|(_, chain)| Reverse(chain.last().map(|it| it.at)));
        let since = repository.catalog.backups.last().map_or(0, |it| it.at);
        for (replica, chain) in chains {
            let before = mirror.state();
            let Some(bytes) = self.include(replica, &chain, &repository.catalog).await else { continue };
            let backups = chain.iter().map(|it| VolumeBackup {
                snapshot: it.backup.snapshot,
                mark: it.backup.mark,
                at: it.at.min(self.records.0.now()).max(since),
                seconds: 0,
                bytes: it.bytes,
                sent: bytes / chain.len() as u64,
                lease,
                path: path.clone(),
            });
            match repository.adopt_backups(backups.collect(), volume).await {
                Ok(()) => return self.records.note_adopted(&volume.name, repository, since, bytes),
                Err(error @ (BackupError::Local { .. } | BackupError::NoRestic)) => return Err(error.into()),
                Err(error) => {
                    tracing::warn!(volume = volume.name, %error, "cannot take over a copy's unattended backups")
                }
            }
            mirror.reset(before);
        }
        Ok(())
    }

    /// Reads a copy's new files, and adds them to the mirror. Returns their size, or `None` if one is missing or they are too large.
    async fn include(
        &self,
        replica: &Replica,
        chain: &[Receipt<'_>],
        catalog: &VolumeCatalog,
    ) -> Option<u64> {
        let mirror = &self.poll.mirror;
        let mut new = replica.files();
        let mut state = mirror.state();
        // The snapshots of an interrupted backup.
        state.files.retain(|(kind, id), _| {
            *kind != Kind::Snapshot || catalog.trusted.as_ref().is_none_or(|it| it.snapshots.contains(id))
        });
        for &file in state.files.keys().filter(|file| !new.contains_key(file)) {
            mirror.copy_to(replica, file).await?;
        }
        let snapshots = chain.iter().map(|it| new.remove_entry(&(Kind::Snapshot, it.backup.snapshot)));
        let snapshots = snapshots.collect::<Option<Vec<_>>>()?;
        new.retain(|file, _| matches!(file.0, Kind::Pack | Kind::Index) && !state.files.contains_key(file));
        new.extend(snapshots);
        if !mirror.has_room_for(&new) {
            return None;
        }
        for file in new.keys() {
            replica.read(*file).await?;
        }
        let bytes = new.values().sum();
        state.files.extend(new);
        mirror.reset(state);
        Some(bytes)
    }

    /// Lets the providers in to the volume's machine, and tells them when the next backup is due; or that none is.
    pub(super) async fn schedule(&self, volume: &Volume) -> Result<(), VolumeError> {
        let core = &self.records.0;
        let mirror = &self.poll.mirror;
        let state = mirror.state();
        let replicas: Vec<_> = mirror
            .replicas()
            .iter()
            .filter(|it| it.is_sound() && it.commit().is_some_and(|its| *its == state))
            .collect();
        let Some(holder) = volume.holder.as_ref().filter(|it| it.mounted_at.is_some()) else {
            for replica in replicas {
                self.send(volume, replica, None).await?;
            }
            return Ok(());
        };
        let machine = core.store.get::<Purchase>(holder.lease.as_slice())?.filter(|it| it.ending.is_none());
        let Some(access) = machine.and_then(|it| it.access) else { return Ok(()) };
        let Ok((_, provider)) = self.buyer.purchases.running(holder.lease) else { return Ok(()) };
        if replicas.is_empty() {
            return Ok(());
        }
        self.install(volume, holder, &access.user, &replicas).await?;
        for replica in replicas {
            let Ok((_, guest)) = self.buyer.purchases.running(replica.id) else { continue };
            let until = core.now() + u64::from(volume.plan().unwrap_or_default().prepay);
            let signed =
                node_key::sign(self.buyer.home(), &Pass::signed(0, until, holder.lease, SSH_PORT, guest));
            let pass = Pass { number: 0, until, signature: signed.map_err(EngineError::from)?.0 };
            let schedule = Schedule {
                ticket: Ticket { lease: holder.lease, provider, port: SSH_PORT, pass }.to_string(),
                user: access.user.clone(),
                host_key: access.host_key.clone(),
                first_at: volume.unsaved_since().unwrap_or(0) + u64::from(volume.policy.every),
                every: volume.policy.every,
                after: newest_link(&volume.catalog),
            };
            self.send(volume, replica, (guest != provider).then_some(schedule)).await?;
        }
        Ok(())
    }

    async fn send(
        &self,
        volume: &Volume,
        replica: &Replica,
        schedule: Option<Schedule>,
    ) -> Result<(), VolumeError> {
        let sent = match &schedule {
            Some(it) => {
                replica
                    .request(replica.objects().put(
                        Object::Schedule,
                        serde_json::json!(it).to_string().into(),
                        0,
                    ))
                    .await
            }
            None => replica.request(replica.objects().delete(Object::Schedule)).await,
        };
        self.records
            .update_copy(&volume.name, replica.id, |copy| copy.is_scheduled = sent.and(schedule).is_some())
    }

    async fn install(
        &self,
        volume: &Volume,
        holder: &VolumeHolder,
        user: &str,
        replicas: &[&Replica],
    ) -> Result<(), VolumeError> {
        let wanted = Some((holder.lease, holder.path.clone()));
        if volume.catalog.unattended != wanted {
            let mut repository = Repository::on_market(
                &self.records.0,
                self.poll.mirror.clone(),
                &volume.key,
                volume.catalog.clone(),
            );
            repository.save(|catalog| catalog.unattended = wanted).await?;
            self.records.update(&volume.name, |volume| repository.copy_to(volume))?;
        }
        let mut logins = Vec::new();
        for replica in replicas {
            let read = async {
                let key = replica.objects().get(Object::LoginKey, None).await?.unwrap_or_default();
                without_comment(String::from_utf8_lossy(&key).trim())
                    .map_err(|_| BackupError::Provider { why: "its ssh key is malformed".into() })
            };
            logins.extend(replica.request(read).await.map(|key| (replica.id, key)));
        }
        logins.sort();
        let secret = keys::receipt_secret(self.buyer.home(), volume.catalog.id, holder.lease)?;
        let script = agent::installer(volume, holder, user, &secret, &logins);
        let installed: B256 = keccak256(format!("{:?} {script}", holder.mounted_at));
        if installed != volume.storage.installed {
            let done = Box::pin(self.buyer.connections.run_script(holder.lease, &script)).await;
            done.map_err(|error| VolumeError::NotInstalled { why: error.to_string() })?;
            self.records.update(&volume.name, |volume| volume.storage.installed = installed)?;
        }
        Ok(())
    }
}
