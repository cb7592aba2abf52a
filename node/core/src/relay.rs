//! Relayed transactions: a buyer that has tokens and no gas signs a call about a lease, and its provider's node sends it.
//!
//! The contract takes such a call for the buyer's own, once. A provider may refuse or be gone, and sends no reject or abort. The
//! end of a lease then goes to an [`EndRelayer`], because the time that is paid for is at stake.

use std::time::Duration;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_chain::{Call, ChainError, LeaseView, Requester, TxReport};
use sublet_market::{
    LeaseState, MarketEvent, SignedCall, TradeRequest, TradeResponse, amount::format_duration,
    relay::LeaseEnd,
};
use sublet_store::{ChainLease, Purchase};

use super::{Core, EngineError};

/// How long the sending node waits for a block before it answers: its own question has 20 s.
pub const BLOCK_LIMIT: Duration = Duration::from_secs(15);
/// The shortest top-up that a provider sends, seconds; and the shortest while more than that is left. Each costs it gas, and
/// so many of them cost their buyer more.
const MIN_TOP_UP: u32 = 300;
const MIN_TOP_UP_IN_ADVANCE: u32 = 3_600;
/// Seconds for which the signed end of a lease is valid at least.
const END_LIFE: u64 = 120;

/// Whether a provider sends a top-up for its buyer. A lease has only one that reaches its latest end.
pub fn is_worth_sending(lease: &LeaseView, secs: u32, now: u64) -> bool {
    let left = u64::from(lease.funded_until).saturating_sub(now);
    let is_last = secs > 0 && lease.funded_until.saturating_add(secs) == lease.max_end;
    is_last || secs >= MIN_TOP_UP_IN_ADVANCE || (secs >= MIN_TOP_UP && left <= MIN_TOP_UP_IN_ADVANCE.into())
}

/// The rule of [`is_worth_sending`], for people.
pub fn top_up_rule() -> String {
    let minimum = format_duration(MIN_TOP_UP.into());
    let in_advance = format_duration(MIN_TOP_UP_IN_ADVANCE.into());
    format!(
        "top-ups of at least {in_advance} ({minimum} if at most {in_advance} is left), or up to the lease's latest end"
    )
}

/// The fewest seconds that can be added to a lease, unless they reach its latest end.
pub fn min_top_up(purchase: &Purchase) -> u32 {
    if purchase.without_gas { MIN_TOP_UP } else { 0 }
}

/// Until when a signed call about a lease is valid, chain time.
pub fn valid_until(call: &Call, lease: &LeaseView, now: u64) -> u64 {
    let funded_until = u64::from(lease.funded_until);
    match call {
        // Signed again for the same funds it is the same call: one that seems lost is not made twice.
        Call::TopUp { .. } => funded_until,
        // A lease whose funds have run out is closed too, so that its disk can be rented again.
        _ => funded_until.max(now.saturating_add(END_LIFE)),
    }
}

fn is_end_of(lease: B256, event: &MarketEvent) -> bool {
    matches!(event, MarketEvent::LeaseEnded { id, .. } if *id == lease)
}

/// Whether an event proves a call that was signed in the state `before`. A provider could name any earlier transaction of the lease.
fn is_effect_of(call: &Call, lease: B256, before: &LeaseView, event: &MarketEvent) -> bool {
    match (call, event) {
        (Call::TopUp { .. }, MarketEvent::LeaseToppedUp { id, funded_until, .. }) => {
            *id == lease && *funded_until > before.funded_until
        }
        (Call::TopUp { .. }, _) => false,
        _ => is_end_of(lease, event),
    }
}

/// The service that has somebody other than the provider send the end of a lease.
#[async_trait]
pub trait EndRelayer: Send + Sync {
    /// Returns the transaction once it is in a block.
    async fn end_lease(&self, end: LeaseEnd) -> Result<TxReport, EngineError>;
}

impl Core {
    /// Sends a call for someone else, through the gate, and counts how that ended. [`Account::execute`] refuses such calls.
    ///
    /// [`Account::execute`]: crate::account::Account::execute
    pub async fn send_for(&self, call: Call, requester: Requester) -> Result<TxReport, ChainError> {
        let name = call.name();
        let sent = Box::pin(self.chain.send_for(call, requester)).await;
        self.counters.transaction(name, &sent);
        sent
    }

    /// Makes a call about a lease: by a transaction of this node, or where it has no gas and is the buyer, by one of
    /// its provider's. The report's fee is what this wallet has paid.
    pub async fn execute_about(&self, call: Call, id: B256) -> Result<TxReport, ChainError> {
        self.execute_for(call, id, None).await
    }

