//! The node's durable state: a `redb` file with one table for each kind of record.
//!
//! Every write is one durable transaction: when `put` has returned, the record survives a power cut. Values are
//! JSON, so that a field can be added without a rewrite. The file has a version: an older file is brought to this
//! binary's version when it is opened (the module `migrate`), a newer one is refused.
//!
//! ```
//! use sublet_store::{Purchase, Store};
//!
//! let folder = tempfile::tempdir()?;
//! let store = Store::open(&folder.path().join("sublet.redb"))?;
//! assert!(store.all::<Purchase>()?.is_empty());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod abuse;
mod addresses;
mod attested;
mod audit;
mod bridge;
mod copy;
mod credentials;
mod decoded;
mod deployments;
mod downtimes;
mod error;
mod file;
mod functions;
mod incidents;
mod index;
mod jobs;
mod journal;
mod lookups;
mod maintenance;
mod migrate;
mod moves;
mod nets;
mod offers;
mod own_machine;
mod ports;
mod reason;
mod reclaims;
mod records;
mod sandboxes;
mod snapshot;
mod speed;
mod sublets;
mod tables;
mod uptime;
mod usage;
mod verified;
mod volumes;
mod workloads;

use std::{ops::RangeBounds, path::Path, sync::Arc};

use alloy_primitives::B256;
use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use serde::{Serialize, de::DeserializeOwned};
use sublet_chain::Cursor;

pub use self::abuse::{BlockedAccount, HeldEndpoint, Holding, Tenancy};
pub use self::addresses::{
    HostedFunction, HostedRoute, IngressSlot, PublicAddress, Registration, ServiceReplica,
};
pub use self::attested::Attested;
pub use self::audit::{AuditEntry, AuditEvent, AuditFault, AuditLog, AuditNote, audit_digest, check_audit};
pub use self::bridge::{BridgeRefund, BridgeStage, BridgeTransfer};
pub use self::credentials::HeldCredential;
pub use self::deployments::{DeployedMachine, Deployment, Loss, Note, Suspension, TimeLimit, Wanted};
pub use self::downtimes::Downtimes;
pub use self::error::StoreError;
use self::file::StoreFile;
pub use self::functions::{
    Function, FunctionReplica, FunctionSettings, MeasuredSpeed, ReplicaPhase, ServedModel,
};
pub use self::incidents::{Incident, Incidents};
pub use self::index::IndexKey;
pub use self::jobs::{
    Job, JobBucket, JobCommand, JobHalt, JobLimits, JobMachine, JobProgress, JobShare, JobTables, JobTask,
    MachineCost, ProviderFault, TaskInput, TaskRun, TaskState,
};
pub use self::journal::ClosedStore;
pub use self::lookups::TOKEN_LABEL;
pub use self::maintenance::Maintenance;
pub use self::moves::{Arrival, Departure, Source};
pub use self::nets::{Net, NetPlace};
pub use self::offers::OfferTemplate;
pub use self::own_machine::{OwnMachine, WindDown};
pub use self::ports::{GivenTicket, OpenPorts, PublicWay, Publication};
pub use self::reason::DeclineReason;
pub use self::reclaims::Reclaimable;
pub use self::records::{ChainLease, Decline, Ending, LeaseEnd, Promise, Purchase, SignedTopUp};
pub use self::sandboxes::{
    EndedSandbox, Sandbox, SandboxKey, SandboxLimits, SandboxPool, SandboxSettings, SandboxTables,
    SandboxTemplate,
};
pub use self::speed::SpeedCheck;
pub use self::sublets::{Host, SUBLET, Sublease, is_sublet};
pub use self::tables::Tables;
pub use self::uptime::{UptimeHistory, WeightedTime};
pub use self::usage::{UsageAnchor, UsageLog, UsageTables};
pub use self::volumes::{
    HOME_VOLUME, StoragePlan, TrustedFiles, VOLUME_LABEL, Volume, VolumeBackup, VolumeCatalog, VolumeCopy,
    VolumeHolder, VolumePolicy, VolumeStorage, VolumeTarget,
};
pub use self::workloads::{
    Release, ReleaseState, Workload, WorkloadDomain, WorkloadKind, WorkloadObservation, WorkloadPhase,
    WorkloadVersion,
};

