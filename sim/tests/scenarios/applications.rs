//! Hosts of an on-chain application. Without validators an epoch begins at once, and nobody is paid or missed.

use std::{collections::BTreeSet, rc::Rc};

use alloy::primitives::keccak256;
use sublet_sim::{EPOCH, Manager, Node, World, sleep};

use crate::{scenario, status};

/// Returns once all workers run.
async fn hosts(world: &World, manager: &Manager<'_>, names: &[&str], workers: usize) -> Vec<Rc<Node>> {
    let mut hosts = Vec::new();
    for name in names {
        let host = world.provider(name, &manager.hosting(4)).await.unwrap().node;
        manager.join(&host).await.unwrap();
        hosts.push(host);
    }
    world
        .until("the workers", 1_300, || running(world) == workers && world.assignment().epoch > 0)
        .await
        .unwrap();
    hosts
}

fn running(world: &World) -> usize {
    world.workers().iter().filter(|it| it.answers()).count()
}

#[test]
fn a_host_is_told_of_a_worker_that_does_not_boot_and_of_its_expulsion() {
    scenario(async |world| {
        let manager = world.application(1, 3).await?;
        let ada = hosts(world, &manager, &["ada"], 1).await.remove(0);
        assert_eq!(status(&ada).await, [""; 0]);
        world.break_host(&ada, true);
        world.cut_power(&ada);
        ada.start()?;
        sleep(130).await;
        assert_eq!(status(&ada).await, ["worker_down"]);
        world.break_host(&ada, false);
        sleep(50).await;
        assert_eq!((status(&ada).await.len(), running(world)), (0, 1));
        manager.expel(ada.address).await?;
        sleep(100).await;
        assert_eq!((status(&ada).await, running(world)), (vec!["host_expelled".to_owned()], 0));
        Ok(())
    });
}

#[test]
fn a_host_that_leaves_gets_its_stake_back_although_the_only_other_one_is_dead() {
    scenario(async |world| {
        let manager = world.application(4, 3).await?;
        let all = hosts(world, &manager, &["ada", "ben"], 4).await;
        world.cut_power(&all[1]);
        manager.leave(&all[0]).await?;
        sleep(EPOCH + 60).await;
        assert_eq!(running(world), 2, "a host that joins now would be in the next epoch");
        world.until("the removal", EPOCH, || running(world) == 0).await?;
        assert_eq!(status(&all[0]).await, ["stake_held"]);
        manager.withdraw(&all[0]).await?;
        sleep(40).await;
        assert_eq!(status(&all[0]).await, [""; 0]);
        Ok(())
    });
}

#[test]
fn a_host_whose_worker_hangs_is_missed_told_and_taken_back() {
    scenario(async |world| {
        world.validators().await?;
        let manager = world.application(4, 3).await?;
        let all = hosts(world, &manager, &["ada", "ben"], 4).await;
        world.until("the pay", 200, || world.assignment().paid == 4).await?;
        let worker = world.workers().iter().find(|it| &*it.host.name == "ada").unwrap().order.lease;
        world.workers().hang(worker);
        let has_workers = || world.assignment().workers.values().any(|host| *host == all[0].address);
        world.until("the next epoch", 800, || !has_workers()).await?;
        sleep(40).await;
        assert_eq!(
            world.assignment().misses.iter().map(|miss| miss.host).collect::<Vec<_>>(),
            [all[0].address]
        );
        assert_eq!((status(&all[0]).await, status(&all[1]).await.len()), (vec!["host_missed".to_owned()], 0));
        world.until("its return", 1_300, has_workers).await?;
        sleep(40).await;
        assert_eq!((status(&all[0]).await.len(), running(world)), (0, 4));
        Ok(())
    });
}

