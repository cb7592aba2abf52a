//! Named computers on an internet of their own, whose links can be slowed, delayed and cut.

use std::{
    env,
    ffi::OsStr,
    fs,
    io::{BufRead as _, BufReader},
    net::Ipv4Addr,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use sublet::devnet::Devnet;

use super::{
    Router,
    homes::{listen, place, place_on_host},
    internet::{CHAIN, Internet, MARK, RELAYS, inside, is_inside, renumber, set_cut_off, words},
};

/// The addresses of the hosts and routers begin after so many.
const MAX_PUBLIC_NODES: usize = 9;

/// Passes each frame between the TAP devices `near` and `far` after so many seconds. Unlike [`crate::shaper`], it also delays
/// UDP and TCP's handshake.
const DELAY_LINE: &str = r#"
import contextlib, fcntl, os, queue, struct, sys, threading, time
TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x2, 0x1000
def tap(name):
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name, IFF_TAP | IFF_NO_PI))
    return device
def take(device, frames):
    while True:
        frame = os.read(device, 65536)
        frames.put((time.monotonic() + float(sys.argv[1]), frame))
def deliver(device, frames):
    while True:
        due, frame = frames.get()
        time.sleep(max(0, due - time.monotonic()))
        with contextlib.suppress(OSError): os.write(device, frame)
near, far = tap(b"near"), tap(b"far")
for source, sink in (near, far), (far, near):
    frames = queue.Queue()
    threading.Thread(target=take, args=(source, frames)).start()
    threading.Thread(target=deliver, args=(sink, frames)).start()
print("ready", flush=True)
threading.Event().wait()
"#;

