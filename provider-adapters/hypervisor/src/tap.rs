//! The guest's network on a tap in its namespace. To the guest it looks like QEMU's user-mode network: the addresses, the
//! hardware addresses and the card are the same, so images need no support for it.
//!
//! ```text
//!   guest 10.0.2.15 ─ tap0 10.0.2.2 ─┬─ the node's sockets (dialer.rs)
//!                                    └─ rules ─┬─ TCP ─▶ router.rs ─▶ the host's sockets
//!                                              └─ the rest ─▶ uplink.rs, or all of it ─▶ bridge.rs
//! ```

use std::{
    fs, io,
    net::{Ipv4Addr, Ipv6Addr},
    path::Path,
    sync::OnceLock,
    thread,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use sublet_base::procfs;

use crate::{
    bridge::ip,
    devices::TapConfig,
    process::Process,
    state::{remove_file, replace_lazily},
    uplink,
};

pub(crate) const DEVICE: &str = "tap0";
/// How QEMU's `-netdev` for it begins.
pub(crate) const NETDEV: &str = "tap,id=net0,";

pub(crate) const SUBNET: &str = "10.0.2.0/24";
pub(crate) const GUEST: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 15);
/// The node's connections come from here.
pub(crate) const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 2);
/// The guest's resolver, and where the router takes its connections.
pub(crate) const SERVICES: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 3);
/// A /64 of unique local addresses. With those, a guest prefers IPv4 where a destination has both.
pub(crate) const PREFIX6: Ipv6Addr = Ipv6Addr::new(0xfd00, 0, 0, 2, 0, 0, 0, 0);
pub(crate) const SERVICES6: Ipv6Addr = Ipv6Addr::new(0xfd00, 0, 0, 2, 0, 0, 0, 3);
pub(crate) const GATEWAY6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 2);
/// Stands for the guest in routes, whatever addresses it has chosen.
const NEXT_HOP6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0x15);
/// The hardware addresses that QEMU gives a machine's first card and its user-mode gateway.
const GUEST_MAC: &str = "52:54:00:12:34:56";
pub(crate) const GATEWAY_MAC: [u8; 6] = [0x52, 0x55, 0x0a, 0, 2, 2];

/// Where the router listens.
pub(crate) const RELAY_PORT: u16 = 30_100;
/// The netfilter log by which the rules hand packets to the router.
pub(crate) const LOG_GROUP: u16 = 1;
/// The time to live by which the router tells the rules to refuse a connection.
pub(crate) const REFUSED_TTL: u8 = 1;

/// Rules for frames. They need the device.
pub(crate) const LINK_RULES: &str = include_str!("tap/link.nft");
/// Packets that wait for the guest. The kernel's 1,000 would lose some of a burst of new connections.
const QUEUE: u32 = 4_096;
/// The [`Tap`] of the machine's latest start, in its folder.
const FILE: &str = "tap.json";
/// It takes some milliseconds, and seconds on a host that has too much to do.
const UP_WITHIN: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(5);

/// What a host knows about taps.
#[derive(Debug, Clone, Default)]
pub(crate) struct Taps {
    pub(crate) config: TapConfig,
    /// Set once a trial has shown that the host allows them.
    pub(crate) allowed: OnceLock<()>,
}

/// One machine's tap. It stays as it is until the machine's next start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tap {
    /// Whether the guest may leave checksums and segmentation to the host.
    pub(crate) offloads: bool,
    pub(crate) ipv6: bool,
    /// DHCP names no gateway and no resolver, as QEMU's with `restrict=on`.
    pub(crate) is_restricted: bool,
}

impl Tap {
    /// The tap of a machine that runs. `None` if it has QEMU's user-mode network.
    pub(crate) fn of(dir: &Path, machine: &Process) -> Option<Self> {
        let tap = serde_json::from_slice(&fs::read(dir.join(FILE)).ok()?).ok()?;
        // An earlier release may have started the machine since, and knows nothing of the file.
        let arguments = procfs::arguments(&Path::new("/proc").join(machine.pid().to_string())).ok()?;
        arguments.iter().any(|word| word.as_encoded_bytes().starts_with(NETDEV.as_bytes())).then_some(tap)
    }

    /// Notes what a machine is about to be started with.
    pub(crate) fn note(tap: Option<Self>, dir: &Path) -> io::Result<()> {
        match tap {
            Some(tap) => replace_lazily(&dir.join(FILE), &serde_json::to_vec(&tap)?),
            None => remove_file(&dir.join(FILE)),
        }
    }

    /// Makes the device, inside the namespace. QEMU may attach to it without any capability, as it belongs to its user.
    pub(crate) fn create() -> io::Result<()> {
        ip(&format!("tuntap add {DEVICE} mode tap user 0\n"))
    }

    /// Routes to and from the device. The namespace's rules must stand.
    pub(crate) fn route(self) -> io::Result<()> {
        set("ipv4/ip_forward", 1)?;
        // All of the node's connections to a port have the same two addresses.
        set("ipv4/tcp_tw_reuse", 1)?;
        let mac = GATEWAY_MAC.map(|byte| format!("{byte:02x}")).join(":");
        // With a fixed neighbour, no connection waits for ARP, and a guest's addresses take no entries of the host's table.
        let mut commands = format!(
            "link set {DEVICE} address {mac} txqueuelen {QUEUE} up\n\
             address add {GATEWAY}/32 dev {DEVICE}\n\
             address add {SERVICES}/32 dev {DEVICE}\n\
             neighbour add {GUEST} lladdr {GUEST_MAC} dev {DEVICE} nud permanent\n"
        );
        if self.ipv6 {
            // The uplink advertises its own network, also when it is started anew.
            set("ipv6/conf/default/accept_ra", 2)?;
            set(&format!("ipv6/conf/{}/accept_ra", uplink::DEVICE), 2)?;
            set(&format!("ipv6/conf/{DEVICE}/accept_ra"), 0)?;
            set("ipv6/conf/all/forwarding", 1)?;
            commands.push_str(&format!(
                "address add {GATEWAY6}/64 dev {DEVICE} nodad\n\
                 address add {SERVICES6}/128 dev {DEVICE} nodad\n\
                 neighbour add {NEXT_HOP6} lladdr {GUEST_MAC} dev {DEVICE} nud permanent\n\
                 route add {PREFIX6}/64 via {NEXT_HOP6} dev {DEVICE}\n"
            ));
        }
        // Last, as `wait` looks for it.
        ip(&format!("{commands}route add {SUBNET} via {GUEST} dev {DEVICE} src {GATEWAY} onlink\n"))
    }
}

/// Waits, inside the namespace, until the guest's address leads to the guest. Before that, it would lead through the uplink to
/// the host's own network.
pub(crate) fn wait() -> io::Result<()> {
    for _ in 0..UP_WITHIN.as_millis() / POLL.as_millis() {
        if fs::read_to_string("/proc/self/net/route")?.lines().any(|route| route.starts_with(DEVICE)) {
            return Ok(());
        }
        thread::sleep(POLL);
    }
    Err(io::Error::new(io::ErrorKind::TimedOut, "the machine has no tap"))
}

/// Changes a setting of the namespace's network.
fn set(name: &str, value: u8) -> io::Result<()> {
    let path = format!("/proc/sys/net/{name}");
    fs::write(&path, value.to_string())
        .map_err(|error| io::Error::new(error.kind(), format!("{path} cannot be written: {error}")))
}
