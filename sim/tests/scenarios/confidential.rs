//! Confidential machines with absent holders, a selfish host and a buyer that forgets.

use serde_json::{Value, json};
use sublet_api::{jobs::JobState, types::Condition};
use sublet_market::EndReason;
use sublet_sim::{CONFIDENTIAL, key_holders, pool_machine, sleep};

use crate::{answering, id_of, scenario, status};

#[test]
fn a_disk_outlasts_its_holders_outage_and_a_debugged_boot_and_opens_without_its_buyer() {
    scenario(async |world| {
        let (provider, (holders, mut bid)) =
            (world.confidential_provider("ada").await?, key_holders(world).await?);
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        bid["duration"] = json!(3_600);
        let lease = buyer.rent("vault", bid).await?;
        world.until_running(lease).await?;
        sleep(30).await;
        let disk = answering(world)[0].data();

        world.machines().debugging.insert(1);
        let refusal = buyer.order(lease, "power", json!({ "power": "reboot" })).await.unwrap_err();
        assert!(refusal.to_string().contains("debug"), "{refusal}");
        sleep(60).await;
        assert!(answering(world).is_empty());

        world.machines().debugging.clear();
        holders[..2].iter().for_each(|holder| holder.kill());
        world.cut_power(&provider.node);
        provider.node.start()?;
        sleep(400).await;
        assert!(answering(world).is_empty() && world.lease(lease).end.is_none());
        assert_ne!(status(&buyer.node).await, [""; 0]);

        buyer.node.kill();
        holders[0].start()?;
        world.until_running(lease).await?;
        assert_eq!(answering(world)[0].data(), disk);
        Ok(())
    });
}

#[test]
fn a_host_that_debugs_after_its_trial_is_rejected_without_a_login() {
    scenario(async |world| {
        let (_, (_, bid)) = (world.confidential_provider("ada").await?, key_holders(world).await?);
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        world.machines().debugging.insert(1);
        let lease = buyer.rent("vault", bid).await?;
        world
            .until("the rejection", 120, || matches!(world.lease(lease).end, Some((_, EndReason::Rejected))))
            .await
    });
}

#[test]
fn a_restored_buyer_verifies_and_unlocks_a_machine_that_it_had_forgotten() {
    scenario(async |world| {
        let provider = world.confidential_provider("ada").await?;
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        let backup = buyer.node.backup();
        let lease =
            buyer.rent("vault", json!({ "image": "confidential", "traits": ["tee=sev-snp"] })).await?;
        world.until_running(lease).await?;
        buyer.node.kill();
        world.cut_power(&provider.node);
        provider.node.start()?;
        buyer.node.restore(backup)?;
        world.until_running(lease).await?;
        sleep(40).await;
        let shown: Value = buyer.node.get(&format!("leases/{lease}")).await?;
        assert_eq!(
            (&shown["name"], &shown["confidential"]),
            (&json!("vault"), &json!("emulated")),
            "{shown}"
        );
        Ok(())
    });
}

#[test]
fn an_adopted_machine_gets_no_confidential_project_by_having_its_name() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        buyer
            .up(
                "shop",
                "secret",
                json!({ "machine": { "image": "confidential", "traits": ["tee=sev-snp"] } }),
            )
            .await?;
        let backup = buyer.node.backup();
        let lease = buyer.rent("other", json!({})).await?;
        world.until_running(lease).await?;
        world.machines().rename(lease, "shop-web-1");
        buyer.node.restore(backup)?;
        sleep(200).await;
        assert_eq!(buyer.node.get::<Value>(&format!("leases/{lease}")).await?["name"], "shop-web-1");
        let workload = format!("{:?}", world.machine(lease).unwrap().disk.unwrap().workload);
        assert!(!workload.contains("secret"), "{workload}");
        assert!(
            !buyer.node.get::<Value>("deployments/shop").await?["groups"]
                .to_string()
                .contains(&lease.to_string())
        );
        Ok(())
    });
}

#[test]
fn a_provider_that_has_forgotten_a_lease_still_lets_its_buyer_unlock_it() {
    scenario(async |world| {
        let (provider, (_, bid)) = (world.confidential_provider("ada").await?, key_holders(world).await?);
        let (buyer, backup) = (world.buyer("kim", CONFIDENTIAL).await?, provider.node.backup());
        let lease = buyer.rent("vault", bid).await?;
        world.until_running(lease).await?;
        sleep(10).await;
        world.cut_power(&provider.node);
        provider.node.restore(backup)?;
        world.until_running(lease).await
    });
}

#[test]
fn a_failed_machine_is_replaced_while_one_of_its_holders_is_down() {
    scenario(async |world| {
        let (first, (holders, mut bid)) =
            (world.confidential_provider("ada").await?, key_holders(world).await?);
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        (bid["on_failure"], bid["duration"]) = (json!("rebid"), json!(1_800));
        world.until_running(buyer.rent("vault", bid.clone()).await?).await?;
        world.confidential_provider("ben").await?;
        holders[0].kill();
        assert!(buyer.rent("new", bid).await.unwrap_err().to_string().contains("cannot be used"));
        world.cut_power(&first.node);
        world.until("a successor", 600, || answering(world).len() == 1).await
    });
}

#[test]
fn absent_holders_are_shown_and_no_command_locks_the_disk_meanwhile() {
    scenario(async |world| {
        let (_, (holders, bid)) = (world.confidential_provider("ada").await?, key_holders(world).await?);
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        let lease = buyer.rent("vault", bid).await?;
        world.until_running(lease).await?;
        buyer.order(lease, "snapshots", json!({ "name": "one" })).await?;
        holders[..2].iter().for_each(|holder| holder.kill());
        sleep(180).await;
        assert!(status(&buyer.node).await.contains(&"key_holder_absent".into()));
        let power = |what| ("power", json!({ "power": what }));
        for (route, body) in [power("stop"), power("reboot"), ("snapshots/one/restore", Value::Null)] {
            assert!(
                buyer.order(lease, route, body).await.unwrap_err().to_string().contains("would stay locked")
            );
        }
        holders[0].start()?;
        sleep(10).await;
        buyer.order(lease, "power", power("reboot").1).await?;
        assert_eq!(answering(world).len(), 1);
        Ok(())
    });
}

