//! A provider that rents its own machine under an uptime promise, to have the credits paid to itself.

use alloy::primitives::{Address, B256};
use serde_json::json;
use sublet_market::sla::SlaTerms;

use super::{buyer::Buyer, shopping::Shopper};
use crate::{
    clock::{self, sleep},
    dice,
    faults::Fault,
    features::Feature,
    world::World,
};

/// The uptime promise of random markets.
pub(crate) const TERMS: &str = "99.5/1h/2m/3of5/5000ms/1%/10";
/// Seconds after its start from which a lease's slots count at the latest.
const UNCHECKED: u64 = 1_200;

impl Buyer<'_> {
    /// Rents a machine on these uptime terms as the second account of `provider`, and makes it hang.
    pub async fn rent_as(&self, provider: Address, terms: &str) -> anyhow::Result<B256> {
        let traits = [terms.parse::<SlaTerms>()?.uptime_trait()];
        let bid = json!({ "traits": traits, "provider": provider, "duration": 3_600, "on_failure": "keep" });
        let lease = self.rent(&self.node.host.name, bid).await?;
        // Its owner wants no warning about it, and has nothing on its disk.
        self.world.model().release(lease);
        self.world.model().lease(lease).sabotaged = true;
        self.world.until_running(lease).await?;
        self.world.sabotage(lease);
        Ok(lease)
    }
}

/// Adds the second account to a market with uptime promises.
pub(crate) async fn add<'a>(world: &'a World, features: &[Feature]) -> anyhow::Result<Option<Buyer<'a>>> {
    if !features.contains(&Feature::Uptime) {
        return Ok(None);
    }
    Ok(Some(world.buyer("eve", "").await?))
}

/// Collects credits from `provider` until a time. Where machines may hang, one of another buyer does so after that.
pub(crate) async fn cheat(second: Option<Buyer<'_>>, provider: Address, faults: &[Fault], until: u64) {
    let Some(second) = second else { return };
    let world = second.world;
    // Refusals are in the history.
    let _ = second.rent_as(provider, TERMS).await;
    sleep(until.saturating_sub(clock::now())).await;
    if faults.contains(&Fault::HungMachine) {
        hang_a_checked_machine(world, provider, second.node.address);
    }
    let second = Shopper::new(second, Vec::new());
    for _ in 0..60 {
        if matches!(second.end_everything().await, Ok(0)) {
            break;
        }
        sleep(30).await;
    }
}

fn hang_a_checked_machine(world: &World, provider: Address, second: Address) {
    let (now, leases) = (clock::now(), world.ledger().leases.clone());
    let checked = leases.into_iter().filter(|(id, lease)| {
        lease.provider == provider
            && lease.buyer != second
            && lease.is_active(now)
            && lease.started_at.is_some_and(|start| start + UNCHECKED <= now)
            && world.machine(*id).is_some_and(|machine| machine.answers())
    });
    if let Some((id, _)) = dice::pick(checked) {
        world.sabotage(id);
    }
}
