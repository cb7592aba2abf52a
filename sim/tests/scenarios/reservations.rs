//! Reserved capacity, with providers and holders that fail or help themselves.

mod blocked;
mod selfish;

use alloy::primitives::B256;
use serde_json::{Value, json};
use sublet_api::{
    reservations::{IssuedInfo, ReservationInfo, ReservationOffer},
    types::{OfferInfo, Wallet},
};
use sublet_market::EndReason;
use sublet_sim::{Buyer, Bytecode, Node, World, credentials, simulate_on, sleep};

use crate::{scenario, status};

const TOKEN: u128 = 10_u128.pow(18);

fn scenario_on(bytecode: Bytecode, script: impl AsyncFnOnce(&World) -> anyhow::Result<()> + Send) {
    let history = simulate_on(bytecode, 1, script);
    assert!(history.violation.is_none(), "{}\n{:?}", history.lines.join("\n"), history.violation);
}

async fn wallet(node: &Node) -> u128 {
    node.get::<Wallet>("wallet").await.unwrap().wallet.0
}

/// Issues ten hours from `start` on, at 2 tokens a unit-hour with a bond of a quarter.
async fn issue(node: &Node, units: u32, start: Option<u64>) -> anyhow::Result<Value> {
    let unit = node.get::<Vec<Value>>("offers").await?[0]["unit"].take();
    let body = json!({ "unit": unit, "units": units, "start": start, "hours": 10, "price": (2 * TOKEN).to_string() });
    node.post("provider/reservations", body).await
}

async fn buy(
    buyer: &Buyer<'_>,
    id: &str,
    units: u32,
    seller: Option<&Node>,
    tokens: u128,
) -> anyhow::Result<Value> {
    let (seller, max_cost) = (seller.map(|node| node.address), (tokens * TOKEN).to_string());
    buyer
        .node
        .post("reservations", json!({ "id": id, "units": units, "seller": seller, "max_cost": max_cost }))
        .await
}

/// Each reservation's id, units and free units.
async fn held(buyer: &Buyer<'_>) -> Vec<(String, u32, u32)> {
    let all = buyer.node.get::<Vec<ReservationInfo>>("reservations").await.unwrap();
    all.into_iter().map(|one| (one.id.to_string(), one.units, one.free)).collect()
}

fn holding(id: &str, units: u32, free: u32) -> (String, u32, u32) {
    (id.to_owned(), units, free)
}

async fn redeem(world: &World, buyer: &Buyer<'_>, name: &str, id: &str) -> anyhow::Result<B256> {
    let lease = buyer.rent(name, json!({ "reservation": id })).await?;
    world.until_running(lease).await?;
    Ok(lease)
}

async fn units_on_offer(node: &Node) -> u32 {
    node.get::<Vec<OfferInfo>>("offers").await.unwrap().iter().map(|offer| offer.terms.units).sum()
}

#[test]
fn issued_capacity_is_sold_to_nobody_else_even_after_the_store_is_lost() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let (holder, other) = (world.buyer("kim", "").await?, world.buyer("lou", "").await?);
        let (backup, early) = (provider.node.backup(), other.rent("early", json!({})).await?);
        world.until_running(early).await?;
        let refusal = issue(&provider.node, 6, None).await.unwrap_err();
        assert!(refusal.to_string().contains("room for 5 such unit(s)"), "{refusal}");
        // The lease and the offer's leases last a day at most.
        let later = sublet_sim::now() + 2 * 86_400;
        issue(&provider.node, 6, Some(later)).await?;
        sleep(10).await;
        assert_eq!(units_on_offer(&other.node).await, 5);
        other.order(early, "close", Value::Null).await?;
        sleep(60).await;

        issue(&provider.node, 5, None).await?;
        provider.node.kill();
        provider.node.restore(backup)?;
        provider.node.start()?;
        sleep(30).await;
        assert_eq!(units_on_offer(&other.node).await, 1);
        world.until_running(other.rent("last", json!({})).await?).await?;
        let beyond = other.rent("beyond", json!({ "valid_for": 30 })).await?;

        buy(&holder, "2:0-2", 5, None, 20).await?;
        for name in ["a", "b", "c", "d", "e"] {
            redeem(world, &holder, name, "2:0-2").await?;
        }
        let sixth = holder.rent("f", json!({ "reservation": "2:0-2" })).await.unwrap_err();
        assert!(sixth.to_string().contains("has 0 free unit(s)"), "{sixth}");
        assert!(world.machine(beyond).is_none());
        Ok(())
    });
}

