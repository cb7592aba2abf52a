//! What the kernel counts and remembers in a machine's namespace: a guest's traffic on a tap, and whom any guest has contacted.

use std::{
    fs::{self, File},
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use serde_json::Value;
use sublet_base::child;
use tokio::{process::Command, time::timeout};

use crate::{process::Process, programs};

/// How long the kernel remembers a destination after its last packet. At the rules' rate of new connections, its sets hold that.
pub(crate) const FLOW_SECONDS: u64 = 30;
/// It takes some milliseconds.
const READ_WITHIN: Duration = Duration::from_secs(10);

/// The table, for `nft -f` after the variables of egress.rs.
pub(crate) fn rules(has_tap: bool) -> String {
    let sets = include_str!("ledger/sets.nft").replace("$flow_seconds", &format!("{FLOW_SECONDS}s"));
    sets + if has_tap { include_str!("ledger/tap.nft") } else { include_str!("ledger/user.nft") }
}

/// The kernel's counters of all devices in a machine's namespace. While they stay the same, so does the ledger, which costs a
/// process to read.
pub(crate) fn devices(machine: &Process) -> io::Result<String> {
    fs::read_to_string(format!("/proc/{}/net/dev", machine.pid()))
}

/// A machine's ledger. It can be read as long as this is held, also when the machine has ended.
#[derive(Debug)]
pub(crate) struct Ledger {
    users: File,
    network: File,
}

impl Ledger {
    /// The machine must have its own network by now.
    pub(crate) fn open(machine: &Process) -> io::Result<Self> {
        let open = |kind: &str| File::open(format!("/proc/{}/ns/{kind}", machine.pid()));
        Ok(Self { users: open("user")?, network: open("net")? })
    }

    pub(crate) async fn counters(&self) -> io::Result<Reading> {
        self.list("list counters table inet ledger").await
    }

    pub(crate) async fn all(&self) -> io::Result<Reading> {
        self.list("list table inet ledger").await
    }

    async fn list(&self, what: &str) -> io::Result<Reading> {
        let mut command = Command::from(child::command("nsenter"));
        command.args(["--user=/proc/self/fd/0", "--net=/proc/self/fd/2", "--preserve-credentials", "--"]);
        command.args(["nft", "--json", "--numeric-protocol", what]).envs(programs::path());
        command.stdin(self.users.try_clone()?).stderr(self.network.try_clone()?);
        let nft = command.stdout(std::process::Stdio::piped()).kill_on_drop(true).spawn()?;
        let output = timeout(READ_WITHIN, nft.wait_with_output()).await??;
        if !output.status.success() {
            return Err(io::Error::other(format!("nft ended with {}", output.status)));
        }
        Ok(Reading(serde_json::from_slice(&output.stdout)?))
    }
}

/// What `nft --json` has listed.
#[derive(Debug)]
pub(crate) struct Reading(Value);

/// A destination that the kernel remembers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Contact {
    pub(crate) remote: SocketAddr,
    pub(crate) is_udp: bool,
    /// Whole seconds that have passed at least since its last packet.
    pub(crate) age: u64,
}

impl Reading {
    fn objects(&self, kind: &str) -> impl Iterator<Item = &Value> {
        self.0["nftables"].as_array().into_iter().flatten().filter_map(move |object| object.get(kind))
    }

    /// The `bytes` or `packets` of a counter.
    pub(crate) fn count(&self, counter: &str, unit: &str) -> u64 {
        let found = self.objects("counter").find(|found| found["name"] == counter);
        found.and_then(|found| found[unit].as_u64()).unwrap_or(0)
    }

    pub(crate) fn contacts(&self) -> impl Iterator<Item = Contact> {
        let elements = self.objects("set").filter_map(|set| set["elem"].as_array()).flatten();
        elements.filter_map(|element| {
            let element = &element["elem"];
            let [address, protocol, port] = element["val"]["concat"].as_array()?.as_slice() else {
                return None;
            };
            let address: IpAddr = address.as_str()?.parse().ok()?;
            // nft rounds the time that is left down.
            let left = element["expires"].as_u64().unwrap_or(0).saturating_add(1);
            Some(Contact {
                remote: (address, u16::try_from(port.as_u64()?).ok()?).into(),
                is_udp: *protocol == 17 || *protocol == "udp",
                age: FLOW_SECONDS.saturating_sub(left),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn counters_and_contacts_are_read_from_a_listing() {
        let element = |concat: Value, expires: u8| json!({ "elem": { "val": { "concat": concat }, "expires": expires } });
        let reading = Reading(json!({ "nftables": [
            { "counter": { "name": "sent", "packets": 2, "bytes": 120 } },
            { "set": { "name": "flows", "elem": [element(json!(["203.0.113.1", 6, 443]), 29)] } },
            { "set": { "name": "flows6", "elem": [element(json!(["2001:db8::1", 17, 53]), 20)] } },
            { "set": { "name": "empty" } },
        ] }));
        assert_eq!((reading.count("sent", "bytes"), reading.count("received", "bytes")), (120, 0));
        let contact = |remote: &str, is_udp, age| Contact { remote: remote.parse().unwrap(), is_udp, age };
        assert_eq!(
            reading.contacts().collect::<Vec<_>>(),
            [contact("203.0.113.1:443", false, 0), contact("[2001:db8::1]:53", true, 9)]
        );
    }
}
