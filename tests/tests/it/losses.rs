//! Where features meet, no disk and no money is lost without its owner's order, and `status` says what has happened.

use std::{fs, time::Duration};

use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
};
use sublet_market::amount::BASE_UNITS_PER_CTK;
use sublet_tests::{
    command::until,
    rpc_proxy::{Fault, RpcProxy},
};
use tempfile::TempDir;

use crate::{
    failure::cut_power,
    moves::in_guest,
    support::{SOON, ask, devnet, host, post_offer, reconfigured, told, unit, until_active, until_offers},
};

/// 9 CTK/h.
const RATE: u64 = 2_500_000_000_000_000;
const MARK: &str = "echo precious >/data/mark && sync";
const READ_MARK: &str = "cat /data/mark 2>/dev/null || echo empty";

async fn seller(net: &mut Devnet, name: &str, units: u32) -> NodeProcess {
    seller_at(net, name, units, RATE).await
}

async fn seller_at(net: &mut Devnet, name: &str, units: u32, rate: u64) -> NodeProcess {
    let node = net.add_node(name, SELLER_FUNDS, Some(host(units.min(2), 512, 8))).await.unwrap();
    deposit(&node, SELLER_FUNDS).await.unwrap();
    let mut offer = offer_of(unit(128), rate, false);
    offer.terms.units = units;
    post_offer(&node, &offer).await;
    node
}

/// A group `name` of one machine, with further properties.
fn group(name: &str, properties: &str) -> String {
    format!(
        "    {name}: {{ type: sublet.nodes.Machine, properties: {{ max_price: 9 CTK/h, {properties} }}, capabilities: \
         {{ host: {{ properties: {{ num_cpus: 1, mem_size: 128 MiB, disk_size: 1 GiB }} }} }} }}\n"
    )
}

/// A hub, a provider of two units, and a buyer.
struct Stage {
    dir: TempDir,
    net: Devnet,
    provider: NodeProcess,
    buyer: NodeProcess,
}

impl Stage {
    async fn new(deposited: u128) -> Self {
        Self::on(devnet().await, deposited).await
    }

    async fn on((dir, mut net): (TempDir, Devnet), deposited: u128) -> Self {
        // Whom all know: a node has another address after each start.
        net.add_node("hub", 0, None).await.unwrap();
        let provider = seller(&mut net, "provider", 2).await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, deposited).await.unwrap();
        until_offers(&buyer, 1).await;
        Self { dir, net, provider, buyer }
    }

    /// The same with a deployment of one machine, which has a mark on its disk. Returns its lease.
    async fn deployed(deposited: u128, properties: &str) -> (Self, String) {
        let stage = Self::new(deposited).await;
        stage.deploy("apply", &group("db", properties)).await;
        let lease = stage.until_another("").await;
        in_guest(&stage.buyer, &lease, MARK).await;
        (stage, lease)
    }

    /// Plans or applies a file of these groups.
    async fn deploy(&self, command: &str, groups: &str) -> Value {
        let file = self.dir.path().join("app.yaml");
        let head = "tosca_definitions_version: tosca_simple_yaml_1_3\nmetadata: { template_name: app }\n";
        fs::write(&file, format!("{head}topology_template:\n  node_templates:\n{groups}")).unwrap();
        let yes: &[&str] = if command == "apply" { &["--yes"] } else { &[] };
        told(&self.buyer, &[&["deploy", command, file.to_str().unwrap()], yes].concat()).await
    }

    async fn until_shown(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let shown = async || Ok(Some(told(&self.buyer, &["deploy", "show", "app"]).await).filter(&holds));
        let found = until(what, SOON, shown).await;
        found.unwrap_or_else(|error| panic!("{error}: {}", self.buyer.log_tail()))
    }

    /// Waits until the deployment runs, paid, with another lease for `db` than `old`, and returns that.
    async fn until_another(&self, old: &str) -> String {
        let lease =
            |app: &Value| app["groups"][0]["machines"][0]["lease"].as_str().unwrap_or_default().to_owned();
        let runs = |app: &Value| app["state"] == "running" && lease(app) != old && app["paid_until"].is_u64();
        lease(&self.until_shown("the deployment does not run", runs).await)
    }

    async fn restart_buyer(&mut self) {
        self.buyer = self.net.restart("buyer", None).unwrap();
        self.buyer.wait_until_up().await.unwrap();
    }
}