#[test]
fn hours_are_resold_once_and_their_new_holder_gets_the_machine() {
    scenario(async |world| {
        let provider = world.provider("ada", "min_buyer_points = 1000").await?;
        let first = world.buyer("kim", "").await?;
        let second = world.buyer("lou", "native_price = '3000 CTK'").await?;
        issue(&provider.node, 1, None).await?;
        let too_little = buy(&first, "1:0-10", 1, None, 19).await.unwrap_err();
        assert!(too_little.to_string().contains("not for sale at that price"), "{too_little}");
        buy(&first, "1:0-10", 1, None, 20).await?;
        first.node.post("reservations/1:0-4/sale", json!({ "price": TOKEN.to_string() })).await?;
        assert_eq!(held(&first).await, [holding("1:0-4", 1, 0), holding("1:4-10", 1, 1)]);
        let listed = first.rent("web", json!({ "reservation": "1:0-4" })).await.unwrap_err();
        assert!(listed.to_string().contains("take it off sale"), "{listed}");

        let late = world.buyer("max", "").await?;
        sleep(70).await;
        assert_eq!(
            late.node.get::<Vec<ReservationOffer>>("reservations/offers").await?[0].seller,
            Some(first.node.address)
        );
        buy(&second, "1:0-4", 1, Some(&first.node), 4).await?;
        assert!(buy(&late, "1:0-4", 1, Some(&first.node), 4).await.is_err());
        let wallets = [wallet(&first.node).await, wallet(&second.node).await, wallet(&late.node).await];
        assert_eq!(wallets, [484 * TOKEN, 496 * TOKEN, 500 * TOKEN]);

        let lease = redeem(world, &second, "web", "1:0-4").await?;
        let beyond = second.order(lease, "top-up", json!({ "seconds": 4 * 3_600 })).await;
        assert!(beyond.unwrap_err().to_string().contains("its reservation has left"));
        second.order(lease, "top-up", json!({ "seconds": 60 })).await?;
        let priceless = second.order(lease, "migrate", json!({})).await.unwrap_err();
        assert!(priceless.to_string().contains("--max-rate"), "{priceless}");
        assert_eq!(held(&second).await, [holding("1:0-4", 1, 0)]);
        second.order(lease, "close", Value::Null).await?;
        sleep(20).await;
        world
            .until_running(crate::id_of(&second.order(lease, "revive", json!({ "duration": 600 })).await?))
            .await?;
        assert_eq!(held(&second).await, [holding("1:0-4", 1, 0)]);
        assert!(world.lease(lease).cost < 1_000, "base units");

        first.node.post("reservations/1:4-10/sale", json!({ "price": TOKEN.to_string() })).await?;
        sleep(10).await;
        first.node.delete("reservations/1:4-10/sale").await?;
        assert!(
            buy(&late, "1:4-10", 1, Some(&first.node), 6).await.is_err(),
            "the order that it has heard is void"
        );
        Ok(())
    });
}

#[test]
fn a_provider_that_is_gone_refunds_a_holder_that_slept_and_loses_its_bond() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        issue(&provider.node, 2, None).await?;
        buy(&holder, "1:0-10", 1, None, 20).await?;
        world.cut_power(&provider.node);
        let bid = holder.rent("web", json!({ "reservation": "1:0-10" })).await?;
        sleep(60).await;
        let trouble = holder.node.get::<Value>(&format!("bids/{bid}")).await?["trouble"].take();
        assert!(trouble.to_string().contains("the reservation is refunded"), "{trouble}");
        holder.node.kill();
        sleep(3_600).await;
        holder.node.start()?;
        sleep(60).await;
        assert_eq!(status(&holder.node).await, ["reservation_refunded"]);
        provider.node.start()?;
        sleep(60).await;
        assert_eq!((wallet(&holder.node).await, held(&holder).await), (500 * TOKEN, vec![]));
        assert_eq!(status(&provider.node).await, ["reservation_unserved"]);
        let bill: Value = provider.node.get(&format!("bills/{}", sublet_sim::MONTH)).await?;
        assert_eq!(bill["reservation_forfeits"][0]["amount"], format!("-{}", 5 * TOKEN));
        let drain: Value = provider.node.get("provider/drain").await?;
        assert_eq!(drain["obligations"][0]["kind"], "reservations", "the other unit is still on sale");
        provider.node.post("conditions/acknowledge", json!({})).await?;
        sleep(150).await;
        assert!(status(&provider.node).await.is_empty(), "it is reported once");
        let left: IssuedInfo =
            serde_json::from_value(provider.node.delete("provider/reservations/1").await?)?;
        // Of its bond of 10, that of the unit which was not honoured is burned.
        assert_eq!((wallet(&provider.node).await, left.units_set_aside), (495 * TOKEN, 0));
        Ok(())
    });
}

