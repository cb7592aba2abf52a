//! The state of the disk, and the answers that follow from it.

use std::{
    fs::File,
    io::Read,
    mem,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    thread,
};

use sublet_attestation::{
    Assembly, Claims, Digest, DiskKey, DiskState, Endorsements, KeyRecord, MAX_HOLDERS, Quorum, Sealed,
    SecretKey, SignedRecord, Tee,
    agent::{Answer, Request},
};

use crate::{
    boot::Boot,
    error::{Damage, Error},
    layout::{Contents, Disk},
    log,
    volume::Volume,
    worker::Worker,
};

pub(crate) struct Agent {
    boot: Boot,
    /// Holders encrypt their shares to it. It lasts for this boot.
    share_key: SecretKey,
    /// Never held during I/O, so that `Status` is always answered.
    state: Mutex<State>,
    /// Held while a record is replaced, and taken before `state`.
    unlocked: Mutex<Option<Unlocked>>,
    /// For a launch with a workload, once the disk is open.
    worker: OnceLock<Worker>,
}

enum State {
    Trial,
    Formatting,
    Locked { record: Box<SignedRecord>, shares: Box<Assembly>, closed: Closed },
    Mounting { record: Box<SignedRecord> },
    Open { record: Box<SignedRecord>, host_key: String },
    Damaged,
}

/// A formatted disk that is not mounted.
struct Closed {
    disk: Disk,
    /// The copy in memory, whose hash the record has.
    header: Vec<u8>,
    volume: Box<dyn Volume>,
}

/// What it takes to replace the record.
struct Unlocked {
    disk: Disk,
    key: DiskKey,
    header: Digest,
}

impl State {
    const fn disk(&self) -> DiskState {
        match self {
            Self::Trial => DiskState::None,
            Self::Formatting | Self::Mounting { .. } => DiskState::Opening,
            Self::Locked { .. } => DiskState::Locked,
            Self::Open { .. } => DiskState::Open,
            Self::Damaged => DiskState::Damaged,
        }
    }

    fn record(&self) -> Option<Box<SignedRecord>> {
        match self {
            Self::Locked { record, .. } | Self::Mounting { record } | Self::Open { record, .. } => {
                Some(record.clone())
            }
            Self::Trial | Self::Formatting | Self::Damaged => None,
        }
    }
}

