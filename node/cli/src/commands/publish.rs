//! `sublet publish`

use std::path::{Path, PathBuf};

use alloy_primitives::hex;
use anyhow::Context as _;
use clap::Args;
use indicatif::HumanBytes;
use serde::Serialize;
use sublet_ipfs::{LocalNode, SCHEME, pack};

use crate::{context::Context, errors::refuse, output::note, table::Facts};

/// So many entries that are left out are named.
const MAX_NAMED: usize = 5;

/// Publish a file or folder on IPFS, and print its content address.
///
/// Your own IPFS node pins it, and anybody can then read it. Needs no Sublet node.
#[derive(Debug, Args)]
pub(crate) struct Publish {
    /// The file or folder.
    path: PathBuf,
    /// Write a CAR file for a pinning service or `ipfs dag import`, and publish nothing.
    #[arg(long, value_name = "FILE")]
    car: Option<PathBuf>,
    /// URL or multiaddress of the IPFS node's API; by default that of the node in `IPFS_PATH` or ~/.ipfs.
    #[arg(long, value_name = "URL", conflicts_with = "car")]
    ipfs_api: Option<String>,
    /// Include entries whose names start with a dot, such as .git and .env.
    #[arg(long)]
    hidden: bool,
}

#[derive(Serialize)]
struct Published {
    cid: String,
    address: String,
    files: u64,
    bytes: u64,
    /// Of a single file.
    sha256: Option<String>,
    car: Option<PathBuf>,
}

impl Publish {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let root =
            self.path.canonicalize().with_context(|| format!("cannot read {}", self.path.display()))?;
        let home = context.home.path().canonicalize().ok();
        if home.as_ref().is_some_and(|home| root.starts_with(home)) {
            refuse!(
                "{} is in Sublet's home, which has your keys and is never published",
                self.path.display()
            );
        }
        let node = self.car.is_none().then(|| LocalNode::find(self.ipfs_api.as_deref())).transpose()?;
        let target = self.car.as_deref().map(std::path::absolute).transpose()?;
        let folder = target.as_deref().and_then(Path::parent).map_or_else(std::env::temp_dir, Path::to_owned);
        let real = folder.canonicalize().with_context(|| format!("cannot write in {}", folder.display()))?;
        if target
            .as_ref()
            .is_some_and(|car| real.join(car.file_name().unwrap_or_default()).starts_with(&root))
        {
            refuse!(
                "the CAR file would be a part of what it holds: write it outside {}",
                self.path.display()
            );
        }
        let car = tempfile::NamedTempFile::new_in(&real)
            .with_context(|| format!("cannot write in {}", folder.display()))?;
        let leave_out = |path: &Path| {
            let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
            (is_hidden && !self.hidden) || Some(path) == home.as_deref() || path == car.path()
        };
        let packed = pack(&root, car.reopen()?, &leave_out).await?;
        note_left_out(&packed.left_out, &root);
        if let Some(node) = node {
            node.import(car.reopen()?, packed.cid).await?;
        } else if let Some(target) = &target {
            sublet_base::os::set_mode(car.path(), 0o644)?;
            car.persist(target)
                .map_err(|it| it.error)
                .with_context(|| format!("cannot write {}", target.display()))?;
        }
        let published = Published {
            cid: packed.cid.to_string(),
            address: format!("{SCHEME}{}", packed.cid),
            files: packed.files,
            bytes: packed.bytes,
            sha256: packed.sha256.map(hex::encode),
            car: self.car,
        };
        context.output.print(&published, |it| {
            Facts::of("address", &it.address)
                .row("size", format!("{} in {} file(s)", HumanBytes(it.bytes), it.files))
                .rows("sha256", &it.sha256)
                .row(
                    "kept in",
                    it.car.as_ref().map_or("your IPFS node".to_owned(), |car| car.display().to_string()),
                )
        })
    }
}

fn note_left_out(paths: &[PathBuf], root: &Path) {
    let names = paths
        .iter()
        .take(MAX_NAMED)
        .map(|path| path.strip_prefix(root).unwrap_or(path).display().to_string());
    let more = paths
        .len()
        .checked_sub(MAX_NAMED + 1)
        .map(|more| format!(" and {} more", more + 1))
        .unwrap_or_default();
    if !paths.is_empty() {
        let names = names.collect::<Vec<_>>().join(", ");
        note!("left out: {names}{more}; --hidden includes names with a leading dot, but never Sublet's home");
    }
}
