//! A repository of limited size.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use alloy_primitives::B256;
use async_trait::async_trait;
use tokio::sync::Mutex;

use crate::{BackupError, Kind, Object, Objects};

const BLOCK: u64 = 4 << 10;

/// What a file counts for: whole blocks, so that tiny files cannot fill a disk.
pub(crate) fn charge(bytes: u64) -> u64 {
    bytes.max(1).div_ceil(BLOCK).saturating_mul(BLOCK)
}

/// How much of a quota backups may fill. Pruning needs the rest.
pub fn usable(quota: u64) -> u64 {
    quota - quota / 10
}

/// Refuses files beyond a number of bytes. The catalog does not count, so that a full repository can be pruned.
pub struct Quota {
    objects: Arc<dyn Objects>,
    bytes: u64,
    /// `None` until it is counted, and after a change that may have been interrupted.
    used: Mutex<Option<u64>>,
}

impl Quota {
    /// Nothing else may write to `objects`.
    pub fn new(objects: Arc<dyn Objects>, bytes: u64) -> Self {
        Self { objects, bytes, used: Mutex::default() }
    }

    /// Bytes.
    pub async fn used(&self) -> Result<u64, BackupError> {
        self.count(&mut *self.used.lock().await).await
    }

    async fn count(&self, known: &mut Option<u64>) -> Result<u64, BackupError> {
        match *known {
            Some(used) => Ok(used),
            None => Ok(*known.insert(self.objects.inventory().await?.into_values().map(charge).sum())),
        }
    }
}

#[async_trait]
impl Objects for Quota {
    async fn get(&self, object: Object, range: Option<Range<u64>>) -> Result<Option<Vec<u8>>, BackupError> {
        self.objects.get(object, range).await
    }

    async fn size(&self, object: Object) -> Result<Option<u64>, BackupError> {
        self.objects.size(object).await
    }

    async fn put(&self, object: Object, content: Vec<u8>, reserve: u64) -> Result<(), BackupError> {
        let new = charge(content.len() as u64);
        match object {
            Object::Hashed(..) => {}
            Object::Config if new > BLOCK => return Err(BackupError::Full),
            _ => return self.objects.put(object, content, 0).await,
        }
        let mut used = self.used.lock().await;
        let old = self.objects.size(object).await?.map_or(0, charge);
        let after = self.count(&mut used).await?.saturating_sub(old) + new;
        if after > if reserve > 0 { usable(self.bytes) } else { self.bytes } {
            return Err(BackupError::Full);
        }
        *used = None;
        self.objects.put(object, content, crate::session::RESERVE).await?;
        *used = Some(after);
        Ok(())
    }

    async fn delete(&self, object: Object) -> Result<(), BackupError> {
        let mut used = self.used.lock().await;
        let old = self.objects.size(object).await?.filter(|_| matches!(object, Object::Hashed(..)));
        let before = used.take();
        self.objects.delete(object).await?;
        *used = before.map(|bytes| bytes.saturating_sub(old.map_or(0, charge)));
        Ok(())
    }

    async fn list(&self, kind: Kind) -> Result<BTreeMap<B256, u64>, BackupError> {
        self.objects.list(kind).await
    }
}
