//! Nodes that sell one host on several markets. Each keeps what it has promised in a file of a folder that they share.
//!
//! A node writes a promise before it reads the others' files, so of two that promise at once, at least one sees the other. A file
//! counts while its node is off, because the machines run on.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::AdapterError;
use sublet_base::home::write_atomic;
use sublet_market::Resources;

/// The other nodes of this host, as they were read last.
pub(super) struct Neighbours {
    folder: PathBuf,
    own_file: PathBuf,
    /// What this node has written, and what the others have together.
    seen: Mutex<(Option<Resources>, Resources)>,
}

impl Neighbours {
    pub(super) fn new(folder: &Path, node: B256) -> Self {
        Self {
            folder: folder.to_owned(),
            own_file: folder.join(format!("{node:x}.json")),
            seen: Mutex::default(),
        }
    }

    pub(super) fn taken(&self) -> Resources {
        self.seen.lock().1
    }

    /// Says what this node has promised, and then reads what the others have.
    pub(super) fn exchange(&self, own: Resources) -> Result<(), AdapterError> {
        let mut seen = self.seen.lock();
        fs::create_dir_all(&self.folder).map_err(|error| unusable(&self.folder, error))?;
        if seen.0.take() != Some(own) || !self.own_file.exists() {
            let text = serde_json::to_string(&own).map_err(|error| unusable(&self.own_file, error))?;
            write_atomic(&self.own_file, &text, 0o644).map_err(|error| unusable(&self.own_file, error))?;
        }
        seen.0 = Some(own);
        let mut taken = Resources::default();
        for entry in fs::read_dir(&self.folder).map_err(|error| unusable(&self.folder, error))? {
            let path = entry.map_err(|error| unusable(&self.folder, error))?.path();
            if path != self.own_file && is_of_a_node(&path) {
                let theirs = read(&path).map_err(|error| unusable(&path, error))?;
                taken = taken.checked_add(&theirs).ok_or_else(|| unusable(&path, "it has too much"))?;
            }
        }
        seen.1 = taken;
        Ok(())
    }
}

fn is_of_a_node(path: &Path) -> bool {
    path.file_name()
        .and_then(|name| name.to_str()?.strip_suffix(".json"))
        .is_some_and(|key| key.parse::<B256>().is_ok())
}

fn read(path: &Path) -> io::Result<Resources> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

fn unusable(path: &Path, error: impl std::fmt::Display) -> AdapterError {
    AdapterError::retryable(
        format!("cannot use {}, so what other nodes sell of this host is unknown: {error}", path.display()),
        "let each node write the folder provider.shared_capacity, and remove a damaged file, which its node writes again",
    )
}
