//! The worker of an application: takes the pinned workload and its artifacts from the host, and starts it.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Read},
    path::PathBuf,
    sync::{Mutex, OnceLock, PoisonError},
};

use sublet_attestation::{
    Assembly, Digest, DiskKey, DiskState, SecretKey, Started, Workload,
    agent::{Answer, WorkerRequest},
};

use crate::{
    artifact,
    boot::is_label,
    error::{Context as _, Error},
    volume::Volume,
};

/// One of age's chunks.
const BUFFER_BYTES: usize = 1 << 16;

pub(crate) struct Worker {
    /// Of the launch document.
    pinned: Digest,
    /// It is open.
    volume: Box<dyn Volume>,
    given: Mutex<Given>,
    started: OnceLock<Started>,
}

/// What the host has brought in this boot.
#[derive(Default)]
struct Given {
    workload: Workload,
    shares: Option<Assembly>,
    key: Option<DiskKey>,
}

impl Worker {
    pub(crate) fn new(pinned: Digest, volume: Box<dyn Volume>) -> Self {
        Self { pinned, volume, given: Mutex::default(), started: OnceLock::new() }
    }

    pub(crate) fn started(&self) -> Option<Started> {
        self.started.get().copied()
    }

    /// Once the workload runs, no request changes anything.
    pub(crate) fn answer(
        &self,
        request: WorkerRequest,
        body: &mut dyn Read,
        share_key: &SecretKey,
    ) -> Result<Answer, Error> {
        // This must not wait for an artifact.
        if request == WorkerRequest::IsStarted {
            return Ok(Answer::Started(self.started().is_some()));
        }
        let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
        match (self.started(), request) {
            (None, WorkerRequest::Start(workload)) => {
                if workload.digest() != self.pinned || !workload.artifacts.keys().all(|name| is_label(name)) {
                    return Err(Error::Workload);
                }
                given.workload = workload;
                let missing = self.missing(&given.workload);
                if !missing.is_empty() {
                    return Ok(Answer::Missing(missing));
                }
                let started = Started { memory_mib: memory_mib().context("reading the size of the memory")? };
                self.volume.start(&given.workload)?;
                self.started.get_or_init(|| started);
                *given = Given::default();
                Ok(Answer::Started(true))
            }
            (None, WorkerRequest::Share { record, place, share }) => {
                let shares = given.shares.get_or_insert_with(|| Assembly::new(*record));
                let wrong =
                    Vec::from_iter(shares.add(place.into(), &share, share_key).is_err().then_some(place));
                given.key = shares.key()?;
                Ok(Answer::Shares {
                    disk: if given.key.is_some() { DiskState::Open } else { DiskState::Locked },
                    wrong,
                })
            }
            (None, WorkerRequest::Artifact(name)) => {
                let sum = *given.workload.artifacts.get(&name).ok_or(Error::Workload)?;
                let key = given
                    .key
                    .as_ref()
                    .filter(|key| key.digest() == given.workload.key)
                    .ok_or(Error::NoArtifactKey)?;
                self.install(&name, sum, key, body).context("decrypting")?;
                Ok(Answer::Missing(self.missing(&given.workload)))
            }
            (started, _) => Ok(Answer::Started(started.is_some())),
        }
    }

    fn folder(&self) -> PathBuf {
        self.volume.mount_point().join("data/artifacts")
    }

    fn missing(&self, workload: &Workload) -> Vec<String> {
        workload.artifacts.keys().filter(|name| !self.folder().join(name).exists()).cloned().collect()
    }

    /// The file gets its name only after its checksum is right. Until then it is outside of what the workload sees.
    fn install(&self, name: &str, sum: Digest, key: &DiskKey, encrypted: &mut dyn Read) -> io::Result<()> {
        let draft = self.volume.mount_point().join("artifact.part");
        fs::create_dir_all(self.folder())?;
        let file = File::create(&draft)?;
        artifact::decrypt(key, name, sum, encrypted, BufWriter::with_capacity(BUFFER_BYTES, &file))?;
        file.sync_all()?;
        fs::rename(draft, self.folder().join(name))
    }
}

fn memory_mib() -> io::Result<u64> {
    let text = fs::read_to_string("/proc/meminfo")?;
    let kib =
        text.strip_prefix("MemTotal:").and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
    Ok(kib.ok_or(io::ErrorKind::InvalidData)? / 1024)
}

#[cfg(test)]
mod tests;
