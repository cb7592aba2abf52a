//! Rented storage together with sleeping nodes, restored homes, lost machines and selfish providers.

use alloy::primitives::B256;
use serde_json::{Value, json};
use sublet_api::volumes::{CopyInfo, CopyState, VolumeInfo, VolumeState};
use sublet_backup::{Kind, Object};
use sublet_market::EndReason;
use sublet_sim::{Buyer, Provider, World, sleep};

use crate::{
    answering, scenario, status,
    volumes::{back_up, backed_up, replace, volume, with_volume, writes},
};

/// A volume with one backup, whose machine runs at `ada`. One storage provider is spare.
struct Market<'a> {
    ada: Provider<'a>,
    stores: Vec<Provider<'a>>,
    buyer: Buyer<'a>,
    machine: B256,
    /// The buyer's store from before the volume.
    empty_store: Vec<u8>,
}

async fn market(world: &World, copies: usize) -> anyhow::Result<Market<'_>> {
    let (ada, mut stores) = (world.provider("ada", "").await?, Vec::new());
    for name in &["sam", "sue", "sid"][..=copies] {
        stores.push(world.storage_provider(name).await?);
    }
    let buyer = world.buyer("kim", "").await?;
    let empty_store = buyer.node.backup();
    sleep(5).await;
    buyer.create_on_market("data", copies as u64).await?;
    let machine = buyer.rent("web", with_volume()).await?;
    world.until_running(machine).await?;
    sleep(40).await;
    assert_eq!(back_up(&buyer).await.repository, "market");
    assert_eq!((current(&buyer).await.len(), status(&buyer.node).await), (copies, vec![]));
    Ok(Market { ada, stores, buyer, machine, empty_store })
}

impl Market<'_> {
    fn holder(&self, copy: &CopyInfo) -> &Provider<'_> {
        self.stores.iter().find(|it| Some(it.node.address) == copy.provider).unwrap()
    }
}

async fn current(buyer: &Buyer<'_>) -> Vec<CopyInfo> {
    volume(buyer)
        .await
        .storage
        .unwrap()
        .copies
        .into_iter()
        .filter(|it| it.state == CopyState::Current)
        .collect()
}

async fn set(buyer: &Buyer<'_>, settings: Value) -> anyhow::Result<()> {
    buyer.node.post("volumes/data/settings", settings).await?;
    sleep(60).await;
    Ok(())
}

fn tamper<T>(
    world: &World,
    copy: &CopyInfo,
    change: impl FnOnce(&mut std::collections::BTreeMap<Object, Vec<u8>>) -> T,
) -> T {
    world.sabotage(copy.lease);
    change(world.machines().targets.lock().of_lease(copy.lease).unwrap())
}

fn end_of(world: &World, copy: &CopyInfo) -> Option<EndReason> {
    world.lease(copy.lease).end.map(|(_, reason)| reason)
}

#[test]
fn backups_go_on_while_the_node_is_off_and_reach_the_next_machine() {
    scenario(async |world| {
        let Market { ada, buyer, machine, .. } = market(world, 2).await?;
        let before = writes(world).len();
        buyer.node.kill();
        sleep(300).await;
        let last = writes(world);
        assert_eq!(last.len(), before + 4, "two for each copy");
        world.provider("ben", "").await?;
        world.sabotage(machine);
        world.cut_power(&ada.node);
        buyer.node.start()?;
        world.until("a successor", 600, || !answering(world).is_empty()).await?;
        sleep(30).await;
        assert!(writes(world).starts_with(&last[..last.len() - 1]));
        assert_eq!(current(&buyer).await.len(), 2);
        Ok(())
    });
}

#[test]
fn a_provider_that_drops_a_file_is_rejected_and_replaced() {
    is_rejected_and_replaced("drop");
}

#[test]
fn a_provider_that_shows_an_old_state_is_rejected_and_replaced() {
    is_rejected_and_replaced("roll back");
}

fn is_rejected_and_replaced(fault: &str) {
    scenario(async |world| {
        let Market { buyer, .. } = market(world, 2).await?;
        let [bad, good] = &current(&buyer).await[..] else { panic!() };
        let earlier = tamper(world, bad, |files| files.clone());
        let newest =
            Object::Hashed(Kind::Snapshot, back_up(&buyer).await.backups.last().unwrap().id.parse()?);
        tamper(world, bad, |files| match fault {
            "drop" => drop(files.remove(&newest)),
            _ => *files = earlier,
        });
        buyer.node.post("volumes/data/backups", Value::Null).await?;
        sleep(60).await;
        let now = current(&buyer).await;
        assert_eq!(
            (end_of(world, bad), end_of(world, good), now.len()),
            (Some(EndReason::Rejected), None, 2),
            "{fault}"
        );
        assert!(
            now[1].provider != bad.provider && tamper(world, &now[1], |files| files.contains_key(&newest))
        );
        assert_eq!(status(&buyer.node).await, ["copy_lost"]);
        if fault == "drop" {
            for (settings, copies) in [(json!({ "copies": 3 }), 2), (json!({ "target": "market" }), 3)] {
                set(&buyer, settings).await?;
                assert_eq!(current(&buyer).await.len(), copies, "only the target's name lifts the ban");
            }
        }
        Ok(())
    });
}

