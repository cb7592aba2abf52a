//! What a machine reaches: the rules that the kernel applies in the network namespace of each machine.
//!
//! The tenant is root in the guest and cannot touch them; whoever has broken out of QEMU cannot either, as it has no
//! right over the namespace it is in. Without these rules nothing is started, so a fault leaves a machine without a
//! network, never without rules.

use std::{fmt::Display, net::Ipv4Addr};

use serde::{Deserialize, Serialize};
use sublet_adapter::support::NOT_PUBLIC;

use crate::{
    bridge,
    devices::Network,
    ipv6, ledger,
    subnet::{Subnet, host_addresses},
    tap::{self, Tap},
    uplink,
};

const NETWORKS: &str = "ipv4_addr; flags interval; auto-merge";
const NETWORKS6: &str = "ipv6_addr; flags interval; auto-merge";

/// All that decides about one machine's packets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Egress {
    pub(crate) network: Network,
    /// `None` with QEMU's user-mode network.
    pub(crate) tap: Option<Tap>,
    /// In each direction, Mbit/s; 0 is no limit.
    pub(crate) mbps: u32,
    pub(crate) blocked: Vec<Subnet>,
    /// As [`ipv6::network`] writes them.
    pub(crate) blocked6: Vec<String>,
    pub(crate) allowed: Vec<Subnet>,
    pub(crate) blocked_ports: Vec<u16>,
    pub(crate) host: Host,
}

/// The host's own addresses, which may change while a machine runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Host {
    addresses: Vec<Ipv4Addr>,
    /// `None` for a machine without IPv6. Its rules may be of a release that has no set for them.
    sites: Option<Vec<String>>,
}

impl Host {
    pub(crate) fn now(tap: Option<Tap>) -> Self {
        let sites = tap.is_some_and(|tap| tap.ipv6).then(ipv6::host_sites);
        Self { addresses: host_addresses(), sites }
    }

    /// Puts them into the rules of a machine, which stand.
    pub(crate) fn changes(&self) -> String {
        let sites = self.sites.as_ref().map(|sites| refill("host6", sites));
        refill("host", &self.addresses) + &sites.unwrap_or_default()
    }
}

impl Egress {
    /// The rules and the ledger of a new machine, as `nft -f` reads them.
    pub(crate) fn rules(&self) -> String {
        self.table() + &ledger::rules(self.tap.is_some())
    }

    /// The rules for a machine that has others: they change all at once.
    pub(crate) fn new_rules(&self) -> String {
        format!("delete table inet sublet\n{}", self.table())
    }

    fn table(&self) -> String {
        let limit = self.limit();
        // A guest on a tap hears a refusal at once, as QEMU's restricted network gives one.
        let admit = match (self.network, self.tap) {
            (Network::None, Some(_)) => "ct state new goto no; drop;",
            (Network::None, None) => "drop;",
            (Network::Internet | Network::Bridge, _) => "",
        };
        let own = match self.tap {
            // nft takes no variable there.
            Some(_) => include_str!("egress/tap.nft").replace("$log_group", &tap::LOG_GROUP.to_string()),
            None => include_str!("egress/user.nft").to_owned(),
        };
        format!(
            "{}table inet sublet {{\n{}  chain sent {{ {limit} }}\n  chain received {{ {limit} }}\n}}\n{}\
             table inet sublet {{\n  chain admit {{ {admit} }}\n}}\n{own}",
            self.variables(),
            self.sets(),
            include_str!("egress/common.nft"),
        )
    }

    fn variables(&self) -> String {
        let way = if self.network == Network::Bridge { bridge::DEVICE } else { uplink::DEVICE };
        let variables: [(&str, &dyn Display); 14] = [
            ("way", &way),
            ("uplink", &uplink::DEVICE),
            ("uplink_lan", &uplink::SUBNET),
            ("uplink_dns", &uplink::DNS),
            ("ssh_port", &uplink::SSH_PORT),
            ("tap", &tap::DEVICE),
            ("lan", &tap::SUBNET),
            ("lan6", &format!("{}/64", tap::PREFIX6)),
            ("guest", &tap::GUEST),
            ("gateway", &tap::GATEWAY),
            ("services", &tap::SERVICES),
            ("services6", &tap::SERVICES6),
            ("relay_port", &tap::RELAY_PORT),
            ("refused_ttl", &tap::REFUSED_TTL),
        ];
        variables.map(|(name, value)| format!("define {name} = {value}\n")).concat()
    }

    fn sets(&self) -> String {
        let has_ipv6 = self.tap.is_some_and(|tap| tap.ipv6);
        let blocked6: Vec<&str> = self.blocked6.iter().map(String::as_str).chain(ipv6::NOT_PUBLIC).collect();
        // On a bridge, the kernel carries TCP too.
        let relayed: &[&str] = if self.network == Network::Bridge { &[] } else { &["ipv4", "ipv6"] };
        [
            set("not_public", NETWORKS, &NOT_PUBLIC),
            set("blocked", NETWORKS, &self.blocked),
            set("allowed", NETWORKS, &self.allowed),
            set("blocked_ports", "inet_service", &self.blocked_ports),
            set("host", "ipv4_addr", &self.host.addresses),
            set("public6", NETWORKS6, has_ipv6.then_some(ipv6::GLOBAL).as_slice()),
            set("blocked6", NETWORKS6, &blocked6),
            set("host6", NETWORKS6, self.host.sites.as_deref().unwrap_or_default()),
            set("relayed", "nf_proto", relayed),
        ]
        .concat()
    }