/// `shut_out` acts while the first epoch is drawn. One miss would burn a slot's stake.
async fn keeps_its_stake(
    world: &World,
    shut_out: impl AsyncFnOnce(&Manager<'_>, &Node) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    world.validators().await?;
    let manager = world.application(6, 1).await?;
    let mut all = Vec::new();
    for name in ["ada", "ben", "cleo"] {
        all.push(world.provider(name, &manager.hosting(4)).await?.node);
    }
    for host in &all {
        manager.join(host).await?;
    }
    sleep(20).await;
    assert_eq!(world.assignment().epoch, 0, "the first epoch is still being drawn");
    shut_out(&manager, &all[0]).await?;
    world.until("the miss", 1_300, || !world.assignment().misses.is_empty()).await?;
    let stake =
        |host: &Node| world.assignment().hosts.iter().find(|it| it.host == host.address).unwrap().stake;
    world.until("the verdict", 3_000, || world.assignment().epoch >= 5).await?;
    // It judges the rounds that are final, and is refused if nothing is due.
    let _ = manager.collect(&all[0]).await;
    assert_eq!(stake(&all[0]), stake(&all[1]));
    assert_eq!(status(&all[0]).await, ["stake_held"]);
    manager.withdraw(&all[0]).await
}

#[test]
fn a_host_that_is_expelled_before_its_first_report_leaves_and_keeps_its_stake() {
    scenario(async |world| {
        keeps_its_stake(world, async |manager, host| {
            manager.expel(host.address).await?;
            sleep(15).await;
            assert_eq!(status(host).await, ["stake_held"]);
            Ok(())
        })
        .await
    });
}

#[test]
fn a_blocked_host_stays_if_validators_can_find_it() {
    scenario(async |world| {
        let manager = world.application(2, 1).await?;
        let ada = hosts(world, &manager, &["ada"], 2).await.remove(0);
        sleep(30).await;
        manager.block(ada.address.into_word(), true).await?;
        sleep(EPOCH + 60).await;
        assert_eq!((status(&ada).await, running(world)), (vec!["host_expelled".to_owned()], 2));
        manager.block(ada.address.into_word(), false).await?;
        sleep(70).await;
        assert_eq!((status(&ada).await.len(), running(world)), (0, 2));
        Ok(())
    });
}

#[test]
fn a_host_behind_a_lagging_endpoint_runs_the_workers_of_each_new_epoch() {
    scenario(async |world| {
        let manager = world.application(2, 3).await?;
        let ada = hosts(world, &manager, &["ada"], 2).await.remove(0);
        let ben = world.provider("ben", &manager.hosting(4)).await?.node;
        ada.host.state().rpc_lag = 2;
        for epoch in 2..10 {
            if epoch % 2 == 0 {
                manager.join(&ben).await?
            } else {
                manager.leave(&ben).await?
            }
            manager.import(2).await?;
            sleep(65).await;
            let (assignment, machines) =
                (world.assignment(), world.workers().iter().cloned().collect::<Vec<_>>());
            let own = assignment
                .workers
                .iter()
                .filter(|(_, host)| **host == ada.address)
                .map(|(name, _)| name.as_str());
            let runs =
                machines.iter().filter(|it| &*it.host.name == "ada" && it.answers()).map(|it| it.name());
            assert_eq!((assignment.epoch, runs.collect::<BTreeSet<_>>()), (epoch, own.collect()));
            if epoch % 2 == 1 {
                manager.withdraw(&ben).await?;
            }
        }
        Ok(())
    });
}

#[test]
fn hosts_end_an_early_epoch_with_its_round_and_leave_before_a_forfeit() {
    scenario(async |world| {
        let manager = world.application(2, 3).await?;
        let ada = hosts(world, &manager, &["ada"], 2).await.remove(0);
        let began = world.assignment().opened_at;
        manager.cut_short(EPOCH - 100).await?;
        world.until("the early epoch", 40, || world.assignment().epoch == 2).await?;
        assert_eq!(world.assignment().round, 1);
        world.until("the next round", EPOCH, || world.assignment().round == 2).await?;
        assert!((EPOCH..EPOCH + 80).contains(&(world.assignment().opened_at - began)));

        manager.expel_and_burn(ada.address).await?;
        world.until("its resignation", 60, || world.assignment().hosts[0].freeAt > 0).await?;
        Ok(())
    });
}

#[test]
fn on_the_released_contracts_early_epochs_keep_a_round_from_ending() {
    let history = sublet_sim::simulate_on(sublet_sim::Bytecode::Released, 1, async |world| {
        let manager = world.application(2, 3).await?;
        let ada = hosts(world, &manager, &["ada"], 2).await.remove(0);
        manager.cut_short(EPOCH - 100).await?;
        sleep(EPOCH - 60).await;
        assert_eq!((world.assignment().epoch, running(world), status(&ada).await.len()), (2, 2, 0));
        manager.cut_short(EPOCH).await?;
        sleep(30).await;
        Ok(())
    });
    let invariant = history.violation.as_ref().map(|it| it.invariant);
    assert_eq!(invariant, Some("rounds_pay_once"), "{}", history.lines.join("\n"));
}

mod long_suite {
    use super::*;

    /// A tenth of a token.
    const PAY: u128 = 10_u128.pow(17);

    #[test]
    fn a_manager_who_cuts_epochs_short_does_not_stop_the_pay() {
        scenario(async |world| {
            world.validators().await?;
            let manager = world.application(4, 3).await?;
            let all = hosts(world, &manager, &["ada", "ben"], 4).await;
            for round in 1..=3_u32 {
                world.until("the pay", 800, || world.assignment().paid == u64::from(4 * round)).await?;
                assert_eq!(world.assignment().earned[&all[0].address], u128::from(2 * round) * PAY);
                manager.cut_short(10).await?;
            }
            Ok(())
        });
    }

    #[test]
    fn hosts_that_follow_each_other_in_a_round_share_one_pay() {
        scenario(async |world| {
            world.validators().await?;
            let manager = world.application(2, 3).await?;
            let ben = world.provider("ben", &manager.hosting(4)).await?.node;
            let ada = hosts(world, &manager, &["ada"], 2).await.remove(0);
            let began = world.assignment().opened_at;
            world.until("its report", 60, || world.assignment().hosts[0].reportedIn == 1).await?;
            manager.join(&ben).await?;
            manager.expel(ada.address).await?;
            world.until("the pay of both", 1_000, || world.assignment().paid == 4).await?;
            let assignment = world.assignment();
            assert_eq!((assignment.epoch, assignment.round), (2, 1));
            let rest =
                PAY * u128::from(EPOCH + 1_200 - (assignment.opened_at - began)) / u128::from(EPOCH + 1_200);
            let earned = [&ada, &ben].map(|host| assignment.earned[&host.address]);
            assert_eq!(earned, [2 * (PAY - rest), 2 * rest]);
            Ok(())
        });
    }

    #[test]
    fn a_host_is_found_again_after_an_early_epoch_and_keeps_its_whole_pay() {
        scenario(async |world| {
            world.validators().await?;
            let manager = world.application(4, 3).await?;
            let all = hosts(world, &manager, &["ada", "ben"], 4).await;
            manager.cut_short(EPOCH).await?;
            world.until("the second findings", 1_000, || world.assignment().paid == 8).await?;
            let assignment = world.assignment();
            assert_eq!((assignment.epoch, assignment.round), (2, 1));
            assert!(all.iter().all(|host| assignment.earned[&host.address] == 2 * PAY));
            Ok(())
        });
    }

    #[test]
    fn a_host_whose_did_is_blocked_before_its_first_report_keeps_its_stake() {
        scenario(async |world| {
            keeps_its_stake(world, async |manager, host| {
                manager.block(keccak256(Manager::did(host)), true).await
            })
            .await
        });
    }

    #[test]
    fn a_host_whose_certificate_is_blocked_before_its_first_report_keeps_its_stake() {
        scenario(async |world| {
            keeps_its_stake(world, async |manager, host| {
                manager.block(Manager::certificate(host), true).await
            })
            .await
        });
    }

    #[test]
    fn a_host_whose_worker_address_is_blocked_before_its_first_report_keeps_its_stake() {
        scenario(async |world| {
            keeps_its_stake(world, async |manager, host| {
                // The ports of the world's first six machines.
                for port in 1_001..=1_006 {
                    manager.block(keccak256(format!("{}:{port}", host.host.ip())), true).await?;
                }
                Ok(())
            })
            .await
        });
    }
}
