//! Public addresses together with migration, replacement and sleeping nodes.

use alloy::primitives::B256;
use serde_json::{Value, json};
use sublet_sim::{Buyer, Power, World, ingress, sleep};

use crate::{rented, scenario, status};

/// A buyer whose machine `web` has the returned URL.
async fn published(world: &World) -> anyhow::Result<(Buyer<'_>, B256, String)> {
    let (buyer, lease) =
        rented(world, json!({ "duration": 3_600, "ports": [80], "on_failure": "rebid" })).await?;
    buyer.order(lease, "addresses", json!({ "port": 80 })).await?;
    let url = url_of(&buyer).await;
    assert!(world.visit(&url).await);
    Ok((buyer, lease, url))
}

async fn url_of(buyer: &Buyer<'_>) -> String {
    buyer.node.get::<Value>("addresses").await.unwrap()[0]["urls"][0].as_str().unwrap().to_owned()
}

#[test]
fn an_address_stays_at_a_gateway_that_restarts_and_leaves_one_that_is_gone() {
    scenario(async |world| {
        let ada = world.provider("ada", &ingress("ada", 5)).await?;
        let (buyer, lease, url) = published(world).await?;
        world.provider("ben", &ingress("ben", 0)).await?;
        buyer.order(lease, "migrate", json!({})).await?;
        sleep(120).await;
        assert!(world.lease(lease).end.is_some() && world.visit(&url).await);

        ada.node.kill();
        sleep(80).await;
        ada.node.start()?;
        sleep(60).await;
        assert_eq!((url_of(&buyer).await, status(&buyer.node).await), (url.clone(), Vec::new()));
        assert!(world.visit(&url).await);

        ada.node.kill();
        sleep(300).await;
        let new = url_of(&buyer).await;
        assert!(new.contains(".ben.test") && world.visit(&new).await, "{new}");
        assert_eq!(status(&buyer.node).await, ["ports_changed"]);
        ada.node.start()?;
        sleep(10).await;
        assert!(!world.visit(&url).await, "the gateway has lost its ticket");
        Ok(())
    });
}

#[test]
fn a_second_address_that_changes_is_reported_too() {
    scenario(async |world| {
        let ada = world.provider("ada", &ingress("ada", 5)).await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600, "ports": [80, 81] })).await?;
        for port in [80, 81] {
            buyer.order(lease, "addresses", json!({ "port": port })).await?;
        }
        world.provider("ben", &ingress("ben", 0)).await?;
        buyer.order(lease, "migrate", json!({})).await?;
        sleep(120).await;
        ada.node.kill();
        sleep(300).await;
        let told = buyer.node.get::<Value>("conditions").await?.to_string();
        assert!(told.contains(".ben.test") && told.contains("other addresses of the machine"), "{told}");
        Ok(())
    });
}

#[test]
fn the_replacement_of_a_lost_machine_gets_its_address() {
    scenario(async |world| {
        let ada = world.provider("ada", &ingress("ada", 0)).await?;
        let (buyer, lease, _) = published(world).await?;
        world.provider("ben", &ingress("ben", 0)).await?;
        world.sabotage(lease);
        world.cut_power(&ada.node);
        sleep(420).await;
        let new = url_of(&buyer).await;
        assert!(new.contains(".ben.test") && world.visit(&new).await, "{new}");
        Ok(())
    });
}

#[test]
fn an_address_that_is_removed_while_its_ingress_sleeps_ends_when_that_wakes() {
    scenario(async |world| {
        let ada = world.provider("ada", &ingress("ada", 0)).await?;
        let (buyer, _, url) = published(world).await?;
        ada.node.host.state().power = Power::Asleep;
        buyer.node.delete("addresses/web").await.unwrap_err();
        assert_eq!(buyer.node.get::<Value>("addresses").await?[0]["ending"], true);
        ada.node.host.state().power = Power::On;
        sleep(60).await;
        assert_eq!(buyer.node.get::<Value>("addresses").await?, json!([]));
        assert!(!world.visit(&url).await);
        Ok(())
    });
}

#[test]
fn an_address_can_be_added_and_removed_any_number_of_times() {
    scenario(async |world| {
        world.provider("ada", &ingress("ada", 0)).await?;
        let (buyer, lease, url) = published(world).await?;
        for _ in 0..20 {
            buyer.node.delete("addresses/web").await?;
            buyer.order(lease, "addresses", json!({ "port": 80 })).await?;
        }
        assert!(world.visit(&url).await);
        Ok(())
    });
}

#[test]
fn a_gateway_takes_no_more_routes_than_its_operator_allows_and_a_refusal_changes_nothing() {
    scenario(async |world| {
        world.provider("ada", &ingress("ada", 0)).await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600, "ports": [80, 81] })).await?;
        let mut nodes = Vec::new();
        for (name, routes) in [("ben", 1), ("cleo", 0)] {
            let provider = world.provider(name, &ingress(name, routes)).await?;
            nodes.push(provider.node.get::<Value>("status").await?["node"].take());
        }
        let add = async |port: u16, via: &Value| {
            buyer.order(lease, "addresses", json!({ "port": port, "via": via })).await
        };
        add(80, &nodes[0]).await?;
        let url = url_of(&buyer).await;
        for (port, via, why) in [(81, &nodes[0], "is full"), (80, &nodes[1], "only its own machines")] {
            assert!(add(port, via).await.unwrap_err().to_string().contains(why), "{why}");
        }
        sleep(10).await;
        assert_eq!(buyer.node.get::<Vec<Value>>("addresses").await?.len(), 1);
        assert!(url_of(&buyer).await == url && world.visit(&url).await);
        assert_eq!(buyer.node.get::<Vec<Value>>(&format!("leases/{lease}/tickets")).await?.len(), 1);
        Ok(())
    });
}
