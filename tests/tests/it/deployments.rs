//! Deployments: what a file says should run, the buyer's node keeps running.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
};

use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLERS, add_seller, deposit},
};
use sublet_infra::{Inputs, Template};
use sublet_tests::{command::until, images};
use tokio::process::Command;

use crate::support::{SOON, ask, devnet, told, until_offers};

/// The repository.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// A document with these node templates, and policies behind them.
fn document(nodes: &str) -> String {
    format!(
        "tosca_definitions_version: tosca_simple_yaml_1_3\nmetadata: {{ template_name: shop }}\ntopology_template:\n  \
         node_templates:\n{nodes}"
    )
}

/// A group of machines of 256 MiB.
fn group(name: &str, properties: &str) -> String {
    format!(
        "    {name}:\n      type: sublet.nodes.Machine\n      properties: {{ max_price: 12 CTK/h, lease: 10m{properties} }}\n      \
         capabilities:\n        host: {{ properties: {{ num_cpus: 1, mem_size: 256 MiB, disk_size: 1 GiB }} }}\n"
    )
}

fn write(dir: &Path, text: &str) -> String {
    let path = dir.join("shop.yaml");
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

async fn buyer(net: &mut Devnet) -> NodeProcess {
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    buyer
}

async fn until_state(buyer: &NodeProcess, state: &str) -> Value {
    until("the deployment does not come to this state", SOON, async || {
        let shop = told(buyer, &["deploy", "show", "shop"]).await;
        Ok((shop["state"] == state).then_some(shop))
    })
    .await
    .unwrap()
}

async fn destroy(buyer: &NodeProcess) {
    told(buyer, &["deploy", "destroy", "shop", "--yes"]).await;
    until("the deployment is still there", SOON, async || {
        Ok((told(buyer, &["deploy", "show"]).await == Value::Array(Vec::new())).then_some(()))
    })
    .await
    .unwrap();
}

/// What tosca-parser finds in files, by their paths.
pub(crate) async fn read_elsewhere(files: &[PathBuf]) -> Value {
    let run = async |program: &Path, arguments: &[&OsStr]| {
        let out = Command::new(program).args(arguments).current_dir(root()).output().await.unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        String::from_utf8(out.stdout).unwrap()
    };
    let requirements = ["tosca", "tests/tosca/requirements.txt", "a reader of TOSCA that is not ours"];
    let env = run(Path::new("scripts/python-env"), &requirements.map(OsStr::new)).await;
    let script = [OsStr::new("tests/tosca/read.py")];
    let files = files.iter().map(|file| file.as_os_str());
    let arguments: Vec<&OsStr> = script.into_iter().chain(files).collect();
    serde_json::from_str(&run(&Path::new(env.trim()).join("bin/python"), &arguments).await).unwrap()
}

#[tokio::test]
async fn another_reader_of_tosca_accepts_the_examples_and_what_we_write() {
    let (examples, dir) = (root().join("configs/deployments"), tempfile::tempdir().unwrap());
    std::fs::write(dir.path().join("sublet_types.yaml"), sublet_infra::TYPES).unwrap();
    let mut files = Vec::new();
    for entry in std::fs::read_dir(examples).unwrap() {
        let path = entry.unwrap().path();
        if path.file_name().unwrap() == "sublet_types.yaml" {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        let template = Template::read(&text, None, &Inputs::new())
            .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let written = dir.path().join(path.file_name().unwrap());
        std::fs::write(&written, template.to_yaml()).unwrap();
        files.extend([path, written].map(|file| (file, template.clone())));
    }
    assert!(files.len() >= 8);
    let paths: Vec<PathBuf> = files.iter().map(|(path, _)| path.clone()).collect();
    let found = read_elsewhere(&paths).await;
    for (path, template) in files {
        let groups: Vec<&String> = template.groups.keys().collect();
        let outputs: Vec<&String> = template.outputs.keys().collect();
        let seen = &found[path.to_str().unwrap()];
        assert_eq!(seen["groups"], serde_json::json!(groups), "{}", path.display());
        assert_eq!(seen["outputs"], serde_json::json!(outputs), "{}", path.display());
    }
}

/// The buyer's node dies at a place, and is started again to die at the next.
pub(crate) async fn until_dead(net: &mut Devnet, buyer: &NodeProcess, next: Option<&str>) -> NodeProcess {
    until("the node does not come by the place", SOON, async || Ok(buyer.exited().map(drop)))
        .await
        .unwrap_or_else(|error| panic!("{error}: {}", buyer.log_tail()));
    let buyer = net.restart(buyer.name(), next).unwrap();
    // It may come by the next place before it is up.
    let _ = buyer.wait_until_up().await;
    buyer
}

#[tokio::test]
async fn a_file_becomes_a_machine_and_goes_again() {
    let (dir, mut net) = devnet().await;
    add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let buyer = buyer(&mut net).await;
    until_offers(&buyer, 1).await;
    let wrong = write(dir.path(), &document(&group("web", ", colour: red")));
    let refused = ask(&buyer, &["deploy", "apply", &wrong, "--yes"]).await;
    assert!(
        refused.stderr.contains("shop.yaml:7:54: the properties of web has no key \"colour\""),
        "{refused:?}"
    );

    let file = write(dir.path(), &document(&group("web", "")));
    let plan = told(&buyer, &["deploy", "plan", &file]).await;
    assert_eq!(
        (&plan["changes"][0], plan["warnings"].as_array().unwrap().len()),
        (&"+ web: 1 new".into(), 0)
    );
    assert_eq!(told(&buyer, &["bid", "list"]).await, Value::Array(Vec::new()), "a plan does nothing");
    // A budget that is too small buys nothing, and says so.
    let policy =
        "  policies: [ { money: { type: sublet.policies.Budget, properties: { total: 0.5 CTK } } } ]\n";
    let poor = write(dir.path(), &(document(&group("web", "")) + policy));
    told(&buyer, &["deploy", "apply", &poor, "--yes"]).await;
    let trouble = until("nothing is said of the budget", SOON, async || {
        let shop = told(&buyer, &["deploy", "show", "shop"]).await;
        Ok(shop["trouble"].as_str().map(str::to_owned))
    });
    let trouble = trouble.await.unwrap();
    assert!(trouble.contains("of the total budget of 0.5 CTK there is 0.5 CTK left"), "{trouble}");
    assert_eq!(told(&buyer, &["bid", "list"]).await, Value::Array(Vec::new()));

    let file = write(dir.path(), &document(&group("web", "")));
    told(&buyer, &["deploy", "apply", &file, "--yes"]).await;
    let shop = until_state(&buyer, "running").await;
    let machine = &shop["groups"][0]["machines"][0];
    assert_eq!(machine["host_name"], "shop-web-1");
    let login = ask(&buyer, &["ssh", "shop-web-1", "--", "hostname"]).await;
    assert_eq!(login.stdout.trim(), "shop-web-1", "{login:?}");
    // The same again changes nothing.
    told(&buyer, &["deploy", "apply", &file, "--yes"]).await;
    let again = until_state(&buyer, "running").await;
    assert_eq!(again["groups"][0]["machines"][0]["lease"], machine["lease"]);
    // Its ten minutes are nearly over: there are more.
    let show = ["lease", "show", machine["lease"].as_str().unwrap()];
    let until_then = told(&buyer, &show).await["funded_until"].as_u64().unwrap();
    let now = buyer.status().await.unwrap().chain_time;
    net.chain.advance(until_then - 55 - now).await.unwrap();
    until("nobody pays for more time", SOON, async || {
        let lease = told(&buyer, &show).await;
        Ok((lease["funded_until"].as_u64() > Some(until_then)).then_some(()))
    })
    .await
    .unwrap();
    destroy(&buyer).await;
    let lease = told(&buyer, &show).await;
    assert_eq!(lease["state"], "ended");
    net.down().await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_machine_that_runs_becomes_a_deployment() {
        let (dir, mut net) = devnet().await;
        add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        let buyer = buyer(&mut net).await;
        until_offers(&buyer, 1).await;
        let rented =
            ["rent", "--memory", "256MiB", "--for", "10m", "--name", "old-web", "--port", "80", "--yes"];
        let lease = told(&buyer, &rented).await["id"].clone();
        let taken = ask(&buyer, &["deploy", "import", "shop", "old-web"]).await;
        assert!(taken.stdout.contains("    oldweb:\n      type: sublet.nodes.Machine\n"), "{taken:?}");
        let shop = until_state(&buyer, "running").await;
        assert_eq!(shop["groups"][0]["machines"][0]["lease"], lease);
        // The file that was printed says what there is.
        let file = write(dir.path(), &taken.stdout);
        let plan = told(&buyer, &["deploy", "plan", &file]).await;
        assert_eq!(plan["changes"], Value::Array(Vec::new()), "{plan}");
        let again = ask(&buyer, &["deploy", "import", "other", "old-web"]).await;
        assert!(again.stderr.contains("belongs to the deployment shop already"), "{again:?}");
        destroy(&buyer).await;
        net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_crash_at_any_step_buys_nothing_twice_and_forgets_no_machine() {
        let (dir, mut net) = devnet().await;
        net.add_node("hub", 0, None).await.unwrap();
        add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        buyer(&mut net).await;
        let buyer = net.restart("buyer", Some("deploy.buy.noted")).unwrap();
        buyer.wait_until_up().await.unwrap();
        until_offers(&buyer, 1).await;
        let file = write(dir.path(), &document(&group("web", "")));
        // The node may die before it answers.
        ask(&buyer, &["deploy", "apply", &file, "--yes"]).await;
        // The place of the machine was noted, its bid was not: that one never was. The next is kept, though nobody heard of it.
        let buyer = until_dead(&mut net, &buyer, Some("buyer.post.stored")).await;
        let buyer = until_dead(&mut net, &buyer, Some("deploy.release.noted")).await;
        let shop = until_state(&buyer, "running").await;
        assert_eq!(shop["groups"][0]["machines"].as_array().unwrap().len(), 1);
        assert_eq!(told(&buyer, &["bid", "list"]).await.as_array().unwrap().len(), 1, "one bid in all");
        ask(&buyer, &["deploy", "destroy", "shop", "--yes"]).await;
        let buyer = until_dead(&mut net, &buyer, None).await;
        until("the deployment is still there", SOON, async || {
            Ok((told(&buyer, &["deploy", "show"]).await == Value::Array(Vec::new())).then_some(()))
        })
        .await
        .unwrap();
        let leases = told(&buyer, &["lease", "list"]).await;
        assert_eq!((leases.as_array().unwrap().len(), &leases[0]["state"]), (1, &"ended".into()));
        net.down().await.unwrap();
    }
}
