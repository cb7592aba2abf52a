//! Unpacks the tar archive of a result, which a provider may have forged.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, ErrorKind, Read},
    os::unix::fs::{OpenOptionsExt as _, symlink},
    path::{Component, Path},
};

use alloy_primitives::{B256, keccak256};
use tar::{Archive, EntryType};

use super::{command::below_out, inputs::copy_hashing, protocol::LOG_BYTES};

const MAX_ENTRIES: usize = 10_000;
const MAX_PATH_BYTES: u64 = 1_024;
/// A link may lead through so many others.
const MAX_HOPS: u32 = 16;
const LEADS_OUT: &str = "is a link that does not stay inside the output: write a copy";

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
    let mut tree = Tree { folders: BTreeSet::from([String::new()]), ..Tree::default() };
    let mut long_name = Vec::new();
    let mut long_target = Vec::new();
    fs::create_dir(into)?;
    // Raw, because the library would read a long name of any size into memory.
    for entry in Archive::new(archive).entries()?.raw(true) {
        let mut entry = entry?;
        let kind = entry.header().entry_type();
        if kind.is_gnu_longname() || kind.is_gnu_longlink() {
            let long = if kind.is_gnu_longname() { &mut long_name } else { &mut long_target };
            if entry.size() > MAX_PATH_BYTES || !long.is_empty() {
                return Err(io::Error::other("a path is too long"));
            }
            entry.read_to_end(long)?;
            continue;
        }
        let name = text(&mut long_name, &entry.path_bytes())?;
        let name = name.trim_end_matches('/');
        let target = text(&mut long_target, &entry.link_name_bytes().unwrap_or_default())?;
        match (kind, name.strip_prefix("out/").filter(|path| tree.has_place_for(path))) {
            _ if tree.files.len() + tree.folders.len() + tree.links.len() > MAX_ENTRIES => {
                return Err(io::Error::other(format!(
                    "it has more than {MAX_ENTRIES} files: pack them into an archive"
                )));
            }
            (EntryType::Regular, _) if name == "log" && log.is_empty() => {
                _ = entry.take(LOG_BYTES).read_to_end(log)?
            }
            (EntryType::Directory, _) if name == "out" => {}
            (_, None) => {
                return Err(io::Error::other(format!("{name:?} is outside its folder, or repeated")));
            }
            (EntryType::Directory, Some(path)) => {
                fs::create_dir(into.join(path))?;
                tree.folders.insert(path.to_owned());
            }
            (EntryType::Regular, Some(path)) => {
                let mode = if entry.header().mode()? & 0o100 == 0 { 0o666 } else { 0o777 };
                let file = File::options().write(true).create_new(true).mode(mode).open(into.join(path))?;
                tree.files.insert(path.to_owned(), copy_hashing(&mut entry, &file)?.sha256);
                file.sync_all()?;
            }
            (EntryType::Symlink, Some(path)) => {
                _ = tree.links.insert(path.to_owned(), relative(path, target))
            }
            (EntryType::Link, Some(path)) => tree.add_hard_link(into, path, &target)?,
            (_, Some(path)) => return Err(refused(path, "is a special file: write regular files")),
        }
    }
    tree.finish(into)
}

/// Takes the long name that an earlier entry has announced, or else the header's.
fn text(long: &mut Vec<u8>, short: &[u8]) -> io::Result<String> {
    let bytes = if long.is_empty() { short.to_vec() } else { std::mem::take(long) };
    let text = String::from_utf8(bytes).map_err(|_| io::Error::other("a file's name is not UTF-8"))?;
    Ok(text.trim_end_matches('\0').to_owned())
}

fn refused(path: &str, why: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("{path:?} {why}"))
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// The target of the link at `path`, without the machine's own path of the output.
fn relative(path: &str, target: String) -> String {
    let inside = below_out(&target).map(|rest| "../".repeat(path.matches('/').count()) + rest);
    inside.unwrap_or(target)
}

/// An output, by the paths in it.
#[derive(Default)]
struct Tree {
    /// With their hashes.
    files: BTreeMap<String, B256>,
    folders: BTreeSet<String>,
    /// Symbolic links with their targets. They are created last, so nothing is written through one.
    links: BTreeMap<String, String>,
}

impl Tree {
    fn has(&self, path: &str) -> bool {
        self.files.contains_key(path) || self.folders.contains(path) || self.links.contains_key(path)
    }

    /// Whether a path is a new, plain name in one of the folders.
    fn has_place_for(&self, path: &str) -> bool {
        Path::new(path).components().all(|part| matches!(part, Component::Normal(_)))
            && self.folders.contains(parent(path))
            && !self.has(path)
    }

    fn add_hard_link(&mut self, into: &Path, path: &str, target: &str) -> io::Result<()> {
        let target = target.strip_prefix("out/").unwrap_or_default();
        if let Some(same) = self.links.get(target).cloned() {
            self.links.insert(path.to_owned(), same);
            return Ok(());
        }
        let hash = *self.files.get(target).ok_or_else(|| refused(path, LEADS_OUT))?;
        self.files.insert(path.to_owned(), hash);
        fs::hard_link(into.join(target), into.join(path)).map_err(|error| cannot_link(path, &error))
    }

