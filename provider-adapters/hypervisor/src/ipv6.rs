//! Which IPv6 addresses are the internet's, and what the host has of IPv6.

use std::{fs, net::Ipv6Addr, path::Path};

use ipnet::Ipv6Net;

/// All that is routed on the internet. Unique local and link-local addresses, multicast and NAT64 lie outside.
pub(crate) const GLOBAL: &str = "2000::/3";
/// Parts of it without public services. Teredo and 6to4 would lead to IPv4 addresses of the sender's choice.
pub(crate) const NOT_PUBLIC: [&str; 4] = ["2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20"];
/// The usual prefix length of a site. Its other subnets are as private as the host's own, although their addresses are global.
const SITE_BITS: u8 = 48;
const ADDRESSES: &str = "/proc/net/if_inet6";

/// Whether the kernel has IPv6 at all.
pub(crate) fn is_supported() -> bool {
    Path::new(ADDRESSES).exists()
}

/// Whether the host has a default route.
pub(crate) fn is_routed() -> bool {
    has_default_route(&fs::read_to_string("/proc/net/ipv6_route").unwrap_or_default())
}

/// The kernel's own entry for what has no route is on the loopback.
fn has_default_route(table: &str) -> bool {
    table.lines().any(|route| {
        let fields: Vec<&str> = route.split_whitespace().collect();
        matches!(fields[..], [_, "00", .., device] if device != "lo")
    })
}

/// The sites in which the host has a global address, sorted.
pub(crate) fn host_sites() -> Vec<String> {
    sites(&fs::read_to_string(ADDRESSES).unwrap_or_default())
}

fn sites(addresses: &str) -> Vec<String> {
    let site = |line: &str| {
        let mut fields = line.split_whitespace();
        let address = u128::from_str_radix(fields.next()?, 16).ok().filter(|bits| bits >> 125 == 1)?;
        let prefix = u8::from_str_radix(fields.nth(1)?, 16).ok()?;
        Some(Ipv6Net::new(Ipv6Addr::from(address), prefix.min(SITE_BITS)).ok()?.trunc().to_string())
    };
    let mut sites: Vec<String> = addresses.lines().filter_map(site).collect();
    sites.sort_unstable();
    sites.dedup();
    sites
}

/// A network as the rules have it. An address alone is a network of one.
pub(crate) fn network(text: &str) -> Option<String> {
    let network = text.parse::<Ipv6Net>().or_else(|_| text.parse::<Ipv6Addr>().map(Ipv6Net::from));
    network.ok().map(|network| network.trunc().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_is_what_surrounds_a_global_address_of_the_host() {
        let addresses = "00000000000000000000000000000001 01 80 10 80 lo\n\
                         fe800000000000000000000000000001 02 40 20 80 eth0\n\
                         20010db8000100020000000000000003 02 40 00 80 eth0\n\
                         20010db8000100070000000000000003 03 80 00 80 eth1\n\
                         3fff0abcdef000000000000000000001 04 20 00 80 eth2\n";
        assert_eq!(sites(addresses), ["2001:db8:1::/48", "3fff:abc::/32"]);
    }

    #[test]
    fn only_a_default_route_over_a_device_counts() {
        assert!(!has_default_route("0 00 0 00 0 ffffffff 1 0 00200200 lo\nfe80 40 0 00 0 100 1 0 1 eth0\n"));
        assert!(has_default_route("0 00 0 00 fe80 400 1 0 3 eth0\n"));
    }

    #[test]
    fn nothing_but_a_network_gets_into_the_rules() {
        assert_eq!(network("2001:db8::7/32").as_deref(), Some("2001:db8::/32"));
        assert_eq!(network("2001:db8::7").as_deref(), Some("2001:db8::7/128"));
        for wrong in ["", "10.0.0.0/8", "::/129", "::/0 }; accept"] {
            assert_eq!(network(wrong), None, "{wrong}");
        }
    }
}
