//! Walks a file or folder on a gateway, to hash it or to save it.

use std::{
    collections::HashMap,
    fs::{self, File},
    io::{self, Write as _},
    path::{Component, Path, PathBuf},
};

use cid::Cid;
use futures::future::try_join_all;
use ring::digest::{Context, SHA256};
use rust_unixfs::walk::{ContinuedWalk, Walker};
use sublet_base::os;

use crate::{
    Gateway, IpfsError,
    address::is_plain,
    error::{at, malformed},
};

/// Blocks that are fetched at a time.
const AT_ONCE: usize = 8;
/// Blocks that are kept for later. A walk may go deep before it needs them.
const MAX_KEPT: usize = 64;
/// What the walk calls its root.
const ROOT: &str = "root";

impl Gateway {
    /// The SHA-256 of a file. `progress` gets the bytes that are read, and the size.
    ///
    /// # Errors
    /// It is no file, or a block cannot be fetched or is altered.
    pub async fn sha256(&self, cid: Cid, mut progress: impl FnMut(u64, u64)) -> Result<[u8; 32], IpfsError> {
        let mut hash = Context::new(&SHA256);
        let mut read = 0;
        self.walk(cid, |step| {
            let ContinuedWalk::File(segment, _, _, _, size) = step else { return Err(IpfsError::NotAFile) };
            hash.update(segment.as_bytes());
            read += segment.as_bytes().len() as u64;
            progress(read, size);
            Ok(())
        })
        .await?;
        hash.finish().as_ref().try_into().map_err(malformed)
    }

    /// Saves a file or folder as `to`, whole or not at all. The folder that `to` is in must exist.
    ///
    /// # Errors
    /// A block cannot be fetched or is altered, an entry would lie outside `to`, or `to` cannot be written.
    pub async fn save(&self, cid: Cid, to: &Path) -> Result<(), IpfsError> {
        let parent = to.parent().unwrap_or(to);
        let scratch = tempfile::tempdir_in(parent).map_err(at(parent))?;
        let mut writer = TreeWriter { base: scratch.path(), file: None };
        self.walk(cid, |step| writer.write(step)).await?;
        drop(writer);
        fs::rename(scratch.path().join(ROOT), to).map_err(at(to))
    }

    async fn walk(
        &self,
        root: Cid,
        mut visit: impl FnMut(ContinuedWalk<'_>) -> Result<(), IpfsError>,
    ) -> Result<(), IpfsError> {
        let mut walker = Walker::new(root, ROOT.to_owned());
        let mut kept = HashMap::<Cid, Vec<u8>>::new();
        while walker.should_continue() {
            let (next, later) = walker.pending_links();
            let next = *next;
            let mut wanted = vec![next];
            wanted.extend(later.take(AT_ONCE - 1));
            if !kept.contains_key(&next) {
                if kept.len() > MAX_KEPT {
                    kept.clear();
                }
                wanted.sort_unstable();
                wanted.dedup();
                wanted.retain(|cid| !kept.contains_key(cid));
                let blocks = try_join_all(wanted.iter().map(|cid| self.block(*cid))).await?;
                kept.extend(wanted.into_iter().zip(blocks));
            }
            let block = kept.get(&next).map(Vec::as_slice).unwrap_or_default();
            visit(walker.next(block, &mut None).map_err(malformed)?)?;
        }
        Ok(())
    }
}

/// Writes the steps of a walk below a folder. It creates every entry anew, so none is written through a link.
struct TreeWriter<'a> {
    base: &'a Path,
    file: Option<File>,
}

impl TreeWriter<'_> {
    fn write(&mut self, step: ContinuedWalk<'_>) -> Result<(), IpfsError> {
        match step {
            ContinuedWalk::Bucket(..) => Ok(()),
            ContinuedWalk::RootDirectory(_, path, _) | ContinuedWalk::Directory(_, path, _) => {
                fs::create_dir(self.place(path)?).map_err(at(path))
            }
            ContinuedWalk::File(segment, _, path, metadata, _) => {
                if segment.is_first() {
                    let place = self.place(path)?;
                    self.file = Some(File::create_new(&place).map_err(at(path))?);
                    if metadata.mode().is_some_and(|mode| mode & 0o100 != 0) {
                        os::set_mode(&place, 0o755).map_err(at(path))?;
                    }
                }
                self.file.iter_mut().try_for_each(|file| file.write_all(segment.as_bytes())).map_err(at(path))
            }
            // Whoever uses the result would follow it to a file of this host.
            ContinuedWalk::Symlink(_, _, path, _) if path == Path::new(ROOT) => Err(IpfsError::Link),
            ContinuedWalk::Symlink(target, _, path, _) => {
                link(std::str::from_utf8(target).map_err(malformed)?, &self.place(path)?).map_err(at(path))
            }
        }
    }

    fn place(&self, path: &Path) -> Result<PathBuf, IpfsError> {
        let is_name = |part| matches!(part, Component::Normal(name) if name.to_str().is_some_and(is_plain));
        let place = self.base.join(path);
        let is_in_folder =
            place.parent().and_then(|it| it.symlink_metadata().ok()).is_some_and(|it| it.is_dir());
        if path.components().all(is_name) && is_in_folder {
            return Ok(place);
        }
        Err(malformed(format!("the entry {} would lie outside its folder", path.display())))
    }
}

#[cfg(unix)]
fn link(target: &str, place: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, place)
}

#[cfg(not(unix))]
fn link(_: &str, _: &Path) -> io::Result<()> {
    Err(io::Error::other("it is a symbolic link, which this system cannot create"))
}
