//! Activates the lease of a machine that has arrived, and records the migration.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_chain::Call;
use sublet_core::EngineError;
use sublet_market::{Migration, MoveOrder};
use sublet_provider::promises;
use sublet_store::Promise;
use tokio::time::timeout;

use super::Destination;
use crate::migration::{error::MigrationError, record::Records};

/// How long a machine runs unpaid for the signature of its source.
const SIGNED_WITHIN: Duration = Duration::from_secs(2);

/// The record of a machine that has come, with its buyer's order; `started_at` as in [`Migration`].
fn record_of(promise: &Promise, started_at: u64) -> Option<(MoveOrder, Migration)> {
    let arrival = promise.arrival.as_ref()?;
    let (order, left) = (arrival.order, arrival.release?.left);
    let migration = Migration {
        machine: left.machine,
        from_lease: order.from,
        to_lease: order.to,
        constraints: promise.spec.hash_struct(),
        stopped_at: left.stopped_at,
        started_at,
        performance: left.performance,
        charge: left.charge,
    };
    Some((order, migration))
}

pub(crate) fn is_unrecorded(promise: &Promise) -> bool {
    promise.arrival.as_ref().is_some_and(|arrival| arrival.release.is_some() && !arrival.recorded)
}

impl Destination<'_> {
    /// The step that begins the billing: of a machine that has come from another provider, with the record of that.
    pub(crate) async fn activate(&self, id: B256) -> Result<(), EngineError> {
        let promise = self.core.store.get::<Promise>(id.as_slice())?;
        let record = promise.and_then(|promise| record_of(&promise, 0));
        if let Some((order, migration)) = record.filter(|_| self.core.chain.records_moves()) {
            let sent = self.activate_and_record(order, migration).await;
            // Either way: a reorganisation may have taken an earlier one back.
            self.note_arrival(id, |arrival| arrival.recorded = sent.is_ok())?;
            let Err(error) = sent else { return Ok(()) };
            tracing::info!(lease = %id, %error, "the lease is activated without the record of the migration, which follows");
        }
        promises::transact(self.core, Call::Activate { id }, id).await
    }

    async fn activate_and_record(&self, order: MoveOrder, migration: Migration) -> Result<(), EngineError> {
        let unsigned = || EngineError::from(MigrationError::Unsigned);
        let signed = timeout(SIGNED_WITHIN, Records { core: self.core }.signatures(order, migration)).await;
        let signatures = signed.map_err(|_| unsigned())??.ok_or_else(unsigned)?;
        let activation = self.core.account.sign_digest(self.core.chain.activation_digest(order.to)).await?;
        promises::transact(self.core, Call::ActivateAndRecord { migration, signatures, activation }, order.to)
            .await
    }

    pub(crate) async fn record_move(&self, id: B256, activated_at: u64) -> Result<(), EngineError> {
        let promise = self.core.store.get::<Promise>(id.as_slice())?.filter(is_unrecorded);
        let Some((order, migration)) = promise.and_then(|promise| record_of(&promise, 0)) else {
            return Ok(());
        };
        // The source's reckoning of the chain's time may be ahead of the next block.
        let started_at = activated_at.max(migration.stopped_at);
        Records { core: self.core }.put_on_record(order, Migration { started_at, ..migration }).await?;
        self.note_arrival(id, |arrival| arrival.recorded = true)
    }
}
