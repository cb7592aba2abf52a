//! What this account holds, and how much of it is free.

use std::collections::{BTreeMap, BTreeSet};

use sublet_chain::LeaseView;
use sublet_core::{Core, EngineError};
use sublet_market::{
    LeaseState,
    reserved::{Redemption, ReservationId, Sale, Series},
};
use sublet_store::Purchase;

/// The store's key of this account's sales.
pub(super) const SALES: &str = "reservation_sales";
/// The store's key of the series that this node has bought from, or has been told to use.
const CHOSEN: &str = "chosen_series";
/// Seconds by which the next block's time may be behind this node's.
const CLOCK_MARGIN: u64 = 5;

/// This account's tokens of one id.
#[derive(Debug, Clone)]
pub struct Held {
    /// Which hours.
    pub id: ReservationId,
    /// What they are of.
    pub series: Series,
    /// How many units there are in all.
    pub units: u32,
    /// How many no bid, lease or sale has.
    pub free: u32,
    /// Whether the owner has chosen its series. Anybody can send tokens, and so lead a machine to a provider of their own.
    pub is_chosen: bool,
    /// The bids and leases that have some.
    pub uses: Vec<Use>,
    /// What is on sale, with the units that are left.
    pub sales: Vec<Sale>,
}

/// A redemption of this account.
#[derive(Debug, Clone, Copy)]
pub struct Use {
    /// As the chain has it.
    pub redemption: Redemption,
    /// Whether its provider has neither activated the lease nor answered.
    pub is_unanswered: bool,
    pub(super) step: Step,
}

/// What a holder does next about a redemption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    /// Cancel the bid on chain, and then release: the tokens are bound for as long as it could be settled.
    Cancel,
    Release,
    Refund,
}

impl Use {
    /// `is_wanted` while the bid's purchase is open. An unanswered redemption is never released: that would end the claim to a refund.
    fn new(redemption: Redemption, lease: &LeaseView, is_wanted: bool, now: u64) -> Self {
        let is_unanswered = lease.max_end == 0 && !redemption.answered;
        let step = match lease.state {
            _ if is_unanswered && now > redemption.deadline() + CLOCK_MARGIN => Step::Refund,
            _ if is_unanswered => Step::Wait,
            LeaseState::Ended => Step::Release,
            LeaseState::None if now > redemption.valid_until.saturating_add(CLOCK_MARGIN) => Step::Release,
            LeaseState::None if !is_wanted => Step::Cancel,
            _ => Step::Wait,
        };
        Self { redemption, is_unanswered, step }
    }
}

/// The open purchases that a reservation pays for.
pub(super) fn purchases(core: &Core) -> Result<Vec<Purchase>, EngineError> {
    Ok(core.store.all_where(|one: &Purchase| one.is_open() && one.policy.reservation.is_some())?)
}

/// This account's redemptions, given its `purchases`.
pub(super) async fn uses(core: &Core, purchases: &[Purchase]) -> Result<Vec<Use>, EngineError> {
    let mut own = core.chain.reservations().redemptions_of(core.account.maker()).await?;
    own.retain(|redemption| redemption.holder == core.account.maker());
    if own.is_empty() {
        return Ok(Vec::new());
    }
    let leases = core.chain.leases(own.iter().map(|redemption| redemption.bid).collect()).await?;
    let is_wanted = |bid| purchases.iter().any(|purchase| purchase.id == bid);
    Ok(own
        .into_iter()
        .zip(leases)
        .map(|(one, lease)| Use::new(one, &lease, is_wanted(one.bid), core.now()))
        .collect())
}

fn chosen(core: &Core) -> Result<BTreeSet<u32>, EngineError> {
    Ok(core.store.meta(CHOSEN)?.unwrap_or_default())
}

/// Notes that the owner has chosen a series. The caller has the wallet's turn.
pub(super) fn choose(core: &Core, series: u32) -> Result<(), EngineError> {
    let mut all = chosen(core)?;
    if all.insert(series) {
        core.store.put_meta(CHOSEN, &all)?;
    }
    Ok(())
}

pub(super) fn stored_sales(core: &Core) -> Result<Vec<Sale>, EngineError> {
    Ok(core.store.meta(SALES)?.unwrap_or_default())
}

