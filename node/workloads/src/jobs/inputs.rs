//! The local files that tasks read.

use std::{
    fs::File,
    io::{self, Read, Write},
    os::unix::fs::MetadataExt as _,
    path::Path,
};

use alloy_primitives::B256;
use ring::digest::{Context, SHA256};
use sublet_base::home::Home;
use sublet_store::TaskInput;

use super::{error::JobError, protocol::Blob};

pub(super) const CHUNK_BYTES: usize = 64 << 10;

/// Copies all of `from`, and returns its hash and size.
pub(super) fn copy_hashing(mut from: impl Read, mut to: impl Write) -> io::Result<Blob> {
    let mut hash = Context::new(&SHA256);
    let mut bytes = 0;
    let mut buffer = vec![0; CHUNK_BYTES];
    while let count @ 1.. = from.read(&mut buffer)? {
        hash.update(&buffer[..count]);
        to.write_all(&buffer[..count])?;
        bytes += count as u64;
    }
    Ok(Blob { sha256: B256::from_slice(hash.finish().as_ref()), bytes })
}

pub(super) fn hash(path: &Path) -> Result<Blob, JobError> {
    File::open(path).and_then(|file| copy_hashing(file, io::sink())).map_err(JobError::at(path))
}

/// Refuses a path that is relative, or leads into the home. It need not exist.
pub(super) fn check_outside(home: &Home, path: &Path) -> io::Result<()> {
    let existing =
        path.ancestors().find_map(|one| Some((one.canonicalize().ok()?, path.strip_prefix(one).ok()?)));
    match existing.filter(|(_, rest)| path.is_absolute() && rest.iter().all(|part| part != "..")) {
        None => Err(io::Error::other("name it by its absolute path")),
        Some((real, _)) if real.starts_with(home.path().canonicalize()?) => {
            Err(io::Error::other("it is in Sublet's home, which has your keys: choose another place"))
        }
        Some(_) => Ok(()),
    }
}

/// A readable file as it is now.
pub(super) fn observe(home: &Home, path: &Path) -> Result<TaskInput, JobError> {
    let observed = || {
        check_outside(home, path)?;
        let file = path.metadata()?;
        if !file.is_file() {
            return Err(io::Error::other("an input must be a regular file"));
        }
        File::open(path)?;
        Ok(TaskInput {
            path: path.to_owned(),
            bytes: file.len(),
            modified: (file.mtime(), file.mtime_nsec()),
        })
    };
    observed().map_err(JobError::at(path))
}

/// A changed input would make honest providers disagree.
pub(super) fn check_unchanged(home: &Home, input: &TaskInput) -> Result<(), JobError> {
    if observe(home, &input.path)? == *input {
        Ok(())
    } else {
        Err(JobError::InputChanged { path: input.path.clone() })
    }
}
