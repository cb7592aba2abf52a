//! Providers measure their speed and state it. Buyers choose by it, and check it.

use std::fs;

use alloy::primitives::B256;
use serde_json::{Value, json};
use sublet_api::{extras::FullLease, speed::OfferSpeed};
use sublet_market::speed::Speed;
use sublet_sim::{Buyer, Node, Provider, RATE, World, sleep};

use crate::{
    answering,
    pricing::{listed, selling},
    quotes::plan,
    scenario, status,
};

/// A provider with trial boots, whose host has this speed. Its price is in tenths of the usual rate.
async fn measured<'a>(world: &'a World, name: &str, speed: u64, tenths: u64) -> anyhow::Result<Provider<'a>> {
    let price = json!({ "price_per_second": (RATE / 10 * tenths).to_string() });
    let provider = selling(world, name, "", price).await?;
    provider.node.host.state().speed = speed;
    let config = provider.node.home().config();
    fs::write(&config, fs::read_to_string(&config)?.replace("trial_boot = false", ""))?;
    provider.node.start()?;
    world.until("its speed test", 90, || tests(&provider) == 1).await?;
    Ok(provider)
}

async fn buyer(world: &World) -> anyhow::Result<Buyer<'_>> {
    let buyer = world.buyer("kim", "").await?;
    sleep(15).await;
    Ok(buyer)
}

fn tests(provider: &Provider<'_>) -> u64 {
    provider.node.host.state().speed_tests
}

async fn speed(node: &Node, provider: &Provider<'_>) -> Option<OfferSpeed> {
    listed(node, provider).await.unwrap().extras.speed
}

async fn percent(buyer: &Buyer<'_>, lease: B256) -> Option<u32> {
    let lease: FullLease = buyer.node.get(&format!("leases/{lease}")).await.unwrap();
    lease.extras.speed.unwrap().percent
}

/// The name of the host on which a machine is rented with these options.
async fn host_for(world: &World, buyer: &Buyer<'_>, name: &str, options: Value) -> anyhow::Result<String> {
    let lease = buyer.rent(name, options).await?;
    world.until_running(lease).await?;
    Ok(world.machine(lease).unwrap().host.name.to_string())
}

#[test]
fn an_offer_states_the_speed_of_its_trial_boot_also_after_a_restart_and_never_by_hand() {
    scenario(async |world| {
        let ada = measured(world, "ada", 360, 10).await?;
        let kim = buyer(world).await?;
        let stated = speed(&kim.node, &ada).await.unwrap();
        assert_eq!(stated.claimed, Speed::new(360, 360, 1).with_memory_and_disk(0, 300));
        assert_eq!(stated.value.map(f64::round), Some(100.0));

        ada.node.host.state().speed = 100;
        ada.node.start()?;
        sleep(30).await;
        assert_eq!((speed(&ada.node, &ada).await.unwrap().claimed, tests(&ada)), (stated.claimed, 1));
        let refused = ada.offer(json!({ "traits": ["speed-v1=900:900:1:0:0"] })).await.unwrap_err();
        assert!(refused.to_string().contains("which this node measures"), "{refused}");
        Ok(())
    });
}

#[test]
fn an_offer_whose_image_has_passed_is_measured_while_it_sells() {
    scenario(async |world| {
        let mut ada = measured(world, "ada", 400, 10).await?;
        let kim = buyer(world).await?;
        let unit = json!({ "vcpus": 2, "memory_mib": 512, "disk_gib": 2 });
        ada.series = ada.offer(json!({ "unit": unit, "units": 3 })).await?;
        let is_booting = || world.machines().iter().any(|machine| machine.order.unit.vcpus == 2);
        world.until("the machine for the test", 30, is_booting).await?;
        assert_eq!(listed(&ada.node, &ada).await.unwrap().base.refused, None);
        sleep(30).await;
        assert_eq!(speed(&kim.node, &ada).await.unwrap().claimed.all, 800);
        assert_eq!((tests(&ada), answering(world).len()), (2, 0));
        Ok(())
    });
}

#[test]
fn an_offer_of_another_size_has_the_hosts_speed_without_a_further_test() {
    scenario(async |world| {
        let mut ada = measured(world, "ada", 400, 10).await?;
        let kim = buyer(world).await?;
        let unit = json!({ "vcpus": 1, "memory_mib": 256, "disk_gib": 2 });
        ada.series = ada.offer(json!({ "unit": unit, "units": 1 })).await?;
        sleep(30).await;
        assert_eq!((speed(&kim.node, &ada).await.unwrap().claimed.single, tests(&ada)), (400, 1));
        let refusal = kim.quote(&json!({ "min_speed": 401 })).await?["refusal"].to_string();
        assert!(refusal.contains("the fastest states 400"), "{refusal}");
        Ok(())
    });
}

