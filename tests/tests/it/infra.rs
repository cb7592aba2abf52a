//! Infrastructure on chain: what a document says is staked for, dealt, run, and changed by a vote.

mod managers;
mod replacing;
mod versions;

mod open_suite {
    mod spread;
}

use std::{fs, path::Path};

use alloy_primitives::Address;
use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLERS, add_seller, deposit},
};
use sublet_api::client::ClientError;
use sublet_infra::Specification;
use sublet_market::amount::BASE_UNITS_PER_CTK;
use sublet_tests::{command::until, images};

use crate::{
    deployments::{read_elsewhere, root, until_dead},
    support::{SOON, ask, devnet, host, told, until_offers},
};

/// Votes that take seconds, so that a test can wait for them on its chain's clock.
pub(crate) const QUICK: [&str; 10] = [
    "--voting-delay",
    "1s",
    "--voting-period",
    "60s",
    "--execution-delay",
    "60s",
    "--quorum",
    "40",
    "--draw-blocks",
    "2",
];

/// Two workers of the demo's guest; `epoch` is long enough for everything but where it is the subject.
pub(crate) fn document(workers: u32, epoch: &str) -> String {
    format!(
        "tosca_definitions_version: tosca_simple_yaml_1_3
metadata: {{ template_name: shop }}
imports: [ infra_types.yaml ]
topology_template:
  node_templates:
    hosts: {{ type: sublet.nodes.Operator }}
    node:
      type: sublet.nodes.Worker
      properties: {{ image: tiny }}
      capabilities: {{ host: {{ properties: {{ num_cpus: 1, mem_size: 128 MiB, disk_size: 1 GiB }} }} }}
      requirements: [ operated_by: hosts ]
    web:
      type: sublet.nodes.Group
      properties: {{ workers: {workers} }}
      requirements: [ composed_of: node ]
    tests:
      type: sublet.nodes.Validator
      properties: {{ tests: [ tcp 22 ] }}
      requirements: [ validates: web ]
  policies:
    - stake: {{ type: sublet.policies.Stake, properties: {{ seat: 2 CTK, leave_after: 1m }} }}
    - lot: {{ type: sublet.policies.Decentralization, properties: {{ epoch: {epoch} }} }}
"
    )
}

