//! What a call for someone else may do, and until when it can succeed. Both follow from the call, so no caller can forget one.

use alloy_primitives::Address;
use sublet_market::{Accept, Bid, LeaseState, relay::RelayProof, sponsor::VoucherState};

use super::Purpose;
use crate::{
    call::Call,
    client::Chain,
    error::ChainError,
    gas::Work,
    payment_call::PaymentCall,
    signed::{read_end, read_relayed},
};

/// A market's first reject, through a voucher.
const LEASE_CALL: Work = Work { data_bytes: 500, new_slots: 4, execution: 140_000, ..Work::TRANSACTION };
/// Both leases of a resale, through a voucher.
const SETTLEMENT: Work = Work { data_bytes: 3_500, new_slots: 10, execution: 200_000, ..Work::TRANSACTION };
/// A transfer to a new address.
pub(super) const GIFT: Work = Work { new_accounts: 1, execution: 20_000, ..Work::TRANSACTION };

pub(super) fn kind_of(call: &Call) -> (Purpose, Work) {
    match call {
        Call::Payment(PaymentCall::Relay(signed)) => (Purpose::Relay, Work::of_relay(signed.direction())),
        Call::Payment(PaymentCall::Bridge { .. }) => (Purpose::Relay, Work::BRIDGE),
        Call::Settle { .. } | Call::SettleAll { .. } => (Purpose::Settlement, SETTLEMENT),
        Call::Sponsored { inner, .. } => kind_of(inner),
        _ => (Purpose::Lease, LEASE_CALL),
    }
}

impl Call {
    /// Whether it must go through [`Chain::send_for`] when `key` sends it and acts for the account `maker`.
    #[must_use]
    pub fn is_for_other(&self, key: Address, maker: Address) -> bool {
        match self {
            Self::For { .. } | Self::Payment(PaymentCall::Relay(_)) => true,
            Self::Payment(PaymentCall::Bridge { signed, .. }) => signed.order.owner != key,
            Self::Sponsored { call, inner, .. } => call.call.from != key || inner.is_for_other(key, maker),
            Self::Settle { bid, .. } => bid.order.buyer != maker,
            Self::SettleAll { trades } => trades.iter().any(|(bid, _)| bid.order.buyer != maker),
            Self::Batch { calls } => calls.iter().any(|call| call.is_for_other(key, maker)),
            _ => false,
        }
    }
}

/// The last second in which a call can succeed, chain time: the earliest of all expiries that it depends on.
pub(super) async fn expiry(chain: &Chain, call: &Call) -> Result<u64, ChainError> {
    let (signed_until, inner) = unwrapped(call);
    let voucher = match call {
        Call::Sponsored { account, .. } => chain.payments().voucher(*account).await?,
        _ => None,
    };
    let voucher = voucher.as_ref();
    let possible_until = match inner {
        Some(Call::Settle { bid, accept }) => settlement_expiry(&bid.order, &accept.order, voucher),
        Some(Call::SettleAll { trades }) => trades
            .iter()
            .map(|(bid, accept)| settlement_expiry(&bid.order, &accept.order, voucher))
            .fold(u64::MAX, u64::min),
        Some(Call::TopUp { id, .. } | Call::Reject { id }) => {
            let lease = chain.lease(id).await?;
            // What is wrong with any other lease, the simulation says.
            let funds_end = (lease.state == LeaseState::Active).then_some(u64::from(lease.funded_until));
            let voucher_end = voucher.map(|voucher| voucher.terms.end).filter(|end| *end > chain.now());
            funds_end.into_iter().chain(voucher_end).min().map_or(u64::MAX, |end| end.saturating_sub(1))
        }
        _ => u64::MAX,
    };
    Ok(signed_until.min(possible_until))
}

/// Until when a call is signed, and what it does to a lease.
fn unwrapped(call: &Call) -> (u64, Option<Call>) {
    match call {
        Call::For { call } => {
            (call.call.valid_until, read_relayed(&call.call.data).or_else(|| read_end(&call.call.data)))
        }
        Call::Sponsored { call, inner, .. } => (call.call.valid_until, Some(Call::clone(inner))),
        Call::Payment(PaymentCall::Relay(signed)) => match signed.proof {
            RelayProof::End { end, .. } => (signed.order.valid_until, Some(end.into())),
            _ => (signed.order.valid_until, None),
        },
        Call::Payment(PaymentCall::Bridge { signed, .. }) => (signed.order.valid_until.into(), None),
        plain => (u64::MAX, Some(plain.clone())),
    }
}

/// A voucher pays only for a lease that ends within it.
fn settlement_expiry(bid: &Bid, accept: &Accept, voucher: Option<&VoucherState>) -> u64 {
    let lasts = u64::from(accept.activate_within) + u64::from(bid.duration);
    let paying = voucher.filter(|voucher| voucher.account == bid.buyer);
    let paid_until = paying.map_or(u64::MAX, |voucher| voucher.terms.end.saturating_sub(lasts));
    bid.valid_until.min(accept.settle_by).min(paid_until)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use sublet_market::{MarketCall, OrderKey, SignedCall};

    use super::*;
    use crate::gas::{GasSchedule, tests::amsterdam};

    /// The limits are those of a market's first day on ethereumjs 10.1.3.
    #[test]
    fn the_dearest_honest_calls_fit_their_gas_under_each_fork() {
        for (work, under_prague, under_amsterdam) in [
            (Work::DEPOSIT, 250_750, 663_665),
            (Work::WITHDRAWAL, 147_318, 440_959),
            (LEASE_CALL, 150_381, 431_507),
            (SETTLEMENT, 264_443 + 130_431, 722_318 + 402_791),
        ] {
            for (schedule, needed) in [(GasSchedule::PRAGUE, under_prague), (amsterdam(), under_amsterdam)] {
                assert!((needed + 80_000..2 * needed).contains(&schedule.gas(work)), "{work:?} {schedule:?}");
            }
        }
    }

    #[test]
    fn a_call_that_another_key_has_signed_is_for_someone_else() {
        let key = OrderKey::from_bytes(&[7; 32]).unwrap();
        let (signer, other, account) = (key.address(), Address::repeat_byte(1), Address::repeat_byte(2));
        let call = MarketCall { from: signer, data: Vec::new(), valid_until: 9, salt: 0 };
        let call = SignedCall { call, signature: key.sign_digest(B256::repeat_byte(3)) };
        let close = Call::Close { id: B256::ZERO };
        let sponsored = Call::Sponsored { account, call: call.clone(), inner: Box::new(close.clone()) };
        assert!(!close.is_for_other(other, other) && !sponsored.is_for_other(signer, account));
        assert!(sponsored.is_for_other(other, other));
        assert_eq!(unwrapped(&sponsored).0, 9);
        assert!(Call::Batch { calls: vec![close, Call::For { call }] }.is_for_other(other, other));
    }
}
