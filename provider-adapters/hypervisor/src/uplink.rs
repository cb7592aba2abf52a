//! The way between a machine's network namespace and its host: slirp4netns, as an ordinary process of the host.
//!
//! ```text
//!   guest 10.0.2.15 ─ qemu's user network ─▶ namespace: rules ─▶ up0 10.0.3.100 ─▶ slirp4netns ─▶ the host's sockets
//!   host's ssh port ─▶ slirp4netns ─▶ 10.0.3.100:30000 ─▶ qemu ─▶ the guest's port 22
//! ```
//!
//! A guest on a tap (tap.rs) uses it in the same way, except for its outgoing TCP connections.
//!
//! It ends with the machine: its standard input is a pipe whose other end only the machine's processes have. When it ends
//! before, the machine has no network until the watchdog has started it anew; the rules stay all the while. Nothing is
//! remembered: whether there is one is told by the lock on its log, which it holds open.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    net::{Ipv4Addr, SocketAddrV4},
    path::Path,
    thread,
    time::Duration,
};

use serde_json::{Value, json};
use sublet_base::{child, process};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Command,
    time::{sleep, timeout},
};

use crate::{
    folder, limits,
    process::Process,
    programs::{self, SETSID},
    socket::connect,
    state::{remove_file, replace},
};

pub(crate) const SLIRP: &str = "slirp4netns";
/// The namespace's end of it.
pub(crate) const DEVICE: &str = "up0";
/// The network between the namespace and its uplink.
pub(crate) const SUBNET: &str = "10.0.3.0/24";
/// Asks the resolvers of the host.
pub(crate) const DNS: Ipv4Addr = Ipv4Addr::new(10, 0, 3, 3);
/// Where QEMU takes connections to the guest's ssh port; those to the ports that its manifest opens follow.
pub(crate) const SSH_PORT: u16 = 30_000;

/// Its log, locked as long as it runs.
pub(crate) const LOG: &str = "uplink.log";
/// Where it takes orders. They could open any port of the host: no machine sees this socket.
const API: &str = "uplink.sock";
/// Which port of the host it forwards to the guest's ssh: written once it does.
const FORWARD: &str = "forward";

/// It takes some 20 ms, and seconds on a host that has too much to do.
const UP_WITHIN: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(5);

/// Waits, inside the namespace, until the uplink is there.
pub(crate) fn wait() -> io::Result<()> {
    let polls = UP_WITHIN.as_millis() / POLL.as_millis();
    for _ in 0..polls {
        if is_routed(&fs::read_to_string("/proc/self/net/route")?) {
            return Ok(());
        }
        thread::sleep(POLL);
    }
    Err(io::Error::new(ErrorKind::TimedOut, format!("{SLIRP} gave no network; see {LOG}")))
}

/// Whether a routing table has a route over the uplink. Binding its address would prove nothing: in a namespace without any
/// address, the kernel lets a socket bind every one.
fn is_routed(table: &str) -> bool {
    table.lines().any(|route| route.split_whitespace().next() == Some(DEVICE))
}

/// Sees that the namespace of a process has its uplink; waits for the namespace, and for the uplink's socket.
pub(crate) async fn ensure(dir: &Path, process: &Process, ipv6: bool) -> io::Result<()> {
    let up = async {
        while !process.has_own_network() {
            sleep(POLL).await;
        }
        let mut started = false;
        loop {
            // Whoever else has looked whether there is one, or has seen it end, held the lock for a moment: so again.
            match folder::lock(dir, LOG)? {
                Some(log) if !started => {
                    start(dir, process, ipv6, log)?;
                    started = true;
                }
                Some(_) => {
                    let said = fs::read_to_string(dir.join(LOG)).unwrap_or_default();
                    let last = said.lines().last().unwrap_or_default();
                    return Err(io::Error::other(format!("{SLIRP} has ended: {last}")));
                }
                None if ask(dir, &json!({ "execute": "list_hostfwd" })).await.is_ok() => return Ok(()),
                None => sleep(POLL).await,
            }
        }
    };
    timeout(UP_WITHIN, up).await?
}

