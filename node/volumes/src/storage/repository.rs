//! The repository of one storage lease, as its buyer sees it.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Display,
    fs,
    ops::Range,
    path::PathBuf,
    sync::{Arc, Weak},
};

use alloy_primitives::B256;
use async_trait::async_trait;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_adapter::{AdapterError, Connection, Instance, InstanceState};
use sublet_backup::{BackupError, Kind, Object, Objects, Quota, Rights, Schedule, Session, serve_stream};
use sublet_base::{
    home::{Home, write_atomic},
    ssh,
};
use sublet_market::{Resources, storage};
use tokio::{io::duplex, time::Instant};

/// A further one ends the oldest, which may be left from a connection that broke.
const MAX_STREAMS: usize = 4;
const MAX_SCHEDULE_BYTES: usize = 8 << 10;
const BUFFER_BYTES: usize = 256 << 10;

/// The file `LEASE.json`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) gib: u32,
    pub(super) bucket: Option<String>,
    pub(super) schedule: Option<Schedule>,
    /// Of the backups since the schedule was set, oldest first.
    pub(super) receipts: Vec<String>,
    /// When the next one is due, chain time.
    pub(super) due_at: u64,
}

pub(super) struct Leased {
    pub(super) lease: B256,
    pub(super) data: Arc<Quota>,
    home: Home,
    folder: PathBuf,
    record: Mutex<Record>,
    clients: Mutex<Clients>,
}

#[derive(Default)]
struct Clients {
    is_stopped: bool,
    buyer: VecDeque<Weak<Session>>,
    machine: Weak<Session>,
    buyer_seen_at: Option<Instant>,
}

pub(super) fn unusable(error: impl Display) -> AdapterError {
    AdapterError::configuration(
        format!("cannot use the storage: {error}"),
        "check [provider.storage] in node.toml",
    )
}

impl Leased {
    pub(super) fn new(
        lease: B256,
        home: &Home,
        folder: PathBuf,
        objects: Arc<dyn Objects>,
        record: Record,
    ) -> Self {
        let data = Arc::new(Quota::new(objects, u64::from(record.gib) << 30));
        Self {
            lease,
            data,
            home: home.clone(),
            folder,
            record: Mutex::new(record),
            clients: Mutex::default(),
        }
    }

    pub(super) fn gib(&self) -> u32 {
        self.record.lock().gib
    }

    pub(super) fn instance(&self) -> Instance {
        let state =
            if self.clients.lock().is_stopped { InstanceState::Stopped } else { InstanceState::Running };
        let id = format!("storage-{}", alloy_primitives::hex::encode(&self.lease[..8]));
        Instance {
            lease: self.lease,
            id,
            state,
            access: Some(storage::access()),
            total: Resources::default(),
        }
    }

