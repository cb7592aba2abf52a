//! Sends other wallets' deposits and withdrawals, each for a fee that covers the most its gas can cost.
//!
//! An owner can make its order fail, which the gate bounds. Those who have paid here before are served when others are not.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use sublet_base::failpoint;
use sublet_chain::{Call, ChainError, PaymentCall, Purpose, Requester, Route};
use sublet_core::{Core, EngineError};
use sublet_market::{
    LeaseState,
    bridge::{BridgeOrder, SignedBridgeOrder},
    inquiry::Reply,
    relay::{Direction, EndCall, RelayOrder, RelayProof, RelayQuote, SignedRelay},
};
use sublet_store::{ChainLease, StoreError};
use tokio::time::Instant;

use crate::routes::BridgeSettings;

/// How long a quoted fee is given out again, so that untrusted peers' questions cost few requests to the endpoint.
const FEE_LIFE: Duration = Duration::from_secs(5);
/// The store's key of the owners that have paid this relayer, the latest first, and how many are remembered.
const CUSTOMERS: &str = "relay_customers";
const MAX_CUSTOMERS: usize = 1_024;

/// What a fee is for.
#[derive(Clone, Copy)]
pub(super) enum Service {
    Transfer(Direction),
    /// A withdrawal to another chain.
    Bridge,
}

/// What every order says of its payment. The fee is in coins.
#[derive(Clone, Copy)]
struct Payment {
    owner: Address,
    relayer: Address,
    fee: u128,
}

/// A node that relays.
pub(super) struct Relayer {
    core: Arc<Core>,
    /// Base units for one unit of the native currency.
    native_price: u128,
    bridge: Option<Arc<BridgeSettings>>,
    /// The last fee of each service, in coins.
    fees: tokio::sync::Mutex<[Option<(Instant, u128)>; 3]>,
}

impl Relayer {
    pub(super) fn new(core: Arc<Core>, native_price: u128, bridge: Option<Arc<BridgeSettings>>) -> Self {
        Self { core, native_price, bridge, fees: tokio::sync::Mutex::default() }
    }

    /// What this node asks of the peer `node`.
    pub(super) async fn quote(&self, node: B256, service: Service) -> Result<Reply, Reply> {
        // A signed order that is refused holds its owner up for a minute. Who the owner is, only the order says.
        let peer = Requester { account: Address::ZERO, node, is_known: true };
        let checked = self.core.chain.check_request(peer, Purpose::Relay, u64::MAX).await;
        checked.map_err(|e| not_now(&e))?;
        Ok(Reply::RelayQuote(RelayQuote {
            relayer: self.core.account.maker(),
            fee: self.fee(service).await?,
        }))
    }

    pub(super) async fn quote_bridge(&self, node: B256, destination: u64) -> Result<Reply, Reply> {
        self.route_to(destination)?;
        self.quote(node, Service::Bridge).await
    }

    /// From this node's own settings, so that no owner chooses the contracts that it calls.
    fn route_to(&self, destination: u64) -> Result<Route, Reply> {
        let route = self.bridge.as_ref().and_then(|bridge| {
            Some(bridge.route(
                Direction::Withdrawal,
                bridge.with_id(destination)?.end,
                self.core.chain.deployment(),
            ))
        });
        route.ok_or_else(|| Reply::Refused("this node has no route to that chain".to_owned()))
    }

    async fn fee(&self, service: Service) -> Result<u128, Reply> {
        let mut fees = self.fees.lock().await;
        let last = &mut fees[match service {
            Service::Transfer(Direction::Deposit) => 0,
            Service::Transfer(Direction::Withdrawal) => 1,
            Service::Bridge => 2,
        }];
        if let Some((_, fee)) = last.filter(|(at, _)| at.elapsed() < FEE_LIFE) {
            return Ok(fee);
        }
        if !self.core.account.has_gas().await.map_err(|e| not_now(&e))? {
            return Err(Reply::NotNow("the relayer has no gas".to_owned()));
        }
        let payments = self.core.chain.payments();
        let fee = match service {
            Service::Transfer(direction) => payments.relay_fee(direction, self.native_price).await,
            Service::Bridge => payments.bridge_fee(self.native_price).await,
        };
        Ok(last.insert((Instant::now(), fee.map_err(|e| not_now(&e))?)).1)
    }

    /// Sends an order, unless its gas may cost more than its fee is worth.
    pub(super) async fn send(&self, node: B256, signed: SignedRelay) -> Result<Reply, Reply> {
        let RelayOrder { owner, relayer, fee, .. } = signed.order;
        let service = Service::Transfer(signed.direction());
        // A close or a reject passes its simulation only for a running lease. Anyone may abort anyone's.
        let has_lease = matches!(signed.proof, RelayProof::End { end, .. } if end.call != EndCall::Abort);
        self.carry(node, service, Payment { owner, relayer, fee }, has_lease, PaymentCall::Relay(signed))
            .await
    }

    /// The same for a withdrawal to another chain.
    pub(super) async fn send_bridge(
        &self,
        node: B256,
        signed: Box<SignedBridgeOrder>,
    ) -> Result<Reply, Reply> {
        let BridgeOrder { owner, relayer, relay_fee: fee, destination, .. } = signed.order;
        let call = PaymentCall::Bridge { route: Box::new(self.route_to(destination)?), signed };
        self.carry(node, Service::Bridge, Payment { owner, relayer, fee }, false, call).await
    }

    async fn carry(
        &self,
        node: B256,
        service: Service,
        Payment { owner, relayer, fee }: Payment,
        has_lease: bool,
        call: PaymentCall,
    ) -> Result<Reply, Reply> {
        if relayer != self.core.account.maker() || fee == 0 {
            return Err(Reply::Refused("the order does not pay this relayer".to_owned()));
        }
        // Gas may have risen since the quote. With much less, the transaction could get stuck, and this node's own behind it.
        let asked = self.fee(service).await?;
        if fee < asked - asked / 4 {
            return Err(Reply::Refused("the fee is too far below today's price of gas".to_owned()));
        }
        let is_known = has_lease || self.is_known(owner).await.map_err(|error| failed(&error))?;
        failpoint::reach(&["relay.taken"]);
        let requester = Requester { account: owner, node, is_known };
        match Box::pin(self.core.send_for(Call::Payment(call), requester)).await {
            Ok(report) => {
                let what = match service {
                    Service::Transfer(direction) => direction.to_string(),
                    Service::Bridge => "withdrawal to another chain".to_owned(),
                };
                tracing::info!(%owner, tx = %report.hash, fee, "relayed a {what}");
                if let Err(error) = self.note_customer(owner) {
                    tracing::warn!(%owner, %error, "cannot remember who has paid for relaying");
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
    async fn is_known(&self, owner: Address) -> Result<bool, EngineError> {
        let core = &self.core;
        let is_its = |lease: &ChainLease| lease.view.buyer == owner && lease.view.state == LeaseState::Active;
        let is_known_here = self.customers()?.contains(&owner)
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
