//! Uptime promises with real validators.

use serde_json::{Value, json};
use sublet_market::sla::SlaTerms;
use sublet_sim::{RATE, sleep, uptime};

use crate::{rented, scenario, status};

#[test]
fn a_stop_earns_no_credit_and_a_hung_machine_does() {
    scenario(async |world| {
        world.validators().await?;
        let providers = [world.provider("ada", "").await?];
        let (buyer, lease) = rented(world, uptime(&providers, "99.5/1h/1m/3of5/5000ms/1%/10").await?).await?;
        sleep(1_150).await;
        buyer.order(lease, "power", json!({ "power": "stop" })).await?;
        sleep(130).await;
        buyer.order(lease, "power", json!({ "power": "start" })).await?;
        sleep(300).await;
        assert_eq!(world.lease(lease).credits, 0);
        world.sabotage(lease);
        world.until("the credit", 200, || world.lease(lease).credits > 0).await?;
        assert_eq!(world.lease(lease).credits, i128::from(RATE) * 60);
        let bill: Value = buyer.node.get(&format!("bills/{}", sublet_sim::MONTH)).await?;
        assert_eq!(bill["compensations"].as_array().unwrap().len(), 1);
        sleep(70).await;
        assert!(status(&providers[0].node).await.contains(&"bond_penalized".to_owned()));
        Ok(())
    });
}

#[test]
fn a_probe_that_lasts_into_the_next_slot_does_not_cost_that_slot_its_probe() {
    scenario(async |world| {
        world.validators().await?;
        let providers = [world.provider("ada", "").await?];
        let (_buyer, lease) =
            rented(world, uptime(&providers, "100/40m/10s/3of5/11000ms/1%/10").await?).await?;
        sleep(1_210).await;
        world.stall(lease);
        sleep(100).await;
        // Eight probes of 11 s fit, one after the other. One in every second slot would make five at most.
        let slots = world.lease(lease).credits / (i128::from(RATE) * 10);
        assert!((7..=9).contains(&slots), "{slots} slots are credited");
        Ok(())
    });
}

#[test]
fn a_providers_own_accounts_take_nothing_from_a_buyer_and_too_many_credits_pause_its_promises() {
    const TERMS: &str = "99.5/1h/1m/3of5/5000ms/1%/10";
    scenario(async |world| {
        world.validators().await?;
        let provider = world.provider("ada", "").await?;
        let (ada, traits) = (provider.node.address, [TERMS.parse::<SlaTerms>()?.uptime_trait()]);
        let series = provider.offer(json!({ "traits": traits })).await?;
        let (_buyer, lease) = rented(world, json!({ "traits": traits, "duration": 3_600 })).await?;
        let accounts = [world.buyer("eve", "").await?, world.buyer("eva", "").await?];
        let own = [accounts[0].rent_as(ada, TERMS).await?, accounts[1].rent_as(ada, TERMS).await?];
        // A thousandth of two stakes.
        let allowance = i128::from(RATE) * 200;
        let is_used_up = || own.iter().all(|id| world.lease(*id).credits >= allowance);
        world.until("the provider's credits to itself", 1_700, is_used_up).await?;

        world.sabotage(lease);
        world.until("the honest buyer's credit", 200, || world.lease(lease).credits > 0).await?;
        assert_eq!(world.lease(lease).credits, i128::from(RATE) * 60);

        // One machine explains two allowances, and more than that was paid.
        for (account, id) in accounts.iter().zip(own) {
            account.order(id, "close", Value::Null).await?;
        }
        world.until("the end of the dead machine", 600, || world.lease(lease).end.is_some()).await?;
        provider.node.delete(&format!("offers/{series}")).await?;
        provider.offer(json!({ "traits": traits, "units": 1 })).await?;
        sleep(60).await;
        let declined = accounts[0].rent("more", json!({ "traits": traits })).await?;
        let plain = accounts[1].rent("plain", json!({})).await?;
        world.until_running(plain).await?;
        sleep(30).await;
        assert_eq!(world.lease(declined).opened_at, 0);
        assert!(status(&provider.node).await.contains(&"promises_paused".to_owned()));
        Ok(())
    });
}