#[test]
fn a_provider_that_is_back_too_late_refunds_a_holder_whose_node_is_off() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        let friend = world.buyer("lou", "").await?;
        issue(&provider.node, 1, None).await?;
        buy(&friend, "1:0-10", 1, None, 20).await?;
        friend.node.post("reservations/1:0-10/transfer", json!({ "to": holder.node.address })).await?;
        let is_chosen =
            async || holder.node.get::<Vec<ReservationInfo>>("reservations").await.unwrap()[0].chosen;
        assert!(!is_chosen().await, "a gift is not used unasked");
        world.cut_power(&provider.node);
        holder.rent("web", json!({ "reservation": "1:0-10" })).await?;
        sleep(30).await;
        assert!(is_chosen().await);
        [&holder.node, &friend.node].into_iter().for_each(|node| node.kill());
        sleep(3_600).await;
        provider.node.start()?;
        sleep(60).await;
        assert_eq!(status(&provider.node).await, ["reservation_unserved"]);
        holder.node.start()?;
        sleep(10).await;
        assert_eq!(wallet(&holder.node).await, 520 * TOKEN);
        assert_eq!(status(&holder.node).await, ["reservation_refunded"]);
        holder.node.post("conditions/acknowledge", json!({})).await?;
        sleep(70).await;
        assert!(status(&holder.node).await.is_empty(), "it is reported once");
        Ok(())
    });
}

#[test]
fn a_holder_that_keeps_its_provider_from_serving_gets_no_refund() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        issue(&provider.node, 3, None).await?;
        buy(&holder, "1:0-10", 3, None, 60).await?;
        let rejected = redeem(world, &holder, "web", "1:0-10").await?;
        holder.order(rejected, "reject", Value::Null).await?;
        holder.rent("unbootable", json!({ "reservation": "1:0-10", "image": "none" })).await?;
        // It redeems, and is gone before it asks.
        holder.rent("silent", json!({ "reservation": "1:0-10" })).await?;
        provider.node.kill();
        sleep(20).await;
        holder.node.kill();
        provider.node.start()?;
        sleep(120).await;
        provider.node.kill();
        sleep(3_600).await;
        holder.node.start()?;
        sleep(90).await;
        assert_eq!(world.lease(rejected).end.unwrap().1, EndReason::Rejected);
        assert_eq!(
            (wallet(&holder.node).await, held(&holder).await),
            (440 * TOKEN, vec![holding("1:0-10", 3, 3)])
        );
        Ok(())
    });
}

#[test]
fn a_provider_whose_machines_do_not_work_earns_only_the_hour_that_has_begun() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        let unit = provider.node.get::<Vec<Value>>("offers").await?[0]["unit"].take();
        let terms =
            json!({ "unit": unit, "hours": 10, "price": (2 * TOKEN).to_string(), "return_bps": 10_000 });
        provider.node.post("provider/reservations", terms).await?;
        buy(&holder, "1:0-10", 1, None, 20).await?;
        let lease = redeem(world, &holder, "web", "1:0-10").await?;
        world.sabotage(lease);
        holder.order(lease, "reject", Value::Null).await?;
        holder.node.post("reservations/1:0-10/return", json!({})).await?;
        assert_eq!(
            (wallet(&holder.node).await, held(&holder).await),
            (498 * TOKEN, vec![holding("1:0-1", 1, 1)])
        );
        assert_eq!(
            wallet(&provider.node).await,
            500 * TOKEN - TOKEN / 2,
            "only the first hour's bond is still locked"
        );
        sleep(40).await;
        assert!(status(&provider.node).await.contains(&"reservation_returned".to_owned()));
        Ok(())
    });
}

#[test]
fn a_host_that_dies_under_a_reserved_machine_is_asked_again_and_then_refunds() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        let other = world.provider("ben", "").await?;
        issue(&provider.node, 1, None).await?;
        buy(&holder, "1:0-10", 1, None, 20).await?;
        let options = json!({ "reservation": "1:0-10", "on_failure": "rebid", "duration": 3_600 });
        world.until_running(holder.rent("web", options).await?).await?;
        sleep(30).await;
        world.cut_power(&provider.node);
        sleep(900).await;
        assert!(crate::answering(world).is_empty(), "nobody has agreed to pay the other provider");
        [&holder.node, &other.node].into_iter().for_each(|node| node.kill());
        sleep(3_000).await;
        holder.node.start()?;
        sleep(60).await;
        assert_eq!((wallet(&holder.node).await, held(&holder).await), (500 * TOKEN, vec![]));
        Ok(())
    });
}

