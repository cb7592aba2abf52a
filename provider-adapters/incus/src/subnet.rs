//! The IPv4 subnet of the leases' network.

use std::{fmt, net::Ipv4Addr, ops::Range};

/// A subnet with the server's own address in it: `10.77.0.1/24`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Subnet {
    pub(crate) gateway: Ipv4Addr,
    /// From 1 to 30, so that there is room for a machine.
    prefix: u8,
}

impl Subnet {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (gateway, prefix) = text.split_once('/')?;
        let prefix = prefix.parse().ok().filter(|prefix| (1..=30).contains(prefix))?;
        Some(Self { gateway: gateway.parse().ok()?, prefix })
    }

    /// All but the network and broadcast addresses.
    fn hosts(self) -> Range<u32> {
        let (gateway, host_bits) = (self.gateway.to_bits(), u32::MAX >> self.prefix);
        (gateway & !host_bits) + 1..gateway | host_bits
    }

    /// Whether a machine may have `address`.
    pub(crate) fn is_assignable(self, address: Ipv4Addr) -> bool {
        address != self.gateway && self.hosts().contains(&address.to_bits())
    }

    /// Every assignable address once. The lowest come last: the server gives those to instances without a static address,
    /// which may be in a project that the node cannot see. `seed` keeps nodes that share a network from trying the same ones.
    pub(crate) fn candidates(self, seed: u32) -> impl Iterator<Item = Ipv4Addr> {
        let Range { start, end } = self.hosts();
        let middle = start.midpoint(end);
        let first = middle + seed % (end - middle);
        let all = (first..end).chain((start..first).rev());
        all.map(Ipv4Addr::from_bits).filter(move |address| *address != self.gateway)
    }
}

impl fmt::Display for Subnet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.gateway, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_but_network_gateway_and_broadcast_is_offered_once() {
        for (text, last_bytes) in [("10.0.0.1/30", vec![2]), ("10.0.0.13/29", vec![9, 10, 11, 12, 14])] {
            let subnet = Subnet::parse(text).unwrap();
            let address = |last| Ipv4Addr::new(10, 0, 0, last);
            let expected: Vec<_> = last_bytes.into_iter().map(address).collect();
            for seed in [0, 1, 2, u32::MAX] {
                let mut offered: Vec<_> = subnet.candidates(seed).collect();
                offered.sort();
                assert_eq!(offered, expected);
            }
            assert!((0..=255).map(address).filter(|one| subnet.is_assignable(*one)).eq(expected));
        }
        for text in ["none", "10.0.0.1", "10.0.0.1/31", "10.0.0.1/0", "fd00::1/16"] {
            assert_eq!(Subnet::parse(text), None);
        }
    }
}
