//! Reads and writes the few IP packets that the router deals with.

use std::net::{IpAddr, Ipv6Addr, UdpSocket};

use crate::{router_sockets::field, tap};

pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
pub(super) const ICMPV6: u8 = 58;
pub(super) const USUAL_TTL: u8 = 64;

/// An IP packet without options or extension headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Packet {
    pub(super) source: IpAddr,
    pub(super) destination: IpAddr,
    pub(super) protocol: u8,
    /// From the protocol's header on.
    pub(super) body: Vec<u8>,
}

impl Packet {
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let first = *bytes.first()?;
        match first >> 4 {
            4 => Some(Self {
                source: field::<4>(bytes, 12)?.into(),
                destination: field::<4>(bytes, 16)?.into(),
                protocol: *bytes.get(9)?,
                body: bytes.get(usize::from(first & 0xf) * 4..)?.to_vec(),
            }),
            6 => Some(Self {
                source: field::<16>(bytes, 8)?.into(),
                destination: field::<16>(bytes, 24)?.into(),
                protocol: *bytes.get(6)?,
                body: bytes.get(40..)?.to_vec(),
            }),
            _ => None,
        }
    }

    /// With the body's checksum, which a guest with offloads has left out. The kernel adds that of an IPv4 header.
    fn to_bytes(&self, ttl: u8) -> Option<Vec<u8>> {
        let length = u16::try_from(self.body.len()).ok()?;
        let (header, addresses) = match (self.source, self.destination) {
            (IpAddr::V4(source), IpAddr::V4(destination)) => {
                let [high, low] = length.checked_add(20)?.to_be_bytes();
                let header = vec![0x45, 0, high, low, 0, 0, 0, 0, ttl, self.protocol, 0, 0];
                (header, [source.octets(), destination.octets()].concat())
            }
            (IpAddr::V6(source), IpAddr::V6(destination)) => {
                let [high, low] = length.to_be_bytes();
                let header = vec![0x60, 0, 0, 0, high, low, self.protocol, ttl];
                (header, [source.octets(), destination.octets()].concat())
            }
            _ => return None,
        };
        let at = match self.protocol {
            TCP => 16,
            UDP => 6,
            _ => 2,
        };
        let mut body = self.body.clone();
        body.get_mut(at..at + 2)?.fill(0);
        let sum = checksum(&[&addresses[..], &[0, self.protocol], &length.to_be_bytes(), &body].concat());
        body.get_mut(at..at + 2)?.copy_from_slice(&sum.to_be_bytes());
        Some([header, addresses, body].concat())
    }
}

/// RFC 1071.
fn checksum(bytes: &[u8]) -> u16 {
    let word = |pair: &[u8]| u16::from_be_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]);
    !bytes.chunks(2).map(word).fold(0, |sum: u16, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    })
}

/// Raw sockets of the namespace. What they send is routed by the address that they are given, not by the packet's own. A packet
/// that cannot be sent is lost, and the guest asks again.
#[derive(Debug)]
pub(super) struct Wire {
    v4: UdpSocket,
    v6: Option<UdpSocket>,
}

impl Wire {
    pub(super) fn new(v4: UdpSocket, v6: Option<UdpSocket>) -> Self {
        Self { v4, v6 }
    }

    pub(super) fn send_to_guest(&self, packet: &Packet, ttl: u8) {
        // Every address of the prefix but our own leads there.
        let guest6 = Ipv6Addr::from(u128::from(tap::PREFIX6) + 0x15);
        self.send(packet, ttl, if packet.source.is_ipv4() { tap::GUEST.into() } else { guest6.into() });
    }

    /// Hands a packet of the guest back to the namespace.
    pub(super) fn send_to_namespace(&self, packet: &Packet, ttl: u8) {
        let own = if packet.source.is_ipv4() { tap::SERVICES.into() } else { tap::SERVICES6.into() };
        self.send(packet, ttl, own);
    }

    fn send(&self, packet: &Packet, ttl: u8, by_way_of: IpAddr) {
        let socket = if by_way_of.is_ipv4() { Some(&self.v4) } else { self.v6.as_ref() };
        if let Some((socket, bytes)) = socket.zip(packet.to_bytes(ttl)) {
            let _ = socket.send_to(&bytes, (by_way_of, 0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_that_of_the_rfc() {
        assert_eq!(checksum(&[0, 1, 0xf2, 3, 0xf4, 0xf5, 0xf6, 0xf7]), !0xddf2);
        assert_eq!(checksum(&[1]), !0x0100);
    }

    #[test]
    fn a_written_packet_is_read_again_and_a_short_one_is_not_written() {
        for (source, destination) in [("10.0.2.15", "203.0.113.1"), ("fd00::1", "2001:db8::1")] {
            let (source, destination) = (source.parse().unwrap(), destination.parse().unwrap());
            let packet = Packet { source, destination, protocol: TCP, body: vec![7; 20] };
            let bytes = packet.to_bytes(USUAL_TTL).unwrap();
            let read = Packet::parse(&bytes).unwrap();
            assert_eq!(
                (read.source, read.destination, &read.body[..16]),
                (source, destination, &[7; 16][..])
            );
            assert_ne!(read.body[16..18], [7, 7]);
            for cut in 0..bytes.len() - 2 {
                assert_eq!(Packet::parse(&bytes[..cut]).and_then(|short| short.to_bytes(1)), None);
            }
        }
    }
}