    /// Its record if a backup is due at the chain time `now`, and its buyer's node has not come for `quiet` seconds.
    pub(super) fn if_due(&self, now: u64, quiet: u64) -> Option<Record> {
        let is_quiet = {
            let clients = self.clients.lock();
            !clients.is_stopped && clients.buyer_seen_at.is_none_or(|at| at.elapsed().as_secs() >= quiet)
        };
        let record = self.record.lock();
        (is_quiet && record.schedule.is_some() && now >= record.due_at).then(|| record.clone())
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Record)) -> Result<(), BackupError> {
        let mut record = self.record.lock();
        change(&mut record);
        write_atomic(&self.folder.with_extension("json"), &serde_json::json!(*record).to_string(), 0o600)
            .map_err(BackupError::local)
    }

    /// A stream for the buyer's node.
    pub(super) fn connect(self: Arc<Self>) -> Result<Connection, AdapterError> {
        let (session, stream) = self.serve(self.clone(), Rights::Tenant, u64::MAX)?;
        let buyer = &mut self.clients.lock().buyer;
        buyer.retain(|session| session.strong_count() > 0);
        buyer.push_back(Arc::downgrade(&session));
        if buyer.len() > MAX_STREAMS
            && let Some(oldest) = buyer.pop_front()
        {
            tokio::spawn(finish(oldest));
        }
        Ok(stream)
    }

    /// A stream for the buyer's machine, which may only append.
    pub(super) fn connect_machine(&self) -> Result<(Arc<Session>, Connection), AdapterError> {
        let (session, stream) = self.serve(self.data.clone(), Rights::Append, u64::from(self.gib()) << 31)?;
        self.clients.lock().machine = Arc::downgrade(&session);
        Ok((session, stream))
    }

    fn serve(
        &self,
        objects: Arc<dyn Objects>,
        rights: Rights,
        allowance: u64,
    ) -> Result<(Arc<Session>, Connection), AdapterError> {
        if self.clients.lock().is_stopped {
            return Err(AdapterError::retryable("the storage is paused", "try again later"));
        }
        let (session, open) = Session::new(objects, rights, allowance).map_err(unusable)?;
        let (client, server) = duplex(BUFFER_BYTES);
        let served = Arc::clone(&session);
        tokio::spawn(async move {
            serve_stream(served, server).await;
            drop(open);
        });
        Ok((session, Box::new(client)))
    }

    pub(super) fn start(&self) -> Instance {
        self.clients.lock().is_stopped = false;
        self.instance()
    }

    pub(super) async fn stop(&self) {
        let before =
            std::mem::replace(&mut *self.clients.lock(), Clients { is_stopped: true, ..Clients::default() });
        for session in before.buyer.into_iter().chain([before.machine]) {
            finish(session).await;
        }
    }

    pub(super) async fn destroy(&self) -> Result<(), AdapterError> {
        self.stop().await;
        self.data.clear().await.map_err(unusable)?;
        ssh::forget(&self.home, self.lease);
        // A crash may have left half a file.
        for removed in [fs::remove_dir_all(&self.folder), fs::remove_file(self.folder.with_extension("json"))]
        {
            if let Some(error) = removed.err().filter(|error| error.kind() != std::io::ErrorKind::NotFound) {
                return Err(unusable(error));
            }
        }
        Ok(())
    }

    /// Its data, unless its disk was unmounted: the buyer would take an empty folder for a loss.
    fn mounted(&self) -> Result<&Quota, BackupError> {
        self.folder.with_extension("json").metadata().map(|_| &*self.data).map_err(BackupError::local)
    }

    /// The buyer's node is back, and makes the backups itself.
    async fn yield_to_buyer(&self) {
        self.clients.lock().buyer_seen_at = Some(Instant::now());
        let machine = self.clients.lock().machine.clone();
        finish(machine).await;
    }

    async fn set_schedule(&self, schedule: Option<Schedule>) -> Result<(), BackupError> {
        self.yield_to_buyer().await;
        self.update(|record| {
            record.due_at = schedule.as_ref().map_or(0, |schedule| schedule.first_at);
            (record.schedule, record.receipts) = (schedule, Vec::new());
        })
    }
}

async fn finish(session: Weak<Session>) {
    if let Some(session) = session.upgrade() {
        // Its client has seen the error.
        let _ = session.finish().await;
    }
}

#[async_trait]
impl Objects for Leased {
    async fn get(&self, object: Object, range: Option<Range<u64>>) -> Result<Option<Vec<u8>>, BackupError> {
        match object {
            Object::LoginKey => fs::read(self.home.ssh_public_key()).map(Some).map_err(BackupError::local),
            Object::Receipts => {
                self.yield_to_buyer().await;
                Ok(Some(self.record.lock().receipts.join("\n").into_bytes()))
            }
            _ => self.mounted()?.get(object, range).await,
        }
    }

    async fn size(&self, object: Object) -> Result<Option<u64>, BackupError> {
        self.mounted()?.size(object).await
    }

    async fn put(&self, object: Object, content: Vec<u8>, reserve: u64) -> Result<(), BackupError> {
        self.clients.lock().buyer_seen_at = Some(Instant::now());
        match object {
            Object::Schedule if content.len() <= MAX_SCHEDULE_BYTES => {
                self.set_schedule(Some(serde_json::from_slice(&content).map_err(BackupError::local)?)).await
            }
            Object::Schedule | Object::Receipts | Object::LoginKey => {
                Err(BackupError::local("it cannot be written"))
            }
            _ => self.mounted()?.put(object, content, reserve).await.inspect_err(|error| {
                tracing::warn!(lease = %self.lease, %error, "cannot store a buyer's file");
            }),
        }
    }

    async fn delete(&self, object: Object) -> Result<(), BackupError> {
        if object == Object::Schedule {
            self.set_schedule(None).await
        } else {
            self.mounted()?.delete(object).await
        }
    }

    async fn list(&self, kind: Kind) -> Result<BTreeMap<B256, u64>, BackupError> {
        self.mounted()?.list(kind).await
    }
}
