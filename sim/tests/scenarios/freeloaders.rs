//! Selfish parties that make the transactions fail which nodes send for them.

use alloy::primitives::B256;
use futures::future::{join, join_all};
use serde_json::{Value, json};
use sublet_api::types::{Condition, Severity};
use sublet_market::EndReason;
use sublet_sim::{Buyer, Cheat, Node, Provider, World, sleep};

use crate::{payments::relayer, scenario, status};

const PAUSED: &str = "have failed at this node's cost";
/// STOP
const AGREES: &[u8] = &[0x00];
/// INVALID, which uses up all gas.
const BURNS: &[u8] = &[0xfe];
/// Agrees if GASPRICE is zero, as in a plain simulation, and else burns.
const TWO_FACED: &[u8] = &[0x3a, 0x15, 0x60, 0x06, 0x57, 0xfe, 0x5b, 0x00];

/// Agrees after a loop that takes about so much gas.
fn agrees_after(gas: u32) -> Vec<u8> {
    let [_, high, middle, low] = (gas / 26).to_be_bytes();
    // PUSH3 rounds, JUMPDEST, PUSH1 1, SWAP1, SUB, DUP1, PUSH1 4, JUMPI, STOP
    vec![0x62, high, middle, low, 0x5b, 0x60, 0x01, 0x90, 0x03, 0x80, 0x60, 0x04, 0x57, 0x00]
}

#[track_caller]
fn assert_refused(answer: anyhow::Result<()>, reason: &str) {
    let refusal = answer.unwrap_err().to_string();
    assert!(refusal.contains(reason), "{refusal}");
}

async fn running(world: &World, buyer: &Buyer<'_>, name: &str) -> anyhow::Result<B256> {
    let lease = buyer.rent(name, json!({ "duration": 1_200 })).await?;
    world.until_running(lease).await?;
    Ok(lease)
}

async fn depositor<'a>(world: &'a World, name: &str) -> anyhow::Result<Buyer<'a>> {
    let buyer = world.buyer_without_gas(name, "", 20).await?;
    sleep(10).await;
    buyer.node.post("wallet/deposit", json!({ "amount": 10_u128.pow(19).to_string() })).await?;
    Ok(buyer)
}

/// A provider, and a buyer without gas.
async fn market(world: &World) -> anyhow::Result<(Provider<'_>, Buyer<'_>)> {
    let provider = world.provider("ada", "").await?;
    relayer(world, "rex", 10).await?;
    Ok((provider, depositor(world, "kim").await?))
}

async fn gas_lost(node: &Node) -> Condition {
    let conditions = node.get::<Vec<Condition>>("conditions").await.unwrap();
    conditions.into_iter().find(|condition| condition.kind == "gas_lost").unwrap()
}

#[test]
fn a_holder_costs_its_sponsor_two_closes_and_other_holders_are_served() {
    scenario(async |world| {
        let (provider, sponsor) = (world.provider("ada", "").await?, world.buyer("sue", "").await?);
        let (holder, honest) =
            (sponsor.sponsor("max", json!({})).await?, sponsor.sponsor("lou", json!({})).await?);
        sleep(5).await;
        let mut leases = Vec::new();
        for (buyer, name) in [(&holder, "a"), (&holder, "b"), (&holder, "c"), (&honest, "d")] {
            leases.push(running(world, buyer, name).await?);
        }
        let selfish = world.freeloader("max")?;
        for seconds in [0, 1, 2, 6] {
            assert_refused(
                selfish.end(&sponsor.node, leases[0], Cheat::Expire(seconds)).await,
                "too little time",
            );
        }
        assert_eq!(world.failed_for_others(&sponsor.node), []);

        for lease in &leases[..2] {
            assert_refused(selfish.end(&sponsor.node, *lease, Cheat::FrontRun).await, "cannot send it now");
        }
        assert_refused(selfish.end(&sponsor.node, leases[2], Cheat::FrontRun).await, PAUSED);
        assert_eq!(world.failed_for_others(&sponsor.node).len(), 2);
        let shown = gas_lost(&sponsor.node).await;
        assert!(
            shown.what.starts_with("2 transaction(s)") && shown.what.contains("1 account(s)"),
            "{}",
            shown.what
        );

        provider.node.kill();
        honest.order(leases[3], "close", Value::Null).await?;
        world
            .until("its end", 30, || matches!(world.lease(leases[3]).end, Some((_, EndReason::Closed))))
            .await
    });
}

#[test]
fn a_buyer_costs_its_provider_two_top_ups_however_it_asks_and_even_across_a_crash() {
    scenario(async |world| {
        let (provider, buyer) = market(world).await?;
        let honest = depositor(world, "lou").await?;
        let (lease, other) = (running(world, &buyer, "a").await?, running(world, &honest, "b").await?);
        let selfish = world.freeloader("kim")?;
        assert_refused(selfish.top_up(&provider.node, lease, Cheat::Expire(1)).await, "too little time");
        assert_refused(selfish.top_up(&provider.node, lease, Cheat::FrontRun).await, "failed on chain");

        provider.node.host.state().crash_at = Some(("sender.callFor.sent".to_owned(), 1));
        selfish.top_up(&provider.node, lease, Cheat::FrontRun).await.unwrap_err();
        provider.node.start()?;
        sleep(10).await;
        for answer in join_all((0..4).map(|_| selfish.top_up(&provider.node, lease, Cheat::None))).await {
            assert_refused(answer, PAUSED);
        }
        assert_eq!(world.failed_for_others(&provider.node).len(), 2);
        honest.order(other, "top-up", json!({ "seconds": 300 })).await?;
        Ok(())
    });
}

