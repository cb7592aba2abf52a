//! The buyer's side of a migration that has begun. Its only record is the new lease's manifest, which names the old lease.
//! While the new lease is open, the machine is not judged at its source.

pub(super) mod arrival;
mod source;

use std::sync::Arc;

use alloy_primitives::{Address, B256};
use sublet_base::phase::BuyerPhase;
use sublet_buyer::Buyer;
use sublet_core::{Core, EngineError, error::LeaseError, moves::ask, node_key};
use sublet_market::{EndReason, LeaseState, MoveAnswer, MoveOrder, MoveRequest};
use sublet_store::{ChainLease, Purchase};

use crate::{job_end, migration::error::MigrationError};

/// For so many seconds after its new lease has ended, a machine may still be on its way back.
const WAY_BACK: u64 = 300;

/// Follows a buyer's migrations to their end.
pub struct Tracker<'a> {
    pub(super) core: &'a Core,
    pub(super) buyer: &'a Buyer,
}

impl<'a> Tracker<'a> {
    /// For the migrations of `buyer`.
    pub fn new(buyer: &'a Buyer) -> Self {
        Self { core: buyer.core(), buyer }
    }

    /// The providers that were to take a machine, and have given up or brought another one.
    pub fn have_not_taken(&self, id: B256) -> Result<Vec<Address>, EngineError> {
        let all = self.core.store.successors(id)?.into_iter();
        let mut providers = Vec::new();
        for tried in all.filter(|purchase| purchase.manifest.migrate_from == Some(id)) {
            let lease = self.core.store.find::<ChainLease>(tried.id.as_slice())?;
            let has_given_up =
                |lease: &ChainLease| lease.end.as_ref().is_some_and(|end| end.reason != EndReason::Closed);
            providers.extend(lease.filter(has_given_up).map(|lease| lease.view.provider));
        }
        Ok(providers)
    }

    /// The bid or lease that a machine leaves this lease for, if it is open.
    pub(crate) fn goes_on_in(&self, id: B256) -> Result<Option<Purchase>, EngineError> {
        let open = self.core.store.all::<Purchase>()?.into_iter();
        Ok(open.filter(Purchase::is_open).find(|purchase| purchase.manifest.migrate_from == Some(id)))
    }

    /// Whether a machine may be on its way to another provider, or back from where it could not begin.
    pub(crate) fn is_moving(&self, id: B256) -> Result<bool, EngineError> {
        let all = self.core.store.successors(id)?.into_iter();
        for next in all.filter(|purchase| purchase.manifest.migrate_from == Some(id)) {
            if matches!(next.phase, BuyerPhase::Settled | BuyerPhase::Leased) {
                return Ok(true);
            }
            let lease = self.core.store.find::<ChainLease>(next.id.as_slice())?;
            let ended = lease.and_then(|lease| lease.end);
            if ended.is_some_and(|end| self.core.now() < end.at.saturating_add(WAY_BACK)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Tells the providers of machines that move, and closes the leases that these have left. `open` are the purchases with
    /// what the chain has said of them.
    pub(crate) fn advance_migrations(
        &self,
        shared: &Arc<Buyer>,
        open: &[(Purchase, Option<ChainLease>)],
    ) -> Result<(), EngineError> {
        for (purchase, lease) in open {
            let Some(old) = purchase.manifest.migrate_from else { continue };
            let Some(lease) = lease else {
                // A destination would lose bond over a machine that cannot come.
                let can_leave = |(source, lease): &(Purchase, Option<ChainLease>)| {
                    source.id == old
                        && source.ending.is_none()
                        && lease.as_ref().is_some_and(|it| it.view.is_paid(self.core.now()))
                };
                if purchase.phase == BuyerPhase::Seeking
                    && purchase.ending.is_none()
                    && self.core.seen.caught_up_at() > 0
                    && !open.iter().any(can_leave)
                {
                    self.buyer.endings.release(purchase.id)?;
                }
                continue;
            };
            match lease.view.state {
                LeaseState::Opened if !purchase.move_ordered => Self::start_order(shared, purchase.id, old),
                LeaseState::Active if purchase.reached && purchase.ending.is_none() => {
                    self.leave_behind(purchase)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn start_order(buyer: &Arc<Buyer>, id: B256, old: B256) {
        let engine = Arc::clone(buyer);
        buyer.start_job(id, async move {
            let ordered = Tracker::new(&engine).order_move(id, old).await;
            job_end(id, "the new provider does not know yet where the machine is", ordered)
        });
    }

    /// This node's signed statement that the machine of one lease is in another.
    pub(crate) fn signed_order(
        &self,
        from: B256,
        to: B256,
        source: B256,
        destination: B256,
    ) -> Result<MoveOrder, EngineError> {
        let signature = node_key::sign(self.buyer.home(), &MoveOrder::signed(from, to, source, destination))?;
        Ok(MoveOrder { from, to, giver: source, taker: destination, signature })
    }

    async fn order_move(&self, id: B256, old: B256) -> Result<(), EngineError> {
        let node_of = |lease: B256| -> Result<B256, EngineError> {
            let record = self.core.store.find::<ChainLease>(lease.as_slice())?;
            let node = record.and_then(|lease| lease.provider_node());
            node.ok_or_else(|| EngineError::from(LeaseError::ProviderUnknown { id: lease }))
        };
        let order = self.signed_order(old, id, node_of(old)?, node_of(id)?)?;
        let request = match self.buyer.purchases.get(id)?.live_move {
            Some(false) => MoveRequest::Order(order),
            live => MoveRequest::OrderLive { order, or_cold: live.is_none() },
        };
        match ask(self.core, order.taker, id, &request).await?.0 {
            MoveAnswer::Noted => self.buyer.purchases.update(id, |purchase| purchase.move_ordered = true),
            no => Err(MigrationError::DestinationSays { no: no.to_string() }.into()),
        }
    }
}