/// What `status` says, whether all is well or not.
async fn status(node: &NodeProcess) -> Value {
    serde_json::from_str(&ask(node, &["status", "-o", "json"]).await.stdout).unwrap()
}

async fn until_need(node: &NodeProcess, kind: &str) -> Value {
    let what = format!("status does not show {kind}");
    let found = until(&what, SOON, async || {
        let status = status(node).await;
        let need = status["needs"].as_array().unwrap().iter().find(|need| need["kind"] == kind).cloned();
        assert!(
            need.as_ref().is_none_or(|need| need["severity"] == "note" || status["well"] == false),
            "{status}"
        );
        Ok(need)
    });
    found.await.unwrap_or_else(|error| panic!("{error}: {}", node.log_tail()))
}

/// Starts a node that is to refuse, and returns what it has said.
async fn refusal(net: &mut Devnet, name: &str) -> String {
    let node = net.restart(name, None).unwrap();
    let end = until("the node starts", SOON, async || Ok(node.exited())).await.unwrap();
    assert!(!end.success());
    node.log_tail()
}

#[tokio::test]
async fn the_deposit_for_validators_is_in_the_quote_and_the_budget_and_hopeless_rentals_end_at_once() {
    let stage = Stage::new(BUYER_FUNDS).await;
    let offer = ["offer", "post", "--memory", "128MiB", "--price", "9 CTK/h", "--uptime", "99.5"];
    told(&stage.provider, &offer).await;
    until_offers(&stage.buyer, 2).await;
    let rent = async |time| {
        ask(&stage.buyer, &["rent", "--memory", "128MiB", "--uptime", "99.5", "--for", time]).await.stderr
    };
    let (short, long) = (rent("5m").await, rent("30m").await);
    assert!(short.contains("do not check a lease of less than 20m") && !short.contains("aside"), "{short}");
    assert!(long.contains("sets up to 15.12 CTK aside") && long.contains("validators"), "{long}");
    assert!(long.contains("the maximum cost is 19.66"), "{long}");
    let slip = ["rent", "--memory", "128MiB", "--for", "1h", "--max-rate", "50000/h"];
    let slip = ask(&stage.buyer, &slip).await.stderr;
    assert!(slip.contains("this needs") && slip.contains("times the usual price"), "{slip}");
    told(&stage.buyer, &["budget", "set", "10/day"]).await;
    let over = rent("30m").await;
    assert!(over.contains("deposit for validators") && over.contains("budget"), "{over}");

    let script = stage.dir.path().join("setup.sh");
    fs::write(&script, "#!/bin/sh\ntrue\n").unwrap();
    let rent =
        ["rent", "--memory", "128MiB", "--for", "5m", "--user-data", script.to_str().unwrap(), "--yes"];
    let hopeless = ask(&stage.buyer, &rent).await;
    assert!(hopeless.code == Some(4) && hopeless.stderr.contains("runs no user data"), "{hopeless:?}");
    assert_eq!(told(&stage.buyer, &["bid", "list"]).await[0]["phase"], "cancelled");
    stage.net.down().await.unwrap();
}

mod long_suite {
    mod migration;
    mod spending;
    mod uptime;

    use super::*;

