//! Nodes that sleep, die or lose their newest records.

use serde_json::{Value, json};
use sublet_market::EndReason;
use sublet_sim::{Power, sleep};

use crate::{answering, id_of, quotes::plan, rented, scenario, status};

#[test]
fn a_deployment_whose_node_slept_gets_its_disk_back_and_says_so_until_acknowledged() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        let web = json!({ "type": "sublet.nodes.Machine", "properties": { "max_price": "4 CTK/h", "lease": "5m" } });
        buyer.apply("shop", json!({ "node_templates": { "web": web }, "policies": [] }), None).await?;
        sleep(40).await;
        let disk = answering(world)[0].data();
        buyer.node.host.state().power = Power::Asleep;
        sleep(400).await;
        assert_eq!(answering(world).len(), 0);
        buyer.node.host.state().power = Power::On;
        sleep(60).await;
        assert_eq!(answering(world).first().and_then(|machine| machine.data()), disk);
        assert_eq!(status(&buyer.node).await, ["machine_lost"]);
        buyer.node.post("conditions/acknowledge", json!({})).await?;
        assert_eq!(status(&buyer.node).await, [""; 0]);
        Ok(())
    });
}

#[test]
fn a_dead_host_is_rejected_and_another_provider_gets_the_rest_of_the_time() {
    scenario(async |world| {
        let dead = world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600, "on_failure": "rebid" })).await?;
        let other = world.provider("ben", "").await?;
        world.cut_power(&dead.node);
        sleep(200).await;
        let (old, new) = (world.lease(lease), world.lease(answering(world)[0].order.lease));
        assert_eq!((old.end.unwrap().1, new.provider), (EndReason::Rejected, other.node.address));
        assert!((3_300..3_480).contains(&(new.funded_until - new.started_at.unwrap())), "{new:?}");
        assert_eq!(status(&buyer.node).await, ["disk_kept", "machine_lost"]);
        Ok(())
    });
}

#[test]
fn a_restored_provider_starts_no_machine_for_a_lease_that_has_ended() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({})).await?;
        let backup = provider.node.backup();
        buyer.order(lease, "close", Value::Null).await?;
        world.until_running(id_of(&buyer.order(lease, "revive", json!({ "duration": 300 })).await?)).await?;
        provider.node.restore(backup)?;
        sleep(30).await;
        assert!(world.machine(lease).is_none() && answering(world).len() == 1);
        Ok(())
    });
}

#[test]
fn a_restored_home_adopts_the_lease_of_a_bid_that_it_takes_for_expired() {
    scenario(async |world| {
        let buyer = world.buyer("kim", "").await?;
        let lease = buyer.rent("web", json!({})).await?;
        let home = buyer.node.backup();
        world.provider("ada", "").await?;
        world.until_running(lease).await?;
        sleep(150).await;
        buyer.node.restore(home)?;
        sleep(30).await;
        let bid: sublet_api::types::BidInfo = buyer.node.get(&format!("bids/{lease}")).await?;
        assert_eq!(bid.phase.as_str(), "leased");
        Ok(())
    });
}

#[test]
fn a_plan_names_a_kept_disk_that_its_deployment_would_no_longer_rent_again() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        let topology = |version: &str| {
            let properties =
                json!({ "max_price": "4 CTK/h", "lease": "5m", "environment": { "VERSION": version } });
            json!({ "node_templates": { "web": { "type": "sublet.nodes.Machine", "properties": properties } } })
        };
        let lost_by = async |version| {
            let lost = plan(&buyer, &topology(version)).await.unwrap()["lost_disks"].take();
            lost.as_array().into_iter().flatten().map(|it| it["lease"].clone()).collect::<Vec<_>>()
        };
        buyer.apply("shop", topology("a"), None).await?;
        sleep(40).await;
        let old = answering(world)[0].order.lease;
        buyer.node.kill();
        provider.node.delete(&format!("offers/{}", provider.series)).await?;
        sleep(320).await;
        buyer.node.start()?;
        sleep(60).await;
        assert_eq!((lost_by("a").await, lost_by("b").await), (vec![], vec![json!(old)]));
        provider.offer(json!({})).await?;
        world.until("its disk", 180, || !answering(world).is_empty()).await?;
        assert_eq!(lost_by("b").await, [json!(answering(world)[0].order.lease)]);
        Ok(())
    });
}

#[test]
fn a_deployment_waits_for_its_kept_disk_while_no_provider_has_room() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        buyer.up("shop", "first", json!({})).await?;
        sleep(40).await;
        let disk = answering(world)[0].data();
        buyer.node.kill();
        provider.node.delete(&format!("offers/{}", provider.series)).await?;
        sleep(320).await;
        buyer.node.start()?;
        sleep(200).await;
        assert!(
            answering(world).is_empty() && status(&buyer.node).await.contains(&"deployment_problem".into())
        );
        provider.offer(json!({})).await?;
        world.until("its disk", 120, || answering(world).iter().any(|it| it.data() == disk)).await
    });
}