/// The version of the tables and records below; what each one changed is told in the module `migrate`.
pub const SCHEMA_VERSION: u64 = 2;
const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
const VERSION_KEY: &str = "schema_version";
/// Which release wrote the file last: what to ask for where an older one cannot read it.
const WRITER_KEY: &str = "written_by";
const INDEX_KEY: &str = "index_version";
const INDEX_VERSION: u64 = 3;
const CURSOR_KEY: &str = "watcher_cursor";
const MARKET_KEY: &str = "market_domain";
/// This release.
const WRITER: &str = concat!("sublet ", env!("CARGO_PKG_VERSION"));

/// Takes a row's key and value.
type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), StoreError>;

/// Derives index keys from a record.
pub type KeysOf<R> = fn(&R) -> Vec<IndexKey>;

/// A kind of record and the table that holds it.
pub trait Row: Serialize + DeserializeOwned + Clone + Send + 'static {
    /// The name of the table with what is open.
    const TABLE: &'static str;
    /// The name of the table with what is over.
    const PAST_TABLE: &'static str;
    /// The record's key, unique within the table.
    fn key(&self) -> Vec<u8>;
    /// The values by which it is looked up. After a change, raise `INDEX_VERSION`, and list the kind in `rebuild_indexes`.
    fn index_keys(&self) -> Vec<IndexKey> {
        Vec::new()
    }
    /// Further values by which it is looked up while it is open. A kind with `None` has no index of open records, and lookups read
    /// them all.
    const OPEN_KEYS: Option<KeysOf<Self>> = None;
}

/// Implements [`Row`] from the name of a table and a record's key. Functions for [`Row::index_keys`] and [`Row::OPEN_KEYS`] may
/// follow, in this order.
macro_rules! row {
    ($kind:ty, $table:literal, |$record:ident| $key:expr $(, $index_keys:path $(, $open_keys:path)?)?) => {
        impl $crate::Row for $kind {
            const TABLE: &'static str = $table;
            const PAST_TABLE: &'static str = concat!("past_", $table);
            fn key(&self) -> Vec<u8> {
                let $record = self;
                $key
            }
            $(fn index_keys(&self) -> Vec<$crate::IndexKey> {
                $index_keys(self)
            }
            $(const OPEN_KEYS: Option<$crate::KeysOf<Self>> = Some($open_keys);)?)?
        }
    };
}
use row;

/// The node's durable memory; clones share it.
///
/// It reads and writes any [`Row`]. Subjects whose tables have rules of their own have a type each, such as [`AuditLog`].
#[derive(Clone)]
pub struct Store(Arc<StoreFile>);

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Store")
    }
}

