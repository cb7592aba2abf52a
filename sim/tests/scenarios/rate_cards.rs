//! Offers of any size, and what a provider learns of the demand.

use serde_json::{Value, json};
use sublet_api::{demand::Demand, proposal::Proposal};
use sublet_market::{
    Resources,
    rate_card::{RateCard, Rates},
};
use sublet_sim::{Provider, RATE, World, sleep};

use crate::{
    pricing::{listed, selling},
    rented, scenario,
};

/// The usual unit, of 1 vCPU, 512 MiB and 2 GiB, costs the usual price.
const RATES: Rates = Rates::new(RATE / 2, RATE / 2, RATE / 8);

fn size(vcpus: u32, memory_mib: u32, disk_gib: u32) -> Resources {
    Resources { vcpus, memory_mib, disk_gib, ..Resources::default() }
}

fn of_size(size: Resources) -> Value {
    json!({ "unit": size, "max_rate": (RATE * 10).to_string(), "duration": 1_800 })
}

async fn with_card<'a>(world: &'a World, name: &str) -> anyhow::Result<Provider<'a>> {
    selling(world, name, "", json!({ "traits": [RATES.to_trait()] })).await
}

async fn card(provider: &Provider<'_>) -> RateCard {
    RateCard::of(&listed(&provider.node, provider).await.unwrap().terms.traits).unwrap()
}

#[test]
fn a_buyer_gets_its_size_at_the_cards_price_and_the_card_states_what_is_left() {
    scenario(async |world| {
        let provider = with_card(world, "ada").await?;
        let wanted = size(3, 5_120, 20);
        let (buyer, lease) = rented(world, of_size(wanted)).await?;
        assert_eq!(world.machine(lease).unwrap().order.unit, wanted);
        assert_eq!(Some(world.lease(lease).rate), RATES.price_of(&wanted));
        assert_eq!(card(&provider).await.largest, size(3, 1_024, 180));
        let quote = buyer.quote(&json!({ "unit": size(2, 768, 0) })).await?;
        assert_eq!(quote["cheapest"], RATES.price_of(&size(2, 768, 2)).unwrap().to_string(), "{quote}");
        assert_eq!(quote["terms"]["units"], 1);
        let too_large = buyer.quote(&json!({ "unit": size(2, 2_048, 0) })).await?;
        assert!(too_large["refusal"].to_string().contains("the largest has 3 vCPU, 1GiB"), "{too_large}");

        provider.node.start()?;
        sleep(30).await;
        assert_eq!(card(&provider).await.largest, size(3, 1_024, 180), "the whole machine stays held");
        buyer.order(lease, "close", Value::Null).await?;
        sleep(120).await;
        assert_eq!(card(&provider).await.largest.vcpus, 6);
        Ok(())
    });
}

#[test]
fn a_card_and_a_fixed_offer_compete_at_the_price_of_the_size() {
    scenario(async |world| {
        let flexible = with_card(world, "ada").await?;
        let large =
            json!({ "unit": size(4, 4_096, 20), "units": 1, "price_per_second": (RATE * 4).to_string() });
        let fixed = selling(world, "ben", "", large).await?;
        let (buyer, small) = rented(world, of_size(size(2, 1_024, 4))).await?;
        let big = buyer.rent("db", of_size(size(4, 4_096, 20))).await?;
        world.until_running(big).await?;
        assert_eq!(
            [small, big].map(|it| world.lease(it).provider),
            [flexible.node.address, fixed.node.address]
        );
        Ok(())
    });
}

#[test]
fn a_new_price_moves_all_rates_and_new_rates_move_the_price() {
    scenario(async |world| {
        let provider = with_card(world, "ada").await?;
        let path = format!("offers/{}", provider.series);
        provider.node.post(&path, json!({ "price_per_second": (RATE * 2).to_string() })).await?;
        sleep(5).await;
        assert_eq!(card(&provider).await.rates, Rates::new(RATE, RATE, RATE / 4));
        provider.node.post(&path, json!({ "rates": Rates::new(RATE / 4, 0, 0) })).await?;
        let (_buyer, lease) = rented(world, json!({ "unit": size(2, 4_096, 50) })).await?;
        assert_eq!(world.lease(lease).rate, RATE / 2);
        let refusal = provider.node.post(&path, json!({ "rates": Rates::default() })).await.unwrap_err();
        assert!(refusal.to_string().contains("the smallest machine is free"), "{refusal}");
        Ok(())
    });
}

