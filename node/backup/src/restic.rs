//! Runs the host's restic on a repository.

use std::{
    env, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Output, Stdio},
    sync::Arc,
};

use async_trait::async_trait;
use sublet_base::child;
use sublet_market::text::clean;
use tokio::process::Command;

use crate::{BackupError, Objects, Rights, S3Location, Session, folder::Folder, rest, s3::S3};

const PROGRAM: &str = "restic";

/// Where a repository is.
#[derive(Clone)]
pub enum Location {
    /// On this host.
    Folder(PathBuf),
    /// In a bucket.
    S3(S3Location),
}

/// What a repository's owner has restic do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    /// Creates it.
    Init,
    /// Tries the key.
    Open,
    /// Checks that every snapshot's blobs are in packs that exist.
    Check,
    /// Also reads and authenticates every pack.
    ReadAll,
    /// Deletes the data that no snapshot uses.
    Prune,
    /// The same without repacking, so that it needs almost no space.
    PruneWholePacks,
}

/// Storage, server and program; a simulator has its own.
#[async_trait]
pub trait Restic: Send + Sync {
    /// Fails if [`Restic::run`] lacks its program.
    fn require_program(&self) -> Result<(), BackupError>;

    /// The storage at a location, which is not contacted yet.
    fn open(&self, location: &Location) -> Result<Arc<dyn Objects>, BackupError>;

    /// The bytes that backups may still add to an existing folder.
    fn free_bytes(&self, folder: &Path) -> io::Result<u64>;

    /// Serves a session on a new loopback address until it ends.
    async fn serve(&self, session: &Arc<Session>) -> Result<SocketAddr, BackupError>;

    /// Runs a task. The caller ensures that no other session is open on the repository.
    async fn run(&self, objects: &Arc<dyn Objects>, key: &str, task: Task) -> Result<(), BackupError>;
}

/// The `restic` on this process's `PATH`.
pub struct SystemRestic {
    cache: PathBuf,
}

impl SystemRestic {
    /// restic keeps encrypted copies of indexes and trees in the folder `cache`.
    pub fn new(cache: PathBuf) -> Self {
        Self { cache }
    }
}

#[async_trait]
impl Restic for SystemRestic {
    fn require_program(&self) -> Result<(), BackupError> {
        let folders = env::var_os("PATH").unwrap_or_default();
        env::split_paths(&folders)
            .any(|folder| folder.join(PROGRAM).is_file())
            .then_some(())
            .ok_or(BackupError::NoRestic)
    }

    fn open(&self, location: &Location) -> Result<Arc<dyn Objects>, BackupError> {
        Ok(match location {
            Location::Folder(path) => Arc::new(Folder(path.clone())),
            Location::S3(location) => Arc::new(S3::new(location)?),
        })
    }

    fn free_bytes(&self, folder: &Path) -> io::Result<u64> {
        crate::folder::free_bytes(folder)
    }

    async fn serve(&self, session: &Arc<Session>) -> Result<SocketAddr, BackupError> {
        rest::serve(Arc::clone(session)).await.map_err(BackupError::local)
    }

    async fn run(&self, objects: &Arc<dyn Objects>, key: &str, task: Task) -> Result<(), BackupError> {
        self.require_program()?;
        let (arguments, rights): (&[&str], _) = match task {
            Task::Init => (&["init", "--repository-version=2"], Rights::Owner),
            Task::Open => (&["cat", "config", "--no-lock"], Rights::Read),
            Task::Check => (&["check", "--with-cache", "--cleanup-cache", "--no-lock"], Rights::Read),
            Task::ReadAll => (&["check", "--read-data", "--no-lock"], Rights::Read),
            Task::Prune => (&["prune"], Rights::Owner),
            Task::PruneWholePacks => (&["prune", "--max-repack-size=0"], Rights::Owner),
        };
        tokio::fs::create_dir_all(&self.cache).await.map_err(BackupError::local)?;
        let (session, _open) = Session::new(Arc::clone(objects), rights, u64::MAX)?;
        let mut program = Command::from(child::command(PROGRAM));
        program.args(arguments).arg("--quiet").arg("--cache-dir").arg(&self.cache);
        program.env("RESTIC_REPOSITORY", session.url(self.serve(&session).await?.port()));
        program.env("RESTIC_PASSWORD", key).stdin(Stdio::null()).kill_on_drop(true);
        let outcome = tokio::select! {
            output = program.output() => judge(task, &output.map_err(BackupError::local)?),
            // Only an error ends it, which `finish` returns.
            () = session.ended() => Ok(()),
        };
        session.finish().await.and(outcome)
    }
}

fn judge(task: Task, output: &Output) -> Result<(), BackupError> {
    let errors = String::from_utf8_lossy(&output.stderr);
    let why =
        errors.lines().find(|line| !line.trim().is_empty()).map_or_else(|| output.status.to_string(), clean);
    match (output.status.code(), task) {
        (Some(0), _) => Ok(()),
        _ if errors.contains("wrong password") => Err(BackupError::WrongKey),
        _ if errors.contains("unknown flag") => Err(BackupError::NoRestic),
        (Some(1), Task::Check | Task::ReadAll) => Err(BackupError::Damaged { why }),
        _ => Err(BackupError::Local { why }),
    }
}
