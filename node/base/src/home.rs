//! A node's home directory: where its configuration, keys, store and local API token live.
//!
//! One directory is one node. Secrets are 0600 files, and a directory that `init` makes is 0700; a secret that
//! others can read is refused, because by then it may be known to them.

pub mod files;

use std::{
    fs,
    path::{Path, PathBuf},
};

use libp2p_identity::Keypair;
use zeroize::Zeroizing;

use self::files::{io, new_secret, read_secret};
use crate::os::{self, DirBuilderExt as _};

pub use self::files::write_atomic;

/// What can be wrong with a home directory.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    /// The directory has no node in it.
    #[error(
        "{0} is not a sublet home (no node.toml): `sublet up --network FILE` joins a market and makes one, `sublet init --home \
         {0}` only makes it"
    )]
    NotInitialised(PathBuf),
    /// The configuration is gone and a key is not: a new key over it would lose what the old one owns.
    #[error(
        "{key} exists but {config} does not: restore node.toml (another home's will do, once its addresses \
         are checked), or move the key to a safe place and run `sublet init` again"
    )]
    ConfigLost {
        /// The first key file that was found.
        key: PathBuf,
        /// The configuration that is missing.
        config: PathBuf,
    },
    /// A home is to be made in a directory that holds something else.
    #[error("{dir} is not empty ({entry}): choose a new directory with --home")]
    NotEmpty {
        /// The directory.
        dir: PathBuf,
        /// One of the things in it.
        entry: String,
    },
    /// `init` on an existing directory in which other users could replace the keys.
    #[error("{0} can be written by other users: run `chmod 700 {0}`, or choose a new directory with --home")]
    ExposedDir(PathBuf),
    /// `init` on a directory that has a node already.
    #[error(
        "{0} already holds a node and its keys: run it with `sublet node start --home {0}`, or choose another \
         directory for a new one with --home"
    )]
    AlreadyInitialised(PathBuf),
    /// A file cannot be read or written.
    #[error("cannot {action} {path}: {source}")]
    Io {
        /// What was tried: `read`, `write`, `create`.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// A secret that other users of this machine can read.
    #[error(
        "{0} can be read by other users: run `chmod 600 {0}`, and replace the key if somebody may have seen it"
    )]
    Exposed(PathBuf),
    /// A key file with something else in it.
    #[error(
        "{path} is not a {kind} key ({reason}): expected 64 hexadecimal digits, as `sublet init` writes them"
    )]
    BadKey {
        /// The file.
        path: PathBuf,
        /// `wallet` or `node`.
        kind: &'static str,
        /// What is wrong, never the content.
        reason: String,
    },
    /// `ssh.key` with something else in it.
    #[error(
        "{path} is not the key that `sublet init` has made ({reason}): restore it from a backup of the home"
    )]
    BadSshKey {
        /// The file.
        path: PathBuf,
        /// What is wrong, never the content.
        reason: String,
    },
    /// `ssh.key` and `ssh.key.pub` are not one pair.
    #[error(
        "{0} is missing or is not the private half of ssh.key.pub beside it, so machines would let nobody in: restore both from \
         a backup of the home, or write the public half of a new key with `ssh-keygen -y -f ssh.key >ssh.key.pub`"
    )]
    SshKeyMismatch(PathBuf),
    /// The system's random number generator failed.
    #[error("the system's random number generator failed: check that /dev/urandom exists")]
    Random,
}

/// What a new home gets as its wallet.
pub enum WalletFile {
    /// `wallet.key`: the secret key as it is.
    Plain(Zeroizing<[u8; 32]>),
    /// `keystore.json`: the secret key under a passphrase.
    Keystore(String),
    /// No file: the key is not in this home.
    Elsewhere,
}

/// A node's home directory.
#[derive(Debug, Clone)]
pub struct Home(PathBuf);

impl Home {
    /// A home at `path`; nothing is touched yet.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The configuration file.
    pub fn config(&self) -> PathBuf {
        self.0.join("node.toml")
    }

