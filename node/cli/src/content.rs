//! Turns `ipfs://` addresses into verified files and checksums.

use std::{
    fs,
    path::{Path, PathBuf},
};

use alloy_primitives::{B256, hex};
use anyhow::Context as _;
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use sublet_base::os;
use sublet_ipfs::{ContentAddress, Gateway, IpfsError, SCHEME};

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

    /// The same paths, with a copy in the cache in the place of each content address.
    pub(crate) async fn fetched(&self, paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
        let mut all = Vec::new();
        for path in paths {
            let Some(address) = path.to_str().filter(|text| is_address(text)) else {
                all.push(path.clone());
                continue;
            };
            let parsed: ContentAddress = address.parse()?;
            let folder = cache().join(hex::encode(&alloy_primitives::keccak256(parsed.to_string())[..16]));
            let copy = folder.join(parsed.file_name());
            if !copy.exists() {
                fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
                self.save(address, &copy).await?;
            }
            all.push(copy);
        }
        Ok(all)
    }
}
