//! How a bid becomes a lease, and how its provider is paid.

use serde_json::{Value, json};
use sublet_market::EndReason;
use sublet_sim::{Power, RATE, now, sleep};

use crate::{answering, rented, scenario};

#[test]
fn the_cheapest_provider_wins_unless_it_is_silent() {
    scenario(async |world| {
        let (dear, cheap) = (world.provider("ada", "").await?, world.provider("ben", "").await?);
        cheap.offer(json!({ "price_per_second": (RATE / 2).to_string() })).await?;
        let (buyer, first) = rented(world, json!({})).await?;
        assert_eq!((world.lease(first).provider, world.lease(first).rate), (cheap.node.address, RATE / 2));
        assert_eq!(dear.node.get::<Vec<Value>>("leases").await?.len(), 0);
        cheap.node.host.state().power = Power::Asleep;
        let second = buyer.rent("db", json!({})).await?;
        world.until_running(second).await?;
        assert_eq!((world.lease(second).provider, world.lease(second).rate), (dear.node.address, RATE));
        Ok(())
    });
}

#[test]
fn a_provider_that_crashes_after_its_settlement_starts_one_machine() {
    scenario(async |world| {
        let (provider, buyer) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        provider.node.host.state().crash_at = Some(("provider.settle.mined".to_owned(), 1));
        let lease = buyer.rent("web", json!({})).await?;
        world.until("the crash", 60, || provider.node.host.state().power == Power::Off).await?;
        provider.node.host.state().crash_at = None;
        provider.node.start()?;
        world.until_running(lease).await?;
        assert_eq!((answering(world).len(), provider.node.get::<Vec<Value>>("leases").await?.len()), (1, 1));
        Ok(())
    });
}

#[test]
fn a_resold_machine_has_a_margin_and_ends_with_its_buyers_lease() {
    scenario(async |world| {
        let (host, reseller) =
            (world.provider("ada", "settle_for_unknown = false").await?, world.reseller("ben").await?);
        let options = json!({ "provider": reseller.node.address, "max_activate_within": 600, "max_rate": (RATE * 2).to_string() });
        let (buyer, _) = rented(world, options.clone()).await?;
        let sold = buyer.rent("db", options).await?;
        world.until("the resale", 180, || world.lease(sold).started_at.is_some()).await?;
        let bought = answering(world).iter().find(|machine| machine.name() == "db").unwrap().order.lease;
        assert_eq!(
            (world.lease(bought).provider, world.lease(sold).rate),
            (host.node.address, RATE / 10 * 11)
        );
        let refusal = buyer.order(sold, "migrate", json!({})).await.unwrap_err();
        assert!(refusal.to_string().contains("a resold machine cannot migrate"), "{refusal}");
        buyer.order(sold, "close", Value::Null).await?;
        sleep(40).await;
        assert_eq!((world.lease(bought).end.unwrap().1, answering(world).len()), (EndReason::Closed, 1));
        Ok(())
    });
}

#[test]
fn the_warning_before_the_end_names_the_disk_only_where_it_is_not_kept() {
    scenario(async |world| {
        world.provider("ada", "settle_for_unknown = false").await?;
        let reseller = world.reseller("ben").await?;
        let options = json!({
            "provider": reseller.node.address, "max_activate_within": 600, "max_rate": (RATE * 2).to_string(), "duration": 300,
        });
        let (buyer, own) = rented(world, options.clone()).await?;
        let resold = buyer.rent("db", options).await?;
        world.until("the resale", 180, || world.lease(resold).started_at.is_some()).await?;
        for (lease, is_deleted) in [(own, false), (resold, true)] {
            sleep((world.lease(lease).funded_until - 30).saturating_sub(now())).await;
            let all: Vec<Value> = buyer.node.get("conditions").await?;
            let warning = all
                .iter()
                .find(|it| it["kind"] == "lease_ends_soon" && it["subject"] == json!(lease))
                .unwrap();
            assert_eq!(
                warning["what"].to_string().contains("its disk is deleted then"),
                is_deleted,
                "{warning}"
            );
        }
        Ok(())
    });
}

