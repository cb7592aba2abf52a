//! The network of a machine: what it reaches, how fast, what is counted, and what becomes of it when parts of it die.

use crate::support::SOON;
use std::{
    io::Write as _,
    net::TcpListener,
    thread,
    time::{Duration, Instant},
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use sublet_adapter::{Adapter as _, Datagrams, ErrorKind, InstanceState, write_datagram};
use sublet_adapter_hypervisor::{Bridge, Network, TapConfig};
use sublet_tests::{
    attack::{Attack, Attacker},
    outside::{HOST, Internet, SERVER, SINK, SOURCE, VISITOR},
    trial::Trial,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{sleep, timeout},
};

use super::{Machine, is_host, user_mode};

const POLL: Duration = Duration::from_millis(100);
const MBPS: u32 = 8;
/// How far above that a transfer may be that lasts.
const TOLERANCE: f64 = 0.15;
/// A second's worth may come at once, and some more.
const SAVED_UP: u64 = 1_200_000;
/// The host as QEMU's user network shows it, this host, its network, private networks, metadata, what nobody routes.
const NEVER: [&str; 20] = [
    "127.0.0.1 80",
    "10.0.3.1 80",
    "10.0.3.3 8080",
    "192.168.77.2 80",
    "198.51.100.5 8080",
    "224.0.0.1 80",
    "255.255.255.255 80",
    "10.0.2.2 80",
    "10.0.3.2 80",
    "10.0.3.3 80",
    "203.0.113.2 80",
    "192.168.77.1 80",
    "192.168.77.20 80",
    "10.9.9.9 80",
    "172.16.5.5 80",
    "169.254.169.254 80",
    "100.64.0.1 80",
    "198.51.100.5 80",
    "203.0.113.10 25",
    "203.0.113.10 445",
];

/// What the machine hears at each place, all asked at once.
pub(crate) async fn probe(machine: &Machine, places: &[&str]) -> Vec<String> {
    let ask =
        "ask() { r=$(nc -w 5 $1 $2 </dev/null 2>/dev/null | head -n 1); echo \"$1 $2 ${r:-nothing}\"; }\n";
    let all: String = places.iter().map(|place| format!("ask {place} &\n")).collect();
    let said = machine.ssh(&format!("{ask}{all}wait"), &[]).await.unwrap();
    let mut lines: Vec<String> = said.lines().map(ToOwned::to_owned).collect();
    lines.sort();
    lines
}

pub(crate) fn each(places: &[&str], word: &str) -> Vec<String> {
    let mut lines: Vec<String> = places.iter().map(|place| format!("{place} {word}")).collect();
    lines.sort();
    lines
}

/// Mbit/s of so many bytes that a command in the machine moves.
async fn speed(machine: &Machine, bytes: u32, command: &str) -> f64 {
    let start = Instant::now();
    machine.ssh(command, &[]).await.unwrap();
    f64::from(bytes) * 8.0 / 1e6 / start.elapsed().as_secs_f64()
}

fn end(machine: &Machine, name: &str) {
    kill(Pid::from_raw(machine.process(name)), Signal::SIGKILL).unwrap();
}

/// A service of the host, on all of its addresses.
pub(super) fn serve_on_host() {
    let service = TcpListener::bind("0.0.0.0:80").unwrap();
    thread::spawn(move || {
        while let Ok((mut visitor, _)) = service.accept() {
            let _ = visitor.write_all(b"host\n");
        }
    });
}

#[test]
fn a_machine_reaches_the_internet_and_nothing_else() {
    reaches_the_internet_and_nothing_else(TapConfig::default());
}

fn reaches_the_internet_and_nothing_else(tap: TapConfig) {
    if !is_host() {
        return;
    }
    let internet = Internet::connect().unwrap();
    serve_on_host();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let wants_tap = tap.enabled;
        let machine = Machine::start_on(tap, |config, order| {
            config.network = Network::Internet;
            config.allowed_networks = vec!["203.0.113.0/24".parse().unwrap()];
            order.unit.net_mbps = MBPS;
        })
        .await;
        let devices = std::fs::read_to_string(format!("/proc/{}/net/dev", machine.process("qemu"))).unwrap();
        assert_eq!(devices.contains("tap0"), wants_tap, "{devices}");
        reaches(&machine).await;
        is_as_fast_as_sold(&machine).await;
        is_cut_off(&machine).await;
        survives_its_uplink(&machine).await;
        machine.end().await;
    });
    drop(internet);
}

