//! Usage records together with restarts and lagging clocks.

use alloy::primitives::B256;
use serde_json::json;
use sublet_market::usage::UsageChain;
use sublet_sim::{Node, Power, sleep};

use crate::{rented, scenario};

/// For each record, whether it marks a gap. The buyer must have agreed to all.
async fn gaps(buyer: &Node, lease: B256) -> anyhow::Result<Vec<bool>> {
    let chain: UsageChain = buyer.get(&format!("leases/{lease}/usage/records")).await?;
    for entry in &chain.records {
        assert!(entry.receipt.as_ref().is_some_and(|receipt| receipt.agrees()), "{entry:?}");
    }
    Ok(chain.records.iter().map(|entry| entry.signed.record.from == entry.signed.record.until).collect())
}

#[test]
fn a_provider_marks_each_restart_in_its_usage_records_and_the_buyer_agrees() {
    scenario(async |world| {
        let ada = world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        sleep(100).await;
        ada.node.start()?;
        sleep(600).await;
        assert_eq!(gaps(&buyer.node, lease).await?, [true, false, false]);
        ada.node.start()?;
        sleep(350).await;
        assert_eq!(gaps(&buyer.node, lease).await?, [true, false, false, true, false]);
        Ok(())
    });
}

#[test]
fn a_buyer_whose_chain_time_lags_does_not_dispute_a_correct_record() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        sleep(100).await;
        buyer.node.host.state().power = Power::Asleep;
        sleep(150).await;
        // No new block corrects its clock before the first record arrives.
        buyer.node.host.state().rpc_down = true;
        buyer.node.host.state().power = Power::On;
        sleep(100).await;
        buyer.node.host.state().rpc_down = false;
        sleep(150).await;
        assert_eq!(gaps(&buyer.node, lease).await?, [false]);
        Ok(())
    });
}
