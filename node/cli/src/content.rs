//! Turns `ipfs://` addresses into verified files and checksums.

use std::{
    fs,
    path::{Path, PathBuf},
};

use alloy_primitives::{B256, hex, keccak256};
use anyhow::{Context as _, ensure};
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use sublet_base::os;
use sublet_ipfs::{ContentAddress, Gateway, IpfsError, SCHEME, address_of};

use crate::output::note;

/// Where content addresses are fetched.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct IpfsArgs {
    /// HTTP gateway for `ipfs://` addresses; by default that of `IPFS_GATEWAY`, or of your IPFS node. What it sends is verified.
    #[arg(long, value_name = "URL")]
    pub(crate) ipfs_gateway: Option<String>,
}

pub(crate) fn is_address(text: impl AsRef<Path>) -> bool {
    text.as_ref().to_str().is_some_and(|text| text.starts_with(SCHEME))
}

/// Beside the images, because a home is never shared with machines. It can be deleted at any time.
fn cache() -> PathBuf {
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    cache
        .or_else(|| os::user_home().map(|home| home.join(".cache")))
        .unwrap_or_else(std::env::temp_dir)
        .join("sublet/ipfs")
}

impl IpfsArgs {
    pub(crate) fn gateway(&self) -> Result<Gateway, IpfsError> {
        Gateway::find(self.ipfs_gateway.as_deref())
    }

    /// The SHA-256 of the file at an address. The first call for a file reads all of it.
    pub(crate) async fn sha256(&self, address: &str) -> anyhow::Result<B256> {
        let hashed = async {
            let parsed: ContentAddress = address.parse()?;
            let gateway = self.gateway()?;
            let cid = gateway.resolve(&parsed).await?;
            let known = cache().join(format!("{cid}.sha256"));
            if let Some(sum) = fs::read_to_string(&known).ok().and_then(|text| text.parse().ok()) {
                return Ok(sum);
            }
            note!("verifying {address}…");
            let bar = ProgressBar::no_length()
                .with_style(ProgressStyle::with_template("{bytes} of {total_bytes}, {eta} left")?);
            let progress = |read, size| {
                bar.set_length(size);
                bar.set_position(read);
            };
            let sum = gateway.sha256(cid, progress).await;
            bar.finish_and_clear();
            let sum = B256::from(sum?);
            // Without the note, the file is only read again.
            let _ = fs::create_dir_all(cache()).and_then(|()| fs::write(known, hex::encode(sum)));
            anyhow::Ok(sum)
        };
        Box::pin(hashed).await.with_context(|| format!("cannot use {address}"))
    }

    /// Saves the file or folder at an address as `to`.
    pub(crate) async fn save(&self, address: &str, to: &Path) -> anyhow::Result<()> {
        let saved = async {
            let parsed: ContentAddress = address.parse()?;
            let gateway = self.gateway()?;
            note!("fetching {address}…");
            gateway.save(gateway.resolve(&parsed).await?, to).await
        };
        Box::pin(saved).await.with_context(|| format!("cannot use {address}"))
    }

    /// The same paths, with a copy in the cache in the place of each `ipfs://…` and `NAME=ipfs://…`.
    pub(crate) async fn fetched(&self, paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
        let mut all = Vec::new();
        for path in paths {
            let text = path.to_str().unwrap_or_default();
            all.push(match text.split_once('=').filter(|(_, address)| is_address(address)) {
                _ if is_address(text) => self.copy_of(text, None).await?,
                Some((name, address)) => self.copy_of(address, Some(name)).await?,
                None => path.clone(),
            });
        }
        Ok(all)
    }

    /// A copy that has changed since it was fetched is fetched again.
    async fn copy_of(&self, address: &str, name: Option<&str>) -> anyhow::Result<PathBuf> {
        let parsed: ContentAddress = address.parse()?;
        let name = name.map_or_else(|| parsed.file_name(), str::to_owned);
        ensure!(
            Path::new(&name).file_name() == Some(name.as_ref()),
            "{name:?} is no plain name: write it as data={address}"
        );
        let folder = cache().join(hex::encode(&keccak256(format!("{parsed} {name}"))[..16]));
        let copy = folder.join(name);
        // The address's own CID depends on how its publisher has split the files.
        let record = folder.with_extension("cid");
        let hash = async || address_of(&copy, &|_| false).await.map(|cid| cid.to_string());
        if hash().await.is_ok_and(|now| fs::read_to_string(&record).is_ok_and(|then| then == now)) {
            return Ok(copy);
        }
        let emptied = if folder.exists() { fs::remove_dir_all(&folder) } else { Ok(()) };
        emptied
            .and_then(|()| fs::create_dir_all(&folder))
            .with_context(|| format!("cannot write {}", folder.display()))?;
        self.save(address, &copy).await?;
        fs::write(&record, hash().await?).with_context(|| format!("cannot write {}", record.display()))?;
        Ok(copy)
    }
}