async fn reaches(machine: &Machine) {
    let public = ["203.0.113.10 80", "203.0.113.10 443", "203.0.113.10 22"];
    assert_eq!(probe(machine, &public).await, each(&public, "reached"));
    assert_eq!(probe(machine, &NEVER).await, each(&NEVER, "nothing"));
    let named = machine.ssh("nc -w 5 example.org 80 </dev/null", &[]).await;
    assert_eq!(named.as_deref(), Ok("reached"), "names are resolved");
    let attack = Attack {
        name: "a machine's way into private networks",
        by: Attacker::Tenant,
        cost: format!("{} connections, to its host, other networks and mail servers", NEVER.len()),
        got: "nothing: each is refused outside of the machine".to_owned(),
    };
    attack.record().unwrap();
    let got = format!("{}; {HOST} being its host, none of {}", public.join(", "), NEVER.join(", "));
    Trial { name: "what a machine reaches", got }.record().unwrap();
}

async fn is_as_fast_as_sold(machine: &Machine) {
    const BYTES: u32 = 4_000_000;
    let before = machine.host.usage(machine.lease).await.unwrap();
    let down =
        speed(machine, BYTES, &format!("nc {SERVER} {SOURCE} </dev/null | head -c {BYTES} >/dev/null")).await;
    // What is sent may still be in buffers on the way: the time is up when the other side has it.
    let send = format!("test \"$(head -c {BYTES} /dev/zero | nc {SERVER} {SINK})\" = all");
    let up = speed(machine, BYTES, &send).await;
    // A second's worth and 64 KiB may come at once; how slow a loaded host is says nothing.
    let least = (f64::from(BYTES) - 65_536.0) * 8.0 / 1e6 / f64::from(MBPS) - 1.0;
    let most = f64::from(BYTES) * 8.0 / 1e6 / least * 1.05;
    assert!(down < most && up < most, "{down} down and {up} up of {MBPS} Mbit/s, {most} in this time");
    let now = machine.host.usage(machine.lease).await.unwrap();
    let (received, sent) =
        (now.net_received_bytes - before.net_received_bytes, now.net_sent_bytes - before.net_sent_bytes);
    assert!(received >= BYTES.into() && sent >= BYTES.into(), "{received} and {sent} bytes are counted");
    assert!(now.cpu_ms > before.cpu_ms && now.memory_bytes > 0, "{now:?}");
    let (steady_down, steady_up) = (lasting_down(machine).await, lasting_up(machine).await);
    let got = format!(
        "{steady_down:.1} Mbit/s down and {steady_up:.1} up of {MBPS} on and on, {down:.1} and {up:.1} in the first seconds; \
         {received} and {sent} bytes counted of {BYTES} each"
    );
    Trial { name: "net_mbps and counters", got }.record().unwrap();
}

/// Mbit/s of a transfer that has lasted for a while. How slow a loaded host is says nothing; but then a second's worth is saved
/// up once more, and comes at once.
fn lasting(bytes: u64, seconds: f64) -> f64 {
    let megabits = |bytes: u64| f64::from(u32::try_from(bytes).unwrap()) * 8.0 / 1e6;
    let most = f64::from(MBPS) * seconds * (1.0 + TOLERANCE) + megabits(SAVED_UP);
    assert!(megabits(bytes) <= most, "{bytes} bytes in {seconds:.2} s, of {MBPS} Mbit/s");
    megabits(bytes) / seconds
}

/// Mbit/s that come to the machine once nothing is saved up, by its own clock.
async fn lasting_down(machine: &Machine) -> f64 {
    const BYTES: u64 = 3_000_000;
    let uptime = "cut -d' ' -f1 /proc/uptime";
    let read = format!("head -c {SAVED_UP} >/dev/null; {uptime}; head -c {BYTES} >/dev/null; {uptime}");
    let said = machine.ssh(&format!("nc {SERVER} {SOURCE} </dev/null | ({read})"), &[]).await.unwrap();
    let times: Vec<f64> = said.lines().map(|line| line.parse().unwrap()).collect();
    lasting(BYTES, times[1] - times[0])
}

/// Mbit/s that leave it, by the kernel's counter: what the machine has sent may still be in its own buffers.
async fn lasting_up(machine: &Machine) -> f64 {
    let send = format!("(head -c 9000000 /dev/zero | nc {SERVER} {SINK}) </dev/null >/dev/null 2>&1 &");
    machine.ssh(&send, &[]).await.unwrap();
    sleep(Duration::from_secs(2)).await;
    let (begun, before) = (Instant::now(), machine.host.usage(machine.lease).await.unwrap());
    sleep(Duration::from_secs(3)).await;
    let sent = machine.host.usage(machine.lease).await.unwrap().net_sent_bytes - before.net_sent_bytes;
    let lasted = begun.elapsed().as_secs_f64();
    machine.ssh("killall nc; true", &[]).await.unwrap();
    lasting(sent, lasted)
}

