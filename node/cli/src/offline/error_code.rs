//! Stable codes for the errors of the node's crates.

use sublet_chain::ChainError;
use sublet_core::EngineError;
use sublet_daemon::node::NodeError;

pub(crate) fn of(error: &anyhow::Error) -> &str {
    if let Some(error) = error.downcast_ref::<EngineError>() {
        return error.code();
    }
    let chain = match error.downcast_ref::<NodeError>() {
        Some(NodeError::Chain(error)) => Some(error),
        _ => error.downcast_ref::<ChainError>(),
    };
    match chain {
        Some(ChainError::GasMoney { .. } | ChainError::NotSentFor { .. } | ChainError::ShortTopUp { .. }) => {
            "gas"
        }
        Some(ChainError::MarketV1 { .. }) => "refused",
        Some(error) if error.revert_name().is_some() => "refused",
        _ => "failed",
    }
}

#[cfg(test)]
mod tests {
    use sublet_api::{client::ClientError, types::ErrorBody};

    use super::*;
    use crate::{
        errors::{Interrupted, Refused},
        output::code,
    };

    #[test]
    fn codes_tell_whose_turn_it_is() {
        let gas = || ChainError::GasMoney { call: "deposit", address: [1; 20].into(), have: 0, need: 1 };
        let body = ErrorBody { error: "no".into(), code: "funds".into() };
        for (error, expected) in [
            (Refused("no".into()).into(), "refused"),
            (Interrupted("it goes on".into()).into(), "interrupted"),
            (gas().into(), "gas"),
            (NodeError::Chain(gas()).into(), "gas"),
            (ClientError::Refused(body).into(), "funds"),
            (ClientError::NotRunning { home: "x".into() }.into(), "not_running"),
            (anyhow::anyhow!("anything else"), "failed"),
        ] {
            assert_eq!(code(&error), expected);
        }
    }
}
