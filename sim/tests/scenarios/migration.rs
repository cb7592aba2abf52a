//! Migration together with other commands and faults.

use serde_json::{Value, json};
use sublet_market::EndReason;
use sublet_sim::{Power, now, sleep};

use crate::{answering, id_of, rented, scenario, status};

#[test]
fn a_machine_that_migrates_twice_and_stops_at_once_has_one_lease_left() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        world.provider("ben", "").await?;
        let mut leases = vec![lease];
        for from in 0..2 {
            let next = id_of(&buyer.order(leases[from], "migrate", json!({})).await?);
            world
                .until("the arrival", 120, || world.machine(next).is_some_and(|machine| machine.answers()))
                .await?;
            leases.push(next);
        }
        buyer.order(leases[2], "power", json!({ "power": "stop" })).await?;
        sleep(20).await;
        let ends: Vec<_> =
            leases.iter().map(|lease| world.lease(*lease).end.map(|(_, reason)| reason)).collect();
        assert_eq!(ends, [Some(EndReason::Closed), Some(EndReason::Closed), None]);
        assert_eq!(world.machine(leases[2]).unwrap().data(), world.machine(lease).unwrap().data());
        Ok(())
    });
}

#[test]
fn status_warns_while_a_machine_is_stuck_between_providers() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        let destination = world.provider("ben", "").await?;
        destination.node.host.state().crash_at = Some(("provider.fetch.released".into(), 1));
        buyer.order(lease, "migrate", json!({})).await?;
        sleep(90).await;
        assert_eq!(
            (answering(world).len(), status(&buyer.node).await),
            (0, vec!["machine_migrating".to_owned()])
        );
        world.until("its return", 400, || world.machine(lease).unwrap().answers()).await?;
        sleep(15).await;
        assert_eq!(status(&buyer.node).await, ["migration_failed"]);
        Ok(())
    });
}

#[test]
fn closing_a_machine_withdraws_the_bid_for_its_migration() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        let destination = world.provider("ben", "").await?;
        sleep(5).await;
        destination.node.host.state().side = 1;
        let next = id_of(&buyer.order(lease, "migrate", json!({})).await?);
        buyer.order(lease, "close", Value::Null).await?;
        destination.node.host.state().side = 0;
        sleep(120).await;
        assert_eq!(buyer.node.get::<Value>(&format!("bids/{next}")).await?["phase"], "cancelled");
        Ok(())
    });
}

#[test]
fn a_destination_that_is_restored_from_before_the_arrival_serves_the_machine() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        let destination = world.provider("ben", "").await?;
        destination.node.host.state().crash_at = Some(("provider.note_leased.before".into(), 1));
        let next = id_of(&buyer.order(lease, "migrate", json!({})).await?);
        world.until("the settlement", 60, || destination.node.host.state().power == Power::Off).await?;
        let backup = destination.node.backup();
        destination.node.start()?;
        world.until_running(next).await?;
        destination.node.restore(backup)?;
        sleep(180).await;
        assert!(world.lease(next).is_active(now()) && answering(world).len() == 1);
        assert_eq!(status(&buyer.node).await, [""; 0]);
        Ok(())
    });
}

#[test]
fn a_migrated_machine_starts_again_after_its_provider_has_paused_it() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        let destination = world.provider("ben", "max_offline = '1m'").await?;
        let next = id_of(&buyer.order(lease, "migrate", json!({})).await?);
        world.until_running(next).await?;
        destination.node.host.state().rpc_down = true;
        world.until("the pause", 90, || answering(world).is_empty()).await?;
        destination.node.host.state().rpc_down = false;
        sleep(60).await;
        assert_eq!((answering(world).len(), status(&buyer.node).await.len()), (1, 0));
        Ok(())
    });
}
