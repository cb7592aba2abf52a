//! The record of a move: what both providers put their names to, sent by the taker once its lease is active. It is in nobody's
//! way: the machine runs already. The record of a machine that is sublet is sent by the one who sublets.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_chain::{Call, ChainError};
use sublet_market::{LeaseState, Migration, MoveAnswer, MoveOrder, MoveRequest};
use sublet_store::{Arrival, ChainLease, Promise};

use super::{never, not_now, start_unknown};
use crate::{
    EngineError,
    jobs::JobEnd,
    moves::{ask, is_signed},
    provider::Provider,
};

impl Provider {
    /// Puts this provider's name to the record of a machine that it has released, or that it runs for another provider.
    pub(super) async fn sign_record(
        &self,
        node: B256,
        order: &MoveOrder,
        migration: &Migration,
    ) -> Result<MoveAnswer, MoveAnswer> {
        let is_right = if order.taker == self.core.node {
            self.runs_for(node, order, migration)
        } else {
            self.has_released(node, order, migration)
        };
        if !is_right.map_err(|e| not_now(&e))? {
            return Err(never("the record is not what this provider knows of the machine"));
        }
        // The other provider may have seen a block that this node has not.
        if migration.started_at > self.core.now()
            && migration.started_at > self.core.chain.head().await.map_err(|e| not_now(&e))?.timestamp
        {
            return Err(MoveAnswer::NotNow(
                "the machine's start is ahead of this provider's chain".to_owned(),
            ));
        }
        let digest =
            self.core.chain.deployment().migration_digest(migration).map_err(|e| never(&e.to_string()))?;
        let signature = self.core.account.sign_digest(digest).await.map_err(|e| not_now(&e))?;
        Ok(MoveAnswer::Signed(signature))
    }

    /// Whether a record is that of a machine which this provider has let go. Its lease may be over by now.
    fn has_released(
        &self,
        node: B256,
        order: &MoveOrder,
        migration: &Migration,
    ) -> Result<bool, EngineError> {
        let promise = self.core.store.find::<Promise>(order.from.as_slice())?;
        let is_meant = |promise: &Promise| {
            order.taker == node && order.giver == self.core.node && is_signed(order, promise.bid.order.node)
        };
        let departure = promise.filter(is_meant).and_then(|promise| promise.departure);
        let release = departure.filter(|left| left.order.to == order.to).and_then(|left| left.release);
        let Some(left) = release.map(|release| release.left) else { return Ok(false) };
        Ok((migration.machine, migration.from_lease, migration.to_lease)
            == (left.machine, order.from, order.to)
            && (migration.stopped_at, migration.performance, migration.charge)
                == (left.stopped_at, left.performance, left.charge)
            && left.stopped_at <= migration.started_at)
    }

    /// Whether a record is that of a machine which runs here from its beginning, for a provider who has sold it on.
    fn runs_for(&self, node: B256, order: &MoveOrder, migration: &Migration) -> Result<bool, EngineError> {
        let promise = self.core.store.find::<Promise>(order.to.as_slice())?;
        let lease = self.core.store.find::<ChainLease>(order.to.as_slice())?;
        let Some(promise) = promise.filter(|promise| promise.bid.order.node == node) else {
            return Ok(false);
        };
        let since = lease.and_then(|lease| lease.started_at()).ok_or_else(start_unknown)?;
        let said = Migration {
            machine: order.from,
            from_lease: order.from,
            to_lease: order.to,
            constraints: promise.spec.hash_struct(),
            stopped_at: migration.started_at,
            performance: B256::ZERO,
            ..*migration
        };
        Ok(order.giver == node
            && is_signed(order, node)
            && said == *migration
            && since <= migration.started_at)
    }

    /// Puts on record what has come here and is not yet. `open` are the open promises.
    pub(in crate::provider) fn tend_records(self: &Arc<Self>, open: &[Promise]) -> Result<(), EngineError> {
        for promise in open {
            let arrival =
                promise.arrival.clone().filter(|arrival| arrival.release.is_some() && !arrival.recorded);
            let Some(arrival) = arrival.filter(|_| self.core.chain.records_moves()) else { continue };
            let lease = self.core.store.get::<ChainLease>(promise.id.as_slice())?;
            let lease = lease.filter(|lease| lease.view.state == LeaseState::Active);
            let Some(lease) = lease else { continue };
            // Its activation need not be deep: the record has a later nonce, so it stands and falls with that. Until a claim, a
            // lease is paid up to its start.
            let started_at = lease.started_at().unwrap_or(lease.view.paid_until.into());
            let (engine, id, constraints) = (Arc::clone(self), promise.id, promise.spec.hash_struct());
            self.jobs.start(id, async move {
                match engine.record_move(id, arrival, constraints, started_at).await {
                    Ok(()) => JobEnd::Done,
                    Err(error) => {
                        tracing::warn!(lease = %id, %error, "a move is not on record yet; trying again");
                        JobEnd::Failed
                    }
                }
            });
        }
        Ok(())
    }

    async fn record_move(
        &self,
        id: B256,
        arrival: Arrival,
        constraints: B256,
        started_at: u64,
    ) -> Result<(), EngineError> {
        let promise = self.core.store.get::<Promise>(id.as_slice())?;
        let is_recorded = promise.and_then(|promise| promise.arrival).is_none_or(|arrival| arrival.recorded);
        let Some(left) = arrival.release.map(|release| release.left).filter(|_| !is_recorded) else {
            return Ok(());
        };
        let order = arrival.order;
        let migration = Migration {
            machine: left.machine,
            from_lease: order.from,
            to_lease: order.to,
            constraints,
            stopped_at: left.stopped_at,
            started_at,
            performance: left.performance,
            charge: left.charge,
        };
        let ours =
            self.core.account.sign_digest(self.core.chain.deployment().migration_digest(&migration)?).await?;
        let theirs = match ask(&self.core, order.giver, order.from, &MoveRequest::Sign { order, migration })
            .await?
            .0
        {
            MoveAnswer::Signed(signature) => signature,
            MoveAnswer::NotNow(why) => return Err(EngineError::Unavailable(why)),
            no => {
                tracing::warn!(lease = %id, %no, "the machine's other provider does not sign the record of the move");
                return self.note_arrival(id, |arrival| arrival.recorded = true);
            }
        };
        match self.core.account.execute(Call::RecordMove { migration, signatures: [theirs, ours] }).await {
            Ok(report) => {
                let (tx, gas) = (report.hash, report.gas_used);
                tracing::info!(lease = %id, machine = %left.machine, %tx, gas, "the move is on record");
            }
            // It is there already, sent before a crash, or contradicts another one: that does not change.
            Err(error @ ChainError::Reverted { .. }) => {
                tracing::warn!(lease = %id, %error, "the chain takes no record of the move");
            }
            Err(error) => return Err(error.into()),
        }
        self.note_arrival(id, |arrival| arrival.recorded = true)
    }
}
