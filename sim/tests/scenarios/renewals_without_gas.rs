//! Buyers without gas whose leases are renewed or run out. Their providers send only some top-ups, and may be away.

use serde_json::{Value, json};
use sublet_api::jobs::JobState;
use sublet_sim::{Buyer, Provider, RATE, World, now, sleep};

use crate::{answering, payments::relayer, rented, scenario, status};

async fn holder(world: &World) -> anyhow::Result<(Provider<'_>, Buyer<'_>)> {
    let provider = world.provider("ada", "").await?;
    let holder = world.buyer("sue", "").await?.sponsor("kim", json!({})).await?;
    sleep(5).await;
    Ok((provider, holder))
}

#[test]
fn a_provider_that_is_briefly_away_costs_no_top_up_budget_even_across_a_restart() {
    scenario(async |world| {
        let (provider, buyer) = holder(world).await?;
        let lease =
            buyer.rent("web", json!({ "duration": 300, "top_up_budget": (RATE * 300).to_string() })).await?;
        world.until_running(lease).await?;
        sleep(30).await;
        let end = world.lease(lease).funded_until;
        sleep(end - 65 - now()).await;
        provider.node.kill();
        sleep(15).await;
        buyer.node.kill();
        buyer.node.start()?;
        provider.node.start()?;
        sleep(80).await;
        assert_eq!((world.lease(lease).funded_until, status(&buyer.node).await), (end + 300, vec![]));
        Ok(())
    });
}

#[test]
fn a_wallet_that_runs_dry_spends_its_top_up_budget_once() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let (buyer, lease) =
            rented(world, json!({ "duration": 300, "top_up_budget": (RATE * 600).to_string() })).await?;
        sleep(30).await;
        buyer.set_gas(1);
        let end = world.lease(lease).funded_until;
        sleep(end - 65 - now()).await;
        provider.node.kill();
        sleep(15).await;
        provider.node.start()?;
        sleep(400).await;
        assert_eq!(world.lease(lease).funded_until, end + 600);
        Ok(())
    });
}

#[test]
fn a_top_up_that_is_too_short_for_a_provider_keeps_its_budget_until_gas_arrives() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) =
            rented(world, json!({ "duration": 300, "top_up_budget": (RATE * 200).to_string() })).await?;
        sleep(30).await;
        buyer.set_gas(1);
        let end = world.lease(lease).funded_until;
        sleep(end - 45 - now()).await;
        assert_eq!(world.lease(lease).funded_until, end);
        buyer.set_gas(10_u128.pow(18));
        sleep(60).await;
        assert_eq!(world.lease(lease).funded_until, end + 200);
        Ok(())
    });
}

#[test]
fn a_top_up_and_a_close_that_the_provider_sends_report_no_fee() {
    scenario(async |world| {
        let (_, buyer) = holder(world).await?;
        let lease = buyer.rent("web", json!({ "duration": 300 })).await?;
        world.until_running(lease).await?;
        sleep(30).await;
        let refusal = buyer.order(lease, "top-up", json!({ "seconds": 299 })).await.unwrap_err();
        assert!(refusal.to_string().contains("5m if at most 1h is left"), "{refusal}");
        assert_eq!(buyer.order(lease, "top-up", json!({ "seconds": 300 })).await?["fee"], "0");
        assert_eq!(buyer.order(lease, "close", Value::Null).await?["fee"], "0");
        Ok(())
    });
}

#[test]
fn a_container_runs_to_a_time_limit_just_beyond_its_first_payment() {
    scenario(async |world| {
        let (_, buyer) = holder(world).await?;
        buyer.up("shop", "first", json!({ "seconds": 400 })).await?;
        sleep(60).await;
        let lease = answering(world)[0].order.lease;
        sleep(330).await;
        assert!(world.machine(lease).unwrap().answers());
        world.until("its end", 90, || world.lease(lease).end.is_some()).await
    });
}

#[test]
fn a_container_whose_funds_ran_out_gets_its_disk_back() {
    scenario(async |world| {
        let (_, buyer) = holder(world).await?;
        buyer.up("shop", "first", json!({})).await?;
        sleep(60).await;
        let disk = answering(world)[0].data();
        buyer.node.kill();
        sleep(300).await;
        assert!(answering(world).is_empty());
        buyer.node.start()?;
        world.until("its disk", 120, || answering(world).iter().any(|it| it.data() == disk)).await
    });
}

#[test]
fn a_job_pauses_when_the_rest_of_its_budget_is_too_small_to_be_sent() {
    scenario(async |world| {
        let (_, buyer) = holder(world).await?;
        buyer.start_job("work", &[(20, 0); 40], 450, json!({ "machines": 1 })).await?;
        let job = buyer.wait_for_job("work", 420).await?;
        assert_eq!((job.state, u64::from(job.done)), (JobState::Paused, world.machines().jobs.runs));
        Ok(())
    });
}

#[test]
fn a_relayer_ends_a_lease_that_ran_out_while_its_provider_is_gone() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        relayer(world, "rex", 10).await?;
        let buyer = world.buyer_without_gas("kim", "", 20).await?;
        sleep(10).await;
        buyer.node.post("wallet/deposit", json!({ "amount": 10_u128.pow(19).to_string() })).await?;
        let lease = buyer.rent("web", json!({ "duration": 300 })).await?;
        world.until_running(lease).await?;
        sleep(30).await;
        buyer.node.kill();
        world.cut_power(&provider.node);
        sleep(900).await;
        buyer.node.start()?;
        sleep(20).await;
        buyer.order(lease, "close", Value::Null).await?;
        world.until("its end", 30, || world.lease(lease).end.is_some()).await
    });
}