#[test]
fn a_volume_backs_off_when_a_replacement_fails_too() {
    scenario(async |world| {
        let mut market = market(world, 2).await?;
        market.stores.push(world.storage_provider("sol").await?);
        let buyer = &market.buyer;
        let steady = current(buyer).await[0].lease;
        let give_up_the_other = async || {
            let copy = current(buyer).await.into_iter().find(|it| it.lease != steady).unwrap();
            world.sabotage(copy.lease);
            market.holder(&copy).node.post(&format!("leases/{}/close", copy.lease), Value::Null).await
        };
        give_up_the_other().await?;
        sleep(90).await;
        give_up_the_other().await?;
        sleep(40).await;
        let storage = volume(buyer).await.storage.unwrap();
        assert_eq!(storage.copies.len(), 1);
        assert!(storage.problem.unwrap().contains("in a row have failed"));
        assert!(status(&buyer.node).await.contains(&"copies_short".to_owned()));
        sleep(150).await;
        assert_eq!(current(buyer).await.len(), 2);
        Ok(())
    });
}

#[test]
fn a_lost_only_copy_is_made_again_from_the_machine() {
    scenario(async |world| {
        let Market { buyer, machine, .. } = market(world, 1).await?;
        let old = &current(&buyer).await[0];
        tamper(world, old, |files| files.retain(|object, _| !matches!(object, Object::Hashed(..))));
        assert!(back_up(&buyer).await.problem.is_some());
        assert_eq!(end_of(world, old), None);
        sleep(150).await;
        assert_eq!(end_of(world, old), Some(EndReason::Rejected));
        assert_eq!(status(&buyer.node).await, ["copy_lost", "volume_behind"]);
        let before = writes(world);
        replace(world, &buyer, machine).await?;
        assert!(writes(world).starts_with(&before));
        Ok(())
    });
}

#[test]
fn a_machine_waits_for_the_only_copy_with_the_newest_backup() {
    scenario(async |world| {
        let market = market(world, 2).await?;
        let (buyer, copies) = (&market.buyer, current(&market.buyer).await);
        let [stale, fresh] = [0, 1].map(|at| &market.holder(&copies[at]).node);
        stale.kill();
        buyer.order(market.machine, "close", Value::Null).await?;
        let before = writes(world).len();
        world.until("its end", 200, || world.lease(market.machine).end.is_some()).await?;
        fresh.kill();
        stale.start()?;
        buyer.rent("next", with_volume()).await?;
        sleep(1_100).await;
        assert_eq!((volume(buyer).await.state, end_of(world, &copies[1])), (VolumeState::Restoring, None));
        fresh.start()?;
        sleep(120).await;
        assert!(writes(world).len() > before && writes(world).contains(&(before as u64 + 1)));
        assert_eq!(volume(buyer).await.storage.unwrap().copies.len(), 2);
        Ok(())
    });
}

#[test]
fn a_home_from_before_the_volume_finds_it_with_its_settings() {
    scenario(async |world| {
        let Market { buyer, machine, empty_store, .. } = market(world, 2).await?;
        let (before, leases) = (writes(world), current(&buyer).await);
        buyer.node.restore(empty_store)?;
        sleep(90).await;
        let found = volume(&buyer).await;
        assert_eq!(
            (found.settings.every, found.lease, current(&buyer).await.len()),
            (Some(120), Some(machine), 2)
        );
        assert!(leases.iter().all(|copy| end_of(world, copy).is_none()));
        replace(world, &buyer, machine).await?;
        assert!(writes(world).starts_with(&before));
        Ok(())
    });
}

#[test]
fn a_home_that_is_restored_during_a_resize_completes_it() {
    scenario(async |world| {
        let Market { buyer, stores, empty_store, .. } = market(world, 1).await?;
        for store in &stores {
            store.node.delete(&format!("offers/{}", store.series)).await?;
        }
        set(&buyer, json!({ "size_gib": 20 })).await?;
        let old = back_up(&buyer).await.storage.unwrap().copies.remove(0);
        buyer.node.restore(empty_store)?;
        sleep(90).await;
        assert_eq!(current(&buyer).await[0].size_gib, old.size_gib);
        world.storage_provider("sid").await?;
        world.until("the small copy's end", 300, || end_of(world, &old).is_some()).await?;
        assert_eq!(current(&buyer).await[0].size_gib, 20);
        Ok(())
    });
}

