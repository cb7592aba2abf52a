//! How an application's workers are spread, by its hosts' credentials.

use std::fs;

use serde_json::json;
use sublet_market::amount::BASE_UNITS_PER_CTK;
use sublet_tests::command::until;

use crate::{
    infra::{QUICK, document, state, wait, write},
    open_suite::passed,
    support::{SOON, ask, devnet, host, reconfigured, told},
};

#[tokio::test]
async fn two_accounts_of_one_operator_count_together_and_a_host_without_credentials_is_unknown() {
    let (dir, mut net) = devnet().await;
    let auditor = net.add_node("auditor", 0, None).await.unwrap();
    let made =
        told(&auditor, &[&["infra", "create", &write(dir.path(), &document(3, "1h"))][..], &QUICK].concat())
            .await;
    let application = made["application"].as_str().unwrap();
    let mut issuer = String::new();
    let mut names = Vec::new();
    for (name, claims) in
        [("a", ["legal_name=Acme", "region=eu"]), ("b", ["legal_name=ACME", "region=us"]), ("c", ["", ""])]
    {
        let node = net.add_node(name, 10 * BASE_UNITS_PER_CTK, Some(host(1, 256, 2))).await.unwrap();
        let mut certificate = format!("0x{}", "0".repeat(64));
        if !claims[0].is_empty() {
            let to = node.address().unwrap().to_string();
            let issue = ["credential", "issue", "--to", &to, "--claim", claims[0], "--claim", claims[1]];
            let issued = ask(&auditor, &issue).await;
            let file = dir.path().join(name);
            fs::write(&file, issued.stdout).unwrap();
            let added = told(&node, &["credential", "add", file.to_str().unwrap()]).await;
            issuer = added["issuer"].as_str().unwrap().to_owned();
            certificate = added["id"].as_str().unwrap().to_owned();
        }
        told(&node, &["infra", "join", application, "--certificate", &certificate]).await;
        names.push(name);
    }
    let room = "{ vcpus = 1, memory_mib = 256, disk_gib = 2 }";
    let section = format!("\n[orchestrator]\napplication = \"{application}\"\ncapacity = {room}\n");
    for name in names {
        reconfigured(&mut net, name, |text| text + &section).await;
    }
    wait(&net, 1).await;
    let are_up = async || {
        let workers = state(&auditor).await["workers"].take();
        Ok((workers.as_array().unwrap().iter().filter(|it| it["alive"] == true).count() == 3).then_some(()))
    };
    until("the workers are not up", SOON, are_up).await.unwrap();

    let command = ["infra", "spread", "shop", "--issuer", &issuer];
    let spread = told(&auditor, &command).await;
    assert_eq!(
        spread["operators"],
        json!([{ "value": "acme", "workers": 2 }, { "value": null, "workers": 1 }]),
        "{spread}"
    );
    assert_eq!(
        (spread["regions"].as_array().unwrap().len(), spread["unverified"].as_array().unwrap().len()),
        (3, 1)
    );
    assert_eq!(told(&net.nodes()[1], &command).await, spread, "a host sees its own credential too");
    assert_eq!(ask(&auditor, &["infra", "spread", "shop", "--max-share", "34%"]).await.code, Some(0));
    let above = ask(&auditor, &[&command[..], &["--max-share", "67%"]].concat()).await;
    assert!(above.code == Some(4) && above.stderr.contains("one operator, one cloud:"), "{above:?}");
    let stranger = format!("did:pkh:eip155:1:0x{}", "11".repeat(20));
    assert_eq!(
        told(&auditor, &["infra", "spread", "shop", "--issuer", &stranger]).await["operators"][0]["workers"],
        3
    );
    passed("a node reports the shares of operators and regions by the hosts' credentials");
    net.down().await.unwrap();
}