#[test]
fn a_failed_test_withholds_nothing_and_an_offer_without_a_claim_is_not_checked() {
    scenario(async |world| {
        let ada = measured(world, "ada", 0, 10).await?;
        let kim = buyer(world).await?;
        assert!(speed(&kim.node, &ada).await.is_none());
        assert_eq!(host_for(world, &kim, "web", json!({})).await?, "ada");
        sleep(90).await;
        assert_eq!((tests(&ada), status(&ada.node).await), (1, vec![]));
        let refusal = kim.quote(&json!({ "min_speed": 1 })).await?["refusal"].to_string();
        assert!(refusal.contains("states no speed"), "{refusal}");
        Ok(())
    });
}

#[test]
fn a_minimum_speed_passes_over_a_cheaper_host_in_quotes_bids_deployments_and_migrations() {
    scenario(async |world| {
        measured(world, "ada", 200, 5).await?;
        measured(world, "ben", 600, 10).await?;
        let kim = buyer(world).await?;
        assert_eq!(kim.quote(&json!({ "min_speed": 600 })).await?["cheapest"], RATE.to_string());
        let refusal = kim.quote(&json!({ "min_speed": 601 })).await?["refusal"].to_string();
        assert!(refusal.contains("lower --min-speed"), "{refusal}");
        let hopeless = kim.rent("none", json!({ "min_speed": 601 })).await?;
        let explained = kim.node.get::<Value>(&format!("bids/{hopeless}")).await?["explanation"].to_string();
        assert!(explained.contains("a speed of 200, and --min-speed is 601"), "{explained}");

        let host = json!({ "properties": { "num_cpus": 1, "mem_size": "512 MiB", "disk_size": "2 GiB" } });
        let properties = json!({ "max_price": "3.6 CTK/h", "min_speed": 400 });
        let web = json!({ "type": "sublet.nodes.Machine", "properties": properties, "capabilities": { "host": host } });
        let planned = plan(&kim, &json!({ "node_templates": { "web": web } })).await?;
        assert_eq!(planned["groups"][0]["cheapest"], RATE.to_string(), "{planned}");

        assert_eq!(host_for(world, &kim, "fast", json!({ "min_speed": 400 })).await?, "ben");
        sleep(20).await;
        let lease = answering(world)[0].order.lease;
        let refused = kim.node.post(&format!("leases/{lease}/migrate"), json!({})).await.unwrap_err();
        assert!(refused.to_string().contains("lower --min-speed"), "{refused}");
        kim.node.post(&format!("leases/{lease}/migrate/check?min_speed=200"), json!({})).await?;
        Ok(())
    });
}

#[test]
fn a_host_far_below_its_claim_is_reported_and_counts_as_slow_also_after_a_restart() {
    scenario(async |world| {
        let ada = measured(world, "ada", 800, 5).await?;
        let ben = measured(world, "ben", 500, 10).await?;
        ada.node.host.state().speed = 200;
        let kim = buyer(world).await?;
        assert_eq!(host_for(world, &kim, "first", json!({ "min_speed": 400 })).await?, "ada");
        let first = answering(world)[0].order.lease;
        world.until("three tests", 200, || tests(&ada) == 4).await?;
        sleep(2).await;
        assert_eq!(percent(&kim, first).await, Some(25));
        assert_eq!(status(&kim.node).await, ["machine_slow"]);

        kim.node.start()?;
        sleep(30).await;
        let listed = speed(&kim.node, &ada).await.unwrap();
        assert_eq!((listed.claimed.single, listed.expected.single), (800, 200));
        assert_eq!(kim.quote(&json!({ "min_speed": 400 })).await?["cheapest"], RATE.to_string());
        assert_eq!(host_for(world, &kim, "second", json!({ "min_speed": 400 })).await?, "ben");
        sleep(100).await;
        assert_eq!((tests(&ada), tests(&ben)), (4, 2), "a claim that is kept is tested once");
        Ok(())
    });
}

#[test]
fn a_machine_that_is_busy_with_its_owners_work_accuses_no_host() {
    scenario(async |world| {
        let ada = measured(world, "ada", 800, 10).await?;
        ada.node.host.state().speed = 200;
        ada.node.host.state().has_busy_guests = true;
        let kim = buyer(world).await?;
        let lease = kim.rent("web", json!({})).await?;
        world.until("three tests", 260, || tests(&ada) == 4).await?;
        sleep(80).await;
        assert_eq!((percent(&kim, lease).await, status(&kim.node).await, tests(&ada)), (None, vec![], 4));
        assert_eq!(speed(&kim.node, &ada).await.unwrap().expected.single, 800);
        Ok(())
    });
}

#[test]
fn a_job_rents_the_dearer_host_that_does_more_work_for_the_price() {
    scenario(async |world| {
        measured(world, "ada", 200, 6).await?;
        measured(world, "ben", 600, 10).await?;
        let kim = buyer(world).await?;
        kim.start_job("work", &[(20, 0); 24], 3_000, json!({ "machines": 2 })).await?;
        world.until("two machines", 120, || answering(world).len() == 2).await?;
        assert!(answering(world).iter().all(|machine| &*machine.host.name == "ben"));
        kim.wait_for_job("work", 400).await.map(drop)
    });
}
