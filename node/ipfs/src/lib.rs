//! Content addresses (IPFS), without an IPFS node in this process.
//!
//! A [`Gateway`] fetches single blocks and checks each against its CID, so no gateway is trusted. [`pack`] writes a file or
//! folder as a CAR file with the CID that `ipfs add --cid-version 1 --hidden` gives it, and [`LocalNode`] imports that into the
//! user's own node.

mod address;
mod download;
mod error;
mod gateway;
mod node;
mod pack;
#[cfg(test)]
mod tests;

pub use cid::Cid;

pub use self::{
    address::{ContentAddress, SCHEME, is_cid},
    error::IpfsError,
    gateway::Gateway,
    node::LocalNode,
    pack::{Packed, address_of, pack},
};