/// This program with other arguments, in network, mount and process namespaces of its own; `None` in them. All that it starts
/// ends with it.
///
/// # Errors
/// The caller is not root.
pub fn isolated(arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> anyhow::Result<Option<Command>> {
    if is_inside() {
        return Ok(None);
    }
    ensure!(nix::unistd::geteuid().is_root(), "networks with routers need root: run this with `sudo -E`");
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "--"]);
    // As the first process, the shell reaps the machines and nodes that have left their parents.
    command.args(["sh", "-c", r#""$@"; exit"#, "sh"]).arg(env::current_exe()?).args(arguments);
    command.env(MARK, "1").env("no_proxy", "*").env("NO_PROXY", "*");
    Ok(Some(command))
}

/// The networks. They end with the process.
pub struct Sites {
    internet: Internet,
    /// The computers that have a network of their own, by the numbers of their hosts. All others share this process's.
    hosts: Vec<&'static str>,
}

impl Sites {
    /// A public address of this process's own network.
    pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 1);
    /// The network of all public addresses.
    pub const NETWORK: &'static str = "198.51.100.0/24";

    /// Makes a computer behind each router.
    ///
    /// # Errors
    /// The process is not [`isolated`], or this kernel lacks bridges or address translation.
    pub fn new(homes: &[(&'static str, Router)]) -> anyhow::Result<Self> {
        ensure!(is_inside(), "this would change the real host's network: run it through `isolated`");
        let (hosts, routers): (Vec<&str>, Vec<Router>) = homes.iter().copied().unzip();
        let internet = Internet::new(&routers)?;
        // A bridge otherwise has the address of one of its ports, and changes it when that is unplugged.
        words("ip", "link set internet address 02:00:00:00:00:01")?;
        Ok(Self { internet, hosts })
    }

    /// Adds a computer with a public address and a network of its own. Its machines reach the nodes of all other computers.
    ///
    /// # Errors
    /// This kernel lacks the queue `tbf`.
    pub fn add_public_host(&mut self, name: &'static str) -> anyhow::Result<()> {
        self.internet.add_public_host(self.hosts.len(), 1_000)?;
        self.hosts.push(name);
        Ok(())
    }

    /// Gives the chain a public address, which new homes get.
    ///
    /// # Errors
    /// nft refuses the rules.
    pub fn publish_chain(&self, net: &mut Devnet) -> anyhow::Result<()> {
        CHAIN.clone_into(&mut net.rpc_url);
        self.internet.publish_chain(net.chain.url())
    }

    /// Lets a node run on the computer of its name, or else at a public address of its own in this process's network.
    ///
    /// # Errors
    /// A program of the system fails, or a file cannot be written.
    pub fn place(&self, net: &mut Devnet, name: &str) -> anyhow::Result<()> {
        if let Ok(host) = self.host(name) {
            return place_on_host(net, &self.internet, name, host);
        }
        ensure!(net.programs.len() < MAX_PUBLIC_NODES, "no public address is left for {name}");
        let address = format!("198.51.100.{}", net.programs.len() + 1);
        if !RELAYS.contains(&address.as_str()) {
            words("ip", &format!("addr add {address}/24 dev internet"))?;
        }
        // The chain's public address works only from other networks.
        let settings =
            format!("SUBLET__CHAIN__RPC_URL={} SUBLET__P2P__LISTEN='{}'", net.chain.url(), listen(&address));
        place(net, name, &settings)
    }

    /// A command on a computer. One that has a network of its own also gets a mount namespace of its own.
    pub fn command(&self, name: &str, program: impl AsRef<Path>) -> Command {
        match self.host(name) {
            Ok(host) => inside(host, program.as_ref()),
            Err(_) => Command::new(program.as_ref()),
        }
    }

    /// Lets all of a computer's packets get lost without a word, or arrive again.
    ///
    /// # Errors
    /// It has no network of its own.
    pub fn set_cut_off(&self, name: &str, is_cut_off: bool) -> anyhow::Result<()> {
        set_cut_off(self.host(name)?, is_cut_off)
    }

    /// Gives a computer's router another public address, which breaks its connections. That works once.
    ///
    /// # Errors
    /// It has no router.
    pub fn renumber(&self, name: &str) -> anyhow::Result<()> {
        renumber(self.host(name)?)
    }

    /// Limits the link of a computer's router to so many Mbit/s each way.
    ///
    /// # Errors
    /// It has no router, or this kernel lacks the queue `tbf`.
    pub fn limit_rate(&self, name: &str, mbit: u32) -> anyhow::Result<()> {
        let host = self.host(name)?;
        let shape = format!("root tbf rate {mbit}mbit burst 256kb latency 50ms");
        words("tc", &format!("qdisc add dev wan{host} {shape}"))?;
        words("tc", &format!("-n router{host} qdisc add dev wan {shape}"))
    }

    /// The bytes that a computer's link has carried, in both directions together.
    ///
    /// # Errors
    /// It has no network of its own.
    pub fn carried(&self, name: &str) -> anyhow::Result<u64> {
        let device = format!("wan{}:", self.host(name)?);
        let table = fs::read_to_string("/proc/self/net/dev")?;
        let row = table.lines().find_map(|line| line.trim_start().strip_prefix(&device));
        // Each direction has eight columns, of which the bytes are the first.
        let columns = row.context("the link is gone")?.split_whitespace().step_by(8);
        Ok(columns.map(str::parse::<u64>).sum::<Result<u64, _>>()?)
    }

    /// Delays each packet of a computer by `one_way`, as long as the result is held. One link can be delayed at a time.
    ///
    /// # Errors
    /// It has no network of its own, or this kernel lacks TAP devices.
    pub fn delay(&self, name: &str, one_way: Duration) -> anyhow::Result<Delay> {
        let host = self.host(name)?;
        let mut python = Command::new("python3");
        python.args(["-c", DELAY_LINE]).arg(one_way.as_secs_f64().to_string()).stdout(Stdio::piped());
        let mut delay = Delay { host, line: python.spawn().context("cannot start python3")? };
        let mut ready = String::new();
        BufReader::new(delay.line.stdout.take().context("no output")?).read_line(&mut ready)?;
        ensure!(ready == "ready\n", "the TAP devices cannot be made");
        words("ip", "link add slow up type bridge")?;
        words("ip", "link set near master slow up")?;
        words("ip", "link set far master internet up")?;
        words("ip", &format!("link set wan{host} master slow"))?;
        Ok(delay)
    }

    fn host(&self, name: &str) -> anyhow::Result<usize> {
        let found = self.hosts.iter().position(|host| *host == name);
        found.with_context(|| format!("{name} has no network of its own"))
    }
}

/// A delay in a computer's link, until this is dropped.
#[derive(Debug)]
pub struct Delay {
    host: usize,
    line: Child,
}

impl Drop for Delay {
    fn drop(&mut self) {
        // A link that is not plugged in again fails whatever uses it next.
        let _ = self.line.kill();
        let _ = self.line.wait();
        let _ = words("ip", "link del slow");
        let _ = set_cut_off(self.host, false);
    }
}
