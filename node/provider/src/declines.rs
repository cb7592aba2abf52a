//! The provider's common refusals.

use sublet_adapter::AdapterError;
use sublet_market::{Decline, DeclineCode};

pub(crate) fn adapter_decline(error: &AdapterError) -> Decline {
    let code = if error.is_retryable() { DeclineCode::Busy } else { DeclineCode::Manifest };
    decline(code, &error.to_string())
}

pub(crate) fn not_yours() -> Decline {
    decline(DeclineCode::NotYours, "you have no lease with this id here")
}

/// Logs a fault of this node, and declines without its details.
pub fn busy(error: &dyn std::fmt::Display) -> Decline {
    tracing::warn!(%error, "cannot answer an ask");
    decline(DeclineCode::Busy, "the provider cannot answer now: try again")
}

/// A refusal with its reason.
pub fn decline(code: DeclineCode, detail: &str) -> Decline {
    Decline::new(code, detail)
}
