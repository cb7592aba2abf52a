//! Machines that are paid far ahead.

use serde_json::{Value, json};
use sublet_sim::{Lease, RATE, World, sleep};

use crate::{answering, scenario};

const HOUR: u64 = 3_600;

/// So many machines that are rented by the hour, and paid twelve hours ahead.
fn topology(machines: u64) -> Value {
    let web = json!({
        "type": "sublet.nodes.Machine",
        "properties": { "max_price": "3.6 CTK/h", "lease": "1h", "paid_ahead": "12h" },
        "capabilities": {
            "host": { "properties": { "num_cpus": 1, "mem_size": "512 MiB", "disk_size": "2 GiB" } },
            "scalable": { "properties": { "min_instances": 1, "default_instances": machines, "max_instances": machines } },
        },
    });
    json!({ "node_templates": { "web": web }, "policies": [] })
}

fn leases(world: &World) -> Vec<Lease> {
    answering(world).iter().map(|machine| world.lease(machine.order.lease)).collect()
}

/// The seconds for which each machine is paid, from its start.
fn paid(world: &World) -> Vec<u64> {
    leases(world).iter().filter_map(|lease| Some(lease.funded_until - lease.started_at?)).collect()
}

#[test]
fn twelve_hours_are_paid_with_one_top_up() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        world.buyer("kim", "").await?.apply("shop", topology(1), None).await?;
        world.until("a top-up", 120, || paid(world).iter().any(|seconds| *seconds > HOUR)).await?;
        assert_eq!(paid(world), [13 * HOUR]);
        sleep(60).await;
        assert_eq!(leases(world)[0].cost, i128::from(RATE) * i128::from(13 * HOUR));
        Ok(())
    });
}

#[test]
fn a_daily_budget_that_is_too_small_for_twelve_hours_pays_for_as_many_as_fit() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        buyer.set_budget(20).await?;
        buyer.apply("shop", topology(1), None).await?;
        sleep(180).await;
        assert_eq!(paid(world), [5 * HOUR]);
        Ok(())
    });
}

#[test]
fn two_machines_share_a_deployments_budget_that_is_too_small_for_twelve_hours() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        // A little more than eight hours.
        world.buyer("kim", "").await?.apply("shop", topology(2), Some(30)).await?;
        sleep(180).await;
        let paid = paid(world);
        assert!(paid.len() == 2 && paid.iter().all(|seconds| *seconds >= 3 * HOUR), "{paid:?}");
        Ok(())
    });
}
