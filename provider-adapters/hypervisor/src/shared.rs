//! What all steps of the adapter share: settings, the state folder, and what keeps steps out of each other's way.

use std::{
    fs::File,
    io,
    sync::{Arc, Once},
};

use sublet_adapter::{AdapterError, Owner, support::LeaseLocks};
use tokio::sync::{Mutex, OnceCell, Semaphore};

use crate::{
    confidential::Confidential,
    config::{Accel, HypervisorConfig},
    dialer::Dialers,
    space::{DiskLimit, OnTheWay, Space},
    state::StateDir,
    tap::Taps,
    warm::templates::Templates,
};

/// One adapter's state; its steps are implemented beside what they are about.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: HypervisorConfig,
    pub(crate) confidential: Confidential,
    /// Whose machines these are.
    pub(crate) owner: Owner,
    /// Held by the node that runs here.
    pub(crate) claim: OnceCell<File>,
    /// That others' machines are here is said once.
    pub(crate) others_told: Once,
    pub(crate) state: StateDir,
    pub(crate) boots: Arc<Semaphore>,
    pub(crate) locks: LeaseLocks,
    /// Of buyers' own images, by their SHA-256.
    pub(crate) images: LeaseLocks,
    /// Of machines whose greeting somebody waits for.
    pub(crate) greetings: LeaseLocks,
    /// Held from counting what is free to having taken it.
    pub(crate) room: Mutex<()>,
    pub(crate) accel: OnceCell<Accel>,
    /// The value of the trait `live`, once the host was checked.
    pub(crate) live_kind: OnceCell<String>,
    /// The versions of the kernel and of QEMU.
    pub(crate) host_identity: OnceCell<String>,
    /// Whether machines get namespaces of their own here.
    pub(crate) confines: OnceCell<bool>,
    /// What snapshots that are on their way take of the disk.
    pub(crate) on_the_way: OnTheWay,
    pub(crate) disk_limit: Arc<DiskLimit>,
    pub(crate) templates: Templates,
    pub(crate) dialers: Dialers,
    pub(crate) taps: Taps,
}

impl Shared {
    /// Without warm starts and confidential machines.
    pub(crate) fn new(config: HypervisorConfig, owner: Owner, state: StateDir) -> Self {
        Self {
            templates: Templates::new(&state, 0, 0),
            state,
            boots: Arc::new(Semaphore::new(config.concurrent_boots)),
            locks: LeaseLocks::default(),
            images: LeaseLocks::default(),
            greetings: LeaseLocks::default(),
            room: Mutex::default(),
            accel: OnceCell::new(),
            live_kind: OnceCell::new(),
            host_identity: OnceCell::new(),
            confines: OnceCell::new(),
            confidential: Confidential::Off,
            owner,
            claim: OnceCell::new(),
            others_told: Once::new(),
            on_the_way: OnTheWay::default(),
            disk_limit: Arc::default(),
            dialers: Dialers::default(),
            taps: Taps::default(),
            config,
        }
    }

    /// What the host's disk has for machines; `None` before there is a folder.
    pub(crate) async fn space(&self) -> Result<Option<Space>, AdapterError> {
        let space = self.blocking("look for free space", StateDir::space).await?;
        let more = self.on_the_way.bytes();
        Ok(space.map(|space| Space { promised: space.promised.saturating_add(more), ..space }))
    }

    /// Disk and process work, off the threads that serve others.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        what: &'static str,
        work: impl FnOnce(&StateDir) -> io::Result<T> + Send + 'static,
    ) -> Result<T, AdapterError> {
        let state = self.state.clone();
        let done = tokio::task::spawn_blocking(move || {
            work(&state).map_err(|error| {
                let problem = format!("could not {what} in {}: {error}", state.root().display());
                AdapterError::retryable(problem, "check the folder's permissions and free space")
            })
        });
        joined(done.await)
    }
}

/// A panic of a task is a panic of whoever waits for it; a task is cancelled only when the runtime ends.
pub(crate) fn joined<T>(
    result: Result<Result<T, AdapterError>, tokio::task::JoinError>,
) -> Result<T, AdapterError> {
    match result {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => {
            Err(AdapterError::retryable("the node is shutting down", "call again after it has started"))
        }
    }
}
