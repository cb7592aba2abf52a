//! What a home keeps of its private market.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sublet_base::home::{self, Home, write_atomic};
use sublet_chain::Deployment;
use sublet_market::OrderKey;
use sublet_p2p::control::Multiaddr;
use zeroize::Zeroizing;

use crate::{Charter, Error, Roster};

/// `market.json`
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Joined {
    pub(crate) charter: Charter,
    /// Where the host was reached at the time of joining, each with its peer id.
    pub(crate) peers: Vec<Multiaddr>,
}

/// The files of a private market in a home. A backup of the home has all but the chain, which other members have too.
#[derive(Debug, Clone)]
pub struct Files(Home);

impl Files {
    /// Those of `home`.
    #[must_use]
    pub fn of(home: &Home) -> Self {
        Self(home.clone())
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The copy of the chain.
    #[must_use]
    pub fn chain(&self) -> PathBuf {
        self.file("chain.redb")
    }

    /// The founder's key, on a node that can host the market.
    #[must_use]
    pub fn founder_key(&self) -> PathBuf {
        self.file("founder.key")
    }

    /// While it exists, the node takes the market over if its host does not answer.
    #[must_use]
    pub fn takeover_marker(&self) -> PathBuf {
        self.file("takeover")
    }

    /// Whether creating or joining the market is complete.
    #[must_use]
    pub fn has_joined(&self) -> bool {
        self.file("members.json").exists()
    }

    /// The members as the node has last known them. They name accounts, and say who may connect while the copy is behind.
    ///
    /// # Errors
    /// The home has not joined, or the file cannot be read.
    pub fn roster(&self) -> Result<Roster, Error> {
        read(&self.file("members.json"))
    }

    pub(crate) fn write_roster(&self, roster: &Roster) -> Result<(), Error> {
        write(&self.file("members.json"), roster)
    }

    /// What the market was founded with.
    ///
    /// # Errors
    /// As [`Files::roster`].
    pub fn charter(&self) -> Result<Charter, Error> {
        Ok(self.joined()?.charter)
    }

    pub(crate) fn joined(&self) -> Result<Joined, Error> {
        read(&self.file("market.json"))
    }

    pub(crate) fn deployment(&self) -> Result<Deployment, Error> {
        read(&self.file("deployment.json"))
    }

    /// Completes creating or joining.
    pub(crate) fn write_all(
        &self,
        joined: &Joined,
        deployment: &Deployment,
        roster: &Roster,
    ) -> Result<(), Error> {
        write(&self.file("market.json"), joined)?;
        write(&self.file("deployment.json"), deployment)?;
        self.write_roster(roster)
    }

    /// The founder's key, if this home has it.
    pub(crate) fn key(&self, charter: &Charter) -> Result<Option<OrderKey>, Error> {
        let path = self.founder_key();
        path.exists().then(|| read_key(&path, charter).map(|(key, _)| key)).transpose()
    }

    pub(crate) fn write_key(&self, secret: &[u8; 32]) -> Result<(), Error> {
        Ok(write_atomic(&self.founder_key(), &Zeroizing::new(format!("{}\n", hex::encode(secret))), 0o600)?)
    }

    /// Copies the founder's key from `path`, and has the node take the market over at its next start.
    ///
    /// # Errors
    /// It is not this market's key.
    pub fn prepare_takeover(&self, path: &Path) -> Result<(), Error> {
        self.write_key(&read_key(path, &self.charter()?)?.1)?;
        Ok(write_atomic(&self.takeover_marker(), "", 0o600)?)
    }
}

fn read_key(path: &Path, charter: &Charter) -> Result<(OrderKey, Zeroizing<[u8; 32]>), Error> {
    let secret = home::read_key(path, "founder")?;
    let key = OrderKey::from_bytes(&secret).map_err(|error| unusable(path, error))?;
    if key.address() != charter.founder {
        return Err(Error::WrongKey { found: key.address(), founder: charter.founder });
    }
    Ok((key, secret))
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Error::NotJoined),
        Err(error) => Err(unusable(path, error)),
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map_err(|error| unusable(path, format!("{error}; copy that file from another member's home"))),
    }
}

fn write(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let text = serde_json::to_string_pretty(value).map_err(|error| unusable(path, error))?;
    Ok(write_atomic(path, &format!("{text}\n"), 0o600)?)
}

pub(crate) fn unusable(path: &Path, reason: impl ToString) -> Error {
    Error::File { path: path.to_owned(), reason: reason.to_string() }
}
