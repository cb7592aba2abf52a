//! Sends other wallets' deposits and withdrawals, each for a fee that covers the most its gas can cost.
//!
//! An owner can make its order fail, which the gate bounds. Those who have paid here before are served when others are not.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use sublet_base::failpoint;
use sublet_chain::{Call, ChainError, PaymentCall, Purpose, Requester};
use sublet_core::{Core, EngineError};
use sublet_market::{
    LeaseState,
    inquiry::Reply,
    relay::{Direction, EndCall, RelayProof, RelayQuote, SignedRelay},
};
use sublet_store::{ChainLease, StoreError};
use tokio::time::Instant;

/// How long a quoted fee is given out again, so that untrusted peers' questions cost few requests to the endpoint.
const FEE_LIFE: Duration = Duration::from_secs(5);
/// The store's key of the owners that have paid this relayer, the latest first, and how many are remembered.
const CUSTOMERS: &str = "relay_customers";
const MAX_CUSTOMERS: usize = 1_024;

/// A node that relays.
pub(super) struct Relayer {
    core: Arc<Core>,
    /// Base units for one unit of the native currency.
    native_price: u128,
    /// The last fees, in coins, of a deposit and a withdrawal.
    fees: tokio::sync::Mutex<[Option<(Instant, u128)>; 2]>,
}

impl Relayer {
    pub(super) fn new(core: Arc<Core>, native_price: u128) -> Self {
        Self { core, native_price, fees: tokio::sync::Mutex::default() }
    }

    /// What this node asks of the peer `node`.
    pub(super) async fn quote(&self, node: B256, direction: Direction) -> Result<Reply, Reply> {
        // A signed order that is refused holds its owner up for a minute. Who the owner is, only the order says.
        let peer = Requester { account: Address::ZERO, node, is_known: true };
        let checked = self.core.chain.check_request(peer, Purpose::Relay, u64::MAX).await;
        checked.map_err(|e| not_now(&e))?;
        Ok(Reply::RelayQuote(RelayQuote {
            relayer: self.core.account.maker(),
            fee: self.fee(direction).await?,
        }))
    }

    async fn fee(&self, direction: Direction) -> Result<u128, Reply> {
        let mut fees = self.fees.lock().await;
        let last = &mut fees[usize::from(direction == Direction::Withdrawal)];
        if let Some((_, fee)) = last.filter(|(at, _)| at.elapsed() < FEE_LIFE) {
            return Ok(fee);
        }
        if !self.core.account.has_gas().await.map_err(|e| not_now(&e))? {
            return Err(Reply::NotNow("the relayer has no gas".to_owned()));
        }
        let fee = self
            .core
            .chain
            .payments()
            .relay_fee(direction, self.native_price)
            .await
            .map_err(|e| not_now(&e))?;
        Ok(last.insert((Instant::now(), fee)).1)
    }

    /// Sends an order, unless its gas may cost more than its fee is worth.
    pub(super) async fn send(&self, node: B256, signed: SignedRelay) -> Result<Reply, Reply> {
        let order = signed.order;
        let direction = signed.direction();
        if order.relayer != self.core.account.maker() || order.fee == 0 {
            return Err(Reply::Refused("the order does not pay this relayer".to_owned()));
        }
        // Gas may have risen since the quote. With much less, the transaction could get stuck, and this node's own behind it.
        let fee = self.fee(direction).await?;
        if order.fee < fee - fee / 4 {
            return Err(Reply::Refused("the fee is too far below today's price of gas".to_owned()));
        }
        let is_known = self.is_known(&signed).await.map_err(|error| failed(&error))?;
        failpoint::reach(&["relay.taken"]);
        let owner = Requester { account: order.owner, node, is_known };
        match self.core.send_for(Call::Payment(PaymentCall::Relay(signed)), owner).await {
            Ok(report) => {
                tracing::info!(owner = %order.owner, tx = %report.hash, fee = order.fee, "relayed a {direction}");
                if let Err(error) = self.note_customer(order.owner) {
                    tracing::warn!(owner = %order.owner, %error, "cannot remember who has paid for relaying");
                }
                Ok(Reply::Noted)
            }
            Err(error @ ChainError::Reverted { .. }) => Err(Reply::Refused(error.to_string())),
            Err(ChainError::FeeAboveStake { .. }) => {
                Err(Reply::Refused("the fee does not cover the gas".to_owned()))
            }
            Err(error) => Err(not_now(&error)),
        }
    }

    /// Whether an order's owner has a lease, has paid this node, or has points.
    async fn is_known(&self, signed: &SignedRelay) -> Result<bool, EngineError> {
        let core = &self.core;
        let owner = signed.order.owner;
        let is_its = |lease: &ChainLease| lease.view.buyer == owner && lease.view.state == LeaseState::Active;
        // A close or a reject passes its simulation only for a running lease. Anyone may abort anyone's.
        let is_known_here = matches!(signed.proof, RelayProof::End { end, .. } if end.call != EndCall::Abort)
            || self.customers()?.contains(&owner)
            || core.partners.has_paid(&owner, core.now())
            || !core.store.all_where(is_its)?.is_empty();
        Ok(is_known_here || core.chain.maker(owner).await?.points > 0)
    }

    fn customers(&self) -> Result<VecDeque<Address>, StoreError> {
        Ok(self.core.store.meta(CUSTOMERS)?.unwrap_or_default())
    }

    fn note_customer(&self, owner: Address) -> Result<(), StoreError> {
        let mut customers = self.customers()?;
        customers.retain(|known| *known != owner);
        customers.push_front(owner);
        customers.truncate(MAX_CUSTOMERS);
        self.core.store.put_meta(CUSTOMERS, &customers)
    }
}

fn not_now(error: &ChainError) -> Reply {
    match error {
        ChainError::Denied(denial) => Reply::NotNow(denial.to_string()),
        error => failed(error),
    }
}

/// The error may name this node's endpoint, so it stays here.
fn failed(error: &dyn std::fmt::Display) -> Reply {
    tracing::warn!(%error, "cannot relay");
    Reply::NotNow("the relayer cannot send it now".to_owned())
}
