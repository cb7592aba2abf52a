//! Unpacks the tar archive of a result, which a provider may have forged.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, ErrorKind, Read},
    os::unix::fs::OpenOptionsExt as _,
    path::{Component, Path},
};

use alloy_primitives::{B256, keccak256};
use tar::{Archive, EntryType};

use super::{inputs::copy_hashing, protocol::LOG_BYTES};

const MAX_ENTRIES: usize = 10_000;
const MAX_PATH_BYTES: u64 = 1_024;

/// What a successful run has written.
#[derive(Debug, Clone, Default)]
pub(super) struct Output {
    /// Of all paths and contents.
    pub(super) digest: B256,
    /// The top-level files and folders.
    pub(super) entries: Vec<String>,
}

/// Whether an error of [`unpack`] is this host's, and not the archive's.
pub(super) fn is_local(error: &io::Error) -> bool {
    use ErrorKind::{AlreadyExists, InvalidFilename, InvalidInput, IsADirectory, NotADirectory};
    error.raw_os_error().is_some()
        && !matches!(
            error.kind(),
            AlreadyExists | InvalidFilename | InvalidInput | IsADirectory | NotADirectory
        )
}

/// Writes the archive's folder `out` durably into the new folder `into`, and its log into `log`.
pub(super) fn unpack(archive: impl Read, into: &Path, log: &mut Vec<u8>) -> io::Result<Output> {
    let (mut files, mut folders) = (BTreeMap::new(), BTreeSet::from([String::new()]));
    let mut long_name = Vec::new();
    fs::create_dir(into)?;
    // Raw, because the library would read a long name of any size into memory.
    for entry in Archive::new(archive).entries()?.raw(true) {
        let mut entry = entry?;
        let (kind, name) = (entry.header().entry_type(), std::mem::take(&mut long_name));
        let name = if name.is_empty() { entry.path_bytes().into_owned() } else { name };
        let name = String::from_utf8(name).map_err(|_| io::Error::other("a file's name is not UTF-8"))?;
        let name = name.trim_end_matches(['\0', '/']);
        let refused = |why| io::Error::other(format!("{name:?} {why}"));
        let path = name.strip_prefix("out/").filter(|path| is_below(path, &folders));
        match (kind, path) {
            _ if files.len() + folders.len() > MAX_ENTRIES => {
                return Err(io::Error::other(format!(
                    "it has more than {MAX_ENTRIES} files: pack them into an archive"
                )));
            }
            (EntryType::GNULongName, _) if entry.size() > MAX_PATH_BYTES => {
                return Err(io::Error::other("a path is too long"));
            }
            (EntryType::GNULongName, _) => _ = entry.read_to_end(&mut long_name)?,
            (EntryType::Regular, _) if name == "log" && log.is_empty() => {
                _ = entry.take(LOG_BYTES).read_to_end(log)?
            }
            (EntryType::Directory, _) if name == "out" => {}
            (EntryType::Directory, Some(path)) => {
                fs::create_dir(into.join(path))?;
                folders.insert(path.to_owned());
            }
            (EntryType::Regular, Some(path)) => {
                let mode = if entry.header().mode()? & 0o100 == 0 { 0o666 } else { 0o777 };
                let file = File::options().write(true).create_new(true).mode(mode).open(into.join(path))?;
                files.insert(path.to_owned(), copy_hashing(&mut entry, &file)?.sha256);
                file.sync_all()?;
            }
            (EntryType::Regular | EntryType::Directory, None) => {
                return Err(refused("is outside its folder"));
            }
            _ => return Err(refused("is a link or a special file: write regular files")),
        }
    }
    folders.iter().try_for_each(|folder| File::open(into.join(folder))?.sync_all())?;
    let entries = files.keys().chain(&folders).filter(|path| !path.is_empty() && !path.contains('/'));
    Ok(Output {
        entries: entries.cloned().collect(),
        digest: keccak256(serde_json::to_vec(&(&files, &folders))?),
    })
}

/// Whether a path is a plain name in one of the folders.
fn is_below(path: &str, folders: &BTreeSet<String>) -> bool {
    Path::new(path).components().all(|part| matches!(part, Component::Normal(_)))
        && folders.contains(path.rsplit_once('/').map_or("", |(parent, _)| parent))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unpacked(entries: &[(EntryType, &str, &str)]) -> io::Result<Output> {
        let (mut archive, folder) = (tar::Builder::new(Vec::new()), tempfile::tempdir()?);
        for (kind, name, content) in entries {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(*kind);
            header.set_size(content.len() as u64);
            header.set_mode(0o644);
            header.set_cksum();
            archive.append(&header, content.as_bytes())?;
        }
        let output = unpack(&*archive.into_inner()?, &folder.path().join("new"), &mut Vec::new());
        assert_eq!(fs::read_dir(&folder)?.count(), 1);
        output
    }

    #[test]
    fn nothing_leaves_the_folder_and_no_archive_passes_for_a_local_fault() {
        use EntryType::{Fifo, GNULongName, GNUSparse, Link, Regular, Symlink, XHeader};
        let (long, huge) = (format!("out/{}", "a".repeat(300)), "a/".repeat(600));
        let names = ["out/../x", "../x", "out//x", "out/a/x", "out/.", "x", &long, &huge, "out/a\0b"];
        let mut cases: Vec<_> =
            names.map(|name| vec![(GNULongName, "", name), (Regular, "out/a", "")]).into();
        cases.extend([Fifo, GNUSparse, Link, Symlink, XHeader].map(|kind| vec![(kind, "out/a", "")]));
        cases.push(vec![(Regular, "out/a", ""); 2]);
        for case in cases {
            assert!(!is_local(&unpacked(&case).unwrap_err()), "{case:?}");
        }
    }

    #[test]
    fn the_digest_covers_names_and_contents_but_not_their_order_or_the_log() {
        let digest = |files: &[(&str, &str)]| {
            unpacked(&files.iter().map(|it| (EntryType::Regular, it.0, it.1)).collect::<Vec<_>>())
                .unwrap()
                .digest
        };
        let one = digest(&[("out/a", "1"), ("out/b", "2")]);
        assert_eq!(one, digest(&[("log", "x"), ("out/b", "2"), ("out/a", "1")]));
        assert_ne!(one, digest(&[("out/a", "2"), ("out/b", "1")]));
    }
}