#[test]
fn backups_move_to_the_market_and_back_and_never_stay_with_their_machine() {
    scenario(async |world| {
        let ada = world.provider("ada", "").await?;
        ada.offer_storage().await?;
        let (buyer, machine) = backed_up(world).await?;
        let first = volume(&buyer).await.backups[0].id.clone();
        set(&buyer, json!({ "target": "market", "max_price": "10000000000000", "prepay": 3_600 })).await?;
        assert_eq!(status(&buyer.node).await, ["copies_short"]);
        let sam = world.storage_provider("sam").await?;
        sleep(90).await;
        set(&buyer, json!({ "size_gib": 20 })).await?;
        let [copy] = &volume(&buyer).await.storage.unwrap().copies[..] else { panic!() };
        assert_eq!((copy.provider, copy.size_gib), (Some(sam.node.address), 20));
        for (route, body, why) in [
            ("close", Value::Null, "last copy"),
            ("migrate", json!({}), "no machine"),
            ("power", json!({ "power": "stop" }), "no machine"),
        ] {
            assert!(buyer.order(copy.lease, route, body).await.unwrap_err().to_string().contains(why));
        }
        world.storage_provider("sue").await?;
        sam.node.post("provider/drain", Value::Null).await?;
        world.until("the drained copy's end", 150, || end_of(world, copy) == Some(EndReason::Closed)).await?;
        set(&buyer, json!({ "target": "/mnt/backups" })).await?;
        replace(world, &buyer, machine).await?;
        let back = volume(&buyer).await;
        assert_eq!(
            (&*back.repository, &back.backups[0].id, back.storage.is_none(), writes(world)[0]),
            ("/mnt/backups/data", &first, true, 1)
        );
        Ok(())
    });
}

#[test]
fn storage_is_renewed_sampled_and_billed_until_its_volume_is_deleted() {
    scenario(async |world| {
        let Market { ada, buyer, machine, .. } = market(world, 1).await?;
        buyer.order(machine, "close", Value::Null).await?;
        sleep(30).await;
        ada.node.kill();
        let copy = &current(&buyer).await[0];
        tamper(world, copy, |files| {
            files
                .iter_mut()
                .filter(|(it, _)| matches!(it, Object::Hashed(..)))
                .for_each(|(_, content)| content[0] ^= 1)
        });
        sleep(1_900).await;
        assert_eq!(current(&buyer).await[0].paid_until, copy.paid_until + 1_800);
        sleep(2_100).await;
        assert_eq!(
            (volume(&buyer).await.storage.unwrap().copies[0].state, end_of(world, copy)),
            (CopyState::Damaged, None)
        );
        assert!(status(&buyer.node).await.contains(&"volume_problem".into()));
        buyer.node.delete("volumes/data").await?;
        sleep(30).await;
        assert_eq!(buyer.node.get::<Value>("leases?open=true").await?, json!([]));
        assert!(tamper(world, copy, |files| files.is_empty()));
        assert_eq!(
            buyer.node.get::<Value>(&format!("leases/{}", copy.lease)).await?["labels"],
            json!({ "volume": "data" })
        );
        Ok(())
    });
}

#[test]
fn the_history_on_a_silent_only_copy_outlives_its_replacement() {
    scenario(async |world| {
        let market = market(world, 1).await?;
        let (buyer, first) = (&market.buyer, volume(&market.buyer).await.backups[0].id.clone());
        let old = &current(buyer).await[0];
        market.holder(old).node.kill();
        sleep(1_150).await;
        assert!(current(buyer).await[0].lease != old.lease && volume(buyer).await.backup_age < Some(120));
        market.holder(old).node.start()?;
        sleep(90).await;
        let [_, kept] = &buyer.node.get::<Vec<VolumeInfo>>("volumes").await?[..] else { panic!() };
        let copy = &kept.storage.as_ref().unwrap().copies[0];
        assert_eq!((&kept.backups[0].id, copy.lease, copy.state), (&first, old.lease, CopyState::Current));
        assert_eq!(status(&buyer.node).await, ["volume_behind"]);
        Ok(())
    });
}

#[test]
fn a_move_to_a_folder_waits_out_a_short_outage() {
    scenario(async |world| {
        let market = market(world, 1).await?;
        let (buyer, first) = (&market.buyer, volume(&market.buyer).await.backups[0].id.clone());
        let provider = &market.holder(&current(buyer).await[0]).node;
        provider.kill();
        back_up(buyer).await;
        sleep(30).await;
        set(buyer, json!({ "target": "/mnt/backups" })).await?;
        provider.start()?;
        sleep(90).await;
        let moved = volume(buyer).await;
        assert_eq!((&*moved.repository, &moved.backups[0].id), ("/mnt/backups/data", &first));
        Ok(())
    });
}

#[test]
fn a_check_during_an_outage_is_repeated_and_a_closed_copy_is_replaced_at_once() {
    scenario(async |world| {
        let market = market(world, 2).await?;
        let (buyer, copies) = (&market.buyer, current(&market.buyer).await);
        buyer.order(market.machine, "close", Value::Null).await?;
        sleep(30).await;
        copies.iter().for_each(|copy| market.holder(copy).node.kill());
        buyer.node.post("volumes/data/check", Value::Null).await?;
        sleep(100).await;
        assert!(volume(buyer).await.check_problem.is_some());
        copies.iter().try_for_each(|copy| market.holder(copy).node.start())?;
        sleep(320).await;
        assert_eq!(volume(buyer).await.check_problem, None);
        buyer.order(copies[0].lease, "close", Value::Null).await?;
        sleep(45).await;
        assert_eq!(current(buyer).await.len(), 2);
        Ok(())
    });
}