    /// Whether it is a node's home. One that only has contexts is not.
    pub fn has_node(&self) -> bool {
        self.config().exists()
    }

    /// The database file.
    pub fn store(&self) -> PathBuf {
        self.0.join("sublet.redb")
    }

    /// An empty file that exists from a restore until the node's next start.
    pub fn restored_marker(&self) -> PathBuf {
        self.0.join("restored")
    }

    /// An empty file in a copy of a rented node's home. A node that starts with it rents, renews and gives up nothing by itself.
    pub fn passive_marker(&self) -> PathBuf {
        self.0.join("passive")
    }

    /// An empty file in the home of a rented node, and in no copy of it: this host is the machine of the node's own lease.
    pub fn inside_marker(&self) -> PathBuf {
        self.0.join("inside")
    }

    /// The peers that were met.
    pub fn peers(&self) -> PathBuf {
        self.0.join("peers.json")
    }

    /// The network file that the home has joined by.
    pub fn network_file(&self) -> PathBuf {
        self.path().join("network.json")
    }

    /// Where the running node says under which address its local API answers.
    pub fn api_address(&self) -> PathBuf {
        self.0.join("api.address")
    }

    /// The bearer token of the local API.
    pub fn api_token(&self) -> PathBuf {
        self.0.join("api.token")
    }

    /// The wallet's secret key, when it is in a plain file.
    pub fn wallet_key(&self) -> PathBuf {
        self.0.join("wallet.key")
    }

    /// The wallet's secret key, when a passphrase protects it.
    pub fn keystore(&self) -> PathBuf {
        self.0.join("keystore.json")
    }

    /// The secret key of the libp2p identity.
    pub fn node_key(&self) -> PathBuf {
        self.0.join("node.key")
    }

    /// The token that shows a monitoring server the amounts on the metrics page, and opens nothing.
    pub fn metrics_token_file(&self) -> PathBuf {
        self.0.join("metrics.token")
    }

    /// The ssh key that may log in to every machine that this node rents.
    pub fn ssh_key(&self) -> PathBuf {
        self.0.join("ssh.key")
    }

    /// What OpenSSH is told of the machines that this node rents.
    pub fn ssh_config(&self) -> PathBuf {
        self.0.join("ssh_config")
    }

    /// The public half of [`Home::ssh_key`].
    pub fn ssh_public_key(&self) -> PathBuf {
        self.0.join("ssh.key.pub")
    }

    /// Fails unless `sublet init` was run here.
    pub fn require(&self) -> Result<(), HomeError> {
        if self.config().is_file() {
            return Ok(());
        }
        self.refuse_lost_config()?;
        Err(HomeError::NotInitialised(self.0.clone()))
    }

    /// Fails when there are keys and no configuration.
    fn refuse_lost_config(&self) -> Result<(), HomeError> {
        let secrets = [self.wallet_key(), self.keystore(), self.node_key(), self.ssh_key(), self.api_token()];
        match secrets.into_iter().find(|path| path.symlink_metadata().is_ok()) {
            Some(key) => Err(HomeError::ConfigLost { key, config: self.config() }),
            None => Ok(()),
        }
    }

    /// Takes the rights of other users away from the directory, and says whether they had any.
    ///
    /// # Errors
    /// It belongs to somebody else.
    pub fn close_to_others(&self) -> Result<bool, HomeError> {
        files::close_to_others(&self.0)
    }

