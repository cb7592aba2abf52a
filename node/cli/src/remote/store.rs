//! The contexts of a home, which needs no node for them.
//!
//! | in `HOME/contexts/` | content |
//! | --- | --- |
//! | `.current` | the name of the current context |
//! | `.snapshot.key` | seals the snapshots that are downloaded while the home has no ssh key |
//! | `NAME/context.json` | [`Stored`] |
//! | `NAME/destination.json` | where the node is. Any command may rewrite it, so it has a file of its own |
//! | `NAME/deployment.json` | the contracts of the node's market |
//! | `NAME/node.key`, `api.token`, `ssh.key` | this client's libp2p key, token and ssh key |

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use alloy_primitives::{B256, hex};
use anyhow::Context as _;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};
use sublet_api::contexts::ContextInfo;
use sublet_base::home::{self, Home, WalletFile, files, write_atomic};
pub(crate) use sublet_base::ssh::LOCAL_CONTEXT as LOCAL;
use sublet_p2p::control::Destination;

use crate::errors::{Refused, refuse};

const STORED: &str = "context.json";
const DESTINATION: &str = "destination.json";
/// As the node's names for its contexts.
const MAX_NAME_BYTES: usize = 32;

/// What is known of a context beside its keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Stored {
    /// The public key of the code that it was added with.
    pub(crate) invitation: B256,
    /// What the node has answered to that code. Without it, adding was cut off.
    pub(crate) rights: Option<ContextInfo>,
    /// What a later release has written, which is written back.
    #[serde(flatten)]
    pub(crate) unknown: Map<String, Value>,
}

/// The contexts of a home.
#[derive(Debug, Clone)]
pub(crate) struct Contexts(Home);

impl Contexts {
    pub(crate) fn of(home: &Home) -> Self {
        Self(home.clone())
    }

    /// The folder of a context, which need not exist. Its name is then safe in a path and in a shell's command.
    pub(crate) fn folder(&self, name: &str) -> Result<Home, Refused> {
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if name.is_empty()
            || name.len() > MAX_NAME_BYTES
            || name.starts_with('-')
            || !name.chars().all(is_plain)
        {
            refuse!("a context's name is 1 to 32 of a-z, 0-9 and -, for example home");
        }
        if name == LOCAL {
            refuse!("{LOCAL} stands for this home's own node: name another context");
        }
        Ok(Home::new(self.0.contexts().join(name)))
    }

    pub(crate) fn deployment_file(folder: &Home) -> PathBuf {
        folder.path().join("deployment.json")
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.folder(name).is_ok_and(|folder| folder.path().is_dir())
    }

    /// In alphabetical order, without `local`.
    pub(crate) fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(self.0.contexts()).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<String> = names.filter(|name| self.has(name)).collect();
        names.sort();
        names
    }

    /// The folder of a context that exists.
    pub(crate) fn existing(&self, name: &str) -> Result<Home, Refused> {
        let folder = self.folder(name)?;
        if !folder.path().is_dir() {
            refuse!("{} has no context called {name}: see `sublet context ls`", self.0.path().display());
        }
        Ok(folder)
    }

    pub(crate) fn read(&self, name: &str) -> anyhow::Result<Stored> {
        self.read_file(name, STORED)
    }

    pub(crate) fn write(&self, name: &str, stored: &Stored) -> anyhow::Result<()> {
        write_json(&self.existing(name)?.path().join(STORED), stored)
    }

    pub(crate) fn destination(&self, name: &str) -> anyhow::Result<Destination> {
        self.read_file(name, DESTINATION)
    }

    pub(super) fn write_destination(folder: &Home, destination: &Destination) -> anyhow::Result<()> {
        write_json(&folder.path().join(DESTINATION), destination)
    }

    fn read_file<T: DeserializeOwned>(&self, name: &str, file: &str) -> anyhow::Result<T> {
        let path = self.existing(name)?.path().join(file);
        let read = fs::read(&path).and_then(|bytes| serde_json::from_slice(&bytes).map_err(io::Error::other));
        read.with_context(|| {
            format!(
                "cannot read {}, so run `sublet context rm {name}` and add it with a new code",
                path.display()
            )
        })
    }

    /// Makes a context's folder with new keys. It has its name once it is whole.
    pub(super) fn create(
        &self,
        name: &str,
        stored: &Stored,
        destination: &Destination,
    ) -> anyhow::Result<()> {
        let (folder, all) = (self.folder(name)?, self.0.contexts());
        let is_new_home = !self.0.path().exists();
        fs::create_dir_all(&all).map_err(files::io("create", &all))?;
        files::close_to_others(if is_new_home { self.0.path() } else { all.as_path() })?;
        let scratch = self.scratch()?;
        let new = Home::new(scratch.path().join(name));
        new.create(&WalletFile::Elsewhere)?;
        write_json(&new.path().join(STORED), stored)?;
        Self::write_destination(&new, destination)?;
        Ok(fs::rename(new.path(), folder.path()).map_err(files::io("create", folder.path()))?)
    }

    /// Deletes a context's keys. If it was the current one, `local` is now.
    pub(crate) fn remove(&self, name: &str) -> anyhow::Result<()> {
        let (folder, scratch) = (self.existing(name)?, self.scratch()?);
        if self.current().is_ok_and(|current| current == name) {
            self.set_current(LOCAL)?;
        }
        fs::rename(folder.path(), scratch.path().join(name)).map_err(files::io("remove", folder.path()))?;
        Ok(scratch.close()?)
    }

    fn scratch(&self) -> anyhow::Result<tempfile::TempDir> {
        let all = self.0.contexts();
        Ok(tempfile::TempDir::with_prefix_in(".partial-", &all).map_err(files::io("write to", &all))?)
    }

    /// The context of commands that name none.
    pub(crate) fn current(&self) -> anyhow::Result<String> {
        let file = self.0.contexts().join(".current");
        match fs::read_to_string(&file) {
            Ok(text) if !text.trim().is_empty() => Ok(text.trim().to_owned()),
            // To go on with the home's own node would spend from another account.
            Err(error) if error.kind() != io::ErrorKind::NotFound && self.0.contexts().is_dir() => {
                Err(error).with_context(|| format!("cannot read {}, so pass --context", file.display()))
            }
            _ => Ok(LOCAL.to_owned()),
        }
    }

    pub(crate) fn set_current(&self, name: &str) -> anyhow::Result<()> {
        if name != LOCAL {
            self.existing(name)?;
        } else if !self.0.contexts().is_dir() {
            return Ok(());
        }
        Ok(write_atomic(&self.0.contexts().join(".current"), &format!("{name}\n"), 0o600)?)
    }

    /// The context that `SUBLET_CONTEXT` names. A node's home that is given by `--home` does not have to know it, so that the
    /// variable does not break the commands of scripts and services for that node.
    pub(crate) fn of_variable(&self, value: Option<String>, is_home_typed: bool) -> Option<String> {
        let is_meant =
            |name: &String| name == LOCAL || self.has(name) || !is_home_typed || !self.0.has_node();
        value.filter(|name| !name.is_empty()).filter(is_meant)
    }

    /// The context of a command without `--context`.
    pub(crate) fn by_default(&self, is_home_typed: bool) -> anyhow::Result<String> {
        self.of_variable(std::env::var("SUBLET_CONTEXT").ok(), is_home_typed)
            .map_or_else(|| self.current(), Ok)
    }

    /// It belongs to no context, so that a snapshot outlives the one through which it was downloaded.
    pub(crate) fn snapshot_key(&self) -> PathBuf {
        self.0.contexts().join(".snapshot.key")
    }

    pub(crate) fn ensure_snapshot_key(&self) -> anyhow::Result<()> {
        if !self.snapshot_key().exists() {
            files::new_secret(&self.snapshot_key(), &hex::encode(home::random()?.as_slice()))?;
        }
        Ok(())
    }
}

