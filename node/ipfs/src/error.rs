//! [`IpfsError`]

use std::{io, path::PathBuf};

use cid::Cid;

/// Why content is not fetched or published.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum IpfsError {
    #[error("{0:?} is no content address: write ipfs://CID or ipfs://CID/PATH")]
    Address(String),
    #[error("{0:?} is no HTTP URL: write one such as https://ipfs.example.org")]
    Url(String),
    #[error(
        "no IPFS gateway is known: start your IPFS node, or name a gateway with --ipfs-gateway URL or IPFS_GATEWAY"
    )]
    NoGateway,
    #[error(
        "no IPFS node runs here: start it (`ipfs daemon`), name its API with --ipfs-api URL, or write a file with --car FILE"
    )]
    NoNode,
    #[error(
        "the gateway does not deliver {cid} ({why}): check that somebody hosts it, or use another gateway"
    )]
    Unavailable { cid: Box<Cid>, why: String },
    #[error("the gateway has sent other bytes than {0} names: use another gateway")]
    Altered(Box<Cid>),
    #[error("{0} has a hash function that cannot be checked here: publish the content anew")]
    UnknownHash(Box<Cid>),
    #[error("it is no file or folder in the format UnixFS ({0}): publish it anew with `sublet publish`")]
    Format(String),
    #[error("it has no entry {0:?}: check the path after the CID")]
    NotFound(String),
    #[error("it is a folder or a link: add the path of a file, as in ipfs://CID/NAME")]
    NotAFile,
    #[error("it is a symbolic link: name its target, or the folder that it is in")]
    Link,
    #[error("{0} is a special file, or its name is not UTF-8: move it away")]
    Unpackable(PathBuf),
    #[error("the IPFS node has not imported it ({0}): check that it runs, or write a file with --car FILE")]
    Import(String),
    #[error("cannot use {path}: {source}")]
    File { path: PathBuf, source: io::Error },
}

pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> IpfsError {
    |source| IpfsError::File { path: path.into(), source }
}

pub(crate) fn malformed(why: impl ToString) -> IpfsError {
    IpfsError::Format(sublet_market::text::clean(&why.to_string()))
}

/// The deepest cause. The outer ones repeat the URL, which may have a password.
pub(crate) fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}
