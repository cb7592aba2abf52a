//! A guest on a tap: many connections at once, IPv6, the router, and the record of what machines contact. What a machine
//! reaches over IPv4, and how fast, is in machines/net.rs.

mod selling_suite {
    use std::{fs, net::SocketAddr, os::unix::fs::PermissionsExt as _};

    use futures::future::try_join_all;
    use nix::{
        sys::signal::{Signal, kill},
        unistd::Pid,
    };
    use sublet_adapter::{
        Adapter as _,
        backend::{Flow, FlowLog as _},
    };
    use sublet_adapter_hypervisor::{HypervisorConfig, Network, TapConfig};
    use sublet_tests::{
        command::until,
        outside::{HOST6, Internet, NEIGHBOUR6, SERVER, SERVER6},
        sublet_binary,
    };
    use tokio::{io::AsyncReadExt as _, runtime::Runtime, time::timeout};

    use crate::{
        machines::{
            Machine, is_host,
            net::{each, probe},
            user_mode,
        },
        support::SOON,
    };

    const AT_ONCE: usize = 256;

    /// A counter of the kernel's TCP, in the form of `/proc/net/netstat`.
    fn counter(netstat: &str, name: &str) -> u64 {
        let mut lines = netstat.lines().filter(|line| line.starts_with("TcpExt:")).map(str::split_whitespace);
        let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
        names.zip(values).find(|(found, _)| *found == name).unwrap().1.parse().unwrap()
    }

    fn with_internet(config: &mut HypervisorConfig) {
        config.network = Network::Internet;
        config.allowed_networks = vec!["203.0.113.0/24".parse().unwrap()];
    }

    #[tokio::test]
    async fn of_256_connections_at_once_none_waits_for_a_retransmission_or_starts_a_process() {
        // Every process for a machine is this program, which notes its starts.
        let dir = tempfile::tempdir().unwrap();
        let (program, starts) = (dir.path().join("sublet"), dir.path().join("starts"));
        let real = sublet_binary().unwrap();
        let script =
            format!("#!/bin/sh\necho \"$2\" >>{}\nexec {} \"$@\"\n", starts.display(), real.display());
        fs::write(&program, script).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
        let machine = Machine::start_with(|config, order| {
            config.keeper_binary = program;
            order.manifest.ports = vec![8080];
        })
        .await;
        // It stands still, so that all of them wait in its backlog together.
        let serve = "tcpsvd -c 1000 -b 1000 -l guest 0 8080 echo hello >/dev/null 2>&1 </dev/null &
            until netstat -ltn | grep -q ':8080 '; do :; done; kill -STOP $!; echo $!";
        let server = machine.ssh(serve, &[]).await.unwrap();
        let namespace = format!("/proc/{}/net/netstat", machine.process("qemu"));
        let repeated = || counter(&fs::read_to_string(&namespace).unwrap(), "TCPSynRetrans");
        let (started_before, repeated_before) = (fs::read_to_string(&starts).unwrap(), repeated());
        assert!(started_before.contains("--enter"), "{started_before}");

        let connections = (0..AT_ONCE).map(|_| machine.host.connect(machine.lease, 8080));
        let connections = try_join_all(connections).await.unwrap();
        assert_eq!(repeated(), repeated_before, "first packets that were sent again");
        assert_eq!(fs::read_to_string(&starts).unwrap(), started_before);
        let guest = machine.ssh(&format!("cat /proc/net/netstat; kill -CONT {server}"), &[]).await.unwrap();
        assert_eq!(counter(&guest, "ListenDrops"), 0);
        for mut connection in connections {
            let mut said = String::new();
            timeout(SOON, connection.read_to_string(&mut said)).await.unwrap().unwrap();
            assert_eq!(said, "hello\n");
        }
        machine.end().await;
        crate::support::passed(
            "selling",
            "of 256 connections at once none waits for a retransmission or starts a process",
        );
    }