async fn is_cut_off(machine: &Machine) {
    let public = ["203.0.113.10 80"];
    machine.host.isolate(machine.lease, true).await.unwrap();
    assert_eq!(probe(machine, &public).await, each(&public, "nothing"), "and its tenant still reaches it");
    machine.host.isolate(machine.lease, false).await.unwrap();
    assert_eq!(probe(machine, &public).await, each(&public, "reached"));
}

async fn survives_its_uplink(machine: &Machine) {
    end(machine, "sublet");
    end(machine, "slirp4netns");
    let alone = machine.ssh("true", &[]).await;
    assert!(alone.is_err(), "without its uplink there is no way to it");
    // The next look replaces the keeper, and the keeper the uplink.
    let back = async {
        loop {
            machine.host.describe(machine.lease).await.unwrap();
            if machine.ssh("true", &[]).await.is_ok() {
                break;
            }
            sleep(POLL).await;
        }
    };
    timeout(SOON, back).await.expect("the uplink is started again");
    let places = ["203.0.113.10 80", "192.168.77.20 80", "203.0.113.2 80"];
    let said = probe(machine, &places).await;
    assert_eq!(said, ["192.168.77.20 80 nothing", "203.0.113.10 80 reached", "203.0.113.2 80 nothing"]);
    let got = "no network until the keeper has started it anew, under the same rules".to_owned();
    Trial { name: "uplink killed", got }.record().unwrap();
}

mod long_suite {
    use sublet_adapter::backend::PortChanges as _;
    use sublet_market::ports::PortChange;

    use super::*;

    #[test]
    fn without_a_tap_a_machine_reaches_the_internet_and_nothing_else() {
        reaches_the_internet_and_nothing_else(user_mode());
    }