pub(crate) fn write(dir: &Path, text: &str) -> String {
    let path = dir.join("shop.yaml");
    fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

async fn state(node: &NodeProcess) -> Value {
    told(node, &["infra", "status", "shop"]).await
}

async fn wait(net: &Devnet, seconds: u64) {
    net.chain.advance(seconds).await.unwrap();
}

/// The documents of the literature, whole: shards of 5,000 workers, and confidential workers.
#[tokio::test]
async fn the_examples_are_imported_and_come_back_as_they_were() {
    let (dir, mut net) = devnet().await;
    let founder = net.add_node("founder", 0, None).await.unwrap();
    fs::write(dir.path().join("infra_types.yaml"), sublet_infra::specification::TYPES).unwrap();
    let mut files = Vec::new();
    for (name, app, workers) in [("shards", "shards", 5_000), ("confidential", "vault", 2)] {
        let path = root().join("examples/infrastructure").join(name).with_extension("yaml");
        let made = told(&founder, &["infra", "create", path.to_str().unwrap()]).await;
        assert_eq!((&made["name"], &made["workers"]), (&app.into(), &workers.into()), "{made}");
        let exported = ask(&founder, &["infra", "export", app]).await.stdout;
        let read = Specification::read(&fs::read_to_string(&path).unwrap()).unwrap();
        assert_eq!(exported, read.text);
        let json = told(&founder, &["infra", "export", app]).await;
        assert_eq!(Specification::read(&json.to_string()).unwrap(), read);
        let written = dir.path().join(name).with_extension("yaml");
        fs::write(&written, exported).unwrap();
        files.extend([path, written]);
        told(&founder, &["infra", "verify", app]).await;
    }
    let found = read_elsewhere(&files).await;
    for pair in files.chunks(2) {
        let [own, exported] = [0, 1].map(|at| &found[pair[at].to_str().unwrap()]["groups"]);
        assert!(own.as_array().unwrap().len() >= 4 && own == exported, "{found}");
    }
    let nowhere = format!("/v1/applications/{}", Address::ZERO);
    let shown = founder.client().unwrap().get::<Value>(&nowhere).await;
    assert!(matches!(&shown, Err(ClientError::Refused(no)) if no.code == "not_found"), "{shown:?}");
    net.down().await.unwrap();
}

#[tokio::test]
async fn a_vote_of_the_hosts_grows_a_group_and_nobody_else_can() {
    let (dir, mut net) = devnet().await;
    let founder = net.add_node("founder", 0, None).await.unwrap();
    let ada = net.add_node("ada", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
    let file = write(dir.path(), &document(2, "1h"));
    let made = told(&founder, &[&["infra", "create", &file][..], &QUICK].concat()).await;
    let application = made["application"].as_str().unwrap();
    told(&founder, &["infra", "entrust", "shop", "topology", "governance"]).await;
    // Anybody can call an application so: money goes to an address.
    let by_name = ask(&ada, &["infra", "join", "shop", "--seats", "3"]).await;
    let said = by_name.stderr.to_lowercase();
    assert!(by_name.code == Some(4) && said.contains(&application.to_lowercase()), "{by_name:?}");
    told(&ada, &["infra", "join", application, "--seats", "3"]).await;
    let grown = write(dir.path(), &document(3, "1h"));
    let refused = ask(&founder, &["infra", "import", "shop", &grown]).await;
    assert!(refused.code == Some(4) && refused.stderr.contains("put it to the vote"), "{refused:?}");
    let plan = told(&ada, &["infra", "plan", "shop", &grown]).await;
    assert_eq!((&plan["by_vote"], &plan["bytes"]), (&true.into(), &1.into()), "the difference alone: {plan}");
    let stranger = ask(&founder, &["infra", "propose", "shop", &grown]).await;
    assert!(stranger.stderr.contains("join first"), "{stranger:?}");
    wait(&net, 2).await;
    let proposed = told(&ada, &["infra", "propose", "shop", &grown, "--why", "more visitors"]).await;
    let id = proposed["proposal"].as_str().unwrap();
    wait(&net, 5).await;
    told(&ada, &["infra", "vote", "shop", id, "for"]).await;
    let early = ask(&ada, &["infra", "execute", "shop", id]).await;
    assert!(early.stderr.contains("the proposal is active"), "{early:?}");
    for _ in 0..2 {
        wait(&net, 65).await;
        told(&ada, &["infra", "execute", "shop", id]).await;
    }
    let after = state(&ada).await;
    assert_eq!(
        (&after["version"], &after["proposals"][0]["state"]),
        (&2.into(), &"executed".into()),
        "{after}"
    );
    let exported = ask(&ada, &["infra", "export", "shop"]).await.stdout;
    assert_eq!(exported, Specification::read(&document(3, "1h")).unwrap().text);
    net.down().await.unwrap();
}

/// A host whose node runs an orchestrator beside its market. Its node dies before it starts its worker, and when it has reported
/// it; and will once more before it removes one.
async fn worker_host(net: &mut Devnet, name: &str, application: &str) -> NodeProcess {
    let node = net.add_node(name, 10 * BASE_UNITS_PER_CTK, Some(host(1, 256, 2))).await.unwrap();
    told(&node, &["infra", "join", application]).await;
    let path = node.home().config();
    let room = "{ vcpus = 2, memory_mib = 256, disk_gib = 2 }";
    let section = format!(
        "\n[orchestrator]\napplication = \"{application}\"\ncapacity = {room}\ntraits = [\"region=eu\"]\n"
    );
    fs::write(&path, fs::read_to_string(&path).unwrap() + &section).unwrap();
    let node = net.restart(name, Some("infra.run")).unwrap();
    let node = until_dead(net, &node, Some("infra.reported")).await;
    let node = until_dead(net, &node, Some("infra.remove")).await;
    node.wait_until_up().await.unwrap();
    node
}

#[tokio::test]
async fn a_worker_runs_where_the_lot_puts_it_and_is_gone_when_its_host_leaves() {
    let (dir, mut net) = devnet().await;
    let founder = net.add_node("founder", 0, None).await.unwrap();
    let file =
        write(dir.path(), &document(1, "1h").replace("image: tiny", "image: tiny, traits: [ region=eu ]"));
    let made = told(&founder, &[&["infra", "create", &file][..], &QUICK].concat()).await;
    let application = made["application"].as_str().unwrap().to_owned();
    let ada = worker_host(&mut net, "ada", &application).await;
    let up = until("the worker is not up", SOON, async || {
        let now = state(&founder).await;
        Ok((now["workers"][0]["alive"] == true).then_some(now))
    });
    let up = up.await.unwrap();
    assert_eq!(
        up["workers"][0]["host"].as_str().unwrap().to_lowercase(),
        format!("{:#x}", ada.address().unwrap())
    );
    let machines = ada.home().path().join("machines/workers");
    let count =
        || fs::read_dir(&machines).unwrap().filter(|entry| entry.as_ref().unwrap().path().is_dir()).count();
    assert_eq!(count(), 1);
    told(&founder, &["infra", "verify", "shop"]).await;
    let status = ask(&ada, &["status"]).await;
    assert!(!status.stdout.contains("has no offer"), "{status:?}");
    told(&ada, &["infra", "leave", "shop"]).await;
    wait(&net, 3_700).await;
    // Nobody is left to begin the next epoch: the next host does, and has the worker.
    let ben = worker_host(&mut net, "ben", &application).await;
    until("the worker has not moved", SOON, async || {
        let worker = state(&founder).await["workers"][0].clone();
        let host = worker["host"].as_str().unwrap_or_default().to_lowercase();
        Ok((worker["alive"] == true && host == format!("{:#x}", ben.address().unwrap())).then_some(()))
    })
    .await
    .unwrap();
    let ada = until_dead(&mut net, &ada, None).await;
    until("the old machine is still there", SOON, async || Ok((count() == 0).then_some(()))).await.unwrap();
    told(&ada, &["infra", "withdraw", "shop"]).await;
    let wallet = told(&ada, &["wallet", "balance"]).await;
    assert_eq!(wallet["wallet"], (10 * BASE_UNITS_PER_CTK).to_string(), "the stake is back");
    net.down().await.unwrap();
}

mod long_suite {
    mod attacks;
    mod unfit;

    use super::*;

    /// The same file, for who would rather rent than recruit.
    #[tokio::test]
    async fn a_specification_is_fulfilled_by_leases_of_the_market() {
        let (dir, mut net) = devnet().await;
        add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        until_offers(&buyer, 1).await;
        let file = write(dir.path(), &document(1, "1h").replace("128 MiB", "256 MiB"));
        let market = ["infra", "create", &file, "--by", "market", "--yes"];
        let unpriced = ask(&buyer, &market).await;
        assert!(unpriced.stderr.contains("--max-price"), "{unpriced:?}");
        told(&buyer, &[&market[..], &["--max-price", "12 CTK/h", "--lease", "10m"]].concat()).await;
        until("the worker is not up", SOON, async || {
            let shop = told(&buyer, &["deploy", "show", "shop"]).await;
            Ok((shop["state"] == "running" && shop["groups"][0]["machines"][0]["host_name"] == "shop-web-1")
                .then_some(()))
        })
        .await
        .unwrap();
        assert_eq!(
            told(&buyer, &["infra", "status"]).await,
            Value::Array(Vec::new()),
            "nothing of it is on chain"
        );
        net.down().await.unwrap();
    }
}
