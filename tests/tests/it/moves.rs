//! A machine moves from one provider to another, and whatever fails on the way: it runs at one place, with its disk.

mod live;

use std::{fs, time::Duration};

use serde_json::{Value, json};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLERS, Seller, add_seller, deposit},
};
use sublet_moto::{Moto, MotoOptions};
use sublet_tests::{command::until, images};
use tempfile::TempDir;

use crate::{
    deployments::until_dead,
    support::{SOON, ask, devnet, reconfigured, told, until_active, until_ended, until_offers},
};

const SECOND: &str = "dora";

pub(crate) async fn in_guest(node: &NodeProcess, id: &str, command: &str) -> String {
    until("the command does not run in the machine", SOON, || async {
        let login = ask(node, &["lease", "ssh", id, "--", command]).await;
        Ok((login.code == Some(0)).then(|| login.stdout.trim().to_owned()))
    })
    .await
    .unwrap()
}

/// Two providers that are alike, and a buyer with a machine of the first, which has something on its disk.
struct Stage {
    _dir: TempDir,
    net: Devnet,
    first: NodeProcess,
    second: NodeProcess,
    buyer: NodeProcess,
    lease: String,
}

impl Stage {
    async fn new(more: &[&str]) -> Self {
        let (dir, mut net) = devnet().await;
        // Whom all know: a provider has another address after each start.
        net.add_node("hub", 0, None).await.unwrap();
        let images = images().unwrap();
        let (first, _) = add_seller(&mut net, &SELLERS[2], &images).await.unwrap();
        let (second, _) =
            add_seller(&mut net, &Seller { name: SECOND, ..SELLERS[2].clone() }, &images).await.unwrap();
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        until_offers(&buyer, 2).await;
        told(&buyer, &["net", "create", "shop"]).await;
        let provider = first.status().await.unwrap().address.to_string();
        let rent =
            ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "30m", "--wait"];
        let bid =
            told(&buyer, &[&rent[..], &["--name", "web1", "--provider", &provider], more].concat()).await;
        let lease = bid["id"].as_str().unwrap().to_owned();
        until_active(&buyer, &lease).await;
        in_guest(&buyer, &lease, "echo from the first host > /data/note && sync").await;
        Self { _dir: dir, net, first, second, buyer, lease }
    }

    /// Begins the move of a machine that stands still, and gives the lease that it is to go on in.
    async fn migrate(&self, more: &[&str]) -> String {
        self.migrate_by("--cold", more).await
    }

    async fn migrate_by(&self, way: &str, more: &[&str]) -> String {
        let to = self.second.status().await.unwrap().address.to_string();
        let migrate = ["lease", "migrate", &self.lease, way, "--to", &to];
        told(&self.buyer, &[&migrate[..], more].concat()).await["id"].as_str().unwrap().to_owned()
    }

    async fn host_key(&self, lease: &str) -> String {
        let lease = told(&self.buyer, &["lease", "show", lease]).await;
        lease["access"]["host_key"].as_str().unwrap().to_owned()
    }

    /// Returns with the activation of a bid's lease, which is before the buyer's node logs in.
    async fn until_paid(&self, bid: &str) {
        until("the bid wins no lease", SOON, || async {
            Ok((ask(&self.buyer, &["lease", "show", bid]).await.code == Some(0)).then_some(()))
        })
        .await
        .unwrap();
        until_active(&self.buyer, bid).await;
    }

    async fn until_over(&self, lease: &str) {
        until_ended(&self.buyer, lease).await;
    }
}

/// The history of a machine, verified, once it has a second place.
pub(crate) async fn until_recorded(node: &NodeProcess, lease: &str) -> Value {
    until("the machine's second place is not on record", SOON, || async {
        let life = told(node, &["machine", "history", lease, "--verify"]).await;
        Ok((life["places"].as_array().unwrap().len() == 2).then_some(life))
    })
    .await
    .unwrap()
}

