//! A provider's host between its own network and the internet, played by two network namespaces on this machine.
//!
//! Whoever needs it runs itself again in the first one, where it is root over nothing but that; a small server in the second
//! has all the addresses that a machine might try. Nothing of it reaches the real internet.

use std::{
    env,
    ffi::OsStr,
    fs,
    io::{BufRead as _, BufReader},
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use anyhow::{Context as _, ensure};

const INSIDE: &str = "SUBLET_TEST_HOST";
/// The host's own address on the internet.
pub const HOST: &str = "203.0.113.2";
/// Somebody on the internet.
pub const SERVER: &str = "203.0.113.10";
/// The host's IPv6 address, somebody in another subnet of its site, and somebody on the internet.
pub const HOST6: &str = "2a00:db8:1:1::2";
/// See [`HOST6`].
pub const NEIGHBOUR6: &str = "2a00:db8:1:2::7";
/// See [`HOST6`].
pub const SERVER6: &str = "2a00:db8:2::10";
/// On these, the server says a word.
const WORD_PORTS: &str = "22, 25, 80, 443, 445, 8080";
/// From this one it sends without end; the next takes what it gets, and says so when it has all.
pub const SOURCE: u16 = 81;
/// See [`SOURCE`].
pub const SINK: u16 = 82;
/// On this one, it tells visitors where they come from.
pub const VISITOR: u16 = 83;
/// Where packages are: a name that leads to a public address, so that every machine with the internet reaches it.
pub const PACKAGES: &str = "deb.debian.org:8000";
const PACKAGES_PORT: &str = "8000";
const PACKAGES_ADDRESS: &str = "151.101.2.132";

const PLAY: &str = r#"
import socket, threading
def talk(c, port):
    try:
        if port == SOURCE:
            while True: c.sendall(bytes(65536))
        elif port == SINK:
            while c.recv(65536): pass
            c.sendall(b"all\n")
        elif port == VISITOR: c.sendall(c.getpeername()[0].encode() + b"\n")
        else: c.sendall(b"reached\n")
    except OSError: pass
    c.close()
def serve(s, port):
    while True: threading.Thread(target=talk, args=(s.accept()[0], port), daemon=True).start()
def names():
    while True:
        q, who = dns.recvfrom(512)
        end = q.index(b"\0", 12) + 5
        known = q[end-4:end-2] == b"\0\1"
        address = socket.inet_aton("PACKAGES" if b"debian" in q else "SERVER")
        answer = b"\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4" + address if known else b""
        dns.sendto(q[:2] + b"\x81\x80\0\1\0" + (b"\1" if known else b"\0") + b"\0\0\0\0" + q[12:end] + answer, who)
dns = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); dns.bind(("", 53))
for port in (WORDS, SOURCE, SINK, VISITOR):
    s = socket.socket(); s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1); s.bind(("", port)); s.listen(64)
    threading.Thread(target=serve, args=(s, port), daemon=True).start()
print("ready", flush=True)
names()
"#;

/// Says its word over IPv6.
const PLAY6: &str = r#"
import select, socket
ports = [socket.create_server(("::", port), family=socket.AF_INET6) for port in (25, 80)]
print("ready", flush=True)
while True:
    for s in select.select(ports, [], [])[0]:
        with s.accept()[0] as c: c.sendall(b"reached\n")
"#;

