//! Machines on a bridge of their host: the fast way out, with an address for each, for operators who give the node the right
//! to make interfaces.
//!
//! ```text
//!   guest ─ tap or qemu's user network ─▶ namespace: rules ─▶ lan0 ═ veth ═ bridge ─▶ gateway
//! ```
//!
//! The rules are those of every machine (egress.rs), and the uplink (uplink.rs) is there all the same: it resolves names, and
//! the host's ssh port leads through it. Without its end of the bridge a machine reaches nothing.

use std::{
    fs,
    io::{self, Write},
    net::Ipv4Addr,
    path::Path,
    process::Stdio,
    thread,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use sublet_adapter::AdapterError;
use sublet_base::child;

use crate::{devices::Bridge, process::Process, programs, subnet::host_addresses};

/// The machine's end.
pub(crate) const DEVICE: &str = "lan0";
const IP: &str = "ip";
/// The host does it at once, or a moment later when it has too much to do.
const JOINED_WITHIN: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(5);
/// What an interface may be called, in bytes.
const LONGEST_NAME: usize = 15;
/// More addresses than a host has machines.
const MOST_ADDRESSES: usize = 4_096;
/// For a trial: nobody has it (RFC 5737).
const TRIAL_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// Where one machine is on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    address: Ipv4Addr,
    gateway: Ipv4Addr,
}

impl Bridge {
    pub(crate) fn place(&self, address: Ipv4Addr) -> Place {
        Place { address, gateway: self.gateway }
    }

    pub(crate) fn trial_place(&self) -> Place {
        self.place(TRIAL_ADDRESS)
    }

    /// The addresses for machines: those of the host and the gateway are none.
    pub(crate) fn free_addresses(&self) -> Vec<Ipv4Addr> {
        let taken = host_addresses();
        let free = |address: &Ipv4Addr| *address != self.gateway && !taken.contains(address);
        self.addresses.hosts().filter(free).take(MOST_ADDRESSES).collect()
    }

    /// What can be said without the host. Each machine has a processor at least, so there may be so many of them.
    pub(crate) fn validate(&self, machines: u32) -> Result<(), AdapterError> {
        let wrong = |problem: String, remedy: &str| Err(AdapterError::configuration(problem, remedy));
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if self.name.is_empty() || self.name.len() > LONGEST_NAME || !self.name.bytes().all(is_name) {
            let problem = format!("bridge.name is {:?}, which no interface is called", self.name);
            return wrong(problem, "for example name = \"br0\"");
        }
        let addresses = self.addresses.hosts().filter(|address| *address != self.gateway);
        let count = addresses.take(MOST_ADDRESSES).count();
        if count < usize::try_from(machines).unwrap_or(usize::MAX).min(MOST_ADDRESSES) {
            let problem =
                format!("bridge.addresses has {count} addresses, and there may be {machines} machines");
            return wrong(problem, "name a larger network, or lower capacity.vcpus");
        }
        Ok(())
    }

    /// Connects the namespace of a machine's process, unless it is connected.
    pub(crate) async fn join(&self, process: &Process) -> io::Result<()> {
        let (bridge, pid) = (self.clone(), process.pid());
        tokio::task::spawn_blocking(move || bridge.join_namespace_of(pid)).await?
    }

    fn join_namespace_of(&self, pid: i32) -> io::Result<()> {
        if is_joined(&format!("/proc/{pid}/net/dev")) {
            return Ok(());
        }
        let (end, bridge) = (host_end(pid), &self.name);
        let add = format!("link add {end} up master {bridge} type veth peer name {DEVICE} netns {pid}\n");
        ip(&add).map_err(|error| {
            let hint =
                "it has to be there, and the node needs the capability CAP_NET_ADMIN: see docs/providing/linux-host.md";
            io::Error::other(format!("the bridge {} cannot be joined: {error} ({hint})", self.name))
        })
    }

    /// Connects a machine again whose bridge was made anew.
    pub(crate) fn rejoin(&self, process: &Process) {
        let end = host_end(process.pid());
        let device = Path::new("/sys/class/net").join(&end);
        if device.exists() && !device.join("master").exists() {
            let rejoined = ip(&format!("link set {end} master {}\n", self.name));
            tracing::info!(bridge = self.name, ?rejoined, "a machine has lost its bridge");
        }
    }
}

impl Place {
    /// Waits, inside the namespace, until the host has connected it.
    pub(crate) fn wait() -> io::Result<()> {
        let polls = JOINED_WITHIN.as_millis() / POLL.as_millis();
        for _ in 0..polls {
            if is_joined("/proc/self/net/dev") {
                return Ok(());
            }
            thread::sleep(POLL);
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, "the host has not connected its bridge"))
    }

    /// Takes the address, inside the namespace, whose rules must stand.
    pub(crate) fn take(self) -> io::Result<()> {
        let Self { address, gateway } = self;
        // Two halves of the internet win over the uplink's default route, whenever that is set anew.
        let route =
            |half: &str| format!("route add {half} via {gateway} dev {DEVICE} src {address} onlink\n");
        ip(&format!(
            "address add {address}/32 dev {DEVICE}\nlink set {DEVICE} up\n{}{}",
            route("0.0.0.0/1"),
            route("128.0.0.0/1")
        ))
    }
}

/// The host's end of a machine's connection, which goes with the namespace. A lease's number would be too long, and its first
/// digits can be somebody's choice.
fn host_end(pid: i32) -> String {
    format!("sublet-{pid}")
}

fn is_joined(devices: &str) -> bool {
    let devices = fs::read_to_string(devices).unwrap_or_default();
    devices.lines().any(|line| line.trim_start().starts_with(&format!("{DEVICE}:")))
}

/// Has `ip` carry out commands, one on each line.
pub(crate) fn ip(commands: &str) -> io::Result<()> {
    let mut program = child::command(IP);
    program.args(["-batch", "-"]).envs(programs::path());
    program.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut program = program.spawn()?;
    if let Some(mut stdin) = program.stdin.take() {
        stdin.write_all(commands.as_bytes())?;
    }
    let output = program.wait_with_output()?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(said.lines().next().unwrap_or("ip has failed").to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bridge(addresses: &str) -> Bridge {
        let gateway = Ipv4Addr::new(198, 51, 100, 1);
        Bridge { name: "br0".to_owned(), gateway, addresses: addresses.parse().unwrap() }
    }

    #[test]
    fn each_machine_can_have_an_address_of_its_own() {
        let bridge = bridge("198.51.100.0/29");
        let addresses: Vec<_> = bridge.free_addresses().iter().map(|address| address.octets()[3]).collect();
        assert_eq!(addresses, [2, 3, 4, 5, 6], "not the network's, its gateway's, and that of all");
        bridge.validate(5).unwrap();
        let error = bridge.validate(6).unwrap_err().to_string();
        assert!(error.contains("5 addresses") && error.contains("6 machines"), "{error}");
    }

    #[test]
    fn a_bridge_is_called_as_an_interface_is() {
        for name in ["", "br0 type dummy", "br0\nlink del eth0", "a-name-of-17-char"] {
            let bridge = Bridge { name: name.to_owned(), ..bridge("198.51.100.0/24") };
            assert!(bridge.validate(1).unwrap_err().to_string().contains("br0"), "{name:?}");
        }
    }
}
