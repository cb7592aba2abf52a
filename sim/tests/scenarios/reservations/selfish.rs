//! Holders that try to keep a working provider from answering. The contract of release 0.2.0 relies on the node for that.

use serde_json::json;
use sublet_api::types::Wallet;
use sublet_sim::{Bytecode, now, sleep};

use super::{TOKEN, scenario_on};
use crate::status;

#[test]
fn a_full_host_answers_a_redemption_of_the_last_seconds_of_a_served_hour() {
    scenario_on(Bytecode::Released, async |world| {
        let holder = world.selfish_holder(560).await?;
        world.until_running(holder.lock_bond(36).await?).await?;
        holder.use_first_hour(holder.boundary - 280).await?;
        let idle = holder.redeem_idly(holder.boundary - 8).await?;
        world.until_running(holder.use_next_hours().await?).await?;
        assert_eq!(crate::answering(world).len(), 2, "the host is full");
        sleep(70).await;
        assert!(holder.is_answered(idle).await?);
        assert!(!status(&holder.provider.node).await.contains(&"reservation_unserved".to_owned()));
        Ok(())
    });
}

#[test]
fn bonds_leave_the_floor_to_holders_and_a_provider_without_it_still_answers_and_serves() {
    scenario_on(Bytecode::Released, async |world| {
        let holder = world.selfish_holder(520).await?;
        let provider = &holder.provider.node;
        let greedy = holder.lock_bond(65).await?;
        sleep(40).await;
        assert_eq!(world.lease(greedy).opened_at, 0, "it would leave half a token of seven");
        world.until_running(holder.lock_bond(50).await?).await?;

        // As another node of the same account could.
        let free = provider.get::<Wallet>("wallet").await?.free.0;
        assert!((TOKEN..=2 * TOKEN).contains(&free), "{free}");
        provider.post("wallet/withdraw", json!({ "amount": free.to_string() })).await?;
        assert!(now() + 320 < holder.boundary, "a lease still fits");
        let idle = holder.redeem_idly(now()).await?;
        sleep(70).await;
        assert!(holder.is_answered(idle).await?);
        world.until_running(holder.use_next_hours().await?).await
    });
}