/// How many machines of a provider run, whether its node does or not.
pub(crate) async fn running(provider: &NodeProcess) -> usize {
    provider.machines().await.unwrap().iter().filter(|machine| machine.state.is_up()).count()
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_machine_goes_on_with_another_provider_as_it_was_and_nobody_pays_for_its_old_place() {
        let stage = Stage::new(&[]).await;
        let key = stage.host_key(&stage.lease).await;
        let theft = ask(&stage.second, &["lease", "migrate", &stage.lease, "--cold"]).await;
        assert_eq!(theft.code, Some(1), "{theft:?}");
        let new = stage.migrate(&["--wait"]).await;
        assert_ne!(new, stage.lease);
        let left = told(&stage.buyer, &["lease", "show", &stage.lease]).await;
        assert!(
            left["ending"].is_string() || left["state"] == "ended",
            "`--wait` waits for that too: {left}"
        );
        assert_eq!(
            in_guest(&stage.buyer, &new, "cat /data/note && hostname").await,
            "from the first host\nweb1"
        );
        assert_eq!(stage.host_key(&new).await, key, "who knows the machine is not warned");
        stage.until_over(&stage.lease).await;
        let old = told(&stage.buyer, &["lease", "show", &stage.lease]).await;
        assert_eq!(old["ended"]["reason"], "closed", "{old}");
        assert_eq!((running(&stage.first).await, running(&stage.second).await), (0, 1));
        // What both have signed, for anybody who has the chain.
        let life = until_recorded(&stage.buyer, &new).await;
        assert_eq!(
            (&life["machine"], &life["contradictions"]),
            (&stage.lease.as_str().into(), &Value::Array(vec![]))
        );
        let (was, is) = (&life["places"][0], &life["places"][1]);
        assert!(was["until"].as_u64().unwrap() <= is["since"].as_u64().unwrap(), "{life}");
        assert_eq!(is["record"]["giver"], was["provider"], "{life}");
        let activated = told(&stage.buyer, &["lease", "show", &new]).await;
        let at_once = (&is["record"]["timestamp"], &is["since"]);
        assert_eq!(
            at_once,
            (&activated["started_at"], &activated["started_at"]),
            "in the activation's block"
        );
        // The record names what its buyer has been told of the machine's use: one that is followed by the last.
        until("the record names no usage record of the old lease", SOON, || async {
            let client = stage.buyer.client()?;
            let usage: Value = client.get(&format!("/v1/leases/{}/usage/records", stage.lease)).await?;
            let records = usage["records"].as_array().unwrap();
            Ok(records
                .iter()
                .any(|one| one["record"]["previous"] == is["record"]["performance"])
                .then_some(()))
        })
        .await
        .unwrap();
        // And back again.
        let back = told(&stage.buyer, &["lease", "migrate", &new, "--cold", "--wait"]).await;
        let back = back["id"].as_str().unwrap().to_owned();
        assert_eq!(in_guest(&stage.buyer, &back, "cat /data/note").await, "from the first host");
        assert_eq!(stage.host_key(&back).await, key);
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_machine_that_migrates_twice_and_stops_without_a_pause_has_one_lease_left() {
        let stage = Stage::new(&[]).await;
        let second = stage.migrate(&[]).await;
        stage.until_paid(&second).await;
        let third = told(&stage.buyer, &["lease", "migrate", &second, "--cold"]).await;
        let third = third["id"].as_str().unwrap();
        stage.until_paid(third).await;
        told(&stage.buyer, &["lease", "stop", third]).await;
        for left in [&stage.lease, &second] {
            stage.until_over(left).await;
            let old = told(&stage.buyer, &["lease", "show", left]).await;
            assert_eq!(old["ended"]["reason"], "closed", "{old}");
        }
        told(&stage.buyer, &["lease", "start", third]).await;
        assert_eq!(in_guest(&stage.buyer, third, "cat /data/note").await, "from the first host");
        assert_eq!((running(&stage.first).await, running(&stage.second).await), (1, 0));
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_giver_that_lies_about_usage_is_on_record_with_it_though_the_taker_dies_while_it_records() {
        let mut stage = Stage::new(&[]).await;
        stage.second = stage.net.restart(SECOND, Some("sender.activateAndRecord.signed")).unwrap();
        stage.second.wait_until_up().await.unwrap();
        // A day of processor time more. Nobody else writes the meter of a machine that stands still.
        told(&stage.buyer, &["lease", "stop", &stage.lease]).await;
        let path = stage.first.home().path().join("machines").join(&stage.lease[2..]).join("usage.json");
        let mut meter: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        meter["before"]["cpu_ms"] = 86_400_000.into();
        fs::write(&path, meter.to_string()).unwrap();
        told(&stage.buyer, &["lease", "start", &stage.lease]).await;

        let new = stage.migrate(&[]).await;
        until_dead(&mut stage.net, &stage.second, None).await;
        let life = until_recorded(&stage.buyer, &new).await;
        let named = until("the buyer does not have the usage record that the move names", SOON, async || {
            let path = format!("/v1/leases/{}/usage/records", stage.lease);
            let usage: Value = stage.buyer.client()?.get(&path).await?;
            let mut pairs = usage["records"].as_array().unwrap().windows(2);
            let found = pairs
                .find(|pair| pair[1]["record"]["previous"] == life["places"][1]["record"]["performance"]);
            Ok(found.map(|pair| pair[0].clone()))
        });
        let named = named.await.unwrap();
        assert!(named["receipt"]["dispute"].as_str().unwrap().contains("processor time"), "{named}");
        assert_eq!(in_guest(&stage.buyer, &new, "cat /data/note").await, "from the first host");
        stage.net.down().await.unwrap();
    }

    /// Each provider's node dies once, at the moments at which most is at stake.
    #[tokio::test]
    async fn a_move_that_both_providers_nodes_die_in_comes_to_its_end() {
        let mut stage = Stage::new(&[]).await;
        let restart = |net: &mut Devnet, name: &str, point: Option<&str>| net.restart(name, point).unwrap();
        stage.first = restart(&mut stage.net, SELLERS[2].name, Some("provider.release.fenced"));
        stage.second = restart(&mut stage.net, SECOND, Some("provider.fetch.received"));
        stage.first.wait_until_up().await.unwrap();
        stage.second.wait_until_up().await.unwrap();
        until_offers(&stage.buyer, 1).await;
        let new = stage.migrate(&[]).await;
        for (name, node) in [(SECOND, stage.second.clone()), (SELLERS[2].name, stage.first.clone())] {
            until("the node does not end where it should", SOON, || async { Ok(node.exited().map(drop)) })
                .await
                .unwrap();
            assert_eq!(
                running(&stage.first).await + running(&stage.second).await,
                0,
                "it stands still on its way"
            );
            restart(&mut stage.net, name, None).wait_until_up().await.unwrap();
        }
        assert_eq!(in_guest(&stage.buyer, &new, "cat /data/note").await, "from the first host");
        assert_eq!(running(&stage.first).await, 0);
        stage.until_over(&stage.lease).await;
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_machine_whose_new_provider_never_starts_it_runs_at_its_first_one_again() {
        let mut stage = Stage::new(&[]).await;
        stage.second = stage.net.restart(SECOND, Some("provider.fetch.released")).unwrap();
        stage.first = stage.net.restart(SELLERS[2].name, Some("provider.take_back.free")).unwrap();
        stage.first.wait_until_up().await.unwrap();
        stage.second.wait_until_up().await.unwrap();
        until_offers(&stage.buyer, 1).await;
        let new = stage.migrate(&[]).await;
        until("the new provider does not die", SOON, || async { Ok(stage.second.exited().map(drop)) })
            .await
            .unwrap();
        // It has let the machine go, so its taker's silence is no reason to start it.
        stage.net.chain.advance(100).await.unwrap();
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(running(&stage.first).await, 0);
        stage.net.chain.advance(300).await.unwrap();
        until_dead(&mut stage.net, &stage.first, None).await;
        assert_eq!(in_guest(&stage.buyer, &stage.lease, "cat /data/note").await, "from the first host");
        stage.until_over(&new).await;
        let failed: Value = told(&stage.buyer, &["lease", "show", &new]).await;
        assert_eq!(
            (&failed["ended"]["reason"], &failed["metered_seconds"]),
            (&"aborted".into(), &0.into()),
            "{failed}"
        );
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_host_is_emptied_of_the_machines_whose_buyers_allow_it_and_sells_again() {
        let stage = Stage::new(&["--allow-evacuation"]).await;
        let (first, buyer) = (&stage.first, &stage.buyer);
        let drained = told(first, &["provider", "drain", "--wait"]).await;
        assert_eq!((&drained["draining"], &drained["machines"]), (&true.into(), &Value::Array(vec![])));
        assert_eq!((running(first).await, running(&stage.second).await), (0, 1));
        assert_eq!(in_guest(buyer, "web1", "cat /data/note").await, "from the first host");
        until_offers(buyer, 0).await;
        told(first, &["provider", "resume"]).await;
        until_offers(buyer, 1).await;
        // Who has not allowed it keeps the machine where it is.
        let rent =
            ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "30m", "--wait"];
        let bid = told(buyer, &rent).await;
        let left = ask(first, &["provider", "drain", "--wait", "-o", "json"]).await;
        assert_eq!(left.code, Some(4), "{left:?}");
        let left: Value = serde_json::from_str(&left.stdout).unwrap();
        assert_eq!(left["machines"][0]["lease"], bid["id"], "{left}");
        assert!(left["machines"][0]["state"].as_str().unwrap().contains("has not allowed"), "{left}");
        assert_eq!(running(first).await, 1);
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_host_that_is_a_spot_instance_is_emptied_by_its_notice() {
        let moto = Moto::start(MotoOptions::default()).await.unwrap();
        let mut stage = Stage::new(&["--allow-evacuation"]).await;
        let spot = |text| format!("{text}\n[provider.spot_host]\nmetadata_url = \"{}\"\n", moto.endpoint());
        stage.first = reconfigured(&mut stage.net, SELLERS[2].name, spot).await;
        in_guest(&stage.buyer, "web1", "true").await;
        assert_eq!(told(&stage.buyer, &["bid", "list"]).await.as_array().unwrap().len(), 1, "no notice yet");

        moto.arrange(&json!({ "notice": true })).await.unwrap();
        stage.until_over(&stage.lease).await;
        let old = told(&stage.buyer, &["lease", "show", &stage.lease]).await;
        assert_eq!(old["ended"]["reason"], "closed", "by its buyer, so no bond is burned: {old}");
        assert_eq!(in_guest(&stage.buyer, "web1", "cat /data/note").await, "from the first host");
        assert_eq!((running(&stage.first).await, running(&stage.second).await), (0, 1));
        stage.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_deployment_takes_a_machine_along_by_its_policy_and_rents_no_second_one() {
        let stage = Stage::new(&[]).await;
        let (first, buyer) = (&stage.first, &stage.buyer);
        let imported = ask(buyer, &["deploy", "import", "shop", "web1"]).await;
        assert_eq!(imported.code, Some(0), "{imported:?}");
        let by_hand = ask(buyer, &["lease", "migrate", &stage.lease]).await;
        assert!(by_hand.stderr.contains("sublet.policies.Migration"), "{by_hand:?}");
        let file = buyer.home().path().join("shop.yaml");
        fs::write(&file, imported.stdout + "  policies:\n    - along: { type: sublet.policies.Migration }\n")
            .unwrap();
        told(buyer, &["deploy", "apply", file.to_str().unwrap(), "--yes"]).await;

        told(first, &["provider", "drain", "--wait"]).await;
        let shop = until("the old lease stays", SOON, async || {
            let shop = told(buyer, &["deploy", "show", "shop"]).await;
            Ok((shop["groups"][0]["machines"].as_array().unwrap().len() == 1).then_some(shop))
        });
        let shop = shop.await.unwrap();
        let new = shop["groups"][0]["machines"][0]["lease"].as_str().unwrap();
        assert!(new != stage.lease && !shop.to_string().contains("is gone"), "{shop}");
        assert_eq!(in_guest(buyer, new, "cat /data/note").await, "from the first host");
        assert_eq!((running(first).await, running(&stage.second).await), (0, 1));
        stage.net.down().await.unwrap();
    }
}
