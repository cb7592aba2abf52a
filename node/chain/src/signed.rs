//! Calls that one key signs and another sends: the first needs no gas money.

use alloy::sol_types::SolCall as _;
use sublet_contracts::Market;
use sublet_market::relay::{EndCall, LeaseEnd};

use crate::call::Call;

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
pub fn read_relayed(data: &[u8]) -> Option<Call> {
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
    use alloy_primitives::B256;

    use super::*;

    #[test]
    fn only_a_close_or_a_top_up_is_sent_for_others() {
        let id = B256::repeat_byte(7);
        let close = Market::closeCall { id }.abi_encode();
        assert!(matches!(read_relayed(&close), Some(Call::Close { id: read }) if read == id));
        let top_up = Market::topUpCall { id, secs: 600 }.abi_encode();
        assert!(matches!(read_relayed(&top_up), Some(Call::TopUp { id: read, secs: 600 }) if read == id));
        for other in
            [Market::rejectCall { id }.abi_encode(), Market::bumpEpochCall {}.abi_encode(), Vec::new()]
        {
            assert!(read_relayed(&other).is_none());
        }
    }
}