impl Store {
    /// Opens or creates the file; one of an older version is brought to this one first.
    ///
    /// # Errors
    /// Another process holds the file, it is damaged, a newer binary wrote it, or it cannot be migrated.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        Self::upgraded(Self::open_as_it_is(path)?, path)
    }

    /// Opens a store on other storage than a file. `path` names it in messages.
    pub fn open_on(path: &Path, storage: impl redb::StorageBackend + Clone) -> Result<Self, StoreError> {
        let opener = move |_: &Path| redb::Database::builder().create_with_backend(storage.clone());
        Self::upgraded(Self(Arc::new(StoreFile::open_with(path, Box::new(opener))?)), path)
    }

    fn upgraded(store: Self, path: &Path) -> Result<Self, StoreError> {
        let store = match store.meta::<u64>(VERSION_KEY)? {
            Some(found) if found > SCHEMA_VERSION => return Err(store.newer(path, found)?),
            Some(found) if found < SCHEMA_VERSION => migrate::run(store, path, found)?,
            Some(_) => store,
            None => {
                store.put_meta(VERSION_KEY, &SCHEMA_VERSION)?;
                store
            }
        };
        if store.meta::<String>(WRITER_KEY)?.as_deref() != Some(WRITER)
            || store.meta(INDEX_KEY)? != Some(INDEX_VERSION)
        {
            store.rebuild_indexes()?;
        }
        Ok(store)
    }

    /// Also marks the store as this release's, in the same transaction.
    fn rebuild_indexes(&self) -> Result<(), StoreError> {
        self.0.transact(|tx| {
            index::rebuild(tx, Purchase::TABLE, index::stored_open_keys::<Purchase>)?;
            index::rebuild(tx, Purchase::PAST_TABLE, index::past_keys::<Purchase>)?;
            index::rebuild(tx, ChainLease::PAST_TABLE, index::past_keys::<ChainLease>)?;
            index::rebuild(tx, DeployedMachine::PAST_TABLE, index::past_keys::<DeployedMachine>)?;
            index::rebuild(tx, UsageLog::PAST_TABLE, index::past_keys::<UsageLog>)?;
            put_meta(tx, INDEX_KEY, &INDEX_VERSION)?;
            put_meta(tx, WRITER_KEY, &WRITER)
        })
    }

    fn open_as_it_is(path: &Path) -> Result<Self, StoreError> {
        Ok(Self(Arc::new(StoreFile::open(path)?)))
    }

    fn newer(&self, path: &Path, found: u64) -> Result<StoreError, StoreError> {
        let writer = self.meta(WRITER_KEY)?.unwrap_or_else(|| "a newer sublet".to_owned());
        Ok(StoreError::Newer { path: path.display().to_string(), found, known: SCHEMA_VERSION, writer })
    }

    /// Fails while nothing can be written: for what must not be done before it can be noted.
    pub fn check_writable(&self) -> Result<(), StoreError> {
        self.0.failing().map_or(Ok(()), |why| Err(StoreError::Failing(why)))
    }

    /// Ties the store to one market for good: leases of another chain must never be taken for leases of this one.
    pub fn bind_market(&self, domain: B256) -> Result<(), StoreError> {
        match self.meta::<B256>(MARKET_KEY)? {
            None => self.put_meta(MARKET_KEY, &domain),
            Some(bound) if bound == domain => Ok(()),
            Some(_) => Err(StoreError::OtherMarket),
        }
    }

    /// The audit log.
    pub fn audit(&self) -> AuditLog<'_> {
        AuditLog(self)
    }

    /// What the node has ended or lost by itself.
    pub fn incidents(&self) -> Incidents<'_> {
        Incidents(self)
    }

    /// Jobs with their tasks and machines.
    pub fn jobs(&self) -> JobTables<'_> {
        JobTables(self)
    }

    /// Sandboxes with their keys.
    pub fn sandboxes(&self) -> SandboxTables<'_> {
        SandboxTables(self)
    }

    /// The attested uptime of providers.
    pub fn uptime(&self) -> UptimeHistory<'_> {
        UptimeHistory(self)
    }

    /// Usage records with their logs and anchors.
    pub fn usage(&self) -> UsageTables<'_> {
        UsageTables(self)
    }

    /// Where the chain's watcher continues; `None` before its first batch.
    pub fn cursor(&self) -> Result<Option<Cursor>, StoreError> {
        self.meta(CURSOR_KEY)
    }

    /// Writes the cursor behind a batch that has been applied, durably.
    pub fn put_cursor(&self, cursor: &Cursor) -> Result<(), StoreError> {
        self.put_meta(CURSOR_KEY, cursor)
    }

    /// Writes a record, durably, in place of the one with the same key.
    pub fn put<R: Row>(&self, record: &R) -> Result<(), StoreError> {
        self.0.transact(|tx| put_open(tx, &record.key(), record))
    }

    /// Changes a record in one transaction: nobody else's change to it is lost. `None` when it is not there.
    pub fn update<R: Row>(&self, key: &[u8], change: impl FnOnce(&mut R)) -> Result<Option<R>, StoreError> {
        self.0.transact_if(|tx| {
            let mut table = tx.open_table(definition(R::TABLE))?;
            let found = table.get(key)?.map(|value| decode::<R>(R::TABLE, value.value())).transpose()?;
            let Some(mut record) = found else { return Ok(None) };
            let before = index::open_keys(&record);
            change(&mut record);
            table.insert(key, encode(R::TABLE, &record)?.as_slice())?;
            index::replace(tx, R::TABLE, key, &before, &index::open_keys(&record))?;
            Ok(Some(record))
        })
    }

    /// The record with this key.
    pub fn get<R: Row>(&self, key: &[u8]) -> Result<Option<R>, StoreError> {
        self.get_from(R::TABLE, key)
    }

    /// Moves a record that is over to the past, in one transaction: passes do not read it any more, people can.
    pub fn archive<R: Row>(&self, key: &[u8]) -> Result<(), StoreError> {
        self.0.decoded.forget(R::TABLE, key);
        let moved = self.0.transact_if(|tx| {
            let Some(found) = take(tx, R::TABLE, key)? else { return Ok(None) };
            if let Some(replaced) = tx.open_table(definition(R::PAST_TABLE))?.insert(key, found.as_slice())? {
                index::replace(tx, R::PAST_TABLE, key, &index::past_keys::<R>(replaced.value()), &[])?;
            }
            index::replace(tx, R::PAST_TABLE, key, &[], &index::past_keys::<R>(&found))?;
            index::replace(tx, R::TABLE, key, &index::stored_open_keys::<R>(&found), &[]).map(Some)
        });
        moved.map(drop)
    }

    /// Moves a record back from the past, in one transaction, and changes it: what it told of has not
    /// happened after all. Says whether it was there.
    pub fn restore<R: Row>(&self, key: &[u8], change: impl FnOnce(&mut R)) -> Result<bool, StoreError> {
        let moved = self.0.transact_if(|tx| {
            let Some(found) = take(tx, R::PAST_TABLE, key)? else { return Ok(None) };
            let mut record = decode::<R>(R::PAST_TABLE, &found)?;
            index::replace(tx, R::PAST_TABLE, key, &record.index_keys(), &[])?;
            change(&mut record);
            put_open(tx, key, &record).map(Some)
        })?;
        Ok(moved.is_some())
    }

    /// The record with this key, be it open or past.
    pub fn find<R: Row>(&self, key: &[u8]) -> Result<Option<R>, StoreError> {
        match self.get(key)? {
            Some(found) => Ok(Some(found)),
            None => self.get_from(R::PAST_TABLE, key),
        }
    }

    /// All records of a kind: the open ones first, then the past ones, each in the order of their keys. This reads the
    /// whole archive, so it is for requests of users. Passes use an index.
    pub fn all_and_past<R: Row>(&self) -> Result<Vec<R>, StoreError> {
        let mut records = self.all()?;
        records.extend(self.all_from(R::PAST_TABLE, |_| true)?);
        Ok(records)
    }

    /// All open records of a kind, in the order of their keys.
    pub fn all<R: Row>(&self) -> Result<Vec<R>, StoreError> {
        self.all_where(|_| true)
    }

    /// The same for some of them, without copying the others. `is_wanted` must not use the store.
    pub fn all_where<R: Row>(&self, is_wanted: impl Fn(&R) -> bool) -> Result<Vec<R>, StoreError> {
        self.all_from(R::TABLE, is_wanted)
    }

    /// Whether there is an open record of a kind.
    pub fn has_any<R: Row>(&self) -> Result<bool, StoreError> {
        Ok(!self.range::<R>(.., 1)?.is_empty())
    }

    /// Removes a record; no error when it is not there.
    pub fn remove<R: Row>(&self, key: &[u8]) -> Result<(), StoreError> {
        self.0.decoded.forget(R::TABLE, key);
        self.0.transact(|tx| {
            let before = take(tx, R::TABLE, key)?.map(|old| index::stored_open_keys::<R>(&old));
            index::replace(tx, R::TABLE, key, &before.unwrap_or_default(), &[])
        })
    }

    /// A single value, such as the store's version.
    pub fn meta<V: DeserializeOwned>(&self, key: &str) -> Result<Option<V>, StoreError> {
        self.0.read(|snapshot| {
            let Some(table) = snapshot.open(META)? else { return Ok(None) };
            table.get(key)?.map(|value| decode("meta", value.value())).transpose()
        })
    }

    /// Writes a single value, durably.
    pub fn put_meta<V: Serialize>(&self, key: &str, value: &V) -> Result<(), StoreError> {
        self.0.transact(|tx| put_meta(tx, key, value))
    }

    /// Removes a single value, durably, if it is there.
    pub fn remove_meta(&self, key: &str) -> Result<(), StoreError> {
        self.0.transact(|tx| Ok(tx.open_table(META)?.remove(key).map(drop)?))
    }

    fn decode_row<R: Row>(
        &self,
        table: &'static str,
        key: &[u8],
        bytes: &[u8],
        is_wanted: impl Fn(&R) -> bool,
    ) -> Result<Option<R>, StoreError> {
        // Reading the archive would push the open records out of the cache.
        if table != R::TABLE {
            return Ok(Some(decode(table, bytes)?).filter(is_wanted));
        }
        self.0
            .decoded
            .get(table, key, bytes, is_wanted)
            .map_err(|source| StoreError::Record { table, source })
    }

    fn get_from<R: Row>(&self, name: &'static str, key: &[u8]) -> Result<Option<R>, StoreError> {
        let mut found = None;
        self.visit(name, Some(key), &mut |key, bytes| {
            self.decode_row(name, key, bytes, |_| true).map(|it| found = it)
        })?;
        Ok(found)
    }

    fn all_from<R: Row>(
        &self,
        name: &'static str,
        is_wanted: impl Fn(&R) -> bool,
    ) -> Result<Vec<R>, StoreError> {
        let mut found = Vec::new();
        self.visit(name, None, &mut |key, bytes| {
            self.decode_row(name, key, bytes, &is_wanted).map(|it| found.extend(it))
        })?;
        Ok(found)
    }

    /// Shows one row, or all. It is not generic, so that it is compiled once and with this crate's optimisation.
    fn visit(&self, name: &str, key: Option<&[u8]>, visitor: Visitor<'_>) -> Result<(), StoreError> {
        self.0.read(|snapshot| {
            let Some(table) = snapshot.table(name)? else { return Ok(()) };
            if let Some(key) = key {
                return table.get(key)?.map_or(Ok(()), |value| visitor(key, value.value()));
            }
            table.iter()?.try_for_each(|row| {
                let (key, value) = row?;
                visitor(key.value(), value.value())
            })
        })
    }

    /// At most `limit` open records whose keys are in a range, in the order of their keys.
    fn range<'a, R: Row>(
        &self,
        keys: impl RangeBounds<&'a [u8]> + 'a,
        limit: usize,
    ) -> Result<Vec<R>, StoreError> {
        self.0.read(|snapshot| {
            let Some(table) = snapshot.table(R::TABLE)? else { return Ok(Vec::new()) };
            let rows = table.range((keys.start_bound().cloned(), keys.end_bound().cloned()))?.take(limit);
            rows.map(|row| decode(R::TABLE, row?.1.value())).collect()
        })
    }
}

