//! A typo in a document costs no host its stake.

use serde_json::Value;
use sublet::devnet::{Devnet, NodeProcess};
use sublet_contracts::Application as Contract;
use sublet_market::amount::BASE_UNITS_PER_CTK;
use sublet_tests::command::until;

use crate::{
    infra::{QUICK, document, state, wait, write},
    support::{SOON, ask, devnet, host, reconfigured, told},
};

/// A host of a new application with this document, once its node has said that it cannot run it.
async fn unfit_host(
    net: &mut Devnet,
    founder: &NodeProcess,
    (name, file): (&str, &str),
) -> (NodeProcess, String) {
    let made = ask(founder, &[&["infra", "create", file, "-o", "json"][..], &QUICK].concat()).await;
    assert!(made.stderr.contains("\"tinny\" of node is no stock image ("), "{made:?}");
    let made: Value = serde_json::from_str(&made.stdout).unwrap();
    let application = made["application"].as_str().unwrap().to_owned();
    let node = net.add_node(name, 10 * BASE_UNITS_PER_CTK, Some(host(1, 256, 2))).await.unwrap();
    told(&node, &["infra", "join", &application]).await;
    let room = "{ vcpus = 2, memory_mib = 256, disk_gib = 2 }";
    let section = format!("\n[orchestrator]\napplication = \"{application}\"\ncapacity = {room}\n");
    let node = reconfigured(net, name, |text| text + &section).await;
    let says = async || {
        Ok(ask(&node, &["status", "-o", "json"]).await.stdout.contains("cannot run version 1").then_some(()))
    };
    until("the host does not say what is wrong", SOON, says).await.unwrap();
    (node, application)
}

#[tokio::test]
async fn a_host_stays_out_while_it_cannot_run_the_document_and_resigns_where_that_is_too_late() {
    let (dir, mut net) = devnet().await;
    let founder = net.add_node("founder", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
    let typo = document(1, "1h").replace("image: tiny", "image: tinny");
    let (ada, shop) = unfit_host(&mut net, &founder, ("ada", &write(dir.path(), &typo))).await;
    let (shop, account) =
        (net.bank.infra().application(shop.parse().unwrap()).await.unwrap(), ada.address().unwrap());
    // Out from the second epoch on; a host that went on reporting would be back in the third.
    for number in 2..=4 {
        wait(&net, 3_700).await;
        let has_begun = async || Ok((shop.ask(Contract::epochCall {}).await?.number == number).then_some(()));
        until("the next epoch does not begin", SOON, has_begun).await.unwrap();
        let own = shop.ask(Contract::hostCall { account }).await.unwrap();
        assert!(!own.present && own.freeAt == 0, "epoch {number}");
    }
    told(&founder, &["infra", "import", "shop", &write(dir.path(), &document(1, "1h"))]).await;
    let runs = async || Ok((state(&founder).await["workers"][0]["alive"] == true).then_some(()));
    until("the corrected document does not run", SOON, runs).await.unwrap();

    let strict = typo.replace("leave_after: 1m", "leave_after: 1m, most_misses: 2");
    let (ben, strict) = unfit_host(&mut net, &founder, ("ben", &write(dir.path(), &strict))).await;
    let (strict, account) =
        (net.bank.infra().application(strict.parse().unwrap()).await.unwrap(), ben.address().unwrap());
    let has_left = async || Ok((strict.ask(Contract::hostCall { account }).await?.freeAt > 0).then_some(()));
    until("the host does not resign", SOON, has_left).await.unwrap();
    net.down().await.unwrap();
}