/// Every change of the guarded values is one assignment, so a panic leaves them whole.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Agent {
    /// The agent of a machine without a disk.
    pub(crate) fn trial(boot: Boot) -> Arc<Self> {
        let share_key = SecretKey::generate(&mut rand::rng());
        Arc::new(Self {
            boot,
            share_key,
            state: Mutex::new(State::Trial),
            unlocked: Mutex::new(None),
            worker: OnceLock::new(),
        })
    }

    /// Reads the raw disk, and formats it in the background if it is blank.
    pub(crate) fn start(boot: Boot, raw: File, volume: Box<dyn Volume>) -> Arc<Self> {
        let agent = Self::trial(boot);
        match Disk::read(raw) {
            Ok((disk, Contents::Blank)) => {
                agent.enter(State::Formatting);
                agent.in_background(move |agent| agent.format(disk, volume));
            }
            Ok((disk, Contents::Formatted { record, header }))
                if record.record.launch == agent.boot.launch.digest() =>
            {
                let shares = Box::new(Assembly::new(record.record.clone()));
                agent.enter(State::Locked { record, shares, closed: Closed { disk, header, volume } });
                log("the disk is locked");
            }
            Ok(_) => agent.give_up(&Damage::Launch.into()),
            Err(error) => agent.give_up(&error),
        }
        agent
    }

    /// `body` is what follows the request on its connection.
    pub(crate) fn answer(self: &Arc<Self>, request: Request, body: &mut dyn Read) -> Answer {
        let answer = match request {
            Request::Status => {
                let state = lock(&self.state);
                Ok(Answer::Status { disk: state.disk(), record: state.record() })
            }
            Request::Attest { nonce } => self.attest(nonce),
            Request::Unlock { endorsements, shares } => self.unlock(endorsements, &shares),
            Request::Worker(request) => self
                .worker
                .get()
                .ok_or(Error::NotOpen)
                .and_then(|worker| worker.answer(request, body, &self.share_key)),
        };
        answer.unwrap_or_else(|error| Answer::Failed(error.to_string()))
    }

    /// Splits the key among other holders, and replaces the record on the disk.
    pub(crate) fn reshare(&self, quorum: Quorum) -> Result<(), Error> {
        let mut unlocked = lock(&self.unlocked);
        let Unlocked { disk, key, header } = unlocked.as_mut().ok_or(Error::NotOpen)?;
        let new = self.sign(key, *header, quorum)?;
        disk.write_record(&new)?;
        if let State::Open { record, .. } = &mut *lock(&self.state) {
            record.clone_from(&new);
        }
        disk.mirror(&new)
    }

    fn attest(&self, nonce: Digest) -> Result<Answer, Error> {
        let (disk, host_key) = match &*lock(&self.state) {
            State::Open { host_key, .. } => (DiskState::Open, Some(host_key.clone())),
            state => (state.disk(), None),
        };
        let Boot { lease, manifest, .. } = self.boot;
        let started = self.worker.get().and_then(Worker::started);
        let claims =
            Claims { nonce, lease, manifest, share_key: self.share_key.public(), disk, host_key, started };
        let report = self.boot.attester.report(&claims.report_data())?;
        Ok(Answer::Report { claims, tee: Tee::SevSnp, report })
    }

    fn unlock(
        self: &Arc<Self>,
        endorsements: Endorsements,
        releases: &[(u8, Sealed)],
    ) -> Result<Answer, Error> {
        if releases.len() > MAX_HOLDERS {
            return Err(Error::TooManyShares(releases.len()));
        }
        let record = match &*lock(&self.state) {
            State::Locked { record, .. } => record.clone(),
            state => return Ok(Answer::Shares { disk: state.disk(), wrong: Vec::new() }),
        };
        // Otherwise the host could hand over a disk whose key it knows. A locked disk's record does not change.
        record.verify(&self.boot.launch, endorsements, &self.boot.trust())?;

        let (mut state, mut wrong) = (lock(&self.state), Vec::new());
        if let State::Locked { shares, .. } = &mut *state {
            for (place, release) in releases {
                if shares.add(usize::from(*place), release, &self.share_key).is_err() {
                    wrong.push(*place);
                }
            }
            if let Some(key) = shares.key()?
                && let State::Locked { closed, .. } =
                    mem::replace(&mut *state, State::Mounting { record: record.clone() })
            {
                self.in_background(move |agent| agent.mount(closed, key, record));
            }
        }
        Ok(Answer::Shares { disk: state.disk(), wrong })
    }

    fn format(&self, mut disk: Disk, volume: Box<dyn Volume>) -> Result<(), Error> {
        let quorum = self.boot.launch.quorum.clone().ok_or(Error::NotOpen)?;
        let key = DiskKey::generate(&mut rand::rng());
        log("formatting the disk");
        disk.begin_format()?;
        let header = volume.format(&key)?;
        let record = self.sign(&key, Digest::of(&header), quorum)?;
        disk.finish_format(&header, &record)?;
        self.enter(State::Mounting { record: record.clone() });
        self.mount(Closed { disk, header, volume }, key, record)
    }

    fn mount(&self, closed: Closed, key: DiskKey, record: Box<SignedRecord>) -> Result<(), Error> {
        let Closed { mut disk, header, volume } = closed;
        // Logins begin before `open` returns, and their `reshare` waits here.
        let mut unlocked = lock(&self.unlocked);
        let host_key = volume.open(&key, &header, &self.boot.login_keys)?;
        // A crash may have left the envelopes of replaced holders in the other slot.
        if let Err(error) = disk.mirror(&record) {
            log(error);
        }
        *unlocked = Some(Unlocked { disk, key, header: record.record.header });
        if let Some(pinned) = self.boot.launch.workload {
            self.worker.get_or_init(|| Worker::new(pinned, volume));
        }
        self.enter(State::Open { record, host_key });
        log("the disk is open");
        Ok(())
    }

    fn sign(&self, key: &DiskKey, header: Digest, quorum: Quorum) -> Result<Box<SignedRecord>, Error> {
        let record = KeyRecord::split(key, self.boot.launch.digest(), header, quorum, &mut rand::rng())?;
        let report = self.boot.attester.report(&record.report_data())?;
        Ok(Box::new(SignedRecord { record, tee: Tee::SevSnp, report }))
    }

    fn in_background(self: &Arc<Self>, work: impl FnOnce(&Self) -> Result<(), Error> + Send + 'static) {
        let agent = Arc::clone(self);
        thread::spawn(move || work(&agent).unwrap_or_else(|error| agent.give_up(&error)));
    }

    /// The disk stays [`DiskState::Damaged`] until the next boot. The agent keeps answering, so that the buyer learns of it.
    fn give_up(&self, error: &Error) {
        log(error);
        self.enter(State::Damaged);
    }

    fn enter(&self, state: State) {
        *lock(&self.state) = state;
    }
}

#[cfg(test)]
mod tests;
