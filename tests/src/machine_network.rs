//! TCP throughput to and from a machine, against the same guest in a QEMU that has nothing but a tap of its host.

use std::{fs, path::Path, process::Stdio, time::Duration};

use alloy_primitives::{Address, B256};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use sublet::offline::setup::{Setup, init};
use sublet_adapter::{Adapter as _, Connection, LeaseOrder, conformance::OWNER};
use sublet_adapter_hypervisor::{AccelChoice, Hypervisor, HypervisorConfig, HypervisorSection, Network};
use sublet_base::{home::Home, ssh};
use sublet_market::{Manifest, Resources};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    process::{Child, Command},
    time::Instant,
};

use crate::{
    command::until,
    images,
    outside::{Internet, SERVER, SINK, SOURCE, run},
    start::median,
    story::say,
    sublet_binary, write_report,
};

const ROUNDS: usize = 5;
const BLOCK_BYTES: u32 = 128 << 10;
const BLOCKS: u32 = 1_024;
/// The user-mode network is there for comparison, and would take minutes for as many.
const FEW_BLOCKS: u32 = 64;
/// The share of a plain tap's throughput that a machine should have.
const AIM: f64 = 0.8;
const LEASE: B256 = B256::repeat_byte(0xbe);
const UNIT: Resources =
    Resources { vcpus: 1, memory_mib: 256, disk_gib: 1, gpus: 0, disk_iops: 0, net_mbps: 0 };
/// Whatever becomes of the benchmark, its machines are not there for longer.
const AT_MOST: Duration = Duration::from_secs(900);
/// On this port, each guest runs the line that it is sent.
const SHELL_PORT: u16 = 8_083;

#[derive(Debug, Clone, Copy)]
enum Transfer {
    ToPort,
    FromPort,
    Download,
    Upload,
}

enum Guest {
    Plain { _qemu: Child },
    Rented(Hypervisor),
}

/// Runs the benchmark on a host of [`crate::outside::on_host`], and writes reports/network.json.
///
/// # Errors
/// A guest does not start, or a transfer fails.
pub async fn measure() -> anyhow::Result<()> {
    let (_internet, dir) = (Internet::connect()?, tempfile::tempdir()?);
    let tenant = Home::new(dir.path().join("tenant"));
    init(&tenant, &Setup::default())?;
    let guests = [
        Guest::plain(dir.path()).await?,
        Guest::rent(&dir.path().join("tap"), &tenant, true).await?,
        Guest::rent(&dir.path().join("user"), &tenant, false).await?,
    ];
    let rows = compare(&guests).await;
    for guest in &guests {
        if let Guest::Rented(host) = guest {
            host.deprovision(LEASE).await?;
        }
    }
    write_report("network", &rows?).map(drop)
}

async fn compare([plain, tap, user_mode]: &[Guest; 3]) -> anyhow::Result<Vec<Value>> {
    let mut rows = Vec::new();
    for (name, transfer) in [
        ("to a port of the guest", Transfer::ToPort),
        ("from a port of the guest", Transfer::FromPort),
        ("from the internet", Transfer::Download),
        ("to the internet", Transfer::Upload),
    ] {
        // In turns, so that what else the host does meets all alike.
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            rounds.push([
                plain.mbps(transfer, BLOCKS).await?,
                tap.mbps(transfer, BLOCKS).await?,
                user_mode.mbps(transfer, FEW_BLOCKS).await?,
            ]);
        }
        let middle = |key: fn(&[f64; 3]) -> f64| key(&median(rounds.clone(), key));
        let ratio = middle(|round| round[1] / round[0]);
        let row = json!({
            "name": name, "verdict": if ratio >= AIM { "pass" } else { "fail" },
            "ratio": (ratio * 100.0).round() / 100.0,
            "plain_tap_mbps": middle(|round| round[0]).round(),
            "machine_mbps": middle(|round| round[1]).round(),
            "user_mode_mbps": middle(|round| round[2]).round(),
        });
        say(&row.to_string())?;
        rows.push(row);
    }
    Ok(rows)
}

fn shell_server() -> String {
    format!("tcpsvd -l guest 0 {SHELL_PORT} sh >/dev/null 2>&1 </dev/null &\n")
}

