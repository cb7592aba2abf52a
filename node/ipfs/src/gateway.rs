//! Fetches blocks from a trustless gateway (<https://specs.ipfs.tech/http-gateways/trustless-gateway/>), and checks them.

use std::time::Duration;

use cid::Cid;
use multihash_codetable::{Code, MultihashDigest as _};
use reqwest::{Client, StatusCode, header::ACCEPT};
use rust_unixfs::MaybeResolved;

use crate::{
    ContentAddress, IpfsError,
    error::{cause, malformed},
    node::{client_for, user_file},
};

/// A gateway may have to search the network for a block.
const BLOCK_WITHIN: Duration = Duration::from_secs(60);
/// Bitswap carries no larger block.
const MAX_BLOCK_BYTES: usize = 2 << 20;
/// How often a block is asked for while the gateway is busy or the connection is lost, and the first pause.
const ATTEMPTS: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// The multihash code of a CID that contains its block.
const IDENTITY: u64 = 0;

/// An HTTP gateway, which need not be trusted.
#[derive(Debug, Clone)]
pub struct Gateway {
    url: String,
    client: Client,
}

impl Gateway {
    /// The gateway at `url`, or else that of `IPFS_GATEWAY`, or that of the user's own node (IPIP-280).
    ///
    /// # Errors
    /// There is none, or its URL is wrong.
    pub fn find(url: Option<&str>) -> Result<Self, IpfsError> {
        let of_variable = || std::env::var("IPFS_GATEWAY").ok().filter(|url| !url.is_empty());
        let url = url.map(str::to_owned).or_else(of_variable).or_else(|| user_file("gateway"));
        let url = url.ok_or(IpfsError::NoGateway)?;
        let url = url.trim_end_matches('/').trim_end_matches("/ipfs").to_owned();
        Ok(Self { client: client_for(&url)?, url })
    }

    /// Its URL, without a slash at the end.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The CID that an address leads to.
    ///
    /// # Errors
    /// A folder on the way cannot be fetched, or lacks the entry.
    pub async fn resolve(&self, address: &ContentAddress) -> Result<Cid, IpfsError> {
        let mut cid = address.root;
        for name in &address.names {
            let missing = || IpfsError::NotFound(name.clone());
            let mut step =
                rust_unixfs::resolve(&self.block(cid).await?, name, &mut None).map_err(|_| missing())?;
            cid = loop {
                match step {
                    MaybeResolved::Found(found) => break found,
                    MaybeResolved::NotFound => return Err(missing()),
                    MaybeResolved::NeedToLoadMore(lookup) => {
                        let shard = *lookup.pending_links().0;
                        step =
                            lookup.continue_walk(&self.block(shard).await?, &mut None).map_err(malformed)?;
                    }
                }
            };
        }
        Ok(cid)
    }

    /// A block whose hash is the CID's.
    pub(crate) async fn block(&self, cid: Cid) -> Result<Vec<u8>, IpfsError> {
        if cid.hash().code() == IDENTITY {
            return Ok(cid.hash().digest().to_vec());
        }
        let code = Code::try_from(cid.hash().code()).map_err(|_| IpfsError::UnknownHash(cid.into()))?;
        let mut attempt = 1;
        let bytes = loop {
            match self.request(cid).await {
                Ok(bytes) => break bytes,
                Err(error) if attempt < ATTEMPTS && is_passing(&error) => {
                    tokio::time::sleep(FIRST_PAUSE * attempt).await
                }
                Err(error) => {
                    let why = error
                        .status()
                        .map_or_else(|| cause(&error.without_url()), |it| format!("it answers {it}"));
                    return Err(IpfsError::Unavailable { cid: cid.into(), why });
                }
            }
            attempt += 1;
        };
        if code.digest(&bytes) == *cid.hash() { Ok(bytes) } else { Err(IpfsError::Altered(cid.into())) }
    }

    /// Reads little more than a block may have.
    async fn request(&self, cid: Cid) -> Result<Vec<u8>, reqwest::Error> {
        let request = self.client.get(format!("{}/ipfs/{cid}?format=raw", self.url)).timeout(BLOCK_WITHIN);
        let mut answer =
            request.header(ACCEPT, "application/vnd.ipld.raw").send().await?.error_for_status()?;
        let mut bytes = Vec::new();
        while bytes.len() <= MAX_BLOCK_BYTES
            && let Some(part) = answer.chunk().await?
        {
            bytes.extend_from_slice(&part);
        }
        Ok(bytes)
    }
}

fn is_passing(error: &reqwest::Error) -> bool {
    match error.status() {
        Some(status) => [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE].contains(&status),
        None => !error.is_timeout(),
    }
}
