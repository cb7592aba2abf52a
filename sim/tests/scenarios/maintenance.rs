//! Maintenance windows together with workloads, sleeping buyers, restarts and providers that do not keep to them.

use alloy::primitives::B256;
use serde_json::{Value, json};
use sublet_api::{
    jobs::JobState,
    maintenance::{HostMaintenance, LeaseMaintenance, ScheduledWindow, WindowPhase, WindowReaction},
    types::{Amount, Condition},
    volumes::CopyState,
};
use sublet_market::EndReason;
use sublet_sim::{Buyer, Node, Power, Provider, RATE, World, now, sleep};

use crate::{
    answering, id_of, rented, scenario, status,
    volumes::{back_up, volume, with_volume},
};

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
const PATH: &str = "provider/maintenance";

/// A provider, and a buyer whose machine `web` is paid for three days.
async fn long_lease(world: &World) -> anyhow::Result<(Provider<'_>, Buyer<'_>, B256)> {
    let mut ada = world.provider("ada", "").await?;
    ada.node.delete(&format!("offers/{}", ada.series)).await?;
    ada.series = ada.offer(json!({ "max_duration": 30 * DAY })).await?;
    let (buyer, lease) = rented(world, json!({ "duration": 3 * DAY })).await?;
    Ok((ada, buyer, lease))
}

/// A buyer that hears no peer at all closes a silent machine, and does not reject it.
async fn add_witness(world: &World) -> anyhow::Result<()> {
    world.buyer("lou", "").await.map(drop)
}

async fn schedule(
    node: &Node,
    starts_in: u64,
    duration: u64,
    force: bool,
) -> anyhow::Result<ScheduledWindow> {
    let body = json!({ "starts_in": starts_in, "duration": duration, "force": force });
    let shown: HostMaintenance = serde_json::from_value(node.post(PATH, body).await?)?;
    sleep(10).await;
    Ok(shown.window.unwrap())
}

async fn shown(provider: &Provider<'_>) -> HostMaintenance {
    provider.node.get(PATH).await.unwrap()
}

/// What the buyer of the only affected lease has answered.
async fn answer(provider: &Provider<'_>) -> String {
    let [lease] = shown(provider).await.leases.try_into().unwrap();
    lease.objection.unwrap_or_else(|| if lease.acknowledged { "waits" } else { "none" }.to_owned())
}

/// The longest lease that the buyer's book offers.
async fn longest_offered(buyer: &Buyer<'_>) -> Option<u64> {
    let offers: Vec<Value> = buyer.node.get("offers").await.unwrap();
    offers.iter().filter(|it| it["units"] != 0).filter_map(|it| it["max_duration"].as_u64()).max()
}

/// Skips to a little before `moment`, so that the nodes have caught up by then.
async fn arrive_at(world: &World, moment: u64) {
    world.skip_to(moment - 60);
    sleep(moment.saturating_sub(now())).await;
}

#[test]
fn a_buyer_waits_out_four_hours_that_were_announced_two_days_ahead_and_the_host_sells_again() {
    scenario(async |world| {
        let (ada, buyer, lease) = long_lease(world).await?;
        let disk = world.machine(lease).unwrap().data();
        let window = schedule(&ada.node, 2 * DAY, 4 * HOUR, false).await?;
        assert_eq!((answer(&ada).await.as_str(), shown(&ada).await.at_risk), ("waits", Amount(0)));
        assert_eq!(status(&buyer.node).await, ["maintenance_planned"]);
        assert_eq!(status(&ada.node).await, ["maintenance_scheduled"]);
        for node in [&buyer.node, &ada.node] {
            let info: Value = node.get(&format!("leases/{lease}")).await?;
            assert!(info["warning"].to_string().contains("maintenance from 2027-03-12"), "{info}");
        }
        let longest = longest_offered(&buyer).await.unwrap();
        assert!((2 * DAY - HOUR..2 * DAY).contains(&longest), "new leases end before it: {longest}");

        // Both remember it, and neither needs the other for that.
        buyer.node.kill();
        ada.node.start()?;
        sleep(10).await;
        assert_eq!(answer(&ada).await, "waits");
        buyer.node.start()?;
        arrive_at(world, window.drains_at + 30).await;
        assert_eq!(shown(&ada).await.window.unwrap().phase, WindowPhase::Draining);
        assert_eq!(
            (longest_offered(&buyer).await, status(&buyer.node).await),
            (None, vec!["maintenance_soon".into()])
        );
        let refusal = ada.node.delete("provider/drain").await.unwrap_err();
        assert!(refusal.to_string().contains("maintenance cancel"), "{refusal}");

        arrive_at(world, window.from).await;
        world.begin_maintenance(&ada.node, window.until);
        sleep(200).await;
        buyer.node.start()?;
        arrive_at(world, window.until - 300).await;
        sleep(200).await;
        assert_eq!((world.lease(lease).end, status(&buyer.node).await), (None, vec!["maintenance".into()]));
        ada.node.start()?;
        sleep(260).await;
        assert_eq!((world.lease(lease).end, answering(world)[0].data()), (None, disk));
        assert_eq!(longest_offered(&buyer).await, Some(30 * DAY));
        assert_eq!((status(&buyer.node).await, status(&ada.node).await), (vec![], vec![]));
        Ok(())
    });
}

