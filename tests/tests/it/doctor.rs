//! `sublet doctor`: what keeps a provider from selling is found, with what to do.

use serde_json::Value;
use sublet::devnet::market::SELLER_FUNDS;
use sublet_daemon::backend::accel_of_new_host;
use sublet_tests::{command::run, sublet_binary};

use crate::support::{ask, devnet, host};

fn finding<'a>(found: &'a Value, part: &str) -> &'a Value {
    found.as_array().unwrap().iter().find(|finding| finding["part"] == part).unwrap()
}

#[tokio::test]
async fn the_doctor_finds_what_keeps_a_provider_from_selling_and_what_does_not() {
    let (_dir, mut net) = devnet().await;
    let provider = net.add_node("provider", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    let examine = async || {
        let said = ask(&provider, &["--output", "json", "doctor"]).await;
        // An error of the command is a second document.
        let found = serde_json::Deserializer::from_str(&said.stdout).into_iter::<Value>().next();
        (said.code, found.unwrap().unwrap())
    };
    let (code, found) = examine().await;
    assert_eq!(code, Some(4), "{found}");
    let funds = finding(&found, "funds");
    assert_eq!(funds["verdict"], "failed");
    assert!(funds["remedy"].as_str().unwrap().contains("sublet wallet deposit"), "{funds}");
    let machines = finding(&found, "machines");
    assert!(machines["detail"].as_str().unwrap().contains("tiny has booted under tcg"), "{machines}");
    for part in ["chain", "clock", "gas money", "versions"] {
        assert_eq!(finding(&found, part)["verdict"], "ok", "{found}");
    }

    assert_eq!(ask(&provider, &["wallet", "deposit", "20"]).await.code, Some(0));
    let (_, found) = examine().await;
    assert_eq!(finding(&found, "funds")["verdict"], "ok", "{found}");
    net.chain.pause();
    let (code, found) = examine().await;
    net.chain.resume();
    assert_eq!((code, &finding(&found, "chain")["verdict"]), (Some(4), &Value::from("failed")), "{found}");
    net.down().await.unwrap();
}

#[tokio::test]
async fn provider_check_names_unusable_devices_and_never_calls_them_ok() {
    /// Runs a command with a `/dev` that has neither `kvm` nor `net/tun`.
    const WITHOUT_DEVICES: [&str; 5] = ["--bind", "/", "/", "--dev", "/dev"];
    let (_dir, mut net) = devnet().await;
    let provider = net.add_node("provider", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    let check = async |accel: &str, network: &str| {
        let mut command = tokio::process::Command::new("bwrap");
        command.args(WITHOUT_DEVICES).arg(sublet_binary().unwrap()).arg("--home").arg(provider.home().path());
        command.args(["--output", "json", "provider", "check"]);
        command.env("SUBLET__PROVIDER__HYPERVISOR__ACCEL", accel);
        command.env("SUBLET__PROVIDER__HYPERVISOR__NETWORK", network);
        run(command).await.unwrap()
    };
    let causes = ["/dev/kvm cannot be opened", "accel = ", "/dev/net/tun cannot be opened", "modprobe tun"];

    let degraded = check("auto", "none").await;
    assert_eq!(degraded.code, Some(0), "{degraded:?}");
    let report: Value = serde_json::from_str(&degraded.stdout).unwrap();
    assert!(causes.iter().all(|cause| report["warnings"].to_string().contains(cause)), "{report}");
    assert!(!report["found"].to_string().contains("namespaces"), "{report}");

    let refused = check("kvm", "internet").await;
    assert_ne!(refused.code, Some(0), "{refused:?}");
    assert!(causes.iter().all(|cause| refused.stderr.contains(cause)), "{refused:?}");
    net.down().await.unwrap();
}

#[test]
fn a_new_host_sells_emulated_machines_only_by_choice_or_on_a_development_chain() {
    for (flag, chain, written) in [
        ("auto", Some(8453), "kvm"),
        ("auto", None, "kvm"),
        ("auto", Some(31_337), "auto"),
        ("tcg", Some(8453), "tcg"),
    ] {
        assert_eq!(accel_of_new_host(flag, chain), written);
    }
}