/// One package, `greeting`, whose program says a word; and the list by which apt finds it.
const PACKAGE: &str = "set -e
    mkdir -p greeting/DEBIAN greeting/usr/bin
    printf 'Package: greeting\\nVersion: 1.0\\nArchitecture: all\\nMaintainer: tests <tests@example.org>\\nDescription: a word\\n' >greeting/DEBIAN/control
    printf '#!/bin/sh\\necho hello from a package\\n' >greeting/usr/bin/greeting
    chmod 755 greeting/usr/bin/greeting
    dpkg-deb --root-owner-group --build greeting greeting.deb
    { cat greeting/DEBIAN/control
      echo \"Filename: ./greeting.deb\"
      echo \"Size: $(stat -c %s greeting.deb)\"
      echo \"SHA256: $(sha256sum greeting.deb | cut -d' ' -f1)\"; } >Packages";

/// This program with other arguments, as root of such a host; `None` on it.
///
/// # Errors
/// The program cannot be found.
pub fn on_host(arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> anyhow::Result<Option<Command>> {
    if env::var_os(INSIDE).is_some() {
        return Ok(None);
    }
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net", "--mount", "--"]).arg(env::current_exe()?);
    command.args(arguments).env(INSIDE, "yes");
    Ok(Some(command))
}

/// The rest of the world, as long as it is held.
#[derive(Debug)]
pub struct Internet {
    /// Its programs; the first one has the network.
    servers: Vec<Child>,
    /// What they serve.
    dir: PathBuf,
}

impl Internet {
    /// Connects this host to it. The resolver that this host asks is there too.
    ///
    /// # Errors
    /// The networks cannot be made.
    pub fn connect() -> anyhow::Result<Self> {
        ensure!(
            env::var_os(INSIDE).is_some(),
            "this would change the real host's network: run it through `on_host`"
        );
        let dir = env::temp_dir().join(format!("sublet-internet-{}", std::process::id()));
        fs::create_dir(&dir)?;
        let mut internet = Self { servers: Vec::new(), dir };
        let play = PLAY
            .replace("WORDS", WORD_PORTS)
            .replace("SOURCE", &SOURCE.to_string())
            .replace("SINK", &SINK.to_string())
            .replace("VISITOR", &VISITOR.to_string())
            .replace("PACKAGES", PACKAGES_ADDRESS)
            .replace("SERVER", SERVER);
        let mut server = Command::new("setpriv");
        server.args(["--pdeathsig", "KILL", "unshare", "--net", "python3", "-c", &play]);
        let mut server = server.stdout(Stdio::piped()).spawn().context("setpriv cannot be started")?;
        let (pid, output) = (server.id(), server.stdout.take());
        internet.servers.push(server);
        let mut ready = String::new();
        BufReader::new(output.context("no output")?).read_line(&mut ready)?;
        ensure!(ready == "ready\n", "the server outside has not come up");
        let resolver = internet.dir.join("resolv.conf");
        fs::write(&resolver, format!("nameserver {SERVER}\n"))?;
        run(&format!(
            "ip link set lo up
            ip link add eth0 type veth peer name eth0 netns {pid}
            ip addr add {HOST}/24 dev eth0; ip addr add 192.168.77.1/24 dev eth0; ip link set eth0 up
            there() {{ nsenter --target {pid} --net ip \"$@\"; }}
            there link set lo up; there addr add {SERVER}/24 dev eth0; there link set eth0 up
            for a in 192.168.77.2/24 192.168.77.20/24 10.9.9.9/32 172.16.5.5/32 169.254.169.254/32 100.64.0.1/32 198.51.100.5/32 \
                {PACKAGES_ADDRESS}/32
            do there addr add $a dev eth0; done
            ip route add default via {SERVER}
            mount --bind {} /etc/resolv.conf",
            resolver.display()
        ))?;
        Ok(internet)
    }

    /// Puts this host's way there on a bridge, as operators do who let others in beside it.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn through_bridge(&self, name: &str) -> anyhow::Result<()> {
        run(&format!(
            "ip link add {name} type bridge; ip address flush dev eth0; ip link set eth0 master {name}
            ip address add {HOST}/24 dev {name}; ip address add 192.168.77.1/24 dev {name}; ip link set {name} up
            ip route add default via {SERVER}"
        ))
    }

    /// Adds IPv6. The server outside is [`SERVER6`], [`NEIGHBOUR6`] and `more`. It says its word on ports 25 and 80, as does
    /// this host at [`HOST6`].
    ///
    /// # Errors
    /// The kernel has no IPv6.
    pub fn add_ipv6(&mut self, more: &[&str]) -> anyhow::Result<()> {
        let pid = self.servers.first().context("nobody is outside")?.id().to_string();
        run(&format!(
            "ip address add {HOST6}/64 dev eth0 nodad; ip route add default via fe80::1 dev eth0
            there() {{ nsenter --target {pid} --net ip \"$@\"; }}
            there address add fe80::1/64 dev eth0 nodad; there route add {HOST6} dev eth0
            for a in {SERVER6} {NEIGHBOUR6} {}; do there address add $a/128 dev eth0 nodad; done",
            more.join(" ")
        ))?;
        for target in [pid, std::process::id().to_string()] {
            let mut server = Command::new("setpriv");
            server.args([
                "--pdeathsig",
                "KILL",
                "nsenter",
                "--target",
                &target,
                "--net",
                "python3",
                "-c",
                PLAY6,
            ]);
            let mut server = server.stdout(Stdio::piped()).spawn()?;
            let output = server.stdout.take();
            self.servers.push(server);
            let ready = BufReader::new(output.context("no output")?).lines().next().transpose()?;
            ensure!(ready.as_deref() == Some("ready"), "the server for IPv6 has not come up");
        }
        Ok(())
    }

    /// Gives the server outside one address more, of this host's public network.
    ///
    /// # Errors
    /// It has that one.
    pub fn add_to_server(&self, address: &str) -> anyhow::Result<()> {
        let pid = self.servers.first().context("nobody is outside")?.id();
        run(&format!("nsenter --target {pid} --net ip address add {address}/24 dev eth0"))
    }

    /// The same for this host.
    ///
    /// # Errors
    /// It has that one.
    pub fn add_to_host(&self, address: &str) -> anyhow::Result<()> {
        run(&format!("ip address add {address}/24 dev eth0"))
    }

    /// Serves a mirror with the one package `greeting` at [`PACKAGES`].
    ///
    /// # Errors
    /// The package cannot be made.
    pub fn serve_packages(&mut self) -> anyhow::Result<()> {
        let folder = self.dir.join("packages");
        fs::create_dir(&folder)?;
        let made = Command::new("sh").args(["-c", PACKAGE]).current_dir(&folder).output()?;
        ensure!(made.status.success(), "no package: {}", String::from_utf8_lossy(&made.stderr));
        let server = ["python3", "-m", "http.server", PACKAGES_PORT, "--directory"].map(OsStr::new);
        self.serve(server.into_iter().chain([folder.as_os_str()]))
    }

    /// Runs a server outside.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn serve(&mut self, command: impl IntoIterator<Item = impl AsRef<OsStr>>) -> anyhow::Result<()> {
        let target = self.servers.first().context("nobody is outside")?.id().to_string();
        let mut server = Command::new("setpriv");
        server.args(["--pdeathsig", "KILL", "nsenter", "--target", &target, "--net"]).args(command);
        self.servers.push(server.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        Ok(())
    }
}

impl Drop for Internet {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
        let _ = fs::remove_dir_all(&self.dir);
    }
}

/// What `/etc/apt/sources.list` of a machine says to get packages from there.
#[must_use]
pub fn sources_list() -> String {
    format!("deb [trusted=yes] http://{PACKAGES}/ ./\n")
}

pub(crate) fn run(script: &str) -> anyhow::Result<()> {
    let script = format!("set -e; export PATH=$PATH:/usr/sbin:/sbin\n{script}");
    let done = Command::new("sh").args(["-c", &script]).status()?;
    ensure!(done.success(), "the networks could not be made: {done}");
    Ok(())
}