#[test]
fn workloads_move_in_the_last_hour_and_not_before() {
    scenario(async |world| {
        let ada = world.provider("ada", "").await?;
        let (buyer, stays) = rented(world, json!({ "duration": 3 * HOUR })).await?;
        let moves = buyer.rent("moves", json!({ "duration": 3 * HOUR, "allow_evacuation": true })).await?;
        let ends = buyer.rent("ends", json!({ "duration": HOUR, "allow_evacuation": true })).await?;
        let properties = json!({ "max_price": "4 CTK/h", "lease": "10m" });
        let web = json!({ "type": "sublet.nodes.Machine", "properties": properties });
        buyer.apply("shop", json!({ "node_templates": { "web": web }, "policies": [] }), None).await?;
        buyer.up("blog", "first", json!({})).await?;
        buyer.start_job("work", &[(20, 0); 30], 3_000, json!({ "machines": 1 })).await?;
        let at = |host: &str| {
            let there = answering(world).into_iter().filter(|it| &*it.host.name == host);
            there.map(|it| it.order.lease).collect::<Vec<_>>()
        };
        world.until("six machines", 120, || at("ada").len() == 6).await?;
        let disk = world.machine(moves).unwrap().data();
        let replaced = answering(world).into_iter().find(|it| it.name() == "shop-web-1").unwrap();
        ada.expect_reclaim(replaced.order.lease);
        world.provider("ben", "").await?;

        let window = schedule(&ada.node, HOUR + 420, 1_200, false).await?;
        let planned: Vec<LeaseMaintenance> = buyer.node.get("maintenance").await?;
        let reaction = |lease| planned.iter().find(|it| it.lease == lease).map(|it| it.reaction);
        let expected =
            [Some(WindowReaction::Stay), Some(WindowReaction::Migrate), None, Some(WindowReaction::Replace)];
        assert_eq!([stays, moves, ends, replaced.order.lease].map(reaction), expected);
        let first = planned.iter().map(|it| it.acts_at).min().unwrap();
        assert!(first > now() + 60 && first < window.drains_at, "{planned:?}");
        sleep(first - now() - 1).await;
        assert_eq!((at("ada").len(), at("ben").len()), (6, 0));

        while at("ada").len() > 2 {
            assert!(now() < window.drains_at + 240, "{:?}", at("ada"));
            assert!(
                answering(world).iter().any(|it| it.name() == "shop-web-1"),
                "it is replaced without a gap"
            );
            sleep(1).await;
        }
        assert!(at("ada").contains(&stays) && at("ada").contains(&ends));
        assert_eq!(buyer.wait_for_job("work", 600).await?.state, JobState::Done);
        assert_eq!(world.machines().jobs.runs, 30, "no task is cut off");
        let arrived = answering(world);
        assert!(arrived.iter().any(|it| it.name() == "moves" && it.data() == disk));
        assert!(arrived.iter().any(|it| it.serves().is_some() && &*it.host.name == "ben"));
        Ok(())
    });
}

#[test]
fn a_copy_of_backups_moves_before_its_provider_is_off() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let sam = world.storage_provider("sam").await?;
        let buyer = world.buyer("kim", "").await?;
        sleep(5).await;
        buyer.create_on_market("data", 1).await?;
        world.until_running(buyer.rent("web", with_volume()).await?).await?;
        sleep(40).await;
        back_up(&buyer).await;
        let sue = world.storage_provider("sue").await?;
        schedule(&sam.node, HOUR, 1_200, false).await?;
        sleep(240).await;
        let copies = volume(&buyer).await.storage.unwrap().copies;
        let places: Vec<_> = copies.iter().map(|it| (it.provider, it.state)).collect();
        assert_eq!(places, [(Some(sue.node.address), CopyState::Current)]);
        Ok(())
    });
}

