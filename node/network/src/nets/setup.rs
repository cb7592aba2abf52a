//! What a machine is told to become a part of a private network: a script for `sh`, run over ssh. It can be run again at
//! any time, and disturbs no connection that there is. The machine makes its own key, and says the public half.

use std::{fmt::Write as _, net::Ipv4Addr};

use sublet_buyer::NET_PORT;

use super::switch::KEEPALIVE;

/// A machine as others of its network know it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) address: Ipv4Addr,
    pub(super) name: String,
    /// Its public key, once it has said it.
    pub(super) key: Option<String>,
}

/// A public key of WireGuard that a machine has said: it is told to others, in scripts that they run as root.
pub(super) fn public_key(said: &str) -> Option<String> {
    let key = said.trim();
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/".contains(&byte);
    let digits = key.strip_suffix('=')?;
    (digits.len() == 43 && digits.bytes().all(is_base64)).then(|| key.to_owned())
}

/// The script for the machine at `address` of the network `net`, of which these machines are known, itself too.
pub(super) fn script(net: &str, address: Ipv4Addr, known: &[Known]) -> String {
    let (mut peers, mut keys, mut hosts) = (String::new(), String::new(), String::new());
    for Known { address: other, name, key } in known {
        let _ = writeln!(hosts, "{other} {name} {name}.{net} # net {net}");
        if let Some(key) = key.as_ref().filter(|_| *other != address) {
            let _ = writeln!(
                peers,
                "wg set $card peer {key} allowed-ips {other}/32 endpoint $way:{NET_PORT} persistent-keepalive {KEEPALIVE}"
            );
            let _ = write!(keys, " {key}");
        }
    }
    format!(
        "set -e
umask 022
card=wg-{net}
secret=/run/$card.key
fail() {{ echo \"$1\" >&2; exit 1; }}
command -v wg >/dev/null || fail 'the image has no WireGuard: install wireguard-tools in the machine'
modprobe wireguard 2>/dev/null || true
ip link show dev $card >/dev/null 2>&1 || ip link add dev $card type wireguard ||
  fail 'the kernel of the machine has no WireGuard: choose another image'
[ -s $secret ] || (umask 077; wg genkey >$secret)
wg set $card private-key $secret listen-port {NET_PORT}
way=$(ip route | sed -n 's/^default via \\([0-9.]*\\).*/\\1/p' | head -n 1)
[ -n \"$way\" ] || fail 'the machine has no gateway: give it back its route'
for peer in $(wg show $card peers); do
  case '{keys} ' in *\" $peer \"*) ;; *) wg set $card peer \"$peer\" remove ;; esac
done
{peers}ip addr show dev $card | grep -q ' {address}/' || ip addr add {address}/24 dev $card
ip link set dev $card mtu 1380 up
hosts=$(sed '/ # net {net}$/d' /etc/hosts)
cat >/etc/hosts <<END
$hosts
{hosts}END
wg show $card public-key
"
    )
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const KEY: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

    #[test]
    fn a_machine_is_told_of_the_others() {
        let known = |host, name: &str| {
            let (address, name) = (Ipv4Addr::new(10, 77, 1, host), name.to_owned());
            Known { address, name, key: Some(KEY.to_owned()) }
        };
        let script = script("shop", Ipv4Addr::new(10, 77, 1, 2), &[known(2, "web1"), known(3, "web2")]);
        assert!(script.contains("\n10.77.1.3 web2 web2.shop # net shop\nEND\n"), "{script}");
        let peers: Vec<_> = script.lines().filter(|line| line.starts_with("wg set $card peer")).collect();
        assert!(peers.len() == 1 && peers[0].contains("allowed-ips 10.77.1.3/32 "), "{peers:?}");
        assert!(Command::new("sh").args(["-n", "-c", &script]).status().unwrap().success());
    }

    #[test]
    fn what_a_machine_says_is_a_key_or_nothing() {
        assert_eq!(public_key(&format!("{KEY}\n")).as_deref(), Some(KEY));
        let injected = format!("{}$(id)=", &KEY[..38]);
        for wrong in ["", "=", &KEY[1..], &injected, &format!("{KEY}\n{KEY}")] {
            assert_eq!(public_key(wrong), None, "{wrong}");
        }
    }
}