/// How many units of a sale of this account are left.
pub(super) async fn units_left(core: &Core, sale: &Sale) -> Result<u32, EngineError> {
    Ok(core.chain.reservations().fillable(&Sale { valid_until: u64::MAX, ..*sale }).await?)
}

/// All that is not over, and what still waits for a refund. Tokens that only wait for their release count as free.
pub(super) async fn read(core: &Core) -> Result<Vec<Held>, EngineError> {
    let purchases = purchases(core)?;
    // First: tokens that are redeemed between the two readings then count as taken twice, and never as free.
    let uses = uses(core, &purchases).await?;
    let mut all = BTreeMap::new();
    let chosen = chosen(core)?;
    let empty = |id: ReservationId, series| {
        let is_chosen = chosen.contains(&id.series);
        Held { id, series, units: 0, free: 0, is_chosen, uses: Vec::new(), sales: Vec::new() }
    };
    for one in core.chain.reservations().reservations_of(core.account.maker()).await? {
        all.insert(one.id, Held { units: one.units, free: one.units, ..empty(one.id, one.series) });
    }
    for one in &uses {
        let Redemption { id, units, .. } = one.redemption;
        if !all.contains_key(&id)
            && let Some(series) = core.chain.reservations().series(id.series).await?
        {
            all.insert(id, empty(id, series));
        }
        let Some(held) = all.get_mut(&id) else { continue };
        held.units = held.units.saturating_add(units);
        match one.step {
            Step::Release | Step::Cancel => held.free = held.free.saturating_add(units),
            Step::Wait | Step::Refund => held.uses.push(*one),
        }
    }
    for waiting in purchases.iter().filter(|it| is_to_redeem(it, &uses)) {
        if let Some(held) = waiting.policy.reservation.and_then(|id| all.get_mut(&id)) {
            held.free = held.free.saturating_sub(waiting.spec.units);
        }
    }
    for sale in stored_sales(core)? {
        let units = units_left(core, &sale).await?;
        if let Some(held) = all.get_mut(&sale.id).filter(|_| units > 0) {
            held.free = held.free.saturating_sub(units);
            held.sales.push(Sale { units, ..sale });
        }
    }
    all.retain(|id, held| held.series.rest_of(*id, core.now()).is_some() || !held.uses.is_empty());
    Ok(all.into_values().collect())
}

/// Whether a bid is looking for its provider, and no tokens stand behind it yet.
pub(super) fn is_to_redeem(purchase: &Purchase, uses: &[Use]) -> bool {
    is_seeking(purchase) && uses.iter().all(|one| one.redemption.bid != purchase.id)
}

pub(super) fn is_seeking(purchase: &Purchase) -> bool {
    purchase.phase == sublet_base::phase::BuyerPhase::Seeking && purchase.ending.is_none()
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};

    use super::*;
    use sublet_core::samples::view;

    #[test]
    fn tokens_come_back_when_no_lease_can_use_them_and_never_in_place_of_a_refund() {
        use {LeaseState::*, Step::*};
        let id = "1:0-9".parse().unwrap();
        let made = Redemption {
            bid: B256::ZERO,
            holder: Address::ZERO,
            id,
            units: 1,
            made_at: 0,
            valid_until: 300,
            answered: false,
        };
        for (state, was_active, answered, is_wanted, now, step) in [
            (None, false, false, false, 3_600, Wait),
            (None, false, false, false, 3_606, Refund),
            (Ended, false, false, false, 100, Wait),
            (Ended, false, false, false, 3_606, Refund),
            (None, false, true, true, 100, Wait),
            (None, false, true, false, 100, Cancel),
            (None, false, true, true, 306, Release),
            (Opened, false, true, false, 9_999, Wait),
            (Active, true, false, false, 9_999, Wait),
            (Ended, true, false, true, 100, Release),
        ] {
            let lease = LeaseView { max_end: was_active.into(), ..view(state) };
            let next = Use::new(Redemption { answered, ..made }, &lease, is_wanted, now).step;
            assert_eq!(next, step, "{state:?} {was_active} {answered} {is_wanted} {now}");
        }
    }
}