#[test]
fn a_machine_migrates_between_cards_at_its_size() {
    scenario(async |world| {
        with_card(world, "ada").await?;
        let wanted = size(2, 1_536, 7);
        let (buyer, lease) = rented(world, of_size(wanted)).await?;
        let other = with_card(world, "ben").await?;
        let moved = crate::id_of(&buyer.order(lease, "migrate", json!({})).await?);
        world.until_running(moved).await?;
        assert_eq!(
            (world.lease(moved).provider, world.machine(moved).unwrap().order.unit),
            (other.node.address, wanted)
        );
        Ok(())
    });
}

#[test]
fn a_machine_that_is_larger_than_its_bid_keeps_its_size_where_it_can_and_is_warned_where_not() {
    scenario(async |world| {
        let large = json!({ "unit": size(1, 2_048, 2), "units": 1 });
        selling(world, "ada", "", large).await?;
        let (buyer, lease) =
            rented(world, json!({ "max_rate": (RATE * 2).to_string(), "duration": 1_800 })).await?;
        with_card(world, "ben").await?;
        sleep(10).await;
        let warnings = async |times: u64| {
            let limit = json!({ "max_rate": (RATE * times).to_string() });
            buyer.order(lease, "migrate/check", limit).await.unwrap()["warnings"].to_string()
        };
        let shrinks = warnings(1).await;
        assert!(
            shrinks.contains("it has 1 vCPU, 2GiB") && shrinks.contains("as little as 1 vCPU, 512MiB"),
            "{shrinks}"
        );
        assert_eq!(warnings(2).await, "[]");
        let moved = crate::id_of(&buyer.order(lease, "migrate", json!({})).await?);
        world.until_running(moved).await?;
        assert_eq!(world.machine(moved).unwrap().order.unit, size(1, 2_048, 2));
        Ok(())
    });
}

#[test]
fn a_revival_at_a_higher_limit_replaces_the_bid_that_a_price_rise_has_left_standing() {
    scenario(async |world| {
        let provider = with_card(world, "ada").await?;
        let (buyer, lease) = rented(world, json!({ "max_rate": RATE.to_string() })).await?;
        let disk = world.machine(lease).unwrap().data();
        buyer.order(lease, "close", Value::Null).await?;
        let dearer = json!({ "price_per_second": (RATE * 2).to_string() });
        provider.node.post(&format!("offers/{}", provider.series), dearer).await?;
        sleep(120).await;
        let stalled = crate::id_of(&buyer.order(lease, "revive", json!({ "duration": 600 })).await?);
        sleep(20).await;
        let raised = json!({ "duration": 600, "max_rate": (RATE * 2).to_string() });
        let revived = crate::id_of(&buyer.order(lease, "revive", raised).await?);
        world.until_running(revived).await?;
        let machine = world.machine(revived).unwrap();
        assert_eq!((machine.name(), machine.data()), ("web", disk));
        assert_eq!(buyer.node.get::<Value>(&format!("bids/{stalled}")).await?["phase"], "cancelled");
        Ok(())
    });
}

#[test]
fn the_proposed_deposit_covers_the_largest_bond_that_a_bid_can_ask_of_a_full_host() {
    scenario(async |world| {
        let provider = with_card(world, "ada").await?;
        let proposal: Proposal = provider.node.get("provider/proposal").await?;
        let hour_of_all = u128::from(RATES.price_of(&proposal.capacity).unwrap()) * 3_600;
        assert!(proposal.deposit.0 >= hour_of_all, "{proposal:?}");
        assert_eq!(proposal.cards[0].stated_traits.first(), Some(&RATES.to_trait()));
        Ok(())
    });
}

#[test]
fn demand_says_what_was_won_lost_and_unfit_also_after_a_restart() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let (buyer, _) = rented(world, json!({})).await?;
        selling(world, "ben", "", json!({ "price_per_second": (RATE / 10 * 9).to_string() })).await?;
        sleep(10).await;
        for name in ["a", "b"] {
            world.until_running(buyer.rent(name, json!({})).await?).await?;
        }
        let odd = json!({ "unit": size(2, 512, 2), "max_rate": (RATE / 2).to_string(), "duration": 300 });
        buyer.rent("odd", odd).await?;
        sleep(60).await;
        provider.node.start()?;
        sleep(20).await;
        let demand: Demand = provider.node.get("provider/demand").await?;
        let all = demand.outcomes;
        assert_eq!((all.won, all.lost_on_price, all.unfit, all.total()), (1, 2, 1, 4), "{demand:?}");
        assert_eq!(demand.unfit[0].code, "size");
        let advice = demand.advice.unwrap();
        assert_eq!((advice.percent, advice.bids), (Some(11), 2));
        Ok(())
    });
}
