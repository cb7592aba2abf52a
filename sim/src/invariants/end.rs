//! After all users have ended everything: nothing is left, and the bills and statements equal the chain.

use std::collections::BTreeMap;

use alloy::primitives::B256;
use anyhow::Context as _;
use serde_json::Value;

use crate::{
    clock::{self, MONTH, sleep},
    history::{short, violate},
    node::Node,
    world::World,
};

/// Waits up to `limit` seconds for the nodes to clean up.
pub(crate) async fn check_end(world: &World, limit: u64) -> anyhow::Result<()> {
    let end = clock::now() + limit;
    while let Some(leftover) = leftover(world).await? {
        if clock::now() > end {
            violate("nothing_left", leftover);
        }
        sleep(30).await;
    }
    for node in world.nodes() {
        check_bill(world, &node).await?;
        if node.get::<Value>("status").await?["provider"] == true {
            world.checked_earnings(&node, "from=0").await?;
        }
        for job in node.get::<Vec<_>>("jobs").await? {
            super::jobs::check_job(world, &node, &job).await?;
        }
    }
    Ok(())
}

async fn leftover(world: &World) -> anyhow::Result<Option<String>> {
    if let Some((id, _)) = world.ledger().leases.iter().find(|(_, lease)| lease.end.is_none()) {
        return Ok(Some(format!("{} is still open on chain", short(*id))));
    }
    let nodes = world.nodes();
    if let Some(machine) =
        world.machines().iter().find(|it| nodes.iter().any(|node| node.host.number == it.host.number))
    {
        return Ok(Some(format!(
            "{} still has {} ({})",
            machine.host.name,
            short(machine.order.lease),
            machine.name()
        )));
    }
    if let Some(leftover) = super::workers::leftover(world) {
        return Ok(Some(leftover));
    }
    let targets = world.machines().targets.clone();
    if let Some(id) = world
        .ledger()
        .leases
        .keys()
        .filter(|id| !world.has_departed(world.lease(**id).provider))
        .find(|id| targets.lock().of_lease(**id).is_some_and(|files| !files.is_empty()))
    {
        return Ok(Some(format!("the data of {} is still stored", short(*id))));
    }
    for node in nodes {
        for list in [
            "leases?open=true",
            "deployments",
            "addresses",
            "workloads",
            "bids?phase=seeking",
            "bids?phase=accepted",
            "bids?phase=settled",
            "bids?phase=leased",
        ] {
            if let Some(item) = node.get::<Vec<Value>>(list).await?.first() {
                return Ok(Some(format!("{} still lists in {list}: {item}", node.host.name)));
            }
        }
        if let Some(volume) =
            node.get::<Vec<Value>>("volumes").await?.iter().find(|it| it["state"] != "detached")
        {
            return Ok(Some(format!("{} still has a volume attached: {volume}", node.host.name)));
        }
        if let Some(amount) =
            node.get::<Value>("wallet").await?["reserved"].as_str().filter(|amount| *amount != "0")
        {
            return Ok(Some(format!("{} still reserves {amount} base units", node.host.name)));
        }
    }
    Ok(None)
}

async fn check_bill(world: &World, node: &Node) -> anyhow::Result<()> {
    let bill: Value = node.get(&format!("bills/{MONTH}")).await?;
    let mut differences: BTreeMap<B256, i128> = BTreeMap::new();
    for line in bill["lines"].as_array().context("a bill has lines")? {
        let text = |field: &str| line[field].as_str().context("a line lacks a field");
        *differences.entry(text("lease")?.parse()?).or_default() += text("amount")?.parse::<i128>()?;
    }
    for (id, lease) in &world.ledger().leases {
        for (party, change) in [(lease.buyer, -lease.cost), (lease.provider, lease.income)] {
            if party == node.address {
                *differences.entry(*id).or_default() -= change;
            }
        }
    }
    if let Some((id, difference)) = differences.iter().find(|(_, difference)| **difference != 0) {
        violate(
            "bills_equal_chain",
            format!(
                "{} bills {} with {difference} base units more than the chain shows",
                node.host.name,
                short(*id)
            ),
        );
    }
    Ok(())
}
