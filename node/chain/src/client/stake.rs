//! The maximum that a transaction about a lease may cost: what the lease holds. Only its owner can say what that is worth in
//! the chain's native currency, in which gas is paid.

use alloy_primitives::U256;
use sublet_market::{Accept, Bid, Migration, Signed, reserved::is_nominal};

use crate::{call::Call, client::Chain, error::ChainError, lease::LeaseView, payment_call::PaymentCall};

/// Wei in one unit of the native currency.
pub(super) const WEI: u128 = 1_000_000_000_000_000_000;

/// What both sides lock, base units.
fn locked(bid: &Signed<Bid>, accept: &Signed<Accept>) -> u128 {
    let seconds = u128::from(bid.order.duration) + u128::from(accept.order.bond_seconds);
    unless_reserved(accept.order.rate, u128::from(accept.order.rate).saturating_mul(seconds))
}

fn unless_reserved(rate: u64, tokens: u128) -> u128 {
    if is_nominal(rate) { 0 } else { tokens }
}

/// In wei, by `price` (base units of the token for one unit of the native currency). `None` for calls that are about
/// no open lease or one that a reservation pays for, and while no price is known.
pub(super) async fn at_stake(chain: &Chain, call: &Call, price: u128) -> Result<Option<u128>, ChainError> {
    if price == 0 {
        return Ok(None);
    }
    let tokens = match call {
        Call::Settle { bid, accept } => locked(bid, accept),
        Call::Batch { calls } => {
            let mut sum = None;
            for call in calls {
                let stake = Box::pin(at_stake(chain, call, price)).await?;
                sum = sum.into_iter().chain(stake).reduce(u128::saturating_add);
            }
            return Ok(sum);
        }
        Call::SettleAll { trades } => trades.iter().map(|(bid, accept)| locked(bid, accept)).sum(),
        Call::TopUp { id, secs } => {
            let rate = chain.lease(*id).await?.rate;
            unless_reserved(rate, u128::from(rate) * u128::from(*secs))
        }
        Call::Claim { ids } => chain.leases(ids.clone()).await?.iter().map(LeaseView::holds).sum(),
        Call::Activate { id }
        | Call::ActivateAndRecord { migration: Migration { to_lease: id, .. }, .. }
        | Call::Abort { id }
        | Call::Close { id }
        | Call::Reject { id }
        | Call::ProviderClose { id }
        | Call::Finish { id } => {
            let lease = chain.lease(*id).await?;
            unless_reserved(lease.rate, lease.holds())
        }
        Call::Sponsored { inner, .. } => return Box::pin(at_stake(chain, inner, price)).await,
        Call::Payment(PaymentCall::Relay(signed)) => chain.deployment().unit().base_units(signed.order.fee),
        Call::Payment(PaymentCall::Bridge { signed, .. }) => {
            chain.deployment().unit().base_units(signed.order.relay_fee)
        }
        // What costs more than it brings is not worth it.
        Call::Trust(call) | Call::Trust2(call) => call.worth(),
        _ => 0,
    };
    let wei = U256::from(tokens) * U256::from(WEI) / U256::from(price);
    Ok((tokens > 0).then(|| wei.saturating_to()))
}
