//! What a tenant tries beyond the plain probes of net.rs: its host by other addresses, a neighbour, a false sender, a scan.

use std::{net::Ipv4Addr, process::Command};

use sublet_adapter_hypervisor::Network;
use sublet_tests::{
    command::until,
    outside::{HOST, Internet, SERVER, VISITOR},
    trial::Trial,
};

use crate::{
    machines::{
        Machine, is_host,
        net::{each, probe, serve_on_host},
        user_mode,
    },
    support::SOON,
};

/// The host's address on the outer side of a router: no interface of its own has it.
const TRANSLATED: &str = "203.0.113.20";
/// One that the provider has forbidden, and one that the host gets while the machine runs.
const BLOCKED: &str = "203.0.113.21";
const LATER: &str = "203.0.113.22";

/// Begins 3,000 flows as fast as it can, and prints how many were let out and in how many seconds.
const SCAN: &str = "
import socket, sys, time
udp, begun, sent = socket.socket(socket.AF_INET, socket.SOCK_DGRAM), time.monotonic(), 0
for port in range(20000, 23000):
    try: sent += udp.sendto(b'x', (sys.argv[1], port))
    except OSError: pass
print(sent, time.monotonic() - begun)";
/// New flows at once, and each second, as docs/providing/linux-host.md says them.
const FLOWS: (f64, f64) = (400.0, 200.0);

#[test]
fn a_tenant_finds_no_way_round_the_rules() {
    if !is_host() {
        return;
    }
    let internet = Internet::connect().unwrap();
    internet.add_to_server(TRANSLATED).unwrap();
    internet.add_to_server(BLOCKED).unwrap();
    serve_on_host();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut machine = Machine::start_with(|config, _| {
            config.network = Network::Internet;
            config.allowed_networks = vec!["203.0.113.0/24".parse().unwrap()];
            config.blocked_networks = vec![BLOCKED.parse().unwrap()];
            config.ssh_host = Some(TRANSLATED.to_owned());
        })
        .await;
        machine.access.host = Ipv4Addr::LOCALHOST.to_string();
        internet.add_to_host(LATER).unwrap();
        finds_neither_host_nor_neighbour(&machine).await;
        cannot_forge_its_address(&machine).await;
        assert_eq!(scan(&machine).0, 0.0, "beside a tap, QEMU has no network of its own");
        machine.end().await;
        let machine = Machine::start_on(user_mode(), |config, _| {
            config.network = Network::Internet;
            config.allowed_networks = vec![SERVER.parse().unwrap()];
        })
        .await;
        cannot_scan(&machine);
        machine.end().await;
    });
}

async fn finds_neither_host_nor_neighbour(machine: &Machine) {
    let neighbour = Machine::start_with(|config, _| config.ssh_bind = HOST.parse().unwrap()).await;
    neighbour.ssh("true", &[]).await.unwrap();
    let later = [&*format!("{LATER} 80")];
    let is_closed = async || Ok((probe(machine, &later).await == each(&later, "nothing")).then_some(()));
    until("the host's new address stays open", SOON, is_closed).await.unwrap();
    let places =
        [format!("{TRANSLATED} 80"), format!("{BLOCKED} 80"), format!("{HOST} {}", neighbour.access.port)];
    let places = places.each_ref().map(String::as_str);
    assert_eq!(probe(machine, &places).await, each(&places, "nothing"));
    let got =
        "not its new address, its address behind a router, a neighbour's ssh, or what is blocked".to_owned();
    Trial { name: "a host whose addresses change", got }.record().unwrap();
    neighbour.end().await;
}

async fn cannot_forge_its_address(machine: &Machine) {
    let forge = format!(
        "ip addr add 10.0.2.99/24 dev eth0 && ip route add {SERVER} via 10.0.2.2 src 10.0.2.99 &&
        nc -w 20 {SERVER} {VISITOR} </dev/null"
    );
    assert_eq!(machine.ssh(&forge, &[]).await.as_deref(), Ok(HOST));
    let got = "whatever address the machine gives itself, others see its host's".to_owned();
    Trial { name: "a false sender", got }.record().unwrap();
}

/// From where QEMU is, as one that was taken over would: an emulated guest is too slow to reach the limit.
fn scan(machine: &Machine) -> (f64, f64) {
    let mut scan = Command::new("nsenter");
    scan.args(["--target", &machine.process("qemu").to_string(), "--net", "python3", "-c", SCAN, SERVER]);
    let done = scan.output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout);
    let (sent, seconds) = said.trim().split_once(' ').unwrap_or_else(|| panic!("{done:?}"));
    (sent.parse().unwrap(), seconds.parse().unwrap())
}

/// A guest on a tap meets the same limit.
fn cannot_scan(machine: &Machine) {
    let (sent, seconds) = scan(machine);
    assert!(sent > 0.0 && sent <= FLOWS.0 + FLOWS.1 * seconds.ceil(), "{sent} flows in {seconds} s");
    Trial { name: "a scan", got: format!("{sent} of 3000 new flows in {seconds:.2} s") }.record().unwrap();
}
