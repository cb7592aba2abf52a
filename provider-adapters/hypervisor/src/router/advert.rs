//! Router advertisements (RFC 4861), from which a guest gives itself an IPv6 address and a default route.

use std::{net::Ipv6Addr, time::Duration};

use super::packet::{ICMPV6, Packet, Wire};
use crate::tap::{GATEWAY_MAC, GATEWAY6, PREFIX6};

pub(super) const EVERY: Duration = Duration::from_secs(60);
/// So long a guest keeps its route after the host has lost IPv6, or after it has migrated to a host without.
const ROUTE_SECONDS: u16 = 600;
const ADDRESS_SECONDS: u32 = 7_200;
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// A guest ignores advertisements that have passed a router.
const UNROUTED_TTL: u8 = 255;

pub(super) fn send(wire: &Wire) {
    let body = [
        // Its type, a checksum, the guest's hop limit, and no DHCPv6.
        &[134_u8, 0, 0, 0, 64, 0][..],
        &ROUTE_SECONDS.to_be_bytes(),
        &[0; 8],
        // The option for the router's hardware address.
        &[1, 1],
        &GATEWAY_MAC,
        // The option for a prefix of 64 bits that is on the link and for autoconfiguration, valid and preferred equally long.
        &[3, 4, 64, 0xc0],
        &ADDRESS_SECONDS.to_be_bytes(),
        &ADDRESS_SECONDS.to_be_bytes(),
        &[0; 4],
        &PREFIX6.octets(),
    ]
    .concat();
    let packet = Packet { source: GATEWAY6.into(), destination: ALL_NODES.into(), protocol: ICMPV6, body };
    wire.send_to_guest(&packet, UNROUTED_TTL);
}
