//! Nodes that poll the chain once a minute while their leases run: what that saves, and that it costs nobody anything.

use alloy::primitives::B256;
use serde_json::{Value, json};
use sublet_api::types::{BidInfo, Condition};
use sublet_market::EndReason;
use sublet_sim::{Buyer, Node, Power, Provider, RATE, World, now, sleep};

use crate::{answering, rented, scenario};

/// The aim for a node with default settings.
const REQUESTS_A_DAY: u64 = 10_000;

/// A provider and a buyer with the default settings, and a running lease that can be renewed three times.
async fn resting(world: &World, duration: u64) -> anyhow::Result<(Provider<'_>, Buyer<'_>, B256)> {
    world.resting_percent.set(100);
    let provider = world.provider("ada", "").await?;
    let budget = u128::from(RATE) * u128::from(3 * duration);
    let (buyer, lease) =
        rented(world, json!({ "duration": duration, "top_up_budget": budget.to_string() })).await?;
    sleep(30).await;
    Ok((provider, buyer, lease))
}

fn requests(node: &Node) -> u64 {
    node.host.state().requests.values().sum()
}

/// Waits until a resting node has just polled, so that its next poll is nearly a minute away.
async fn after_poll(world: &World, node: &Node) -> anyhow::Result<()> {
    let before = requests(node);
    world.until("a poll", 65, || requests(node) > before).await?;
    sleep(1).await;
    Ok(())
}

/// The simulator polls each node's conditions all the while, as an open console does.
#[test]
fn a_buyer_and_a_provider_with_a_renewing_lease_stay_within_ten_thousand_requests_a_day() {
    scenario(async |world| {
        let (provider, buyer, id) = resting(world, 3_600).await?;
        // This hour has one renewal and one claim, as each later one has.
        sleep(700).await;
        let before = world.lease(id);
        let nodes = [("buyer", &buyer.node), ("provider", &provider.node)];
        for (_, node) in nodes {
            node.host.state().requests.clear();
        }
        sleep(3_600).await;
        let after = world.lease(id);
        assert_eq!(after.funded_until, before.funded_until + 3_600);
        assert!(after.income > before.income && answering(world).len() == 1, "{after:?}");
        for (role, node) in nodes {
            println!("{role}: {} requests a day", 24 * requests(node));
            for (method, count) in node.host.state().requests.iter() {
                println!("  {method}: {}", 24 * count);
            }
        }
        for (role, node) in nodes {
            assert!(24 * requests(node) <= REQUESTS_A_DAY, "the {role} makes too many");
        }
        Ok(())
    });
}

#[test]
fn a_resting_provider_is_told_of_a_top_up_and_a_close_at_once() {
    scenario(async |world| {
        let (provider, buyer, id) = resting(world, 3_600).await?;
        let end = world.lease(id).funded_until;
        after_poll(world, &provider.node).await?;
        buyer.order(id, "top-up", json!({ "seconds": 600 })).await?;
        sleep(12).await;
        let seen: Value = provider.node.poll(&format!("leases/{id}")).await?;
        assert_eq!(seen["funded_until"], end + 600);
        sleep(20).await;
        after_poll(world, &provider.node).await?;
        buyer.order(id, "close", Value::Null).await?;
        world.until("the machine's removal", 15, || answering(world).is_empty()).await
    });
}

#[test]
fn a_resting_buyer_is_told_of_its_providers_close_at_once() {
    scenario(async |world| {
        let (provider, buyer, id) = resting(world, 3_600).await?;
        after_poll(world, &buyer.node).await?;
        // Excuses the lost bond.
        world.sabotage(id);
        provider.node.post(&format!("leases/{id}/close"), Value::Null).await?;
        sleep(20).await;
        assert!(buyer.node.poll::<Vec<BidInfo>>("bids?phase=leased").await?.is_empty());
        Ok(())
    });
}

#[test]
fn without_a_hint_a_machine_is_removed_about_when_the_notice_of_its_close_ends() {
    scenario(async |world| {
        let (provider, buyer, id) = resting(world, 3_600).await?;
        after_poll(world, &provider.node).await?;
        buyer.node.host.state().side = 1;
        buyer.order(id, "close", Value::Null).await?;
        world.until("the machine's removal", 65, || answering(world).is_empty()).await?;
        sleep(10).await;
        assert!(matches!(world.lease(id).end, Some((_, EndReason::Closed))));
        Ok(())
    });
}

#[test]
fn a_top_up_in_the_last_minute_keeps_the_machine_without_a_hint_and_through_a_reorganisation() {
    scenario(async |world| {
        let (_, buyer, id) = resting(world, 300).await?;
        let end = world.lease(id).funded_until;
        sleep(end - 65 - now()).await;
        buyer.node.host.state().side = 1;
        sleep(12).await;
        world.reorganise();
        while now() < end + 10 {
            assert_eq!(answering(world).len(), 1);
            sleep(1).await;
        }
        assert!(world.lease(id).funded_until >= end + 300);
        Ok(())
    });
}

#[test]
fn a_laptop_that_wakes_just_before_the_funds_end_renews_in_time() {
    scenario(async |world| {
        let (_, buyer, id) = resting(world, 300).await?;
        let end = world.lease(id).funded_until;
        after_poll(world, &buyer.node).await?;
        buyer.node.host.state().power = Power::Asleep;
        sleep(end - 20 - now()).await;
        buyer.node.host.state().power = Power::On;
        sleep(40).await;
        assert_eq!(world.lease(id).funded_until, end + 300);
        assert_eq!(answering(world).len(), 1);
        Ok(())
    });
}

#[test]
fn a_resting_provider_reports_an_outage_and_no_rest() {
    scenario(async |world| {
        let (provider, ..) = resting(world, 3_600).await?;
        let is_reported = async || {
            let conditions: Vec<Condition> = provider.node.poll("conditions").await.unwrap();
            conditions.iter().any(|condition| condition.kind == "chain_down")
        };
        sleep(200).await;
        assert!(!is_reported().await);
        provider.node.host.state().rpc_down = true;
        sleep(190).await;
        assert!(is_reported().await && answering(world).len() == 1);
        provider.node.host.state().rpc_down = false;
        sleep(30).await;
        assert!(!is_reported().await);
        Ok(())
    });
}