#[test]
fn a_revived_disk_is_kept_until_its_holders_are_back() {
    scenario(async |world| {
        let (_, (holders, bid)) = (world.confidential_provider("ada").await?, key_holders(world).await?);
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        let first = buyer.rent("vault", bid).await?;
        world.until_running(first).await?;
        sleep(30).await;
        let disk = answering(world)[0].data();
        buyer.order(first, "close", Value::Null).await?;
        sleep(20).await;
        holders[..2].iter().for_each(|holder| holder.kill());
        let second = id_of(&buyer.order(first, "revive", json!({ "duration": 3_600 })).await?);
        sleep(900).await;
        assert!(answering(world).is_empty() && world.lease(second).end.is_none());
        holders[0].start()?;
        world.until_running(second).await?;
        assert_eq!(answering(world)[0].data(), disk);
        Ok(())
    });
}

#[test]
fn no_successor_is_rented_when_the_holders_come_back_after_an_hour() {
    scenario(async |world| {
        let (first, (holders, mut bid)) =
            (world.confidential_provider("ada").await?, key_holders(world).await?);
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        (bid["on_failure"], bid["duration"]) = (json!("rebid"), json!(1_800));
        let lease = buyer.rent("vault", bid).await?;
        world.until_running(lease).await?;
        holders.iter().for_each(|holder| holder.kill());
        world.cut_power(&first.node);
        sleep(4_500).await;
        world.confidential_provider("ben").await?;
        holders.iter().try_for_each(|holder| holder.start())?;
        sleep(200).await;
        assert!(answering(world).is_empty());
        let shown: Value = buyer.node.get(&format!("leases/{lease}")).await?;
        assert!(shown["trouble"].to_string().contains("for an hour"), "{shown}");
        Ok(())
    });
}

#[test]
fn what_a_confidential_machine_cannot_do_is_refused_before_a_bid() {
    scenario(async |world| {
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        for (field, value, said) in [
            ("traits", json!(["uptime=99.5"]), "no uptime promise"),
            ("traits", json!(["tee=tdx"]), "tee=tdx"),
            ("user_data", json!("#cloud-config\n{}"), "only scripts"),
        ] {
            let bid = json!({ "image": "confidential", "key_holders": {}, field: value });
            let refusal = buyer.rent("vault", bid).await.unwrap_err().to_string();
            assert!(refusal.contains(said), "{refusal}");
        }
        let mut machine = pool_machine();
        machine["key_holders"] = json!({});
        let refusal = buyer.start_job_on(machine, "sums", &[(1, 0)], 1_000, json!({})).await.unwrap_err();
        assert!(refusal.to_string().contains("require the trait tee=sev-snp"), "{refusal}");
        assert_eq!(buyer.node.get::<Value>("bids").await?, json!([]));
        Ok(())
    });
}

#[test]
fn a_job_that_requires_the_trait_runs_on_attested_machines_only() {
    scenario(async |world| {
        world.confidential_provider("ada").await?;
        world.confidential_provider("ben").await?;
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        world.machines().debugging.insert(1);
        let mut machine = pool_machine();
        (machine["image"], machine["traits"]) = (json!("confidential"), json!(["tee=sev-snp"]));
        buyer.start_job_on(machine, "sums", &[(20, 0); 6], 3_000, json!({ "machines": 2 })).await?;
        assert_eq!(buyer.wait_for_job("sums", 900).await?.state, JobState::Done);
        let leases: Vec<Value> = buyer.node.get("leases").await?;
        assert!(leases.iter().any(|lease| lease["confidential"] == "emulated"), "{leases:?}");
        assert!(leases.iter().all(|lease| lease["confidential"].is_string()), "{leases:?}");
        Ok(())
    });
}

#[test]
fn a_project_stays_on_a_draining_host_and_is_replaced_only_after_a_notice_has_run_out() {
    scenario(async |world| {
        let first = world.confidential_provider("ada").await?;
        first.node.delete(&format!("offers/{}", first.series)).await?;
        first.offer(json!({ "traits": ["interruptible=120s"] })).await?;
        let buyer = world.buyer("kim", CONFIDENTIAL).await?;
        let machine = json!({ "image": "confidential", "traits": ["tee=sev-snp"], "interruptible": true });
        buyer.up("shop", "secret", json!({ "machine": machine })).await?;
        sleep(90).await;
        let lease = answering(world)[0].order.lease;
        let running = || answering(world).iter().map(|it| it.order.lease).collect::<Vec<_>>();
        world.confidential_provider("ben").await?;

        first.node.post("provider/drain", Value::Null).await?;
        sleep(90).await;
        let drain: Value = first.node.get("provider/drain").await?;
        assert_eq!((running(), &drain["machines"][0]["leaves"]), (vec![lease], &json!(false)), "{drain}");

        first.reclaim().await?;
        sleep(100).await;
        assert_eq!(running(), [lease]);
        let conditions: Vec<Condition> = buyer.node.get("conditions").await?;
        let notice = conditions.iter().find(|it| it.kind == "machine_interrupted").unwrap();
        assert!(notice.what.contains("empty disk") && notice.remedy.contains("save its data"), "{notice:?}");
        world.until("a successor", 600, || answering(world).iter().any(|it| &*it.host.name == "ben")).await
    });
}
