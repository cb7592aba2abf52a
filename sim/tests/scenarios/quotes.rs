//! Quotes, plans and checks of bids describe what is then rented.

use serde_json::{Value, json};
use sublet_market::EndReason;
use sublet_sim::{Buyer, RATE, World, pool_machine, sleep};

use crate::{answering, pricing::selling, scenario, status};

/// One machine of so many vCPUs, which is as many of the providers' units.
fn topology(vcpus: u32, properties: Value) -> Value {
    let host = json!({ "num_cpus": vcpus, "mem_size": "512 MiB", "disk_size": "2 GiB" });
    let web = json!({
        "type": "sublet.nodes.Machine", "properties": properties, "capabilities": { "host": { "properties": host } },
    });
    json!({ "node_templates": { "web": web } })
}

pub(crate) async fn plan(buyer: &Buyer<'_>, topology: &Value) -> anyhow::Result<Value> {
    let document = json!({
        "tosca_definitions_version": "tosca_simple_yaml_1_3", "imports": ["sublet_types.yaml"],
        "topology_template": topology,
    });
    buyer.node.post("plans", json!({ "name": "shop", "document": document.to_string() })).await
}

#[test]
fn a_deployment_plans_and_rents_a_machine_of_two_units() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        sleep(10).await;
        let poor = plan(&buyer, &topology(2, json!({ "max_price": "3.6 CTK/h" }))).await?;
        assert!(poor["warnings"].to_string().contains("2 units of one would, at 7.2 CTK/h"), "{poor}");
        let wanted = topology(2, json!({ "max_price": "7.2 CTK/h" }));
        let planned = plan(&buyer, &wanted).await?;
        assert_eq!(planned["groups"][0]["cheapest"], (2 * RATE).to_string(), "{planned}");
        assert!(planned["new_machines"].to_string().contains("you get 2 vCPU, 1GiB, 4GiB disk in 2 units"));
        buyer.apply("shop", wanted, None).await?;
        world.until("the machine", 120, || answering(world).len() == 1).await?;
        assert_eq!(answering(world)[0].order.units, 2);
        Ok(())
    });
}

#[test]
fn a_machine_that_runs_once_ends_when_it_powers_off_and_the_same_file_does_not_rent_it_again() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        let job = topology(1, json!({ "max_price": "3.6 CTK/h", "restart": "never" }));
        buyer.apply("shop", job.clone(), None).await?;
        world.until("the machine", 120, || answering(world).len() == 1).await?;
        let lease = answering(world)[0].order.lease;
        sleep(30).await;
        assert!(world.lease(lease).end.is_none());
        // A fake machine may boot faster than its session ends, so it powers off again.
        let has_ended = || {
            world.power_off(lease);
            world.lease(lease).end.is_some()
        };
        world.until("the end of its lease", 60, has_ended).await?;
        assert_eq!(world.lease(lease).end.map(|(_, reason)| reason), Some(EndReason::Closed));

        let same = plan(&buyer, &job).await?;
        assert_eq!((&same["changes"], &same["groups"][0]["machines"]), (&json!([]), &json!(0)), "{same}");
        assert!(same["warnings"].to_string().contains("shop-web-1 has finished"), "{same}");
        buyer.apply("shop", job, None).await?;
        sleep(40).await;
        assert!(answering(world).is_empty());
        assert!(status(&buyer.node).await.iter().all(|kind| !kind.starts_with("deployment")));
        let always = plan(&buyer, &topology(1, json!({ "max_price": "3.6 CTK/h" }))).await?;
        assert!(always["changes"].to_string().contains("shop-web-1: is rented again"), "{always}");
        Ok(())
    });
}

#[test]
fn a_check_warns_of_a_notice_only_if_an_interruptible_offer_fits() {
    scenario(async |world| {
        selling(world, "ada", "", json!({ "traits": ["lab=firm"] })).await?;
        selling(world, "ben", "", json!({ "traits": ["interruptible=120s", "lab=spot"] })).await?;
        let buyer = world.buyer("kim", "").await?;
        sleep(10).await;
        let key = std::fs::read_to_string(buyer.node.home().ssh_public_key())?;
        let warnings = async |lab: &str, interruptible: bool| {
            let mut bid = pool_machine();
            bid["ssh_authorized_keys"] = json!([key.trim()]);
            bid["traits"] = json!([lab]);
            bid["interruptible"] = json!(interruptible);
            buyer.node.post("bids/check", bid).await.unwrap()["warnings"].to_string()
        };
        assert_eq!(warnings("lab=firm", true).await, "[]");
        assert!(warnings("lab=spot", true).await.contains("a notice of as little as 2m"));
        let refused = warnings("lab=spot", false).await;
        assert!(refused.contains("no offer fits now") && refused.contains("--interruptible"), "{refused}");
        Ok(())
    });
}

/// A provider for each price, in tenths of the usual rate, and a buyer who has heard of them.
async fn market<'a>(world: &'a World, tenths: &[u64]) -> anyhow::Result<Buyer<'a>> {
    for (name, tenths) in ["ada", "ben", "cleo", "dora"].into_iter().zip(tenths) {
        selling(world, name, "", json!({ "price_per_second": (RATE / 10 * tenths).to_string() })).await?;
    }
    let buyer = world.buyer("kim", "").await?;
    sleep(10).await;
    Ok(buyer)
}

fn kinds(warnings: &Value) -> Vec<&str> {
    warnings.as_array().unwrap().iter().map(|warning| warning["kind"].as_str().unwrap()).collect()
}