#[test]
fn a_reseller_posts_no_bid_while_no_partner_fits() {
    scenario(async |world| {
        let reseller = world.reseller("ben").await?;
        let options = json!({ "provider": reseller.node.address, "max_activate_within": 600, "max_rate": (RATE * 2).to_string() });
        let (buyer, _) = rented(world, options.clone()).await?;
        let host = world.provider("ada", "settle_for_unknown = false").await?;
        for _ in 0..120 {
            if buyer.node.get::<Value>("offers").await?.to_string().contains("sublet=yes") {
                break;
            }
            sleep(1).await;
        }
        // The reseller's offer stands for some seconds more.
        host.node.delete(&format!("offers/{}", host.series)).await?;
        sleep(1).await;
        let bid = buyer.rent("db", options).await?;
        sleep(10).await;
        let shown: Value = buyer.node.get(&format!("bids/{bid}")).await?;
        assert!(shown["declines"].to_string().contains("no upstream provider"), "{shown}");
        assert_eq!(reseller.node.get::<Value>("bids").await?, json!([]));
        Ok(())
    });
}

#[test]
fn a_reseller_asks_no_partner_for_a_sale_that_it_declines() {
    scenario(async |world| {
        let (_, reseller) =
            (world.provider("ada", "settle_for_unknown = false").await?, world.reseller("ben").await?);
        let options = json!({ "provider": reseller.node.address, "max_activate_within": 600, "max_rate": (RATE * 2).to_string() });
        let (buyer, _) = rented(world, options.clone()).await?;
        sleep(30).await;
        // Its share has room for one of them.
        tokio::try_join!(buyer.rent("db", options.clone()), buyer.rent("cache", options))?;
        world.until("the resale", 180, || answering(world).len() == 2).await?;
        let bids = buyer.node.get::<Value>("bids").await?.to_string();
        assert!(bids.contains("no more machines from others"), "{bids}");
        assert_eq!(reseller.node.get::<Vec<Value>>("bids").await?.len(), 1);
        Ok(())
    });
}

#[test]
fn a_hint_names_a_lease_that_was_bought_for_resale_by_its_id() {
    scenario(async |world| {
        world.provider("ada", "settle_for_unknown = false").await?;
        let reseller = world.reseller("ben").await?;
        let options = json!({ "provider": reseller.node.address, "max_activate_within": 600, "max_rate": (RATE * 2).to_string() });
        // The first machine fills the reseller's own host.
        let (buyer, _) = rented(world, options.clone()).await?;
        let sold = buyer.rent("db", options).await?;
        world.until("the resale", 180, || world.lease(sold).started_at.is_some()).await?;
        sleep(10).await;
        buyer.order(sold, "power", json!({ "power": "stop" })).await?;
        let bought: Value = reseller.node.get("leases?role=buyer").await?;
        let (id, warning) = (bought[0]["id"].as_str().unwrap(), bought[0]["warning"].to_string());
        assert!(warning.contains(&id[..10]) && !warning.contains("start db"), "{warning}");
        Ok(())
    });
}

#[test]
fn pages_of_leases_are_filtered_and_have_their_details() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, web) = rented(world, json!({})).await?;
        world.until_running(buyer.rent("db", json!({})).await?).await?;
        buyer.order(web, "close", Value::Null).await?;
        sleep(20).await;
        let names = async |query: &str| {
            let page: Vec<Value> = buyer.node.get(&format!("leases?{query}")).await.unwrap();
            assert!(page.iter().all(|lease| lease["image"] == "tiny" && lease["size"].is_object()));
            page.iter().map(|lease| lease["name"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
        };
        let db = buyer.node.get::<Value>("leases").await?[0].take();
        let block = db["events"][0]["block"].as_u64().unwrap();
        let after = format!("limit=1&after={:016x}{}", u64::MAX - block, db["id"].as_str().unwrap());
        for (query, expected) in [
            ("limit=2", "db web"),
            ("limit=1", "db"),
            (&after, "web"),
            ("limit=1&open=false", "web"),
            ("role=provider", ""),
        ] {
            assert_eq!(names(query).await, expected, "{query}");
        }
        Ok(())
    });
}
