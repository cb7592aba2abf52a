//! A market of release 0.2.0 gets the mended contracts, and a member switches to them without losing anything.

use std::fs;

use serde_json::Value;
use sublet::devnet::{NodeProcess, market::deposit};
use sublet_chain::{ChainOptions, Deployment, deploy_released};
use sublet_market::amount::BASE_UNITS_PER_CTK;

use super::{document, wait, write};
use crate::support::{SOON, ask, devnet, host, reconfigured, told};

/// What `doctor` finds of the contracts: a verdict, a detail and a remedy on each line.
async fn diagnosis(node: &NodeProcess) -> String {
    let said = ask(node, &["--output", "json", "doctor"]).await;
    // An error of the command is a second document.
    let found =
        serde_json::Deserializer::from_str(&said.stdout).into_iter::<Vec<Value>>().next().unwrap().unwrap();
    let ours = found.iter().filter(|one| one["part"] == "contracts");
    let lines: Vec<_> =
        ours.map(|one| format!("{} {} {}", one["verdict"], one["detail"], one["remedy"])).collect();
    lines.join("\n")
}

/// Fails unless a command is refused in these words.
async fn refused(node: &NodeProcess, args: &[&str], words: &str) {
    let said = ask(node, args).await;
    assert!(said.code == Some(4) && said.stderr.contains(words), "{said:?}");
}

#[tokio::test]
async fn faults_are_named_and_a_member_switches_only_when_nothing_is_left_in_the_old_contracts() {
    let (dir, mut net) = devnet().await;
    let (url, key) = (net.chain.url().to_owned(), net.wallet().await.unwrap());
    Box::pin(deploy_released(&url, key, ChainOptions::default(), &mut net.deployment)).await.unwrap();
    let ada = net.add_node("ada", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
    let shop = told(&ada, &["infra", "create", &write(dir.path(), &document(1, "1h"))]).await;
    let shop = shop["application"].as_str().unwrap();
    told(&ada, &["infra", "join", shop]).await;

    let found = diagnosis(&ada).await;
    assert!(found.contains("Vouchers of release 0.2.0: a sponsor cannot end a voucher"), "{found}");
    assert!(
        found.lines().all(|line| line.starts_with("\"warning\"") && line.contains("--replace")),
        "{found}"
    );
    let (own, copy) = (ada.home().path().join("deployment.json"), dir.path().join("copy.json"));
    fs::copy(&own, &copy).unwrap();
    let (file, network) = (copy.to_str().unwrap(), net.network_file());
    let network = network.to_str().unwrap();
    let verified = ask(&ada, &["chain", "verify", "--rpc-url", &url, "--deployment", file]).await;
    assert!(verified.code == Some(0) && verified.stderr.contains("Sla2 of release 0.2.0"), "{verified:?}");
    refused(&ada, &["network", "update", network], "the node is running").await;

    ada.stop(SOON).await;
    let extend =
        ["chain", "extend", "--replace", "--rpc-url", &url, "--deployment", file, "--network", network];
    let extended = ask(&ada, &extend).await;
    assert!(extended.stdout.contains(&format!("sublet network update {network}")), "{extended:?}");
    let stake = format!("sublet infra leave {shop}").to_lowercase();
    let update = ask(&ada, &["network", "update", network]).await;
    assert!(update.code == Some(4) && update.stderr.to_lowercase().contains(&stake), "{update:?}");
    assert_eq!(Deployment::read(&own).unwrap(), net.deployment);

    // The file is put there by hand.
    fs::copy(&copy, &own).unwrap();
    let start = ask(&ada, &["node", "run"]).await;
    assert!(start.code == Some(1) && start.stderr.to_lowercase().contains(&stake), "{start:?}");
    told(&ada, &["network", "update", "--abandon"]).await;
    assert!(diagnosis(&ada).await.to_lowercase().contains(&stake));
    told(&ada, &["network", "update", "--back"]).await;
    told(&ada, &["infra", "leave", shop]).await;
    wait(&net, 61).await;
    told(&ada, &["infra", "withdraw", shop]).await;

    assert_eq!(told(&ada, &["network", "update", network]).await["abandoned"], Value::Array(Vec::new()));
    assert_eq!(Deployment::read(&own).unwrap(), Deployment::read(&copy).unwrap());
    let ada = reconfigured(&mut net, "ada", |text| text).await;
    assert!(diagnosis(&ada).await.starts_with("\"ok\""));
    assert_eq!(told(&ada, &["wallet", "balance"]).await["wallet"], (10 * BASE_UNITS_PER_CTK).to_string());
    net.down().await.unwrap();
}

#[tokio::test]
async fn an_offer_and_a_bid_with_the_old_arbiter_hold_a_switch_back() {
    let (dir, mut net) = devnet().await;
    let (url, key) = (net.chain.url().to_owned(), net.wallet().await.unwrap());
    Box::pin(deploy_released(&url, key, ChainOptions::default(), &mut net.deployment)).await.unwrap();
    let ada = net.add_node("ada", 50 * BASE_UNITS_PER_CTK, Some(host(1, 512, 4))).await.unwrap();
    deposit(&ada, 50 * BASE_UNITS_PER_CTK).await.unwrap();
    told(&ada, &["offer", "post", "--memory", "128MiB", "--price", "9 CTK/h", "--uptime", "99.5"]).await;
    // It is too low for that offer.
    told(&ada, &["bid", "post", "--max-rate", "1 CTK/h", "--for", "10m", "--uptime", "99.5"]).await;
    ada.stop(SOON).await;

    let copy = dir.path().join("copy.json");
    let file = copy.to_str().unwrap();
    let update = ["network", "update", "--deployment", file];
    let mut wrong = net.deployment.clone();
    wrong.companions.remove("reservations");
    wrong.write(&copy).unwrap();
    refused(&ada, &update, "lacks contracts that this home has (reservations)").await;
    Deployment { chain_id: 1, ..wrong }.write(&copy).unwrap();
    refused(&ada, &update, "another market").await;

    net.deployment.write(&copy).unwrap();
    told(&ada, &["chain", "extend", "--replace", "--rpc-url", &url, "--deployment", file]).await;
    refused(&ada, &update, "the bid or lease").await;
    refused(&ada, &update, "post it again after the switch").await;
    net.down().await.unwrap();
}