fn number(amount: &Value) -> u128 {
    amount.as_str().unwrap().parse().unwrap()
}

#[test]
fn the_default_limit_covers_three_providers_and_a_bid_on_the_quoted_terms_gets_the_cheapest() {
    scenario(async |world| {
        let buyer = market(world, &[8, 9, 10, 20]).await?;
        let quote = buyer.quote(&json!({})).await?;
        assert_eq!(number(&quote["terms"]["max_rate"]), u128::from(RATE), "{quote}");
        assert_eq!(number(&quote["max_cost"]), u128::from(600 * RATE));
        assert_eq!((&quote["providers"], &quote["warnings"]), (&json!(3), &json!([])));

        let lease = buyer.rent("web", quote["terms"].clone()).await?;
        world.until_running(lease).await?;
        let rented: Value = buyer.node.get(&format!("leases/{lease}")).await?;
        assert_eq!(rented["rate"], quote["cheapest"]);
        assert_eq!(rented["provider"], quote["machines"][0]["provider"]);
        Ok(())
    });
}

#[test]
fn every_kind_of_workload_gets_the_same_ceiling_and_a_typed_refusal() {
    scenario(async |world| {
        let buyer = market(world, &[1, 10]).await?;
        let rent = u128::from(600 * RATE / 10 * 3);
        for kind in ["machine", "deployment", "containers", "job", "function"] {
            let quote = buyer.quote(&json!({ "kind": kind })).await?;
            assert_eq!(number(&quote["terms"]["max_rate"]) * 600, rent, "{quote}");
            assert_eq!(kinds(&quote["warnings"]), ["price_ceiling"], "{quote}");
            // A deployment's budget also holds the price of a reject.
            assert_eq!(number(&quote["max_cost"]) > rent, !matches!(kind, "machine" | "job"), "{quote}");

            let poor = buyer.quote(&json!({ "kind": kind, "max_rate": "1" })).await?;
            assert_eq!((&poor["refusal"]["kind"], &poor["cheapest"]), (&json!("price"), &quote["cheapest"]));
            let unknown = buyer.quote(&json!({ "kind": kind, "image": "plan9" })).await?;
            assert_eq!(unknown["refusal"]["kind"], "image");
        }
        Ok(())
    });
}

#[test]
fn a_generous_limit_is_quoted_the_provider_that_its_deployment_then_gets() {
    scenario(async |world| {
        let buyer = market(world, &[2, 10]).await?;
        let limit = (2 * RATE).to_string();
        let machine = buyer.quote(&json!({ "max_rate": limit })).await?;
        assert_eq!(number(&machine["cheapest"]), u128::from(RATE / 5), "{machine}");
        // A deployment's bond follows its limit, which the cheap provider cannot lock.
        let quote = buyer.quote(&json!({ "kind": "deployment", "max_rate": limit })).await?;
        assert_eq!(number(&quote["cheapest"]), u128::from(RATE), "{quote}");
        assert_eq!(kinds(&quote["warnings"]), ["bond_excludes_offer"]);

        buyer.apply("shop", topology(1, json!({ "max_price": "7.2 CTK/h" })), None).await?;
        world.until("the machine", 120, || answering(world).len() == 1).await?;
        let lease = answering(world)[0].order.lease;
        assert_eq!(buyer.node.get::<Value>(&format!("leases/{lease}")).await?["rate"], quote["cheapest"]);
        Ok(())
    });
}

#[test]
fn a_quote_refuses_what_it_would_have_to_ignore() {
    scenario(async |world| {
        let buyer = market(world, &[10]).await?;
        for bad in [json!({ "units": 0 }), json!({ "reservation": "1:0-24" }), json!({ "max_price": "1" })] {
            assert!(buyer.quote(&bad).await.is_err(), "{bad}");
        }
        // This overflows nothing.
        let huge = json!({ "max_rate": u64::MAX.to_string(), "kind": "deployment", "duration": 86_400 });
        assert!(kinds(&buyer.quote(&huge).await?["warnings"]).contains(&"limit_far_above_market"));
        let endless = json!({ "max_rate": u64::MAX.to_string(), "kind": "deployment", "duration": u32::MAX });
        let no_cpu = json!({ "unit": { "vcpus": 0, "memory_mib": 512 } });
        for (bad, said) in [
            (endless, "a lease cannot be"),
            (no_cpu, "the number of vCPUs cannot be 0"),
            (json!({ "min_uptime_bps": 20_000 }), "min_uptime_bps cannot be 20000: give at most 10000"),
        ] {
            let error = buyer.quote(&bad).await.unwrap_err();
            assert!(error.to_string().contains(said), "{error}");
        }
        Ok(())
    });
}

#[test]
fn a_plan_names_the_budget_that_does_not_suffice() {
    scenario(async |world| {
        let buyer = market(world, &[10]).await?;
        let mut wanted = topology(1, json!({ "max_price": "3.6 CTK/h" }));
        let budget = json!({ "type": "sublet.policies.Budget", "properties": { "total": "0.1 CTK" } });
        wanted["policies"] = json!([{ "budget": budget }]);
        let planned = plan(&buyer, &wanted).await?;
        assert_eq!(kinds(&planned["typed_warnings"]), ["total_budget"], "{planned}");
        let text = planned["warnings"][0].as_str().unwrap();
        assert!(
            text.starts_with("web: the budget does not suffice for all machines: this needs up to "),
            "{text}"
        );
        assert!(text.ends_with("there is 0.1 CTK left: raise `total` in the deployment's budget"), "{text}");
        Ok(())
    });
}