/// Writes an open record and its index entries.
fn put_open<R: Row>(tx: &WriteTransaction, key: &[u8], record: &R) -> Result<(), StoreError> {
    let mut table = tx.open_table(definition(R::TABLE))?;
    let replaced = table.insert(key, encode(R::TABLE, record)?.as_slice())?;
    let before = replaced.map(|old| index::stored_open_keys::<R>(old.value())).unwrap_or_default();
    index::replace(tx, R::TABLE, key, &before, &index::open_keys(record))
}

/// Removes a row, and returns its value. Its index entries stay.
fn take(tx: &WriteTransaction, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
    Ok(tx.open_table(definition(table))?.remove(key)?.map(|value| value.value().to_vec()))
}

fn put_meta<V: Serialize>(tx: &WriteTransaction, key: &str, value: &V) -> Result<(), StoreError> {
    tx.open_table(META)?.insert(key, encode("meta", value)?.as_slice())?;
    Ok(())
}

fn definition(name: &str) -> TableDefinition<'_, &'static [u8], &'static [u8]> {
    TableDefinition::new(name)
}

fn encode<V: Serialize>(table: &'static str, value: &V) -> Result<Vec<u8>, StoreError> {
    serde_json::to_vec(value).map_err(|source| StoreError::Record { table, source })
}