fn write_json(path: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    Ok(write_atomic(path, &format!("{}\n", serde_json::to_string_pretty(value)?), 0o600)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn home_with(names: &[&str]) -> (tempfile::TempDir, Home, Contexts) {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        let contexts = Contexts::of(&home);
        let nowhere = Destination { node: B256::ZERO, market: B256::ZERO, addresses: vec![], peers: vec![] };
        for name in names {
            contexts.create(name, &Stored::default(), &nowhere).unwrap();
        }
        (dir, home, contexts)
    }

    #[test]
    fn a_name_never_leaves_the_folder_or_means_anything_to_a_shell() {
        let (_dir, _, contexts) = home_with(&[]);
        for name in ["", "local", "..", ".jobs", "a/b", "-x", "a b", "$x", "Home", "a".repeat(33).as_str()] {
            assert!(contexts.folder(name).is_err(), "{name}");
        }
    }

    #[test]
    fn removing_the_current_context_returns_to_the_homes_own_node() {
        let (_dir, home, contexts) = home_with(&["work", "cloud"]);
        fs::create_dir(home.contexts().join(".jobs")).unwrap();
        assert_eq!(contexts.names(), ["cloud", "work"]);
        assert!(contexts.set_current("other").is_err());
        contexts.set_current("cloud").unwrap();
        contexts.remove("work").unwrap();
        assert_eq!(contexts.current().unwrap(), "cloud");
        contexts.remove("cloud").unwrap();
        assert_eq!(contexts.current().unwrap(), LOCAL);
        assert!(contexts.names().is_empty());
    }

    #[test]
    fn a_home_with_contexts_can_still_get_a_node() {
        let (_dir, home, _) = home_with(&["cloud"]);
        home.create(&WalletFile::Elsewhere).unwrap();
    }

    #[test]
    fn the_variable_leaves_alone_a_node_that_is_named_by_its_home() {
        let (_dir, home, contexts) = home_with(&["cloud"]);
        let chosen = |name: &str, is_home_typed| contexts.of_variable(Some(name.into()), is_home_typed);
        assert_eq!(chosen("other", true).as_deref(), Some("other"), "there is no node to fall back to");
        fs::write(home.config(), "").unwrap();
        assert_eq!(chosen("other", true), None);
        assert_eq!(chosen("other", false).as_deref(), Some("other"));
        assert_eq!(chosen("cloud", true).as_deref(), Some("cloud"));
        assert_eq!(chosen("", false), None);
    }

    #[test]
    fn what_a_later_release_has_stored_is_kept() {
        let (_dir, _, contexts) = home_with(&["cloud"]);
        let mut stored = Stored::default();
        stored.unknown.insert("later".into(), 7.into());
        contexts.write("cloud", &stored).unwrap();
        assert_eq!(contexts.read("cloud").unwrap().unknown["later"], 7);
    }
}
