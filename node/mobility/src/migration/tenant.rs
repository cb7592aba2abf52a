//! Connects a buyer's steps to its migrations.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_buyer::{Buyer, hooks::Handovers};
use sublet_core::EngineError;
use sublet_store::{ChainLease, Purchase};

use super::tracker::{Tracker, arrival::COMPLETE_WITHIN};

/// The buyer's side of migrations. Its state is in the store.
pub struct Tenant;

#[async_trait]
impl Handovers for Tenant {
    fn reconcile(
        &self,
        buyer: &Arc<Buyer>,
        open: &[(Purchase, Option<ChainLease>)],
    ) -> Result<(), EngineError> {
        let tracker = Tracker::new(buyer);
        tracker.advance_migrations(buyer, open).and(tracker.close_replaced(open))
    }

    fn is_moving(&self, buyer: &Buyer, lease: B256) -> Result<bool, EngineError> {
        Tracker::new(buyer).is_moving(lease)
    }

    fn has_destination(&self, buyer: &Buyer, lease: B256) -> Result<bool, EngineError> {
        Ok(Tracker::new(buyer).goes_on_in(lease)?.is_some())
    }

    fn recall(&self, buyer: &Buyer, lease: B256) -> Result<bool, EngineError> {
        Tracker::new(buyer).recall(lease)
    }

    fn waits_for(&self, buyer: &Buyer, purchase: &Purchase) -> Result<Option<&'static str>, EngineError> {
        Tracker::new(buyer).migration_waits_for(purchase)
    }

    async fn on_healthy(&self, buyer: &Buyer, purchase: &Purchase) -> Result<(), EngineError> {
        Tracker::new(buyer).republish(purchase).await
    }

    async fn before_stop(&self, buyer: &Buyer, lease: B256) -> Result<(), EngineError> {
        Tracker::new(buyer).until_arrived(lease, COMPLETE_WITHIN).await
    }
}
