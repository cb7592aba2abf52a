//! Calls that one key signs and another sends: the first needs no gas money.

use std::time::Duration;

use alloy::sol_types::SolCall as _;
use alloy_primitives::B256;
use sublet_contracts::Market;
use sublet_market::{
    MarketCall,
    relay::{EndCall, LeaseEnd},
};
use tokio::time::Instant;

use super::{Call, Chain, ChainError, TxReport};
use crate::call::report;

/// How long a receipt is looked for that another node has seen, and the pause in between.
const LIMIT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(500);

impl Chain {
    /// What this node's key signs to have `call` made by somebody else until `valid_until`, chain time. The same call until
    /// the same second is one, and is made once.
    #[must_use]
    pub fn to_sign(&self, call: &Call, valid_until: u64) -> MarketCall {
        let data = call.data(self.deployment().market, &self.deployment().unit());
        MarketCall { from: self.address(), data, valid_until, salt: 0 }
    }

    /// What a transaction has done that somebody else says to have sent. Their endpoint may know it before ours.
    /// The fee is 0 unless this key has paid it.
    ///
    /// # Errors
    /// None is known by that hash, or it has failed.
    pub async fn report_of(&self, call: &'static str, hash: B256) -> Result<TxReport, ChainError> {
        let started = Instant::now();
        while started.elapsed() < LIMIT {
            match self.rpc().own_receipt(hash).await? {
                Some(receipt) => {
                    let report = report(call, &receipt, self.deployment().market)?;
                    let fee_wei = if receipt.from == self.address() { report.fee_wei } else { 0 };
                    return Ok(TxReport { fee_wei, ..report });
                }
                None => tokio::time::sleep(PAUSE).await,
            }
        }
        Err(ChainError::Unconfirmed { call, hash, nonce: 0, seconds: LIMIT.as_secs() })
    }
}

impl Call {
    /// The end of a lease that this call is, if a buyer can have it relayed.
    #[must_use]
    pub const fn lease_end(&self) -> Option<LeaseEnd> {
        let (lease, call) = match *self {
            Self::Close { id } => (id, EndCall::Close),
            Self::Reject { id } => (id, EndCall::Reject),
            Self::Abort { id } => (id, EndCall::Abort),
            _ => return None,
        };
        Some(LeaseEnd { lease, call })
    }
}

impl From<LeaseEnd> for Call {
    fn from(LeaseEnd { lease: id, call }: LeaseEnd) -> Self {
        match call {
            EndCall::Close => Self::Close { id },
            EndCall::Reject => Self::Reject { id },
            EndCall::Abort => Self::Abort { id },
        }
    }
}

/// What a buyer may have its provider send: the call, as long as it ends a lease or pays for more of it.
#[must_use]
pub fn read_errand(data: &[u8]) -> Option<Call> {
    if let Ok(close) = Market::closeCall::abi_decode(data) {
        return Some(Call::Close { id: close.id });
    }
    let top_up = Market::topUpCall::abi_decode(data).ok()?;
    Some(Call::TopUp { id: top_up.id, secs: top_up.secs })
}

/// What a holder may have its sponsor send: the call, as long as it ends a lease.
#[must_use]
pub fn read_end(data: &[u8]) -> Option<Call> {
    let close = Market::closeCall::abi_decode(data).map(|close| Call::Close { id: close.id });
    close
        .or_else(|_| Market::rejectCall::abi_decode(data).map(|reject| Call::Reject { id: reject.id }))
        .or_else(|_| Market::abortCall::abi_decode(data).map(|abort| Call::Abort { id: abort.id }))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_close_or_a_top_up_is_sent_for_others() {
        let id = B256::repeat_byte(7);
        let close = Market::closeCall { id }.abi_encode();
        assert!(matches!(read_errand(&close), Some(Call::Close { id: read }) if read == id));
        let top_up = Market::topUpCall { id, secs: 600 }.abi_encode();
        assert!(matches!(read_errand(&top_up), Some(Call::TopUp { id: read, secs: 600 }) if read == id));
        for other in
            [Market::rejectCall { id }.abi_encode(), Market::bumpEpochCall {}.abi_encode(), Vec::new()]
        {
            assert!(read_errand(&other).is_none());
        }
    }
}