fn start(dir: &Path, process: &Process, ipv6: bool, log: File) -> io::Result<()> {
    remove_file(&dir.join(API))?;
    log.set_len(0)?;
    let pid = process.pid().to_string();
    // The machine's standard output: a pipe that is written by nobody, and closed when the machine has ended.
    let alive = File::open(format!("/proc/{pid}/fd/1"))?;
    let options =
        ["--configure", "--mtu=1500", "--disable-host-loopback", "--enable-sandbox", "--enable-seccomp"];
    let mut command = Command::from(child::command(SETSID));
    if process::is_root() {
        // Its sandbox unmounts what it sees, and for root that would reach the host: /dev/pts, cgroups, network namespaces.
        command.args(["unshare", "--mount", "--"]);
    }
    // What the node may do to make bridges' ends is not for a program that reads what strangers send.
    command
        .args(["setpriv", "--ambient-caps=-all", "--", SLIRP])
        .args(options)
        .args(ipv6.then_some("--enable-ipv6"))
        .args(["--exit-fd=0", &format!("--cidr={SUBNET}")]);
    command.arg(format!("--api-socket={API}")).args([&pid, DEVICE]);
    command.current_dir(dir).envs(programs::path());
    command.stdin(alive).stdout(log.try_clone()?).stderr(log);
    // Forgotten on purpose: it ends with the machine, and the runtime reaps it.
    let uplink = command.spawn()?;
    if let Some(uplink) = uplink.id() {
        limits::share(process.pid(), uplink);
    }
    Ok(())
}

/// Opens a port of the host that leads to the guest's ssh, unless it is open. `false` when somebody else has it.
pub(crate) async fn forward(dir: &Path, from: SocketAddrV4) -> io::Result<bool> {
    let list = ask(dir, &json!({ "execute": "list_hostfwd" })).await?;
    let is_there = |one: &Value| one["host_port"] == json!(from.port());
    if !list["return"]["entries"].as_array().is_some_and(|entries| entries.iter().any(is_there)) {
        let rule = json!({
            "proto": "tcp", "host_addr": from.ip().to_string(), "host_port": from.port(), "guest_port": SSH_PORT
        });
        let answer = ask(dir, &json!({ "execute": "add_hostfwd", "arguments": rule })).await?;
        if answer.get("error").is_some() {
            return Ok(false);
        }
    }
    // By this the watchdog knows what to open again; on a full disk it cannot.
    let _ = replace(&dir.join(FORWARD), from.to_string().as_bytes());
    Ok(true)
}

/// Starts a lost uplink of a machine that had one, as it was.
pub(crate) async fn restore(dir: &Path, process: &Process, ipv6: bool) -> io::Result<()> {
    if folder::lock(dir, LOG)?.is_none() {
        return Ok(());
    }
    let Some(from) = fs::read_to_string(dir.join(FORWARD)).ok().and_then(|text| text.parse().ok()) else {
        return Ok(());
    };
    ensure(dir, process, ipv6).await?;
    forward(dir, from).await.map(drop)
}

/// Forgets the uplink of an earlier start.
pub(crate) fn forget(dir: &Path) -> io::Result<()> {
    remove_file(&dir.join(FORWARD))
}

/// One question, one answer, one connection.
async fn ask(dir: &Path, question: &Value) -> io::Result<Value> {
    let mut socket = timeout(UP_WITHIN, connect(dir, API)).await??;
    socket.write_all(question.to_string().as_bytes()).await?;
    socket.shutdown().await?;
    let mut answer = Vec::new();
    timeout(UP_WITHIN, socket.read_to_end(&mut answer)).await??;
    Ok(serde_json::from_slice(&answer)?)
}

/// The ports of a machine's namespace, each with the guest's port behind it: ssh's, then those that its manifest opens.
pub(crate) fn inner_ports(open: &[u16]) -> impl Iterator<Item = (u16, u16)> {
    (SSH_PORT..).zip(std::iter::once(sublet_market::limits::SSH_PORT).chain(open.iter().copied()))
}

/// The same for UDP, which has no port of its own.
pub(crate) fn inner_udp_ports(open: &[u16]) -> impl Iterator<Item = (u16, u16)> {
    (SSH_PORT..).zip(open.iter().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_no_uplink_until_the_device_has_its_address() {
        let is_routed_after = |commands: &str| {
            let script = format!("PATH=$PATH:/usr/sbin; {commands}; cat /proc/self/net/route");
            let output = child::command("unshare").args(["-Urn", "sh", "-ec", &script]).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            is_routed(&String::from_utf8_lossy(&output.stdout))
        };
        let device = format!("ip link add {DEVICE} type veth; ip link set {DEVICE} up");
        assert!(!is_routed_after("true"));
        assert!(!is_routed_after(&device));
        assert!(is_routed_after(&format!("{device}; ip addr add 10.0.3.100/24 dev {DEVICE}")));
    }
}