    /// Drops what is too much, from which senders learn to be slower. A second's worth may come at once: nft's bucket holds
    /// that and the burst, for packets that the kernel has joined.
    fn limit(&self) -> String {
        if self.mbps == 0 {
            return String::new();
        }
        let rate = u64::from(self.mbps).saturating_mul(125_000);
        format!("limit rate over {rate} bytes/second burst 65536 bytes drop;")
    }
}

fn refill(name: &str, elements: &[impl Display]) -> String {
    let add = if elements.is_empty() {
        String::new()
    } else {
        format!("add element inet sublet {name} {{ {} }}\n", list(elements))
    };
    format!("flush set inet sublet {name}\n{add}")
}

fn set(name: &str, kind: &str, elements: &[impl Display]) -> String {
    let elements =
        if elements.is_empty() { String::new() } else { format!("; elements = {{ {} }}", list(elements)) };
    format!("  set {name} {{ type {kind}{elements}; }}\n")
}

fn list(elements: &[impl Display]) -> String {
    elements.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::subnet::is_public;
    use crate::subnet::local_addresses;

    fn egress(network: Network, tap: Option<Tap>) -> Egress {
        Egress {
            network,
            tap,
            mbps: 20,
            blocked: Vec::new(),
            blocked6: vec!["2001:db8:1::/48".to_owned()],
            allowed: Vec::new(),
            blocked_ports: vec![25],
            host: Host::now(tap),
        }
    }

    #[test]
    fn networks_are_read_and_written() {
        for (text, means) in [("203.0.113.0/24", "203.0.113.0/24"), ("1.2.3.4", "1.2.3.4/32")] {
            assert_eq!(text.parse::<Subnet>().unwrap().to_string(), means);
        }
        let debugged = format!("{:?}", "203.0.113.7/24".parse::<Subnet>().unwrap());
        assert_eq!(debugged, "Subnet { address: 203.0.113.7, prefix: 24 }");
        for wrong in ["", "1.2.3", "1.2.3.4/33", "::/0", "1.2.3.4/24; accept"] {
            assert!(wrong.parse::<Subnet>().unwrap_err().contains("203.0.113.0/24"), "{wrong}");
        }
    }

    #[test]
    fn a_network_contains_its_addresses() {
        let contains = |network: &str, address: &str| {
            network.parse::<Subnet>().unwrap().contains(address.parse().unwrap())
        };
        assert!(contains("10.0.0.0/8", "10.255.0.1") && !contains("10.0.0.0/8", "11.0.0.0"));
        assert!(contains("1.2.3.4", "1.2.3.4") && !contains("1.2.3.4", "1.2.3.5"));
        assert!(contains("0.0.0.0/0", "255.1.1.1"));
        for (address, expected) in [("8.8.8.8", true), ("172.31.0.1", false), ("239.0.0.1", false)] {
            assert_eq!(is_public(address.parse().unwrap()), expected, "{address}");
        }
    }

    #[test]
    fn without_a_network_only_answers_leave() {
        let tap = Tap { offloads: true, ipv6: true, is_restricted: false };
        for (tap, chain, inside) in [
            (None, "chain output", r#"oifname "lo" accept"#),
            (Some(tap), "chain guest", "iifname != $tap accept"),
        ] {
            let rules = egress(Network::None, tap).rules();
            let before_admit = rules.split(chain).nth(1).unwrap().split("jump admit").next().unwrap();
            let accepts: Vec<_> =
                before_admit.lines().map(str::trim).filter(|it| it.ends_with("accept")).collect();
            assert_eq!(accepts, [inside, "ct direction reply accept"]);
            let admit = rules.split("chain admit {").nth(1).unwrap().split('}').next().unwrap().trim();
            assert!(admit.ends_with("drop;") && !admit.contains("accept"), "{admit}");
        }
    }

    #[test]
    fn the_kernel_takes_the_rules_of_each_network_and_their_changes() {
        let tap = |ipv6| Some(Tap { offloads: true, ipv6, is_restricted: false });
        for network in [Network::None, Network::Internet, Network::Bridge] {
            for tap in [None, tap(false), tap(true)] {
                let egress = egress(network, tap);
                let moved = Host { sites: Some(vec!["2001:db8:2::/48".to_owned()]), ..Host::default() };
                let script =
                    "PATH=$PATH:/usr/sbin; for rules; do echo \"$rules\" | nft -f -; done; nft list ruleset";
                let mut nft = sublet_base::child::command("unshare");
                nft.args(["-Urn", "sh", "-ec", script, "sh"]);
                let output =
                    nft.args([egress.rules(), egress.new_rules(), moved.changes()]).output().unwrap();
                assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
                let listed = String::from_utf8(output.stdout).unwrap();
                assert!(
                    listed.contains("table inet ledger") && listed.contains("2001:db8:2::/48"),
                    "{listed}"
                );
                let admit = listed.split("chain admit").nth(1).unwrap().split('}').next().unwrap();
                assert_eq!(admit.contains("drop"), network == Network::None, "{admit}");
            }
        }
    }

    #[test]
    fn the_hosts_addresses_are_found() {
        let trie = "Main:\n  +-- 0.0.0.0/0 3 0 4\n     |-- 0.0.0.0\n        /0 universe UNICAST\n     |-- 192.0.2.2\n\
                    \x20       /32 host LOCAL\n     |-- 192.0.2.255\n        /32 link BROADCAST\n     |-- 192.0.2.2\n\
                    \x20       /32 host LOCAL\n";
        assert_eq!(local_addresses(trie), [Ipv4Addr::new(192, 0, 2, 2)]);
        assert!(host_addresses().contains(&Ipv4Addr::LOCALHOST));
    }
}