    /// The same. A signed call is valid as long as the funds of `lease`, by default those in the store.
    pub async fn execute_for(
        &self,
        call: Call,
        id: B256,
        lease: Option<&LeaseView>,
    ) -> Result<TxReport, ChainError> {
        let is_relayed = matches!(call, Call::Close { .. } | Call::TopUp { .. });
        let sent = match self.account.execute(call.clone()).await {
            Err(ChainError::GasMoney { .. }) if is_relayed => self.relay_by_provider(&call, id, lease).await,
            done => done,
        };
        let is_unsent = matches!(sent, Err(ChainError::GasMoney { .. } | ChainError::NotSentFor { .. }));
        let relayer = self.end_relayer.get().and_then(std::sync::Weak::upgrade).filter(|_| is_unsent);
        let Some((relayer, end)) = relayer.zip(call.lease_end()) else { return sent };
        match relayer.end_lease(end).await {
            Ok(report) if report.events.iter().any(|event| is_end_of(id, event)) => {
                Ok(TxReport { call: call.name().to_owned(), ..report })
            }
            Ok(_) => sent,
            Err(error) => {
                tracing::warn!(lease = %id, %error, "nobody else sends the end of the lease");
                sent
            }
        }
    }

    /// Asks the provider to send a call. `signed_for` takes the place of the lease in the store, which may lag.
    pub async fn relay_by_provider(
        &self,
        call: &Call,
        id: B256,
        signed_for: Option<&LeaseView>,
    ) -> Result<TxReport, ChainError> {
        let name = call.name();
        let address = self.account.key();
        let failed = |why: &str, may_come| {
            Err(ChainError::NotSentFor { call: name, address, why: why.to_owned(), may_come })
        };
        let lease = self.store.get::<ChainLease>(id.as_slice()).ok().flatten();
        let Some((node, lease)) = lease.and_then(|lease| Some((lease.provider_node()?, lease))) else {
            return failed("this node does not know whose lease it is", false);
        };
        let view = match signed_for {
            Some(view) => view.clone(),
            // The chain takes the call from the activation's block on; the store knows of that only once it is confirmed.
            None if lease.view.state == LeaseState::Opened => self.chain.lease(id).await?,
            None => lease.view,
        };
        // A signature that a provider refuses could still be sent later, so it would use up budget.
        if matches!(*call, Call::TopUp { secs, .. } if !is_worth_sending(&view, secs, self.now())) {
            return Err(ChainError::ShortTopUp { rule: top_up_rule() });
        }
        let unsigned = self.chain.to_sign(call, valid_until(call, &view, self.now()));
        let signature = self.account.sign_digest(unsigned.digest(&self.chain.domain())).await?;
        let request = TradeRequest::Send { lease: id, call: SignedCall { call: unsigned, signature } };
        let hash = match self.p2p.request(node, Vec::new(), request).await {
            Ok(TradeResponse::Sent(hash)) => hash,
            Ok(TradeResponse::Declined(no)) => return failed(&no.detail, true),
            Ok(_) => return failed("unexpected response from provider", false),
            Err(error) => return failed(&error.to_string(), true),
        };
        let report = match self.chain.report_of(name, hash).await {
            Ok(report) => report,
            Err(error) => {
                return failed(&format!("the transaction that it names is not confirmed: {error}"), true);
            }
        };
        if !report.events.iter().any(|event| is_effect_of(call, id, &view, event)) {
            return failed("the transaction that it names is not this call", true);
        }
        tracing::info!(lease = %id, tx = %hash, call = name, "sent by the provider's node: this one has no gas");
        Ok(report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{FUNDED_UNTIL, view};

    #[test]
    fn an_earlier_transaction_of_a_lease_proves_no_later_call() {
        let id = B256::repeat_byte(1);
        let before = view(LeaseState::Active);
        let topped_up = |funded_until| MarketEvent::LeaseToppedUp { id, funded_until, amount: 1 };
        let ended = MarketEvent::LeaseEnded {
            id,
            provider: alloy_primitives::Address::ZERO,
            reason: sublet_market::EndReason::Closed,
            ended_at: 0,
            paid_to_provider: 0,
            fee: 0,
            burned: 0,
            refunded: 0,
            bond_to_provider: 0,
            penalty: 0,
        };
        let events = [topped_up(FUNDED_UNTIL), topped_up(FUNDED_UNTIL + 300), ended];
        let proofs = |call, lease| events.each_ref().map(|event| is_effect_of(&call, lease, &before, event));
        assert_eq!(proofs(Call::TopUp { id, secs: 300 }, id), [false, true, false]);
        assert_eq!(proofs(Call::Close { id }, id), [false, false, true]);
        assert_eq!(proofs(Call::Close { id: B256::ZERO }, B256::ZERO), [false; 3]);
    }

    #[test]
    fn top_ups_that_cost_more_gas_than_they_bring_are_the_buyers_own_business() {
        let (lease, end) = (view(LeaseState::Active), u64::from(FUNDED_UNTIL));
        assert!(is_worth_sending(&lease, 300, end - 3_600));
        assert!(
            !is_worth_sending(&lease, 300, end - 3_601),
            "a thousand of these would be one after the other"
        );
        assert!(is_worth_sending(&lease, 3_600, end - 100_000));
        assert!(!is_worth_sending(&lease, 299, end - 10));
        let ending = LeaseView { max_end: FUNDED_UNTIL + 7, ..lease };
        assert!(is_worth_sending(&ending, 7, end - 10) && !is_worth_sending(&ending, 6, end - 10));
    }
}