    #[test]
    fn a_guest_reaches_the_ipv6_internet_but_not_the_site_of_its_host() {
        const BLOCKED: &str = "2a00:db8:3::1";
        const PRIVATE: &str = "fd00:ec2::254";
        if !is_host() {
            return;
        }
        let mut internet = Internet::connect().unwrap();
        internet.add_ipv6(&[BLOCKED, PRIVATE]).unwrap();
        Runtime::new().unwrap().block_on(async {
            let mut tap = TapConfig::default();
            tap.blocked_ipv6_networks = vec![format!("{BLOCKED}/48")];
            let machine = Machine::start_on(tap, |config, _| with_internet(config)).await;
            let public = [&*format!("{SERVER6} 80")];
            let reaches =
                async || Ok((probe(&machine, &public).await == each(&public, "reached")).then_some(()));
            until("the guest gets no IPv6", SOON, reaches).await.unwrap();
            let never = [HOST6, NEIGHBOUR6, BLOCKED, PRIVATE].map(|address| format!("{address} 80"));
            let mail = format!("{SERVER6} 25");
            let never: Vec<&str> = never.iter().chain([&mail]).map(String::as_str).collect();
            assert_eq!(probe(&machine, &never).await, each(&never, "nothing"));
            machine.host.isolate(machine.lease, true).await.unwrap();
            assert_eq!(probe(&machine, &public).await, each(&public, "nothing"));
            machine.end().await;
        });
        crate::support::passed("selling", "a guest reaches the ipv6 internet but not the site of its host");
    }

    #[test]
    fn the_router_gives_a_lease_passes_refusals_on_and_is_replaced_when_it_dies() {
        if !is_host() {
            return;
        }
        let _internet = Internet::connect().unwrap();
        Runtime::new().unwrap().block_on(async {
            let machine = Machine::start_with(|config, _| with_internet(config)).await;
            let ask = "printf '#!/bin/sh\\necho $ip $router $dns' >/tmp/say; chmod +x /tmp/say
                udhcpc -n -q -s /tmp/say 2>/dev/null";
            assert_eq!(machine.ssh(ask, &[]).await.as_deref(), Ok("10.0.2.15 10.0.2.2 10.0.2.3"));
            let closed = machine.ssh(&format!("nc -w 20 {SERVER} 9 </dev/null"), &[]).await.unwrap_err();
            assert!(closed.contains("Connection refused"), "{closed}");

            let is_router = |pid: &i32| {
                fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.contains("--route"))
            };
            let router = machine.processes().into_iter().map(|(_, pid)| pid).find(is_router).unwrap();
            kill(Pid::from_raw(router), Signal::SIGKILL).unwrap();
            let public = [&*format!("{SERVER} 80")];
            let reaches =
                async || Ok((probe(&machine, &public).await == each(&public, "reached")).then_some(()));
            until("the router is not started again", SOON, reaches).await.unwrap();
            machine.end().await;
        });
        crate::support::passed(
            "selling",
            "the router gives a lease passes refusals on and is replaced when it dies",
        );
    }

    #[test]
    fn what_a_machine_has_contacted_is_known_after_it_has_ended() {
        if !is_host() {
            return;
        }
        let _internet = Internet::connect().unwrap();
        let now = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        Runtime::new().unwrap().block_on(async {
            for tap in [TapConfig::default(), user_mode()] {
                let machine = Machine::start_on(tap, |config, _| with_internet(config)).await;
                let contact = format!(
                    "nc -w 5 example.org 443; nc -w 1 {SERVER} 25; timeout 1 nslookup a.org {SERVER}:5300; true"
                );
                let before = now();
                machine.ssh(&contact, &[]).await.unwrap();
                let after = now();
                machine.host.isolate(machine.lease, true).await.unwrap();
                machine.host.deprovision(machine.lease).await.unwrap();

                let flows = machine.host.take_flows().await.unwrap();
                let mut seen: Vec<_> = flows.iter().map(|flow| (flow.remote, flow.is_udp)).collect();
                seen.sort();
                seen.dedup();
                let at = |port| SocketAddr::new(SERVER.parse().unwrap(), port);
                assert_eq!(seen, [(at(443), false), (at(5300), true)], "not its resolver, nor what was refused");
                let is_then = |flow: &Flow| flow.lease == machine.lease && flow.first <= after && before <= flow.last;
                assert!(flows.iter().any(is_then), "{flows:?} from {before} to {after}");
                assert_eq!(machine.host.take_flow_gaps(), []);
                assert_eq!(machine.host.take_flows().await.unwrap(), []);
            }
        });
        crate::support::passed("selling", "what a machine has contacted is known after it has ended");
    }
}
