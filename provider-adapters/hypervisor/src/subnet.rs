//! IPv4 networks, and the host's own addresses.

use std::{
    fmt::{self, Display},
    fs,
    net::Ipv4Addr,
    str::FromStr,
};

use serde::{Deserialize, Serialize};
use sublet_adapter::support::NOT_PUBLIC;

/// An IPv4 network, written as `203.0.113.0/24`; an address alone is a network of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Subnet {
    address: Ipv4Addr,
    prefix: u8,
}

impl Subnet {
    pub(crate) fn contains(&self, address: Ipv4Addr) -> bool {
        (address.to_bits() ^ self.address.to_bits()) & self.mask() == 0
    }

    /// The addresses that hosts in it can have: the first is the network's own, the last is everybody's.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = Ipv4Addr> + use<> {
        let (first, ends) = (self.address.to_bits() & self.mask(), u32::from(self.prefix < 31));
        let last = first | !self.mask();
        (first.saturating_add(ends)..=last.saturating_sub(ends)).map(Ipv4Addr::from_bits)
    }

    fn mask(&self) -> u32 {
        u32::MAX.checked_shl(32_u32.saturating_sub(self.prefix.into())).unwrap_or(0)
    }
}

/// Whether a service of the internet can be there.
pub(crate) fn is_public(address: Ipv4Addr) -> bool {
    let mut networks = NOT_PUBLIC.iter().filter_map(|network| network.parse::<Subnet>().ok());
    !networks.any(|network| network.contains(address))
}

impl FromStr for Subnet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (address, prefix) = text.split_once('/').unwrap_or((text, "32"));
        let address = address.parse().ok();
        let prefix = prefix.parse().ok().filter(|prefix| *prefix <= 32);
        let network = address.zip(prefix).map(|(address, prefix)| Self { address, prefix });
        network.ok_or_else(|| format!("{text:?} is no IPv4 network; write it as 203.0.113.0/24"))
    }
}

impl TryFrom<String> for Subnet {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl Display for Subnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

/// All IPv4 addresses of this host, public ones too, sorted.
pub(crate) fn host_addresses() -> Vec<Ipv4Addr> {
    local_addresses(&fs::read_to_string("/proc/net/fib_trie").unwrap_or_default())
}

/// An address stands on the line before the one that says what it is.
pub(crate) fn local_addresses(trie: &str) -> Vec<Ipv4Addr> {
    let lines = trie.lines().zip(trie.lines().skip(1));
    let local = lines.filter(|(_, next)| next.trim().starts_with("/32 host LOCAL"));
    let mut addresses: Vec<Ipv4Addr> =
        local.filter_map(|(line, _)| line.trim().trim_start_matches("|-- ").parse().ok()).collect();
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}