#[test]
fn a_buyer_that_slept_through_the_notice_hears_of_the_window_when_it_wakes_and_waits() {
    scenario(async |world| {
        let (ada, buyer, lease) = long_lease(world).await?;
        sleep(400).await;
        buyer.node.host.state().power = Power::Asleep;
        let window = schedule(&ada.node, 2 * DAY, 4 * HOUR, false).await?;
        arrive_at(world, window.from - 900).await;
        assert_eq!(answer(&ada).await, "none");
        assert!(shown(&ada).await.at_risk > Amount(0));
        assert!(status(&ada.node).await.contains(&"maintenance_at_risk".to_owned()));
        buyer.node.host.state().power = Power::On;
        sleep(90).await;
        assert_eq!(answer(&ada).await, "waits");
        arrive_at(world, window.from).await;
        world.begin_maintenance(&ada.node, window.until);
        sleep(300).await;
        assert_eq!(world.lease(lease).end, None);
        Ok(())
    });
}

#[test]
fn a_cancellation_reaches_a_buyer_that_was_off_and_excuses_nothing() {
    scenario(async |world| {
        let (ada, buyer, lease) = long_lease(world).await?;
        add_witness(world).await?;
        let window = schedule(&ada.node, DAY, 4 * HOUR, false).await?;
        buyer.node.kill();
        ada.node.delete(PATH).await?;
        ada.node.start()?;
        sleep(60).await;
        buyer.node.start()?;
        sleep(90).await;
        assert_eq!((status(&buyer.node).await, status(&ada.node).await), (vec![], vec![]));
        assert_eq!(longest_offered(&buyer).await, Some(30 * DAY));
        arrive_at(world, window.from).await;
        world.cut_power(&ada.node);
        world.until("the reject", 240, || world.lease(lease).end.is_some()).await?;
        assert_eq!(world.lease(lease).end.unwrap().1, EndReason::Rejected);
        Ok(())
    });
}

#[test]
fn a_window_that_is_cancelled_during_its_drain_takes_its_notice_back() {
    call_off_drain(true);
}

#[test]
fn a_drain_that_is_called_off_takes_its_notice_back() {
    call_off_drain(false);
}

fn call_off_drain(is_window: bool) {
    scenario(async |world| {
        let (ada, buyer, lease) = long_lease(world).await?;
        add_witness(world).await?;
        if is_window {
            schedule(&ada.node, 600, 600, true).await?;
        } else {
            ada.node.post("provider/drain", Value::Null).await?;
            sleep(10).await;
        }
        let must_leave =
            async || buyer.node.get::<Value>(&format!("bids/{lease}")).await.unwrap()["must_leave"] == true;
        assert!(must_leave().await && status(&buyer.node).await.contains(&"maintenance".to_owned()));
        ada.node.delete(if is_window { PATH } else { "provider/drain" }).await?;
        sleep(10).await;
        assert_eq!((must_leave().await, status(&buyer.node).await), (false, vec![]));
        world.cut_power(&ada.node);
        world.until("the reject", 240, || world.lease(lease).end.is_some()).await
    });
}

#[test]
fn a_provider_that_overruns_its_window_is_rejected_after_its_end() {
    scenario(async |world| {
        let (ada, _buyer, lease) = long_lease(world).await?;
        add_witness(world).await?;
        let window = schedule(&ada.node, DAY, 2 * HOUR, false).await?;
        arrive_at(world, window.from).await;
        world.begin_maintenance(&ada.node, window.until);
        sleep(200).await;
        arrive_at(world, window.until).await;
        world.until("the reject", 240, || world.lease(lease).end.is_some()).await?;
        let (at, reason) = world.lease(lease).end.unwrap();
        assert!(reason == EndReason::Rejected && at >= window.until + 120, "{reason} at {at}");
        Ok(())
    });
}