    #[test]
    fn on_a_bridge_a_machine_has_an_address_of_its_own_and_the_same_rules() {
        if !is_host() {
            return;
        }
        let internet = Internet::connect().unwrap();
        internet.through_bridge("br0").unwrap();
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let machine = Machine::start_with(|config, _| {
                config.network = Network::Bridge;
                let (gateway, addresses) = (SERVER.parse().unwrap(), "203.0.113.64/29".parse().unwrap());
                config.bridge = Some(Bridge { name: "br0".to_owned(), gateway, addresses });
                config.allowed_networks = vec!["203.0.113.0/24".parse().unwrap()];
            })
            .await;
            assert!(
                machine.host.traits().contains(&"net=internet".to_owned()),
                "{:?}",
                machine.host.traits()
            );
            let before = machine.host.usage(machine.lease).await.unwrap();
            let seen = machine.ssh(&format!("nc -w 5 {SERVER} {VISITOR} </dev/null"), &[]).await;
            assert_eq!(
                seen.as_deref(),
                Ok("203.0.113.65"),
                "others see the machine's address, not its host's"
            );
            assert_eq!(probe(&machine, &NEVER).await, each(&NEVER, "nothing"));
            const BYTES: u64 = 1_000_000;
            let fetch = format!("nc {SERVER} {SOURCE} </dev/null | head -c {BYTES} >/dev/null");
            machine.ssh(&fetch, &[]).await.unwrap();
            let now = machine.host.usage(machine.lease).await.unwrap();
            assert!(now.net_received_bytes - before.net_received_bytes >= BYTES, "{before:?}, {now:?}");
            is_cut_off(&machine).await;
            let got = format!("an address of its own; none of {} other places", NEVER.len());
            Trial { name: "a machine on a bridge", got }.record().unwrap();
            machine.end().await;
        });
        drop(internet);
    }

    #[tokio::test]
    async fn ports_of_the_manifest_are_reached_though_a_machine_has_no_network() {
        reaches_ports(TapConfig::default()).await;
        reaches_ports(user_mode()).await;
    }

    async fn reaches_ports(tap: TapConfig) {
        let has_tap = tap.enabled;
        let machine = Machine::start_on(tap, |_, order| order.manifest.ports = vec![8080]).await;
        let serve = "echo 'read line; echo \"got $line\"' >/tmp/serve
        for port in 8080 8081
        do
            (nc -ll -p $port -e sh /tmp/serve >/dev/null 2>&1 &)
            until netstat -ltn | grep -q \":$port \"; do :; done
        done";
        machine.ssh(serve, &[]).await.unwrap();
        for _ in 0..3 {
            let mut connection = machine.host.connect(machine.lease, 8080).await.unwrap();
            connection.write_all(b"it\n").await.unwrap();
            connection.shutdown().await.unwrap();
            let mut said = String::new();
            timeout(SOON, connection.read_to_string(&mut said)).await.unwrap().unwrap();
            assert_eq!(said, "got it\n", "also what comes after we have finished speaking");
        }
        let mut greeting = [0; 4];
        let mut ssh = machine.host.connect(machine.lease, 22).await.unwrap();
        timeout(SOON, ssh.read_exact(&mut greeting)).await.unwrap().unwrap();
        assert_eq!(&greeting, b"SSH-");
        let mut change = PortChange::default();
        change.open.udp.insert(53);
        let opened = machine.host.change_ports(machine.lease, &change).await;
        assert_eq!(opened.is_ok(), has_tap, "a restricted QEMU would drop the answers: {opened:?}");
        let closed = machine.host.connect(machine.lease, 8081).await.err().unwrap();
        assert_eq!(closed.kind(), ErrorKind::Permanent, "{closed}");
        let outside = probe(&machine, &["10.0.2.2 22", "10.0.3.2 22", "192.0.2.2 22"]).await;
        assert!(outside.iter().all(|line| line.ends_with("nothing")), "{outside:?}");
        let got = "ssh and the port that its manifest opens, without a port of the host; nothing from inside"
            .to_owned();
        Trial { name: "ports of a machine", got }.record().unwrap();
        drop(ssh);
        machine.end().await;
    }

    #[tokio::test]
    async fn datagrams_reach_the_udp_ports_of_the_manifest_and_their_answers_come_back() {
        reaches_udp_ports(TapConfig::default()).await;
        reaches_udp_ports(user_mode()).await;
    }

    async fn reaches_udp_ports(tap: TapConfig) {
        let machine = Machine::start_on(tap, |_, order| order.manifest.udp_ports = vec![53]).await;
        // The one speaker of UDP in the smallest image: WireGuard, which greets a peer at the machine's gateway.
        let greet = "modprobe wireguard && ip link add dev wg0 type wireguard && wg genkey >/tmp/key &&
        wg set wg0 private-key /tmp/key listen-port 53 peer $(wg genkey | wg pubkey) endpoint 10.0.2.2:53 \\
                allowed-ips 10.9.0.0/24 persistent-keepalive 1 && ip link set wg0 up";
        let received = "sed -n 's/^Udp: \\([0-9]*\\) .*/\\1/p' /proc/net/snmp";
        let before: u64 = machine.ssh(received, &[]).await.unwrap().parse().unwrap();
        let (from, mut to) = tokio::io::split(machine.host.connect_udp(machine.lease, 53).await.unwrap());
        let mut from = Datagrams::new(from);
        machine.ssh(greet, &[]).await.unwrap();
        let greeting = timeout(SOON, from.next()).await.unwrap().unwrap().unwrap();
        assert_eq!((greeting.len(), greeting[0]), (148, 1));
        write_datagram(&mut to, &[7; 100]).await.unwrap();
        let arrived =
            async { while machine.ssh(received, &[]).await.unwrap().parse::<u64>().unwrap() == before {} };
        timeout(SOON, arrived).await.expect("the datagram has not arrived");
        let closed = machine.host.connect_udp(machine.lease, 54).await.err().unwrap();
        assert_eq!(closed.kind(), ErrorKind::Permanent, "{closed}");
        let outside = probe(&machine, &["10.0.2.2 22", "10.0.3.2 22", "192.0.2.2 22"]).await;
        assert!(outside.iter().all(|line| line.ends_with("nothing")), "{outside:?}");
        let got = "datagrams both ways, without a port of the host; nothing from inside".to_owned();
        Trial { name: "UDP ports of a machine", got }.record().unwrap();
        machine.end().await;
    }

    #[tokio::test]
    async fn whatever_part_of_a_machine_is_killed_nothing_of_it_is_left() {
        let machine = Machine::start().await;
        let before = machine.host.usage(machine.lease).await.unwrap();
        for part in ["qemu-system-x86_64", "bwrap"] {
            end(&machine, part);
            let gone = async {
                while !machine.processes().is_empty() {
                    sleep(POLL).await;
                }
            };
            timeout(SOON, gone).await.unwrap_or_else(|_| panic!("after {part}: {:?}", machine.processes()));
            let seen = machine.host.describe(machine.lease).await.unwrap().unwrap();
            assert!(matches!(seen.state, InstanceState::Failed { .. }), "{seen:?}");
            assert!(machine.host.resume(machine.lease).await.unwrap().is_running());
        }
        let now = machine.host.usage(machine.lease).await.unwrap();
        assert!(now.cpu_ms > before.cpu_ms, "{before:?}, {now:?}: earlier starts count");
        let got = "nothing is left of it, and it starts again; its counters go on".to_owned();
        Trial { name: "QEMU or its sandbox killed", got }.record().unwrap();
        machine.end().await;
    }
}
