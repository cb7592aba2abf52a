//! Functions together with updates, budgets, and nodes that fail.

use futures::future::{join, try_join_all};
use serde_json::{Value, json};
use sublet_api::functions::FunctionState;
use sublet_sim::{Buyer, Power, Provider, World, ingress, sleep};

use crate::{answering, scenario, status};

/// The function `api` at the gateway ada, which then sells nothing, and its URL. The other providers follow ada.
async fn deployed<'a>(
    world: &'a World,
    others: &[&str],
    options: Value,
) -> anyhow::Result<(Vec<Provider<'a>>, Buyer<'a>, String)> {
    let mut providers = vec![world.provider("ada", &ingress("ada", 4)).await?];
    for name in others {
        providers.push(world.provider(name, "").await?);
    }
    let buyer = world.buyer("kim", "").await?;
    sleep(10).await;
    let url = buyer.deploy_function("api", 5_000, options).await?;
    providers[0].node.post("provider/drain", Value::Null).await?;
    sleep(5).await;
    Ok((providers, buyer, url))
}

fn serving(command: &str, word: &str, min: u32) -> Value {
    json!({ "command": [command, word], "scaling": { "min": min, "max": 2, "concurrency": 2, "idle": 40 } })
}

async fn refusal(world: &World, url: &str) -> String {
    world.call(url, 0).await.unwrap_err().to_string()
}

fn host_of<'a, 'w>(world: &World, providers: &'a [Provider<'w>]) -> &'a Provider<'w> {
    let provider = world.lease(answering(world)[0].order.lease).provider;
    providers.iter().find(|it| it.node.address == provider).unwrap()
}

#[test]
fn it_scales_from_zero_by_its_requests_and_back_and_counts_them() {
    scenario(async |world| {
        let (_, buyer, url) = deployed(world, &["ben"], serving("serve", "v1", 0)).await?;
        sleep(90).await;
        assert_eq!(buyer.function("api").await?.spent.0, 0);
        assert_eq!((world.call(&url, 1).await?.as_str(), answering(world).len()), ("v1", 1));
        try_join_all((0..8).map(|_| world.call(&url, 20))).await?;
        let leases: Vec<_> = answering(world).iter().map(|it| it.order.lease).collect();
        assert_eq!(leases.len(), 2);
        // One in each machine, of which the second is soon not needed.
        try_join_all((0..2).map(|_| world.call(&url, 100))).await?;
        sleep(20).await;
        assert_eq!(answering(world).len(), 1);
        sleep(60).await;
        let function = buyer.function("api").await?;
        assert_eq!(
            (function.state, function.machines, function.invocations.count),
            (FunctionState::Idle, 0, 11)
        );
        assert!((361_000..366_000).contains(&function.invocations.millis), "{function:?}");
        let mut counted = 0;
        for lease in leases {
            counted += buyer.node.get::<Value>(&format!("leases/{lease}/usage/invocations")).await?["count"]
                .as_u64()
                .unwrap();
        }
        assert_eq!((counted, status(&buyer.node).await), (11, Vec::new()));
        Ok(())
    });
}

#[test]
fn an_update_loses_no_request_and_a_broken_one_leaves_the_other_machine_serving() {
    scenario(async |world| {
        let (_, buyer, url) = deployed(world, &["ben"], serving("serve", "v1", 2)).await?;
        sleep(60).await;
        for (command, word) in [("serve", "v2"), ("typo", "v3")] {
            assert_eq!(buyer.deploy_function("api", 5_000, serving(command, word, 2)).await?, url);
            for _ in 0..15 {
                try_join_all((0..3).map(|_| world.call(&url, 3))).await?;
            }
            assert_eq!(try_join_all((0..2).map(|_| world.call(&url, 1))).await?, ["v2"; 2]);
        }
        assert!(buyer.function("api").await?.problem.unwrap().contains("code 127"));
        assert_eq!(buyer.node.get::<Value>("functions/api/logs").await?[0]["lines"], json!(["not found"]));
        Ok(())
    });
}

#[test]
fn a_broken_function_backs_off_and_a_spent_budget_turns_requests_away() {
    scenario(async |world| {
        let (_, buyer, url) = deployed(world, &["ben"], serving("typo", "v1", 0)).await?;
        for _ in 0..20 {
            assert!(refusal(world, &url).await.contains("cannot start now"));
            sleep(30).await;
        }
        assert_eq!(buyer.node.get::<Vec<Value>>("leases").await?.len(), 4);
        assert_eq!(status(&buyer.node).await, ["function_problem"]);
        buyer.deploy_function("api", 1_000, serving("serve", "v2", 0)).await?;
        let mut answers = 0;
        while world.call(&url, 20).await.is_ok() {
            answers += 1;
        }
        assert!(answers >= 10 && refusal(world, &url).await.contains("cannot start now"), "{answers}");
        assert!(buyer.function("api").await?.problem.unwrap().contains("function set api --budget"));
        let too_low = buyer.node.post("functions/api/limits", json!({ "scaling": {}, "budget": "1" })).await;
        assert!(too_low.unwrap_err().to_string().contains("does not pay for the shortest lease"));
        buyer.allow("api", 2_000);
        buyer.node.post("functions/api/limits", json!({ "scaling": {} })).await?;
        assert_eq!(world.call(&url, 0).await?, "v2");
        Ok(())
    });
}