#[test]
fn short_notice_and_a_second_window_within_two_weeks_excuse_nothing() {
    scenario(async |world| {
        let (ada, buyer, lease) = long_lease(world).await?;
        add_witness(world).await?;
        let refusal = schedule(&ada.node, 3 * HOUR, 4 * HOUR, false).await.unwrap_err();
        assert!(refusal.to_string().contains("begin it 21h later"), "{refusal}");
        schedule(&ada.node, 3 * HOUR, 4 * HOUR, true).await?;
        assert!(answer(&ada).await.contains("notice is too short"));
        let conditions: Vec<Condition> = buyer.node.get("conditions").await?;
        assert!(conditions[0].what.contains("is given up if it is down"), "{conditions:?}");
        ada.node.delete(PATH).await?;

        let first = schedule(&ada.node, DAY, 4 * HOUR, false).await?;
        arrive_at(world, first.from + 60).await;
        ada.node.delete("provider/drain").await?;
        sleep(10).await;
        assert_eq!(longest_offered(&buyer).await, Some(30 * DAY), "it has ended early");
        let refusal = schedule(&ada.node, DAY, 4 * HOUR, false).await.unwrap_err();
        assert!(refusal.to_string().contains("14 days"), "{refusal}");
        let second = schedule(&ada.node, DAY, 4 * HOUR, true).await?;
        assert!(answer(&ada).await.contains("14 days"));

        // The drain has got it what every offer states: ten minutes.
        arrive_at(world, second.from).await;
        world.cut_power(&ada.node);
        world.until("the reject", 900, || world.lease(lease).end.is_some()).await?;
        assert_eq!(world.lease(lease).end.unwrap().1, EndReason::Rejected);
        Ok(())
    });
}

#[test]
fn a_buyer_that_closes_before_the_window_pays_nothing_for_it_and_gets_its_disk_back() {
    scenario(async |world| {
        let (ada, buyer, lease) = long_lease(world).await?;
        let disk = world.machine(lease).unwrap().data();
        let window = schedule(&ada.node, DAY, DAY, false).await?;
        arrive_at(world, window.from - 5 * HOUR).await;
        buyer.order(lease, "close", json!({})).await?;
        sleep(30).await;
        arrive_at(world, window.from).await;
        world.begin_maintenance(&ada.node, window.until);
        arrive_at(world, window.until - 60).await;
        ada.node.start()?;
        sleep(120).await;
        assert_eq!(status(&buyer.node).await, ["disk_kept"]);
        world.until_running(id_of(&buyer.order(lease, "revive", json!({ "duration": 600 })).await?)).await?;
        assert_eq!(answering(world)[0].data(), disk);
        assert!(world.lease(lease).cost < i128::from(RATE) * i128::from(20 * HOUR));
        Ok(())
    });
}

#[test]
fn reservations_and_windows_keep_out_of_each_other() {
    scenario(async |world| {
        let ada = world.provider("ada", "").await?;
        sleep(5).await;
        let unit = ada.node.get::<Vec<Value>>("offers").await?[0]["unit"].take();
        let issue = async |starts_in: u64| {
            let price = RATE.to_string();
            let body =
                json!({ "unit": unit, "units": 1, "start": now() + starts_in, "hours": 10, "price": price });
            ada.node.post("provider/reservations", body).await
        };
        issue(2 * DAY).await?;
        let refusal = schedule(&ada.node, 2 * DAY + 9 * HOUR, 2 * HOUR, false).await.unwrap_err();
        assert!(refusal.to_string().contains("reserve retire 1"), "{refusal}");
        schedule(&ada.node, 3 * DAY, 2 * HOUR, false).await?;
        let refusal = issue(3 * DAY - 9 * HOUR).await.unwrap_err();
        assert!(refusal.to_string().contains("maintenance window"), "{refusal}");
        issue(3 * DAY + 3 * HOUR).await.map(drop)
    });
}

mod long_suite {
    use super::*;

    #[test]
    fn a_window_costs_no_uptime_credit_and_its_overrun_does() {
        scenario(async |world| {
            world.validators().await?;
            let providers = [world.provider("ada", "").await?];
            let mut options = sublet_sim::uptime(&providers, "100/1h/1m/3of5/5000ms/1%/10").await?;
            options["duration"] = (3 * HOUR).into();
            let (_buyer, lease) = rented(world, options).await?;
            let window = schedule(&providers[0].node, HOUR, 900, false).await?;
            sleep(window.from - now()).await;
            world.begin_maintenance(&providers[0].node, window.until);
            sleep(window.until - now()).await;
            assert_eq!((world.lease(lease).credits, world.lease(lease).end), (0, None));
            world.until("the credit", 300, || world.lease(lease).credits > 0).await?;
            assert!(world.lease(lease).credits <= i128::from(RATE) * 180);
            Ok(())
        });
    }
}
