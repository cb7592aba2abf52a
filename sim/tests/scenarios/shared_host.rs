//! Two nodes that sell one host.

use serde_json::{Value, json};
use sublet_sim::{Provider, World, sleep};

use crate::{pricing::listed, scenario};

/// Each has the host's six vCPUs.
async fn neighbours(world: &World) -> anyhow::Result<[Provider<'_>; 2]> {
    let settings = "shared_capacity = '../shared'";
    Ok([world.provider("ada", settings).await?, world.provider("ben", settings).await?])
}

async fn for_sale(provider: &Provider<'_>) -> u32 {
    sleep(60).await;
    listed(&provider.node, provider).await.map_or(0, |offer| offer.terms.units)
}

fn units_at(units: u32, provider: &Provider<'_>) -> Value {
    let max_rate = (sublet_sim::RATE * u64::from(units)).to_string();
    json!({ "units": units, "max_rate": max_rate, "provider": provider.node.address, "duration": 1_800 })
}

#[test]
fn what_one_node_has_sold_the_other_does_not_offer_even_while_the_first_is_off() {
    scenario(async |world| {
        let [ada, ben] = neighbours(world).await?;
        let buyer = world.buyer("kim", "").await?;
        let lease = buyer.rent("web", units_at(4, &ada)).await?;
        world.until_running(lease).await?;
        ben.node.start()?;
        assert_eq!(for_sale(&ben).await, 2);
        buyer.order(lease, "close", Value::Null).await?;
        sleep(60).await;
        assert_eq!(for_sale(&ben).await, 6);

        let lease = buyer.rent("db", units_at(5, &ada)).await?;
        world.until_running(lease).await?;
        ada.node.kill();
        assert_eq!(for_sale(&ben).await, 1);
        ada.node.start()
    });
}

#[test]
fn of_two_buyers_that_ask_both_nodes_at_once_only_one_gets_the_room() {
    scenario(async |world| {
        let [ada, ben] = neighbours(world).await?;
        let (kim, lou) = (world.buyer("kim", "").await?, world.buyer("lou", "").await?);
        futures::try_join!(kim.rent("web", units_at(4, &ada)), lou.rent("web", units_at(4, &ben)))?;
        sleep(150).await;
        assert_eq!(crate::answering(world).len(), 1);
        Ok(())
    });
}
