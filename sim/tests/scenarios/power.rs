//! Stops, starts and reboots.

use futures::future::join;
use serde_json::{Value, json};
use sublet_sim::{now, sleep};

use crate::{answering, rented, scenario};

#[test]
fn a_reboot_returns_when_another_command_overtakes_it() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({})).await?;
        for (route, body, expected) in
            [("power", json!({ "power": "stop" }), "overridden"), ("close", Value::Null, "ended")]
        {
            world.machines().broken.insert(1);
            let (began, reboot) = (now(), buyer.order(lease, "power", json!({ "power": "reboot" })));
            let (rebooted, other) = join(reboot, async {
                sleep(5).await;
                buyer.order(lease, route, body).await
            })
            .await;
            other?;
            let refusal = rebooted.unwrap_err().to_string();
            assert!(refusal.contains(expected) && now() < began + 20, "{refusal}");
        }
        Ok(())
    });
}

#[test]
fn a_stop_that_a_start_has_overtaken_does_not_switch_the_machine_off() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({})).await?;
        // A pass reads the orders and then lists the machines. The second pass reads the stop after 10 s, and acts after 20 s.
        world.machines().slow_lists.insert(1, 10);
        sleep(2).await;
        let (stopped, started) = join(buyer.order(lease, "power", json!({ "power": "stop" })), async {
            sleep(13).await;
            buyer.order(lease, "power", json!({ "power": "start" })).await
        })
        .await;
        started?;
        assert!(stopped.unwrap_err().to_string().contains("overridden"));
        for _ in 0..20 {
            assert_eq!(answering(world).len(), 1);
            sleep(1).await;
        }
        Ok(())
    });
}

#[test]
fn a_stopped_machine_stays_stopped_across_restarts_and_keeps_its_lease_and_disk() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({})).await?;
        let disk = answering(world)[0].data();
        buyer.order(lease, "power", json!({ "power": "stop" })).await?;
        for node in [&provider.node, &buyer.node] {
            node.kill();
            node.start()?;
        }
        sleep(300).await;
        assert!(answering(world).is_empty() && world.lease(lease).is_active(now()));
        buyer.order(lease, "power", json!({ "power": "start" })).await?;
        assert_eq!(answering(world)[0].data(), disk);
        Ok(())
    });
}

#[test]
fn orders_for_a_machine_that_fails_to_start_are_refused_with_the_reason() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        sleep(10).await;
        world.machines().broken.insert(1);
        let lease = buyer.rent("web", json!({})).await?;
        sleep(20).await;
        for (route, body) in [
            ("snapshots", json!({ "name": "first" })),
            ("power", json!({ "power": "stop" })),
            ("top-up", json!({ "seconds": 60 })),
            ("migrate", json!({})),
        ] {
            let refusal = buyer.node.post(&format!("leases/{lease}/{route}"), body).await.unwrap_err();
            let refusal = refusal.to_string();
            assert!(refusal.contains("web has not started yet") && refusal.contains("not boot"), "{refusal}");
        }
        buyer.order(lease, "close", Value::Null).await?;
        sleep(10).await;
        assert!(buyer.node.get::<Value>("leases").await?[0]["ending"].is_string());
        Ok(())
    });
}
