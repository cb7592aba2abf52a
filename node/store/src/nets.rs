//! Private networks of this node's machines.

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use super::row;

/// A private network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Net {
    /// What it is called.
    pub name: String,
    /// Its number among those of this node: the third part of its addresses.
    pub number: u8,
}

/// A machine's place in a private network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetPlace {
    /// The network's name.
    pub net: String,
    /// The machine's address in it.
    pub address: Ipv4Addr,
}

impl Net {
    /// The address of a host in it; 0 is the network's own.
    #[must_use]
    pub fn address(&self, host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.number, host)
    }
}

row!(Net, "nets", |row| row.name.as_bytes().to_vec());