#[test]
fn a_warm_function_outlives_restarts_and_a_cold_one_waits_for_no_sleeping_owner() {
    scenario(async |world| {
        let (providers, buyer, url) = deployed(world, &["ben"], serving("serve", "v1", 0)).await?;
        world.call(&url, 1).await?;
        sleep(5).await;
        buyer.node.kill();
        providers[0].node.kill();
        providers[0].node.start()?;
        sleep(10).await;
        world.call(&url, 1).await?;
        buyer.node.start()?;
        sleep(100).await;
        let function = buyer.function("api").await?;
        assert_eq!((function.machines, function.invocations.count), (0, 2));
        buyer.node.host.state().power = Power::Asleep;
        assert!(refusal(world, &url).await.contains("cannot start now"));
        buyer.node.host.state().power = Power::On;
        sleep(35).await;
        world.call(&url, 1).await?;
        providers[0].node.kill();
        sleep(150).await;
        assert!(
            answering(world).is_empty() && buyer.function("api").await?.problem.unwrap().contains("gateway")
        );
        Ok(())
    });
}

#[test]
fn requests_outlive_a_reboot_a_drain_and_a_dead_provider() {
    scenario(async |world| {
        let (providers, buyer, url) =
            deployed(world, &["ben", "cleo", "dan"], serving("serve", "v1", 1)).await?;
        world.call(&url, 1).await?;
        let first = answering(world)[0].order.lease;
        buyer.order(first, "power", json!({ "power": "reboot" })).await?;
        world.call(&url, 1).await?;
        host_of(world, &providers).node.post("provider/drain", Value::Null).await?;
        for _ in 0..20 {
            world.call(&url, 6).await?;
        }
        assert!(world.lease(first).end.is_some());
        world.cut_power(&host_of(world, &providers).node);
        assert_eq!(world.call(&url, 1).await?, "v1");
        Ok(())
    });
}

#[test]
fn a_removal_finishes_its_requests_and_frees_its_name_and_its_place_at_the_gateway() {
    scenario(async |world| {
        world.provider("ada", &ingress("ada", 2)).await?;
        let buyer = world.buyer("kim", "").await?;
        sleep(10).await;
        let url = buyer.deploy_function("api", 1_000, Value::Null).await?;
        let second = async || buyer.deploy_function("other", 1_000, Value::Null).await;
        assert!(second().await.unwrap_err().to_string().contains("at most 1 functions"));
        assert!(buyer.node.delete("addresses/api").await.unwrap_err().to_string().contains("belongs to"));
        world.call(&url, 0).await?;
        let (answer, removed) = join(world.call(&url, 40), async {
            sleep(2).await;
            buyer.node.delete("functions/api").await
        })
        .await;
        assert_eq!((answer?.as_str(), &removed?["state"]), ("v1", &json!("ending")));
        sleep(30).await;
        for list in ["functions", "addresses", "deployments", "leases?open=true"] {
            assert_eq!(buyer.node.get::<Value>(list).await?, json!([]), "{list}");
        }
        assert_eq!(refusal(world, &url).await, "no such function");
        second().await.map(drop)
    });
}

#[test]
fn a_burst_beyond_the_budget_waits_for_the_one_machine_that_it_pays() {
    scenario(async |world| {
        let (_, buyer, url) = deployed(world, &["ben"], Value::Null).await?;
        buyer.deploy_function("api", 620, serving("serve", "v1", 0)).await?;
        try_join_all((0..6).map(|_| world.call(&url, 5))).await?;
        assert_eq!(answering(world).len(), 1);
        Ok(())
    });
}

#[test]
fn a_broken_revision_on_another_machine_replaces_nothing_and_one_without_its_files_rents_nothing() {
    scenario(async |world| {
        let (providers, buyer, url) = deployed(world, &["ben"], serving("serve", "v1", 1)).await?;
        world.call(&url, 0).await?;
        let via = providers[0].node.get::<Value>("status").await?["node"].take();
        let mut request = json!({ "name": "api", "port": 81, "via": via, "machine": sublet_sim::pool_machine(), "options": serving("typo", "v2", 1) });
        buyer.node.post("functions", request.clone()).await?;
        sleep(150).await;
        assert_eq!(world.call(&url, 0).await?, "v1");
        assert!(buyer.function("api").await?.problem.unwrap().contains("code 127"));

        request["options"]["bundle"] = buyer.node.upload("files")?.into();
        buyer.node.post("functions", request).await?;
        std::fs::remove_dir_all(buyer.node.home().functions())?;
        buyer.order(answering(world)[0].order.lease, "close", Value::Null).await?;
        sleep(90).await;
        let function = buyer.function("api").await?;
        assert!(function.machines == 0 && function.problem.unwrap().contains("deploy it again"));
        Ok(())
    });
}
