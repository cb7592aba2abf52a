//! From the broadcast to the receipt: watches every version of a transaction, and replaces a stuck one at a
//! higher fee.

use std::time::Duration;

use alloy::eips::BlockId;
use tokio::time::Instant;
use tracing::warn;

use super::{Broadcast, Fees, Flight, Sender};
use crate::{error::ChainError, gate::rules::Denial, receipt::Receipt};

/// A replacement must pay at least 10 % more (geth and its kin); 12.5 % leaves room for rounding.
const BUMP_NUMERATOR: u128 = 9;
const BUMP_DENOMINATOR: u128 = 8;
/// How long a receipt may lag behind the nonce before the nonce counts as taken by another transaction: load
/// balanced RPCs do not answer both from the same node.
const RECEIPT_GRACE: Duration = Duration::from_secs(10);
/// How long the transaction before this one, taken back by a reorganisation, may take to come into a block again.
const GAP_GRACE: Duration = Duration::from_secs(10);
/// How often it is asked whether a transaction without a receipt is lost: far sooner than an accept expires.
const LOST_AFTER: Duration = Duration::from_secs(3);

impl Sender {
    /// Waits for the receipt of any version of the transaction; broadcasts again what is stuck or lost.
    pub(super) async fn land(&self, call: &'static str, flight: &mut Flight) -> Result<Receipt, ChainError> {
        let started = Instant::now();
        let (mut sent, mut sought) = (started, started);
        let mut taken: Option<Instant> = None;
        let mut gap: Option<Instant> = None;
        loop {
            let looked = self.receipt(flight).await;
            if let Ok(Some(receipt)) = looked {
                return Ok(receipt);
            }
            // Most receipts come sooner. An RPC that does not answer is no evidence.
            let mined = if started.elapsed() < LOST_AFTER {
                None
            } else {
                self.rpc.nonce(self.address, BlockId::latest()).await.ok()
            };
            taken = match mined {
                Some(mined) if mined > flight.nonce => taken.or_else(|| Some(Instant::now())),
                // Another endpoint is asked by now, or a block was taken back.
                Some(_) => None,
                None => taken,
            };
            // Only who knows that the nonce is gone, and knows no receipt, says that it was another transaction.
            let denied = mined.is_some() && looked.is_ok();
            if denied && taken.is_some_and(|since| since.elapsed() > RECEIPT_GRACE) {
                return Err(self.superseded(call, flight.nonce));
            }
            // Each transaction waits for the one before: that one is missing only if a reorganisation took it back, and
            // this one cannot be mined before somebody has sent it again.
            gap = match gap {
                None if mined.is_some_and(|mined| mined < flight.nonce) => Some(Instant::now()),
                Some(_) if mined.is_some_and(|mined| mined >= flight.nonce) => None,
                same => same,
            };
            let stuck = gap.is_some_and(|since| since.elapsed() > GAP_GRACE);
            if stuck || started.elapsed() > self.options.confirm_timeout {
                return Err(ChainError::Unconfirmed {
                    call,
                    hash: flight.hashes.last().copied().unwrap_or_default(),
                    nonce: flight.nonce,
                    seconds: started.elapsed().as_secs(),
                });
            }
            if taken.is_none() && sent.elapsed() > self.options.resend_after {
                Box::pin(self.push(call, flight)).await;
                sent = Instant::now();
            } else if taken.is_none() && sought.elapsed() > LOST_AFTER {
                Box::pin(self.repeat_if_lost(call, flight)).await?;
                sought = Instant::now();
            }
            tokio::time::sleep(self.options.receipt_poll).await;
        }
    }

    /// The receipt of any version of the transaction.
    pub(super) async fn receipt(&self, flight: &Flight) -> Result<Option<Receipt>, ChainError> {
        for hash in flight.hashes.iter().rev() {
            if let Some(receipt) = self.rpc.own_receipt(*hash).await? {
                return Ok(Some(receipt));
            }
        }
        Ok(None)
    }

    /// Broadcasts the same bytes again where the endpoint has none of them: a reorganisation or a full pool has dropped them.
    async fn repeat_if_lost(&self, call: &'static str, flight: &Flight) -> Result<(), ChainError> {
        if matches!(self.is_known(flight).await, Ok(false)) {
            if self.is_hopeless(flight).await {
                return Err(Denial::Expired.into());
            }
            self.broadcast_again(call, flight).await;
        }
        Ok(())
    }

    /// Broadcasts a stuck transaction again, dearer if the cap and the balance allow. A hopeless one is cancelled instead.
    async fn push(&self, call: &'static str, flight: &mut Flight) {
        let next = if self.is_hopeless(flight).await { self.cancellation(flight) } else { flight.clone() };
        let bump = |fee: u128| fee.saturating_mul(BUMP_NUMERATOR) / BUMP_DENOMINATOR + 1;
        let wanted = Fees { max: bump(flight.fees.max), priority: bump(flight.fees.priority) };
        let market = self.gas.fees().await.map_or(wanted, |now| Fees {
            max: now.max.max(wanted.max),
            priority: now.priority.max(wanted.priority),
        });
        self.gas.note_if_capped(flight, market);
        let affordable = self
            .rpc
            .balance(self.address)
            .await
            .is_ok_and(|have| have >= market.max.saturating_mul(u128::from(flight.gas)));
        if affordable && market.max <= self.options.max_fee_per_gas.min(next.worth) {
            let tip = market.priority.min(self.options.max_tip_per_gas).min(market.max);
            let fees = Fees { max: market.max, priority: tip };
            match self.dearer(&next, fees).await {
                Ok(dearer) => *flight = dearer,
                // A key that is elsewhere may not answer. The version that is out there may be mined all the same.
                Err(error) => warn!(call, %error, "cannot raise the fee; sending the same transaction again"),
            }
        }
        self.broadcast_again(call, flight).await;
    }

    async fn broadcast_again(&self, call: &'static str, flight: &Flight) {
        if let Broadcast::Refused(e) | Broadcast::Unclear(e) = self.broadcast(call, flight).await {
            // An earlier version may be mined all the same: only the receipt or the deadline ends the wait.
            warn!(call, nonce = flight.nonce, error = %e, "cannot broadcast again");
        }
    }

    /// The same transaction at other fees, signed and written down.
    async fn dearer(&self, flight: &Flight, fees: Fees) -> Result<Flight, ChainError> {
        let mut dearer = Flight { fees, ..flight.clone() };
        self.sign(&mut dearer).await?;
        self.journal.note(&dearer).map_err(ChainError::Journal)?;
        Ok(dearer)
    }
}