/// Buys the first hour of a new series, and lets time pass without nodes until so many seconds are left. Returns its end.
async fn hour_with(left: u64, provider: &Node, holder: &Buyer<'_>) -> anyhow::Result<u64> {
    issue(provider, 1, None).await?;
    let end = buy(holder, "1:0-1", 1, None, 2).await?[0]["end"].as_u64().unwrap();
    [provider, &holder.node].into_iter().for_each(Node::kill);
    sleep(end - left - 30 - sublet_sim::now()).await;
    [provider, &holder.node].into_iter().try_for_each(Node::start)?;
    sleep(30).await;
    Ok(end)
}

#[test]
fn a_lease_that_renews_itself_outlasts_its_reservation_only_by_the_time_of_its_start() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        let end = hour_with(700, &provider.node, &holder).await?;
        let asked_at = sublet_sim::now();
        let options = json!({ "reservation": "1:0-1", "duration": 300, "top_up_budget": "100000" });
        let lease = holder.rent("web", options).await?;
        world.until_running(lease).await?;
        let start_took = world.lease(lease).started_at.unwrap() - asked_at;
        sleep(end - 5 - sublet_sim::now()).await;
        assert_eq!(crate::answering(world).len(), 1, "it has all of its time");
        assert!((end..=end + start_took).contains(&world.lease(lease).funded_until));
        sleep(start_took + 15).await;
        assert!(crate::answering(world).is_empty());
        let renewed = holder.order(lease, "revive", json!({ "duration": 300 })).await;
        assert!(renewed.is_err(), "{renewed:?}");
        sleep(60).await;
        assert_eq!(held(&holder).await, []);
        Ok(())
    });
}

#[test]
fn a_redemption_gets_no_machine_once_its_hours_are_over() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        let end = hour_with(440, &provider.node, &holder).await?;
        provider.node.kill();
        let bid =
            holder.rent("web", json!({ "reservation": "1:0-1", "duration": 300, "valid_for": 590 })).await?;
        sleep(20).await;
        holder.node.kill();
        provider.node.start()?;
        sleep(end - sublet_sim::now()).await;
        holder.node.start()?;
        sleep(60).await;
        assert_eq!(world.lease(bid).opened_at, 0);
        let trouble = holder.node.get::<Value>(&format!("bids/{bid}")).await?["trouble"].take();
        assert!(trouble.to_string().contains("no time left"), "{trouble}");
        Ok(())
    });
}

#[test]
fn a_reservation_whose_provider_lacks_a_required_credential_is_refused_before_it_is_redeemed() {
    scenario(async |world| {
        let (providers, holder) = ([world.provider("ada", "").await?], world.buyer("kim", "").await?);
        let provider = &providers[0].node;
        issue(provider, 1, None).await?;
        let mut required = credentials(&holder, &providers).await?;
        let offers = provider.get::<Vec<OfferInfo>>("offers").await?;
        let traits = offers.iter().flat_map(|offer| offer.terms.traits.iter());
        let named: Vec<_> = traits.filter(|one| one.starts_with("vc=")).take(1).collect();
        let terms =
            json!({ "unit": offers[0].terms.unit, "hours": 10, "price": TOKEN.to_string(), "traits": named });
        provider.post("provider/reservations", terms).await?;
        buy(&holder, "1:0-1", 1, None, 2).await?;
        buy(&holder, "2:0-1", 1, None, 1).await?;

        required["reservation"] = "1:0-1".into();
        let refusal = holder.rent("web", required.clone()).await.unwrap_err();
        assert!(refusal.to_string().contains("does not meet the requirement"), "{refusal}");
        required["reservation"] = "2:0-1".into();
        let lease = holder.rent("web", required).await?;
        world.until_running(lease).await?;
        assert_eq!(held(&holder).await, [holding("1:0-1", 1, 1), holding("2:0-1", 1, 0)]);
        assert_eq!(holder.node.get::<Value>(&format!("bids/{lease}")).await?["reservation"], "2:0-1");
        for node in [provider, &holder.node] {
            assert_eq!(node.get::<Value>(&format!("leases/{lease}")).await?["reserved"], true);
        }
        Ok(())
    });
}