    #[tokio::test]
    async fn a_deployment_whose_node_slept_gets_its_disk_back_and_status_says_so_until_it_is_acknowledged() {
        let (mut stage, old) = Stage::deployed(BUYER_FUNDS, "lease: 5m").await;
        stage.buyer.stop(SOON).await;
        stage.net.chain.advance(400).await.unwrap();
        stage.restart_buyer().await;
        let new = stage.until_another(&old).await;
        assert_eq!(in_guest(&stage.buyer, &new, READ_MARK).await, "precious");
        assert_eq!(until_need(&stage.buyer, "machine_lost").await["subject"], old.as_str());
        let acknowledged = ask(&stage.buyer, &["status", "--acknowledge"]).await;
        assert!(
            acknowledged.code == Some(0) && acknowledged.stdout.contains("all is well"),
            "{acknowledged:?}"
        );

        told(&stage.buyer, &["deploy", "destroy", "app", "--yes", "--watch"]).await;
        let kept = until_need(&stage.buyer, "disk_kept").await;
        assert_eq!(kept["remedy"], format!("sublet lease revive {new}"));
        assert_eq!(
            told(&stage.buyer, &["lease", "show", "app-db-1"]).await["id"],
            new.as_str(),
            "by its name"
        );
        // Without the chain, nothing is well.
        stage.net.chain.pause();
        let dark = status(&stage.buyer).await;
        stage.net.chain.resume();
        assert!(dark["well"] == false && dark["needs"][0]["kind"] == "chain_down", "{dark}");
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_deployment_with_a_generous_price_finds_a_cheap_machine_and_gets_its_disk_back() {
        let mut stage = Stage::new(BUYER_FUNDS).await;
        // Ten minutes of this price are more than the hour of its own price that a provider locks at most.
        let db = group("db", "lease: 5m").replace("9 CTK/h", "63 CTK/h");
        assert_eq!(stage.deploy("plan", &db).await["warnings"], Value::Array(Vec::new()));
        stage.deploy("apply", &db).await;
        let old = stage.until_another("").await;
        in_guest(&stage.buyer, &old, MARK).await;

        // An offer that can lock the whole bond does not shut out the provider who keeps the disk.
        seller_at(&mut stage.net, "dear", 1, 2 * RATE).await;
        until_offers(&stage.buyer, 2).await;
        stage.buyer.stop(SOON).await;
        stage.net.chain.advance(400).await.unwrap();
        stage.restart_buyer().await;
        let new = stage.until_another(&old).await;
        assert_eq!(in_guest(&stage.buyer, &new, READ_MARK).await, "precious");
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_deployment_grows_around_its_machine_and_a_plan_names_the_disks_that_it_deletes() {
        let (stage, lease) = Stage::deployed(BUYER_FUNDS, "lease: 10m").await;
        let (db, web) = (group("db", "lease: 10m"), group("web", "lease: 10m"));
        let changed = stage.deploy("plan", &group("db", "environment: { V: two }")).await;
        assert_eq!(
            changed["lost_disks"],
            serde_json::json!([{ "host_name": "app-db-1", "lease": lease, "replaced": true }])
        );
        assert_eq!(stage.deploy("plan", &web).await["lost_disks"][0]["replaced"], false);
        let both = db + &web;
        assert_eq!(stage.deploy("plan", &both).await["lost_disks"], Value::Array(Vec::new()));
        stage.deploy("apply", &both).await;
        assert_eq!(stage.until_another("").await, lease);
        assert_eq!(in_guest(&stage.buyer, &lease, READ_MARK).await, "precious");
        in_guest(&stage.buyer, "app-web-1", "ping -c 1 -w 5 app-db-1").await;
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_machine_whose_provider_left_while_its_buyer_slept_is_replaced_with_a_warning() {
        let (mut stage, old) = Stage::deployed(BUYER_FUNDS, "lease: 5m").await;
        stage.buyer.stop(SOON).await;
        cut_power(&stage.provider);
        stage.net.chain.advance(400).await.unwrap();
        seller(&mut stage.net, "other", 1).await;
        stage.restart_buyer().await;
        stage
            .until_shown("its kept disk is not bid for", |app| app.to_string().contains("its kept disk"))
            .await;
        stage.net.chain.advance(60).await.unwrap();
        let new = stage.until_another(&old).await;
        assert_eq!(in_guest(&stage.buyer, &new, READ_MARK).await, "empty");
        assert_eq!(until_need(&stage.buyer, "disk_not_restored").await["subject"], old.as_str());
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_machine_is_paid_before_an_update_that_nobody_serves_and_as_far_ahead_as_its_file_says() {
        // Enough for the machine's five minutes and an hour of its successor, and not for five minutes more.
        let (stage, lease) = Stage::deployed(98 * BASE_UNITS_PER_CTK / 10, "lease: 5m").await;
        let first_end =
            told(&stage.buyer, &["lease", "show", &lease]).await["funded_until"].as_u64().unwrap();
        stage.deploy("apply", &group("db", "lease: 1h, image: tyni")).await;
        let problem = until_need(&stage.buyer, "deployment_problem").await;
        assert!(problem["what"].as_str().unwrap().contains("running machines are paid first"), "{problem}");
        let now = stage.buyer.status().await.unwrap().chain_time;
        stage.net.chain.advance(first_end - 55 - now).await.unwrap();
        stage
            .until_shown("the machine is not paid", |app| app["paid_until"].as_u64() > Some(first_end))
            .await;

        let taken_back = group("db", "lease: 5m, paid_ahead: 20m");
        assert_eq!(stage.deploy("plan", &taken_back).await["lost_disks"], Value::Array(Vec::new()));
        stage.deploy("apply", &taken_back).await;
        let ahead = stage.buyer.status().await.unwrap().chain_time + 1_200;
        stage.until_shown("it is not paid ahead", |app| app["paid_until"].as_u64() >= Some(ahead)).await;
        assert_eq!(in_guest(&stage.buyer, &lease, READ_MARK).await, "precious");
        told(&stage.buyer, &["wallet", "withdraw", "--all", "--yes"]).await;
        assert_eq!(until_need(&stage.buyer, "funds_short").await["subject"], lease.as_str());
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_home_from_before_an_update_adopts_the_new_machine_and_rents_no_other() {
        let (mut stage, first) = Stage::deployed(BUYER_FUNDS, "lease: 30m").await;
        let (store, backup) = (stage.buyer.home().store(), stage.dir.path().join("backup.redb"));
        stage.buyer.stop(SOON).await;
        fs::copy(&store, &backup).unwrap();
        stage.restart_buyer().await;
        stage.deploy("apply", &group("db", "lease: 30m, environment: { V: two }")).await;
        let second = stage.until_another(&first).await;
        stage.buyer.stop(SOON).await;
        fs::copy(&backup, &store).unwrap();
        stage.restart_buyer().await;

        assert_eq!(stage.until_another(&first).await, second);
        assert_eq!(in_guest(&stage.buyer, "app-db-1", "echo $V").await, "two");
        assert_eq!(until_need(&stage.buyer, "lease_adopted").await["subject"], second.as_str());
        told(&stage.buyer, &["deploy", "destroy", "app", "--yes", "--watch"]).await;
        let leases = told(&stage.buyer, &["lease", "list"]).await;
        let states: Vec<&Value> = leases.as_array().unwrap().iter().map(|lease| &lease["state"]).collect();
        assert_eq!(states, ["ended", "ended"], "{leases}");
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_deployment_whose_machines_fail_one_after_another_stops_buying_and_says_why() {
        let mut stage = Stage::new(BUYER_FUNDS).await;
        let impatient = |text| text + "\n[buyer]\ngive_up_after = \"10s\"\n";
        stage.buyer = reconfigured(&mut stage.net, "buyer", impatient).await;
        until_offers(&stage.buyer, 1).await;
        stage.deploy("apply", &group("db", "lease: 10m")).await;
        let (mut lease, mut bought) = (String::new(), 0);
        let paused = loop {
            let is_new = |app: &Value| {
                app["state"] == "running" && app["groups"][0]["machines"][0]["lease"] != lease.as_str()
            };
            let app = stage
                .until_shown("it neither buys nor waits", |app| {
                    is_new(app) || app["trouble"].to_string().contains("in a row")
                })
                .await;
            if !is_new(&app) {
                break app;
            }
            lease = stage.until_another(&lease).await;
            bought += 1;
            assert!(bought <= 4, "it keeps buying: {app}");
            told(&stage.provider, &["lease", "close", &lease, "--yes"]).await;
        };
        assert!(paused.to_string().contains("its provider has given it up"), "{paused}");
        assert!(
            until_need(&stage.buyer, "deployment_problem").await["what"]
                .as_str()
                .unwrap()
                .contains("in a row")
        );
        assert_eq!(told(&stage.buyer, &["bid", "list"]).await.as_array().unwrap().len(), bought);
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn an_endpoint_that_denies_the_end_of_a_lease_is_named_and_holds_it_no_longer_than_its_funds() {
        let mut stage = Stage::new(BUYER_FUNDS).await;
        let liar = RpcProxy::start(stage.net.chain.url()).await.unwrap();
        let fallback = format!("[chain]\nfallback_rpc_urls = [\"{}\"]\n", liar.url());
        stage.buyer =
            reconfigured(&mut stage.net, "buyer", |text| text.replacen("[chain]\n", &fallback, 1)).await;
        until_offers(&stage.buyer, 1).await;
        let rented = told(&stage.buyer, &["rent", "--memory", "128MiB", "--for", "10m", "--yes"]).await;
        let lease = rented["id"].as_str().unwrap();
        until_active(&stage.buyer, lease).await;
        liar.set(Fault::Active).await.unwrap();
        told(&stage.provider, &["lease", "close", lease, "--yes"]).await;
        assert_eq!(until_need(&stage.buyer, "endpoints_disagree").await["subject"], lease);
        stage.net.chain.advance(1_500).await.unwrap();
        let is_over =
            async || Ok((told(&stage.buyer, &["bid", "show", lease]).await["phase"] == "done").then_some(()));
        until("the lease stays open", SOON, is_over)
            .await
            .unwrap_or_else(|e| panic!("{e}: {}", stage.buyer.log_tail()));
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_buyer_waits_for_announced_maintenance_and_no_node_starts_with_a_part_missing() {
        const GIVE_UP: Duration = Duration::from_secs(10);
        let mut stage = Stage::new(BUYER_FUNDS).await;
        let provider = stage.provider.status().await.unwrap().address.to_string();
        let rent =
            ["rent", "--memory", "128MiB", "--name", "web", "--for", "30m", "--provider", &provider, "--yes"];
        told(&stage.buyer, &rent).await;
        in_guest(&stage.buyer, "web", MARK).await;
        until_active(&stage.buyer, "web").await;

        stage.buyer.stop(SOON).await;
        let home = stage.buyer.home().clone();
        for (file, other) in [
            (home.ssh_key(), stage.provider.home().ssh_key()),
            (home.node_key(), stage.provider.home().api_token()),
        ] {
            let own = fs::read(&file).unwrap();
            fs::copy(other, &file).unwrap();
            let said = refusal(&mut stage.net, "buyer").await;
            assert!(said.contains(file.file_name().unwrap().to_str().unwrap()), "{said}");
            fs::write(&file, own).unwrap();
        }
        stage.buyer =
            reconfigured(&mut stage.net, "buyer", |text| text + "\n[buyer]\ngive_up_after = \"10s\"\n").await;
        in_guest(&stage.buyer, "web", "true").await;

        ask(&stage.provider, &["provider", "drain"]).await;
        until_need(&stage.buyer, "maintenance").await;
        cut_power(&stage.provider);
        let (machines, elsewhere) =
            (stage.provider.home().path().join("machines"), stage.dir.path().join("second-disk"));
        fs::rename(&machines, &elsewhere).unwrap();
        fs::create_dir(&machines).unwrap();
        let said = refusal(&mut stage.net, "provider").await;
        assert!(said.contains("state_dir") && said.contains("mount"), "{said}");
        // Down for longer than the buyer would wait without a notice.
        let is_overdue = async || {
            let lease = told(&stage.buyer, &["lease", "show", "web"]).await;
            assert!(lease["state"] == "active" && lease["ending"].is_null(), "{lease}");
            let since = lease["warning"]
                .as_str()
                .and_then(|text| text.split("since ").nth(1)?.split(' ').next()?.parse().ok());
            Ok((since >= Some(2 * GIVE_UP.as_secs())).then_some(()))
        };
        until("the buyer does not miss its machine", SOON, is_overdue).await.unwrap();
        fs::rename(&elsewhere, &machines).unwrap();
        stage.net.restart("provider", None).unwrap();
        assert_eq!(in_guest(&stage.buyer, "web", READ_MARK).await, "precious");
        stage.net.down().await.unwrap();
    }
}