    /// Fails unless the directory is absent, or empty but for contexts and not writable by others: only there a home may be made.
    ///
    /// # Errors
    /// What is there, and what to do.
    pub fn require_vacant(&self) -> Result<(), HomeError> {
        if self.has_node() {
            return Err(HomeError::AlreadyInitialised(self.0.clone()));
        }
        self.refuse_lost_config()?;
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(io("read", &self.0))?,
        };
        if let Some(entry) = entries.flatten().find(|entry| entry.path() != self.contexts()) {
            let entry = entry.file_name().to_string_lossy().into_owned();
            return Err(HomeError::NotEmpty { dir: self.0.clone(), entry });
        }
        let others = os::rights_of_others(&fs::metadata(&self.0).map_err(io("read", &self.0))?);
        if others & 0o022 == 0 { Ok(()) } else { Err(HomeError::ExposedDir(self.0.clone())) }
    }

    /// Makes the directory and its secrets. Nothing that exists is overwritten or changed.
    pub fn create(&self, wallet: &WalletFile) -> Result<(), HomeError> {
        self.require_vacant()?;
        self.create_dir()?;
        match wallet {
            WalletFile::Plain(key) => new_secret(&self.wallet_key(), &hex::encode(key.as_slice()))?,
            WalletFile::Keystore(text) => new_secret(&self.keystore(), text)?,
            WalletFile::Elsewhere => {}
        }
        new_secret(&self.node_key(), &hex::encode(random()?.as_slice()))?;
        new_secret(&self.api_token(), &hex::encode(random()?.as_slice()))?;
        let created = format!("{} {}\n", self.public_node_key()?, crate::wall::unix_seconds());
        write_atomic(&self.node_created(), &created, 0o600)?;
        self.create_ssh_key(&*random()?)
    }

    /// When the node's key was made, Unix seconds. Unknown for a key that an earlier release made, or that was replaced.
    pub fn created_at(&self) -> Option<u64> {
        let text = fs::read_to_string(self.node_created()).ok()?;
        text.strip_prefix(&self.public_node_key().ok()?)?.trim().parse().ok()
    }

    fn node_created(&self) -> PathBuf {
        self.0.join("node.created")
    }

    fn public_node_key(&self) -> Result<String, HomeError> {
        Ok(hex::encode(self.node_identity()?.public().encode_protobuf()))
    }

    /// The folder for what was read from the chain. It may be deleted at any time.
    pub fn cache(&self) -> PathBuf {
        self.0.join("cache")
    }

    /// The folder for the certificates that the ingress gets by ACME, with their keys.
    pub fn certificates(&self) -> PathBuf {
        self.0.join("certificates")
    }

    /// The folder in which the command line keeps its ways to other nodes. A home needs no node for it.
    pub fn contexts(&self) -> PathBuf {
        self.0.join("contexts")
    }

    /// The bundles of functions.
    pub fn functions(&self) -> PathBuf {
        self.0.join("functions")
    }

    /// The bundles and logs of batch jobs.
    pub fn jobs(&self) -> PathBuf {
        self.0.join("jobs")
    }

    /// The default target for the backups of volumes.
    pub fn volumes(&self) -> PathBuf {
        self.0.join("volumes")
    }

    /// restic's cache for checking them.
    pub fn volume_cache(&self) -> PathBuf {
        self.0.join("volume-cache")
    }

    /// The folder for the bundles of containers.
    pub fn workloads(&self) -> PathBuf {
        self.0.join("workloads")
    }

    /// The folders above get the usual mode, the home itself is closed to others from its first moment.
    fn create_dir(&self) -> Result<(), HomeError> {
        if self.0.is_dir() {
            return self.close_to_others().map(drop);
        }
        if let Some(above) = self.0.parent().filter(|above| !above.as_os_str().is_empty()) {
            fs::create_dir_all(above).map_err(io("create", above))?;
        }
        fs::DirBuilder::new().mode(0o700).create(&self.0).map_err(io("create", &self.0))
    }

    fn create_ssh_key(&self, seed: &[u8; 32]) -> Result<(), HomeError> {
        let pair = ssh_key::private::Ed25519Keypair::from_seed(seed);
        let failed = |_| HomeError::Random;
        let mut key = ssh_key::PrivateKey::from(pair);
        key.set_comment("sublet");
        let private = key.to_openssh(ssh_key::LineEnding::LF).map_err(failed)?;
        let public = key.public_key().to_openssh().map_err(failed)?;
        new_secret(&self.ssh_key(), private.trim_end())?;
        write_atomic(&self.ssh_public_key(), &format!("{public}\n"), 0o644)
    }

    /// The libp2p identity.
    pub fn node_identity(&self) -> Result<Keypair, HomeError> {
        let path = self.node_key();
        let mut seed = read_key(&path, "node")?;
        Keypair::ed25519_from_bytes(seed.as_mut_slice()).map_err(|e| HomeError::BadKey {
            path,
            kind: "node",
            reason: e.to_string(),
        })
    }

    /// The seed of the key that logs in to machines.
    ///
    /// # Errors
    /// The file cannot be read, others can read it, or it holds something else.
    pub fn ssh_seed(&self) -> Result<Zeroizing<[u8; 32]>, HomeError> {
        let path = self.ssh_key();
        let text = read_secret(&path)?;
        let bad = |reason| HomeError::BadSshKey { path: path.clone(), reason };
        let key = ssh_key::PrivateKey::from_openssh(text.as_str()).map_err(|error| bad(error.to_string()))?;
        let pair = key.key_data().ed25519().ok_or_else(|| bad("it is not of the type ed25519".to_owned()))?;
        Ok(Zeroizing::new(pair.private.to_bytes()))
    }

    /// Fails if the public key that machines are given is not that of the key that logs in. Formats that only ssh itself reads pass.
    ///
    /// # Errors
    /// [`HomeError::SshKeyMismatch`].
    pub fn check_ssh_pair(&self) -> Result<(), HomeError> {
        let public = fs::read_to_string(self.ssh_public_key()).ok();
        let Some(public) = public.and_then(|line| ssh_key::PublicKey::from_openssh(line.trim()).ok()) else {
            return Ok(());
        };
        let is_pair = match fs::read(self.ssh_key()).map(Zeroizing::new) {
            Ok(text) => ssh_key::PrivateKey::from_openssh(text.as_slice())
                .map_or(true, |key| key.public_key().key_data() == public.key_data()),
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        };
        if is_pair { Ok(()) } else { Err(HomeError::SshKeyMismatch(self.ssh_key())) }
    }

    /// The bearer token of the local API.
    pub fn token(&self) -> Result<Zeroizing<String>, HomeError> {
        Ok(Zeroizing::new(read_secret(&self.api_token())?.trim().to_owned()))
    }

    /// The token of [`Home::metrics_token_file`], made when there is none yet.
    ///
    /// # Errors
    /// The file cannot be made or read, or others can read it.
    pub fn metrics_token(&self) -> Result<Zeroizing<String>, HomeError> {
        let path = self.metrics_token_file();
        if !path.exists() {
            new_secret(&path, &hex::encode(random()?.as_slice()))?;
        }
        Ok(Zeroizing::new(read_secret(&path)?.trim().to_owned()))
    }
}

/// Reads a secret key of 32 bytes from a 0600 file with 64 hexadecimal digits. `kind` (`wallet`, `node`)
/// names it in errors.
///
/// # Errors
/// The file cannot be read, others can read it, or it holds something else.
pub fn read_key(path: &Path, kind: &'static str) -> Result<Zeroizing<[u8; 32]>, HomeError> {
    let text = read_secret(path)?;
    let digits = text.trim().trim_start_matches("0x");
    let mut key = Zeroizing::new([0; 32]);
    hex::decode_to_slice(digits, key.as_mut_slice()).map_err(|e| HomeError::BadKey {
        path: path.into(),
        kind,
        reason: e.to_string(),
    })?;
    Ok(key)
}

/// 32 bytes of the system's random number generator.
///
/// # Errors
/// [`HomeError::Random`].
pub fn random() -> Result<Zeroizing<[u8; 32]>, HomeError> {
    let mut bytes = Zeroizing::new([0; 32]);
    getrandom::fill(bytes.as_mut_slice()).map_err(|_| HomeError::Random)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests;
