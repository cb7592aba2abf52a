//! Turns a file or folder into UnixFS blocks, and writes them as a CAR file.

use std::{
    fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use cid::{Cid, Version};
use iroh_car::{CarHeader, CarWriter};
use multihash_codetable::{Code, MultihashDigest as _};
use ring::digest::{Context, SHA256};
use rust_unixfs::{
    Metadata,
    dir::builder::{BufferingTreeBuilder, TreeOptions},
    file::adder::FileAdder,
    symlink::symlink_block,
};
use tokio::io::{AsyncSeekExt as _, AsyncWrite, BufWriter};

use crate::{
    IpfsError,
    error::{at, malformed},
};

/// The multicodec of a block that is plain bytes.
const RAW: u64 = 0x55;

/// What was packed.
#[derive(Debug, Clone, Default)]
pub struct Packed {
    /// Its address.
    pub cid: Cid,
    /// How many files it has.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
    /// The SHA-256 of a single file.
    pub sha256: Option<[u8; 32]>,
    /// The entries that were left out.
    pub left_out: Vec<PathBuf>,
}

/// Writes `path` into `car`, without the entries that `leave_out` names. Modes and times are not kept, so equal content has
/// equal CIDs.
///
/// # Errors
/// An entry is a special file or cannot be read, or `car` cannot be written.
pub async fn pack(
    path: &Path,
    car: fs::File,
    leave_out: &(dyn Fn(&Path) -> bool + Sync),
) -> Result<Packed, IpfsError> {
    let unwritten = |error: io::Error| at("the CAR file")(error);
    // The header names the root, which is known last. Any CID of SHA-256 has the same length.
    let header = |root| CarHeader::new_v1(vec![root]);
    let stand_in = Cid::new_v1(RAW, Code::Sha2_256.digest(&[]));
    let blocks = CarWriter::new(header(stand_in), BufWriter::new(tokio::fs::File::from_std(car)));
    let mut packer = Packer { blocks, leave_out, packed: Packed::default() };
    packer.add(path).await?;
    let mut car = packer.blocks.finish().await.map_err(io::Error::other).map_err(unwritten)?;
    car.rewind().await.map_err(unwritten)?;
    let mut start = CarWriter::new(header(packer.packed.cid), car);
    start.write_header().await.map_err(io::Error::other).map_err(unwritten)?;
    start.finish().await.map_err(io::Error::other).map_err(unwritten)?;
    Ok(packer.packed)
}

/// The CID that [`pack`] gives.
///
/// # Errors
/// An entry is a special file, or cannot be read.
pub async fn address_of(path: &Path, leave_out: &(dyn Fn(&Path) -> bool + Sync)) -> Result<Cid, IpfsError> {
    let blocks = CarWriter::new(CarHeader::new_v1(vec![Cid::default()]), tokio::io::sink());
    let mut packer = Packer { blocks, leave_out, packed: Packed::default() };
    packer.add(path).await?;
    Ok(packer.packed.cid)
}

struct Packer<'a, W> {
    blocks: CarWriter<W>,
    leave_out: &'a (dyn Fn(&Path) -> bool + Sync),
    packed: Packed,
}

/// A block's CID, and the bytes of all blocks from it on.
type Link = (Cid, u64);

impl<W: AsyncWrite + Send + Unpin> Packer<'_, W> {
    /// Follows a link only if `root` itself is one.
    async fn add(&mut self, root: &Path) -> Result<(), IpfsError> {
        let kind = root.metadata().map_err(at(root))?;
        if kind.is_dir() {
            self.packed.cid = self.add_folder(root).await?;
        } else if kind.is_file() {
            let mut hash = Context::new(&SHA256);
            self.packed.cid = self.add_file(root, |bytes| hash.update(bytes)).await?.0;
            self.packed.sha256 = hash.finish().as_ref().try_into().ok();
        } else {
            return Err(IpfsError::Unpackable(root.to_owned()));
        }
        Ok(())
    }

    async fn add_folder(&mut self, root: &Path) -> Result<Cid, IpfsError> {
        let mut tree = BufferingTreeBuilder::new(TreeOptions::default());
        let mut pending = vec![(root.to_owned(), "root".to_owned())];
        while let Some((folder, inside)) = pending.pop() {
            tree.set_metadata(&inside, Metadata::default()).map_err(malformed)?;
            let entries: io::Result<Vec<_>> = fs::read_dir(&folder).and_then(Iterator::collect);
            let mut entries = entries.map_err(at(&folder))?;
            entries.sort_by_key(fs::DirEntry::file_name);
            for entry in entries {
                let path = entry.path();
                if (self.leave_out)(&path) {
                    self.packed.left_out.push(path);
                    continue;
                }
                let name =
                    entry.file_name().into_string().map_err(|_| IpfsError::Unpackable(path.clone()))?;
                let inside = format!("{inside}/{name}");
                let (cid, size) = match entry.file_type().map_err(at(&path))? {
                    kind if kind.is_dir() => {
                        pending.push((path, inside));
                        continue;
                    }
                    kind if kind.is_file() => self.add_file(&path, |_| {}).await?,
                    kind if kind.is_symlink() => self.add_link(&path).await?,
                    _ => return Err(IpfsError::Unpackable(path)),
                };
                tree.put_link(&inside, cid, size).map_err(malformed)?;
            }
        }
        let mut last = Link::default();
        for node in tree.build() {
            let node = node.map_err(malformed)?;
            self.write(vec![(node.cid, node.block.into())], &mut last).await?;
        }
        Ok(last.0)
    }

    async fn add_file(&mut self, path: &Path, mut seen: impl FnMut(&[u8])) -> Result<Link, IpfsError> {
        let mut file = fs::File::open(path).map_err(at(path))?;
        let mut adder = FileAdder::builder().with_cid_version(Version::V1).build();
        let mut buffer = vec![0; adder.size_hint()];
        let mut link = Link::default();
        loop {
            let count = file.read(&mut buffer).map_err(at(path))?;
            if count == 0 {
                break;
            }
            let mut rest = &buffer[..count];
            seen(rest);
            self.packed.bytes += count as u64;
            while !rest.is_empty() {
                let (blocks, taken) = adder.push(rest);
                let blocks = blocks.collect();
                rest = &rest[taken..];
                self.write(blocks, &mut link).await?;
            }
        }
        self.write(adder.finish().collect(), &mut link).await?;
        self.packed.files += 1;
        Ok(link)
    }

    async fn add_link(&mut self, path: &Path) -> Result<Link, IpfsError> {
        let target = fs::read_link(path).map_err(at(path))?;
        let target = target.to_str().ok_or_else(|| IpfsError::Unpackable(path.to_owned()))?;
        let mut link = Link::default();
        self.write(vec![symlink_block(target, &Metadata::default(), Version::V1, Code::Sha2_256)], &mut link)
            .await?;
        Ok(link)
    }

    /// The last block becomes the `link`'s, and all add to its size.
    async fn write(&mut self, blocks: Vec<(Cid, Vec<u8>)>, link: &mut Link) -> Result<(), IpfsError> {
        for (cid, block) in blocks {
            *link = (cid, link.1 + block.len() as u64);
            self.blocks.write(cid, block).await.map_err(io::Error::other).map_err(at("the CAR file"))?;
        }
        Ok(())
    }
}
