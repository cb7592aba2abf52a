//! What arbiters have moved from the bonds of running leases to their buyers, as for a missed uptime promise.

use std::ops::Range;

use alloy::{rpc::types::Filter, sol_types::SolEvent as _};
use alloy_primitives::B256;
use sublet_contracts::Market::LeasePenalized;

use super::{client::Chain, deposits::AT_ONCE, error::ChainError};
use crate::error::unreadable_log;

/// One such payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Penalty {
    /// Whose bond has paid.
    pub lease: B256,
    /// Base units.
    pub amount: u128,
    /// Unix seconds of chain time.
    pub at: u64,
    /// The transaction.
    pub tx: B256,
    /// Its block, and its place among that block's logs.
    pub place: (u64, u64),
}

impl Chain {
    /// The payments of these leases in `time` (Unix seconds). None of them was opened before block `first`.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn penalties(
        &self,
        leases: &[B256],
        first: u64,
        time: Range<u64>,
    ) -> Result<Vec<Penalty>, ChainError> {
        if leases.is_empty() {
            return Ok(Vec::new());
        }
        let all =
            Filter::new().address(self.deployment().market).event_signature(LeasePenalized::SIGNATURE_HASH);
        let filters: Vec<_> = leases.chunks(AT_ONCE).map(|ids| all.clone().topic1(ids.to_vec())).collect();
        let mut found = Vec::new();
        for log in self.complete(&filters, first, time.start).await? {
            let (block, tx, at) = self.place(&log).await?;
            if time.contains(&at) {
                let event = LeasePenalized::decode_log(&log.inner)
                    .map_err(|error| unreadable_log(error.to_string()))?;
                let amount = event.amount.saturating_to();
                found.push(Penalty {
                    lease: event.id,
                    amount,
                    at,
                    tx,
                    place: (block, log.log_index.unwrap_or_default()),
                });
            }
        }
        Ok(found)
    }
}
