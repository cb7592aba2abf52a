//! The launch document: all that a confidential machine takes from its manifest.
//!
//! Its digest is the report's host data, which the processor fixes before the guest runs. Report data would not do: root in any
//! machine of the same image can choose that. The guest refuses a document with another digest, and login keys that
//! it does not name.

use serde::{Deserialize, Serialize};

use crate::{Digest, Images, MinimumTcb, PublicKey, bytes::sha256};

/// Each holder costs an envelope in the key record, and a round trip at each boot.
pub const MAX_HOLDERS: usize = 16;
/// Sixteen holders and all else fit in less than half of this.
const MAX_LAUNCH_BYTES: usize = 8_192;

/// A node that holds one share of a disk's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Holder {
    /// Its libp2p Ed25519 key, by which it is found.
    pub node: Digest,
    /// The key to which its share is encrypted.
    pub key: PublicKey,
}

/// Who holds a disk's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quorum {
    /// How many shares give the key.
    pub threshold: u8,
    /// One share each.
    pub holders: Vec<Holder>,
}

/// What a buyer fixes about a confidential machine before it starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Launch {
    /// Random, so that no machine opens another's disk. A trial machine has its provider's node key here, and a
    /// worker the hash of its application.
    pub salt: Digest,
    /// The only software that may get the disk's key.
    pub images: Images,
    /// The oldest firmware that may get it.
    pub min_tcb: MinimumTcb,
    /// See [`Launch::digest_of_keys`].
    pub login_keys: Digest,
    /// The first holders of the disk's key. `None` for a trial machine, which has neither disk nor login.
    pub quorum: Option<Quorum>,
    /// For the worker of an application: the digest of its [`Workload`](crate::Workload).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<Digest>,
}

/// What is wrong with a launch document or a quorum.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LaunchError {
    /// It is no such document.
    #[error("the launch document is unreadable: {0}")]
    Unreadable(String),
    /// How many holders there are.
    #[error("{0} key holders are not 1 to {MAX_HOLDERS}: name that many")]
    Holders(usize),
    /// The threshold.
    #[error(
        "a threshold of {threshold} is not 1 to the number of key holders, {holders}: change it, or name more holders"
    )]
    Threshold {
        /// What was asked for.
        threshold: u8,
        /// How many holders there are.
        holders: usize,
    },
    /// One holder would have two shares.
    #[error("a key holder is named twice: name each once")]
    Repeated,
}

impl Quorum {
    /// Checks the bounds.
    ///
    /// # Errors
    /// The first that is broken.
    pub fn check(&self) -> Result<(), LaunchError> {
        Self::check_size(self.threshold, self.holders.len())?;
        let is_repeated = |(at, one): (usize, &Holder)| {
            self.holders[..at].iter().any(|earlier| earlier.node == one.node || earlier.key == one.key)
        };
        if self.holders.iter().enumerate().any(is_repeated) { Err(LaunchError::Repeated) } else { Ok(()) }
    }

    /// Checks the numbers alone, before any holder is asked for its key.
    ///
    /// # Errors
    /// [`LaunchError::Holders`], [`LaunchError::Threshold`].
    pub fn check_size(threshold: u8, holders: usize) -> Result<(), LaunchError> {
        if !(1..=MAX_HOLDERS).contains(&holders) {
            return Err(LaunchError::Holders(holders));
        }
        if !(1..=holders).contains(&threshold.into()) {
            return Err(LaunchError::Threshold { threshold, holders });
        }
        Ok(())
    }
}

impl Launch {
    /// The file of a manifest that has the document. A manifest with this file asks for a confidential machine.
    pub const PATH: &str = "/etc/sublet/launch.json";

    /// Reads and checks a document.
    ///
    /// # Errors
    /// It is none, or its quorum is impossible.
    pub fn read(bytes: &[u8]) -> Result<Self, LaunchError> {
        if bytes.len() > MAX_LAUNCH_BYTES {
            return Err(LaunchError::Unreadable(format!("it has more than {MAX_LAUNCH_BYTES} bytes")));
        }
        // The parser quotes unknown names, which could steer a terminal.
        let launch: Self = serde_json::from_slice(bytes)
            .map_err(|e| LaunchError::Unreadable(e.to_string().replace(char::is_control, " ")))?;
        launch.quorum.as_ref().map_or(Ok(()), Quorum::check)?;
        Ok(launch)
    }

    /// The document as a manifest has it.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        // Strings, numbers and lists: nothing in it can fail to be written.
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// The machine's host data. It is of the values and not of their JSON, so a later release computes the same.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let image = |one: Option<crate::ImageMeasurement>| one.map(|one| one.to_string()).unwrap_or_default();
        let (hardware, emulated) = (image(Some(self.images.hardware)), image(self.images.emulated));
        let quorum = self.quorum.as_ref().map(Quorum::to_bytes).unwrap_or_default();
        let min_tcb = self.min_tcb.to_bytes();
        let mut parts: Vec<&[u8]> = vec![
            &self.salt.0,
            hardware.as_bytes(),
            emulated.as_bytes(),
            &min_tcb,
            &self.login_keys.0,
            &quorum,
        ];
        parts.extend(self.workload.as_ref().map(|workload| &workload.0[..]));
        sha256("sublet launch 1", &parts)
    }

    /// Whether it names any login key. If not, the guest ignores the key that every manifest must have.
    #[must_use]
    pub fn has_logins(&self) -> bool {
        self.login_keys != Self::digest_of_keys([])
    }

    /// The digest of the lines of an `authorized_keys` file. Empty lines and outer spaces do not count.
    pub fn digest_of_keys<'a>(lines: impl IntoIterator<Item = &'a str>) -> Digest {
        let lines = lines.into_iter().map(str::trim).filter(|line| !line.is_empty());
        sha256("sublet login keys 1", &lines.map(str::as_bytes).collect::<Vec<_>>())
    }
}

impl Quorum {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let holders = self.holders.iter().flat_map(|holder| [holder.node.0, holder.key.0.0]).flatten();
        [self.threshold].into_iter().chain(holders).collect()
    }
}
