//! A Debian in a container that is not part of our network, and the doors by which it reaches this host's.

use std::{
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Command as Blocking, ExitCode},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use clap::Args;
use libp2p::multiaddr::{Multiaddr, Protocol};
use serde_json::Value;
use sublet::{
    devnet::{Devnet, NodeProcess},
    offline::network_file::{Network, NetworkFile},
};
use tokio::process::Command;

use crate::{
    command::run_within,
    network::{Tale, conclude, with_network},
    shaper::{Relay, Shape},
};

/// What a container's user calls the market's file.
pub const NETWORK_FILE: &str = "/join/network.json";
/// The image of `packaging/systemd.Dockerfile`.
pub const WITH_SYSTEMD: [&str; 1] = ["sublet-systemd:test"];
/// What systemd, and the namespaces of machines, need in a container.
pub const FOR_SYSTEMD: [&str; 10] = [
    "--cap-add=SYS_ADMIN",
    "--cap-add=NET_ADMIN",
    "--security-opt=seccomp=unconfined",
    "--security-opt=apparmor=unconfined",
    "--security-opt=systempaths=unconfined",
    "--cgroupns=host",
    "--tmpfs=/run",
    "--tmpfs=/tmp:exec",
    "--volume=/sys/fs/cgroup:/sys/fs/cgroup:rw",
    "--env=container=docker",
];
/// For what hangs. The longest commands install QEMU, or build and try images.
const LIMIT: Duration = Duration::from_secs(900);

/// Debian packages, as the Makefile's targets make them.
#[derive(Debug, Args)]
pub struct Packages {
    /// The folder with them.
    packages: PathBuf,
}

impl Packages {
    /// The whole of `make NAME-test`: what happens to the packages, on a network of their own.
    pub async fn test<T: Tale>(self, name: &str, tale: impl FnOnce(PathBuf) -> T) -> ExitCode {
        conclude(&format!("{name}-test"), &with_network(name, &mut tale(self.packages)).await)
    }
}

/// A running Debian. It goes when dropped.
#[derive(Debug)]
pub struct Debian(String);

impl Debian {
    /// Starts `image` with the packages of a folder in `/packages` and the market's file in `/join`; `how` are further
    /// arguments of `docker run`.
    ///
    /// # Errors
    /// What docker said.
    pub async fn start(packages: &Path, net: &Devnet, how: &[&str], image: &[&str]) -> anyhow::Result<Self> {
        let debian = Self(format!("sublet-debian-{}", std::process::id()));
        let packages = format!("{}:/packages:ro", std::path::absolute(packages)?.display());
        let join = format!("{}:/join:ro", join_dir(net)?.display());
        let start = ["run", "--detach", "--name", &debian.0, "--volume", &packages, "--volume", &join];
        docker(&[start.as_slice(), how, image].concat()).await?;
        Ok(debian)
    }

    /// What a command of root prints.
    ///
    /// # Errors
    /// It fails.
    pub async fn root(&self, command: &str) -> anyhow::Result<String> {
        self.exec(&["--env=DEBIAN_FRONTEND=noninteractive", "--env=HOME=/root"], command).await
    }

    /// What a command of an ordinary user prints.
    ///
    /// # Errors
    /// It fails.
    pub async fn user(&self, name: &str, command: &str) -> anyhow::Result<String> {
        let home = format!("/home/{name}");
        let how = [format!("--user={name}"), format!("--workdir={home}"), format!("--env=HOME={home}")];
        self.exec(&how.each_ref().map(String::as_str), command).await
    }

    /// The same for one that prints JSON.
    ///
    /// # Errors
    /// It fails, or prints something else.
    pub async fn json(&self, name: &str, command: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.user(name, command).await?)?)
    }

    async fn exec(&self, how: &[&str], command: &str) -> anyhow::Result<String> {
        let shell = [self.0.as_str(), "bash", "-euo", "pipefail", "-c", command];
        let args = [["exec"].as_slice(), how, &shell].concat();
        docker(&args).await.with_context(|| format!("$ {command}"))
    }
}

impl Drop for Debian {
    fn drop(&mut self) {
        // Nothing more can be done where docker does not answer.
        let _ = Blocking::new("docker").args(["rm", "--force", "--volumes", &self.0]).output();
    }
}

/// The ways from containers to this host's loopback. They close when dropped.
#[derive(Debug)]
pub struct Doors {
    /// The address at which containers reach this host.
    pub here: Ipv4Addr,
    _relays: [Relay; 2],
}

/// Opens the chain and the node `first` to containers, and writes the file by which they join.
///
/// # Errors
/// Docker has no bridge, or a port cannot be opened there.
pub async fn open(net: &Devnet, first: &NodeProcess) -> anyhow::Result<Doors> {
    let here = gateway().await?;
    let chain: SocketAddr = net.chain.url().trim_start_matches("http://").parse()?;
    let chain = Relay::start_at(here, chain, Shape::default()).await?;
    let listen = first.status().await?.listen;
    let (peer, port) =
        listen.iter().find_map(|address| parts(address)).context("the node has no TCP port")?;
    let door = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let door = Relay::start_at(here, door, Shape::default()).await?;
    let market = Network {
        name: "elsewhere".to_owned(),
        rpc_urls: vec![format!("http://{}", chain.address())],
        bootstrap: vec![format!("/ip4/{here}/tcp/{}/p2p/{peer}", door.address().port())],
        deployment: net.deployment.clone(),
        faucet: None,
        explorer: None,
        offer_feeds: Vec::new(),
        console: None,
        bridge: None,
    };
    let file = NetworkFile::sign(market, &first.home().node_identity()?)?;
    file.write(&join_dir(net)?.join("network.json"))?;
    Ok(Doors { here, _relays: [chain, door] })
}

async fn gateway() -> anyhow::Result<Ipv4Addr> {
    let format = "{{range .IPAM.Config}}{{.Gateway}} {{.Subnet}} {{end}}";
    let said = docker(&["network", "inspect", "bridge", "--format", format]).await?;
    let found = said.split_whitespace().find_map(|word| word.parse().ok().or_else(|| first_of(word)));
    found.with_context(|| format!("docker's bridge has no IPv4 address: {said}"))
}

/// The first address of `172.17.0.0/16`, which is the host's where docker names no gateway.
fn first_of(subnet: &str) -> Option<Ipv4Addr> {
    let network: Ipv4Addr = subnet.split_once('/')?.0.parse().ok()?;
    network.to_bits().checked_add(1).map(Ipv4Addr::from_bits)
}

/// Peer id and port of `/ip4/…/tcp/PORT/p2p/PEERID`.
fn parts(address: &str) -> Option<(String, u16)> {
    let address: Multiaddr = address.parse().ok()?;
    let port =
        address.iter().find_map(|part| if let Protocol::Tcp(port) = part { Some(port) } else { None })?;
    let peer =
        address.iter().find_map(|part| if let Protocol::P2p(peer) = part { Some(peer) } else { None })?;
    Some((peer.to_string(), port))
}

/// The only folder of the network that a container sees.
fn join_dir(net: &Devnet) -> anyhow::Result<PathBuf> {
    let dir = net.dir().join("join");
    std::fs::create_dir_all(&dir)?;
    Ok(dir)
}

async fn docker(args: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new("docker");
    command.args(args);
    let said = run_within(LIMIT, command).await?;
    // Why it cannot start a command at all, docker says on the command's own output.
    let why = if said.stderr.trim().is_empty() { &said.stdout } else { &said.stderr };
    ensure!(said.code == Some(0), "it ended with {:?}: {}", said.code, why.trim());
    Ok(said.stdout)
}