#[test]
fn a_copy_of_a_buyers_call_that_comes_first_is_not_held_against_it() {
    scenario(async |world| {
        let (provider, buyer) = market(world).await?;
        let lease = running(world, &buyer, "a").await?;
        let (copied, end) = (world.freeloader("kim")?, world.lease(lease).funded_until);
        for _ in 0..2 {
            assert_refused(copied.top_up(&provider.node, lease, Cheat::Duplicate).await, "CallWasMade");
        }
        copied.top_up(&provider.node, lease, Cheat::None).await?;
        assert!(!status(&provider.node).await.contains(&"gas_lost".to_owned()));
        world.until("all three top-ups", 20, || world.lease(lease).funded_until == end + 900).await
    });
}

#[test]
fn a_settlement_that_its_buyer_voids_counts_against_that_buyer() {
    scenario(async |world| {
        let (provider, buyer) = market(world).await?;
        world.halted.set(true);
        buyer.rent("a", json!({})).await?;
        world.freeloader("kim")?.void_bids_before(&provider.node).await?;
        world.halted.set(false);
        sleep(6).await;
        assert_eq!(world.failed_for_others(&provider.node).len(), 1);
        assert!(gas_lost(&provider.node).await.what.contains(&buyer.node.address.to_string()));
        Ok(())
    });
}

#[test]
fn an_owner_with_code_burns_no_more_than_was_quoted_and_an_honest_one_is_served() {
    scenario(async |world| {
        let relayer = relayer(world, "rex", 10).await?;
        world.let_token_ask_owners()?;
        let (selfish, honest) = (world.freeloader("max")?, world.freeloader("eve")?);
        selfish.fund(1).await?;
        honest.fund(1).await?;
        for code in [TWO_FACED.to_vec(), agrees_after(1_000_000)] {
            assert_refused(selfish.deposit_with_code(&relayer, &code, &code).await, "the contract refused");
        }
        assert_eq!(world.failed_for_others(&relayer), []);

        for _ in 0..2 {
            assert_refused(selfish.deposit_with_code(&relayer, AGREES, BURNS).await, "cannot send it now");
        }
        assert_refused(selfish.deposit_with_code(&relayer, AGREES, BURNS).await, PAUSED);
        let failed = world.failed_for_others(&relayer);
        assert!(failed.len() == 2 && failed.iter().all(|(_, gas)| *gas <= 330_000), "{failed:?}");

        let wallet = agrees_after(40_000);
        honest.deposit_with_code(&relayer, &wallet, &wallet).await
    });
}

#[test]
fn new_keys_and_peers_cost_a_relayer_eight_orders_and_shut_no_customer_out() {
    scenario(async |world| {
        let relayer = relayer(world, "rex", 10).await?;
        let customer = depositor(world, "kim").await?;
        let mut selfish = world.freeloader("max")?;
        selfish.fund(1).await?;
        for _ in 0..2 {
            assert_refused(selfish.deposit(&relayer, Cheat::FrontRun).await, "cannot send it now");
        }
        assert_refused(selfish.deposit(&relayer, Cheat::FrontRun).await, PAUSED);
        for peer in 1..=6 {
            selfish.node = B256::repeat_byte(peer);
            assert_refused(selfish.deposit(&relayer, Cheat::FrontRun).await, "cannot send it now");
        }
        selfish.node = B256::repeat_byte(7);
        assert_refused(selfish.deposit(&relayer, Cheat::FrontRun).await, "lost too much gas");
        assert_eq!(world.failed_for_others(&relayer).len(), 8);
        assert_eq!(gas_lost(&relayer).await.severity, Severity::Warning);
        customer.node.post("wallet/deposit", json!({ "amount": 10_u128.pow(18).to_string() })).await?;
        Ok(())
    });
}

#[test]
fn an_order_that_is_stuck_beyond_its_expiry_is_cancelled_and_its_owner_is_not_blamed() {
    scenario(async |world| {
        let relayer = relayer(world, "rex", 10).await?;
        let mut owner = world.freeloader("eve")?;
        owner.fund(1).await?;
        for _ in 0..2 {
            world.halted.set(true);
            let resume = async {
                sleep(40).await;
                world.halted.set(false);
            };
            assert_refused(join(owner.deposit(&relayer, Cheat::Expire(20)), resume).await.0, "was withdrawn");
        }
        assert_eq!(world.failed_for_others(&relayer), []);
        assert!(gas_lost(&relayer).await.what.starts_with("2 transaction(s)"));
        owner.deposit(&relayer, Cheat::None).await
    });
}
