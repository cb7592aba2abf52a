//! The sender's part of the [gate](crate::gate): the last checks of a transaction for someone else, and what becomes of it.

use alloy_primitives::{Bytes, TxKind};
use serde::{Deserialize, Serialize};
use sublet_base::wall;
use tracing::warn;

use super::{Flight, Sender};
use crate::{
    error::ChainError,
    gate::rules::{Loss, Losses, Purpose, Requester, check_sending},
    measured::Measured,
    receipt::Receipt,
    time::HeadClock,
};

/// What the Market says when a provider has made a settlement fail: this node, or the partner of a resale.
const OF_PROVIDERS: [&str; 2] = ["ProviderFunds", "AcceptIsRevoked"];
/// What it says when somebody else has sent the very same signed call first.
const WAS_MADE: &str = "CallWasMade";
/// Seconds for which someone else's transaction may hold up this key's own, however late it expires.
const MAX_STUCK: u64 = 120;

/// What the gate keeps in memory.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    pub(crate) block_time: Measured<u64>,
    /// One of each at a time leaves the key free for the node's own transactions. Capacity bounds the settlements.
    pub(crate) relay_turn: tokio::sync::Mutex<()>,
    pub(crate) lease_turn: tokio::sync::Mutex<()>,
}

/// The terms on which a transaction is sent for someone else.
pub(crate) struct Pass<'a> {
    pub(crate) requester: Requester,
    pub(crate) purpose: Purpose,
    /// The last second in which it can succeed, chain time.
    pub(crate) expires_at: u64,
    /// Seconds between blocks.
    pub(crate) block_time: u64,
    pub(crate) max_gas: u64,
    pub(crate) clock: &'a HeadClock,
}

/// What the journal keeps of those terms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relayed {
    requester: Requester,
    purpose: Purpose,
    /// Chain time, as the next one.
    sent_at: u64,
    expires_at: u64,
    /// When it is given up, by the wall clock. That runs on while the chain or this process stands still.
    hopeless_at: u64,
}

impl Sender {
    pub(crate) fn gate(&self) -> &Gate {
        &self.gate
    }

    pub(crate) fn losses(&self) -> Result<Losses, ChainError> {
        self.journal.losses().map_err(ChainError::Journal)
    }

    /// Applies the gate's rules as of now.
    pub(super) fn admit(&self, pass: &Pass<'_>) -> Result<Relayed, ChainError> {
        let Pass { purpose, expires_at, block_time, .. } = *pass;
        let now = pass.clock.now();
        let requester = self.losses()?.admit(pass.requester, purpose, now)?;
        check_sending(expires_at, now, block_time)?;
        let left = expires_at.saturating_sub(now).saturating_sub(block_time).min(MAX_STUCK);
        let hopeless_at = wall::unix_seconds().saturating_add(left);
        Ok(Relayed { requester, purpose, sent_at: now, expires_at, hopeless_at })
    }

    /// Whether it is someone else's call, and can only fail by now or has been stuck for too long.
    pub(super) async fn is_hopeless(&self, flight: &Flight) -> bool {
        let Some(relayed) = flight.relayed else { return false };
        wall::unix_seconds() >= relayed.hopeless_at
            || self.rpc.head().await.is_ok_and(|head| head.timestamp >= relayed.expires_at)
    }

    /// An empty transaction in the place of a hopeless one, whose nonce holds up all later ones.
    pub(super) fn cancellation(&self, flight: &Flight) -> Flight {
        let to = TxKind::Call(self.address);
        Flight { to, input: Bytes::new(), value: 0, worth: u128::MAX, ..flight.clone() }
    }

    pub(super) fn is_cancelled(&self, flight: &Flight, receipt: &Receipt) -> bool {
        flight.relayed.is_some() && receipt.to == Some(self.address)
    }

    /// Books the loss, if any, of a transaction that was mined while nobody waited for it.
    pub(super) async fn book_unattended(&self, flight: &Flight) -> Result<(), ChainError> {
        if flight.relayed.is_some()
            && let Some(receipt) = self.receipt(flight).await?
        {
            self.book(flight, &receipt).await?;
        }
        Ok(())
    }

    /// Books the loss, if a receipt shows one. Safe to repeat.
    pub(super) async fn book(&self, flight: &Flight, receipt: &Receipt) -> Result<(), ChainError> {
        let Some(Relayed { requester, purpose, sent_at, expires_at, .. }) = flight.relayed else {
            return Ok(());
        };
        let is_requesters_fault = if self.is_cancelled(flight, receipt) {
            false
        } else if receipt.status() {
            return Ok(());
        } else {
            // With a token or a wallet in the call, the error could be any that their code chooses.
            let replayed = match purpose {
                Purpose::Lease | Purpose::Settlement => Box::pin(self.reason_of(flight, receipt)).await,
                Purpose::Relay | Purpose::Gift => None,
            };
            let name = replayed.map(|(name, _)| name).unwrap_or_default();
            // The call is made, for less gas than this node had agreed to pay. Anyone who sees it in the pool can do that.
            if name == WAS_MADE {
                return Ok(());
            }
            !OF_PROVIDERS.contains(&name.as_str()) && !self.was_mined_after(receipt, expires_at).await
        };
        let (hash, wei) = (receipt.transaction_hash, receipt.fee_wei());
        warn!(call = flight.call, account = %requester.account, tx = %hash, wei, "lost gas on a transaction for someone else");
        let mut losses = self.losses()?;
        losses.add(Loss { requester, purpose, at: sent_at, hash, wei, is_requesters_fault });
        self.journal.note_losses(&losses).map_err(ChainError::Journal)
    }

    async fn was_mined_after(&self, receipt: &Receipt, second: u64) -> bool {
        let Some(number) = receipt.block_number else { return false };
        self.rpc.known_block(number).await.is_ok_and(|block| block.timestamp > second)
    }
}