impl Guest {
    /// The host's kernel routes for it, without any rule but address translation.
    async fn plain(dir: &Path) -> anyhow::Result<Self> {
        run("ip tuntap add plain mode tap; ip address add 10.0.2.2/24 dev plain; ip link set plain up
            echo 1 >/proc/sys/net/ipv4/ip_forward
            nft 'add table ip plain; add chain ip plain out { type nat hook postrouting priority 100; }'
            nft add rule ip plain out iifname plain masquerade")?;
        let setup = dir.join("setup");
        fs::write(&setup, shell_server())?;
        let options = "-nodefaults -display none -machine q35 -accel tcg,tb-size=64 -cpu qemu64,+rdrand -m 256 \
            -kernel kernel -initrd initrd -serial null -netdev tap,id=net0,ifname=plain,script=no,downscript=no \
            -device virtio-net-pci,netdev=net0,romfile=";
        let mut qemu = Command::new("setpriv");
        qemu.args(["--pdeathsig", "KILL", "qemu-system-x86_64"]).args(options.split_whitespace());
        qemu.args(["-append", "cryptomgr.notests noreplace-smp console=ttyS0 quiet"]);
        qemu.arg("-fw_cfg").arg(format!("name=opt/sublet/setup,file={}", setup.display()));
        qemu.current_dir(images()?.join("tiny")).stdin(Stdio::null()).kill_on_drop(true);
        Self::Plain { _qemu: qemu.spawn()? }.ready().await
    }

    async fn rent(dir: &Path, tenant: &Home, has_tap: bool) -> anyhow::Result<Self> {
        let mut section = HypervisorSection::from(HypervisorConfig::new(dir.into(), images()?, UNIT));
        section.accel = AccelChoice::Tcg;
        section.keeper_binary = sublet_binary()?;
        section.network = Network::Internet;
        section.allowed_networks = vec![SERVER.parse().map_err(anyhow::Error::msg)?];
        section.tap.enabled = has_tap;
        let manifest = Manifest {
            image: "tiny".into(),
            ssh_authorized_keys: vec![fs::read_to_string(tenant.ssh_public_key())?.trim().to_owned()],
            ports: vec![SHELL_PORT],
            ..Manifest::default()
        };
        let (provider, traits) = (Address::ZERO, Default::default());
        let order = LeaseOrder { lease: LEASE, unit: UNIT, units: 1, manifest, cost: 0, provider, traits };
        let host = Hypervisor::from_section(section, OWNER, 0)?;
        let access = host.provision(&order).await?.access.context("the machine has no address")?;
        host.stop_after(LEASE, AT_MOST).await?;
        let mut login = Command::from(ssh::command(tenant, &ssh::known_hosts(LEASE), &access)?);
        ensure!(
            login.arg(shell_server()).stdin(Stdio::null()).status().await?.success(),
            "ssh cannot log in"
        );
        Self::Rented(host).ready().await
    }

    async fn ready(self) -> anyhow::Result<Self> {
        let answers = async || Ok(self.run("true", 0).await.ok());
        until("a guest does not answer", AT_MOST, answers).await?;
        Ok(self)
    }

    async fn mbps(&self, transfer: Transfer, count: u32) -> anyhow::Result<f64> {
        let produce = format!("dd if=/dev/zero bs={BLOCK_BYTES} count={count}");
        let consume = format!("dd of=/dev/null bs={BLOCK_BYTES}");
        let (line, blocks) = match transfer {
            Transfer::ToPort => (consume, count),
            Transfer::FromPort => (produce, 0),
            Transfer::Download => {
                (format!("nc {SERVER} {SOURCE} -e {consume} count={count} iflag=fullblock"), 0)
            }
            Transfer::Upload => (format!("nc {SERVER} {SINK} -e {produce}"), 0),
        };
        let began = Instant::now();
        self.run(&line, blocks).await?;
        Ok(f64::from(count) * f64::from(BLOCK_BYTES) * 8.0 / 1e6 / began.elapsed().as_secs_f64())
    }

    /// Runs a line with so many blocks as its input, and reads all of its output.
    async fn run(&self, line: &str, blocks: u32) -> anyhow::Result<()> {
        let mut connection: Connection = match self {
            Self::Plain { .. } => Box::new(TcpStream::connect(("10.0.2.15", SHELL_PORT)).await?),
            Self::Rented(host) => host.connect(LEASE, SHELL_PORT).await?,
        };
        connection.write_all(format!("{line} && printf +; exit\n").as_bytes()).await?;
        let mut block = vec![0; usize::try_from(BLOCK_BYTES)?];
        for _ in 0..blocks {
            connection.write_all(&block).await?;
        }
        connection.shutdown().await?;
        let mut last = 0;
        while let Some(end) = connection.read(&mut block).await?.checked_sub(1) {
            last = block[end];
        }
        ensure!(last == b'+', "the guest has failed to run: {line}");
        Ok(())
    }
}