fn decode<V: DeserializeOwned>(table: &'static str, bytes: &[u8]) -> Result<V, StoreError> {
    serde_json::from_slice(bytes).map_err(|source| StoreError::Record { table, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
    pub(crate) struct Note {
        id: u8,
        text: String,
    }

    impl Row for Note {
        const TABLE: &'static str = "notes";
        const PAST_TABLE: &'static str = "past_notes";
        fn key(&self) -> Vec<u8> {
            vec![self.id]
        }
    }

    pub(crate) fn note(id: u8, text: &str) -> Note {
        Note { id, text: text.into() }
    }

    #[test]
    fn records_survive_a_reopening_and_replace_each_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("db");
        let store = Store::open(&path).unwrap();
        assert!(store.all::<Note>().unwrap().is_empty());
        store.put(&note(2, "b")).unwrap();
        store.put(&note(1, "a")).unwrap();
        store.put(&note(2, "c")).unwrap();
        drop(store);
        let store = Store::open(&path).unwrap();
        assert_eq!(store.all::<Note>().unwrap(), [note(1, "a"), note(2, "c")]);
        assert_eq!(store.get::<Note>(&[2]).unwrap(), Some(note(2, "c")));
        assert!(store.update::<Note>(&[9], |_| unreachable!()).unwrap().is_none());
        store.update::<Note>(&[2], |n| n.text.push('!')).unwrap();
        assert_eq!(store.get::<Note>(&[2]).unwrap(), Some(note(2, "c!")));
        store.remove::<Note>(&[2]).unwrap();
        assert_eq!(store.get::<Note>(&[2]).unwrap(), None);
    }

    #[test]
    fn what_is_over_is_found_and_not_read_in_passes() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        store.put(&note(1, "a")).unwrap();
        store.put(&note(2, "b")).unwrap();
        store.archive::<Note>(&[1]).unwrap();
        store.archive::<Note>(&[9]).unwrap();
        assert_eq!(store.all::<Note>().unwrap(), [note(2, "b")]);
        assert_eq!(store.find::<Note>(&[1]).unwrap(), Some(note(1, "a")));
        assert_eq!(store.all_and_past::<Note>().unwrap(), [note(2, "b"), note(1, "a")]);
    }

    #[test]
    fn a_second_opener_is_told_who_holds_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("db");
        let _held = Store::open(&path).unwrap();
        let said = Store::open(&path).err().unwrap().to_string();
        assert!(said.contains("another sublet node"), "{said}");
    }

    #[test]
    fn a_home_stays_with_its_market() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        store.bind_market(B256::repeat_byte(1)).unwrap();
        store.bind_market(B256::repeat_byte(1)).unwrap();
        assert!(matches!(store.bind_market(B256::repeat_byte(2)), Err(StoreError::OtherMarket)));
    }

    #[test]
    fn a_store_of_a_newer_release_is_refused_by_its_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("db");
        let store = Store::open(&path).unwrap();
        store.put_meta(VERSION_KEY, &(SCHEMA_VERSION + 1)).unwrap();
        store.put_meta(WRITER_KEY, &"sublet 99.1.0").unwrap();
        drop(store);
        let said = Store::open(&path).err().unwrap().to_string();
        assert!(said.contains("install sublet 99.1.0") && said.contains(path.to_str().unwrap()), "{said}");
    }
}