    /// Where a link's target leads from a folder, unless a step leaves the output. The top folder is shared with other results,
    /// so there it may name only this one's entries.
    fn follow(&self, folder: &str, target: &str, hops: &mut u32) -> Option<String> {
        *hops = hops.checked_sub(1).filter(|_| !target.starts_with('/'))?;
        let mut at = folder.to_owned();
        for part in target.split('/').filter(|part| !["", "."].contains(part)) {
            let next = if at.is_empty() { part.to_owned() } else { format!("{at}/{part}") };
            at = match self.links.get(&next) {
                _ if !self.folders.contains(&at) => return None,
                _ if at.is_empty() && !self.has(&next) => return None,
                _ if part == ".." => parent(&at).to_owned(),
                Some(further) => self.follow(&at, further, hops)?,
                None => next,
            };
        }
        Some(at).filter(|at| !at.is_empty())
    }

    fn finish(mut self, into: &Path) -> io::Result<Output> {
        for (path, target) in &self.links {
            let mut hops = MAX_HOPS;
            self.follow(parent(path), target, &mut hops).ok_or_else(|| refused(path, LEADS_OUT))?;
            symlink(target, into.join(path)).map_err(|error| cannot_link(path, &error))?;
        }
        self.folders.iter().try_for_each(|folder| File::open(into.join(folder))?.sync_all())?;
        // No content has such a hash, which is of another kind.
        self.files.extend(self.links.into_iter().map(|(path, target)| (path, keccak256(target))));
        let paths = self.files.keys().chain(&self.folders);
        Ok(Output {
            entries: paths.filter(|path| !path.is_empty() && !path.contains('/')).cloned().collect(),
            digest: keccak256(serde_json::to_vec(&(&self.files, &self.folders))?),
        })
    }
}

/// It fails the task alone: the results' file system may have no links.
fn cannot_link(path: &str, error: &io::Error) -> io::Error {
    refused(path, format!("is a link that cannot be made here ({error}): write a copy"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text of a link is its target.
    fn unpacked_in(folder: &Path, entries: &[(EntryType, &str, &str)]) -> io::Result<Output> {
        let mut archive = tar::Builder::new(Vec::new());
        for &(kind, name, text) in entries {
            let is_link = kind.is_symlink() || kind.is_hard_link();
            let (target, content) = if is_link { (text, "") } else { ("", text) };
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
            header.set_entry_type(kind);
            header.set_size(content.len() as u64);
            header.set_mode(0o644);
            header.set_cksum();
            archive.append(&header, content.as_bytes())?;
        }
        let output = unpack(&*archive.into_inner()?, &folder.join("new"), &mut Vec::new());
        assert_eq!(fs::read_dir(folder)?.count(), 1);
        output
    }

    fn unpacked(entries: &[(EntryType, &str, &str)]) -> io::Result<Output> {
        unpacked_in(tempfile::tempdir()?.path(), entries)
    }

    #[test]
    fn links_that_stay_inside_are_delivered() {
        use EntryType::{Directory, GNULongLink, Link, Regular, Symlink};
        let (folder, long) = (tempfile::tempdir().unwrap(), "./".repeat(80) + "file");
        let entries = [
            (Symlink, "out/1.latest", "1/beside"),
            (Directory, "out/1", ""),
            (Regular, "out/1/file", "text"),
            (Symlink, "out/1/beside", "file"),
            (Symlink, "out/1/around", "../1.latest"),
            (Symlink, "out/1/container", "/job/out/1/file"),
            (Symlink, "out/1/program", "/data/sublet-job/tasks/7/work/out/1/file"),
            (GNULongLink, "", long.as_str()),
            (Symlink, "out/1/long", "cut"),
            (Link, "out/1/hard", "out/1/file"),
            (Link, "out/1/twin", "out/1/beside"),
        ];
        assert_eq!(unpacked_in(folder.path(), &entries).unwrap().entries, ["1.latest", "1"]);
        for name in ["beside", "around", "container", "program", "long", "hard", "twin"] {
            assert_eq!(fs::read_to_string(folder.path().join("new/1").join(name)).unwrap(), "text", "{name}");
        }
    }

    #[test]
    fn no_link_leads_out_or_to_another_result() {
        use EntryType::{Directory, Link, Regular, Symlink};
        let base = [(Directory, "out/1", ""), (Symlink, "out/1/here", "."), (Regular, "out/1/file", "")];
        let targets = [
            "/etc/passwd",
            "..",
            "../..",
            "../2",
            "../2/../1",
            "here/../2",
            "none/../file",
            "link",
            "/job/out/../in/a",
        ];
        let mut cases = targets.map(|target| (Symlink, "out/1/link", target)).to_vec();
        cases.extend([(Link, "out/1/link", "/etc/passwd"), (Link, "out/1/link", "out/../log")]);
        for case in cases {
            let error = unpacked(&[&base[..], &[case]].concat()).unwrap_err();
            assert!(error.to_string().contains(LEADS_OUT), "{case:?}: {error}");
        }
        for name in ["out/1/here", "out/1/here/x"] {
            assert!(unpacked(&[&base[..], &[(Regular, name, "")]].concat()).is_err(), "{name}");
        }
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
        let linked = |target: &'static str| {
            let entries = [(EntryType::Regular, "out/a", ""), (EntryType::Symlink, "out/b", target)];
            unpacked(&entries).unwrap().digest
        };
        assert_ne!(linked("a"), linked("./a"));
    }
}
