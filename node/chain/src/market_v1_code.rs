//! The creation code of the first Market and its token.

use alloy::sol_types::SolValue as _;
use alloy_primitives::{Bytes, hex};
use sublet_market::lease::Params;

use crate::{deployment::Deployment, error::ChainError, market_v1::abi};

/// Creation bytecode, from `contracts/abi/` of that commit.
const MARKET_CODE: &str = include_str!("market_v1/Market.hex");
const TOKEN_CODE: &str = include_str!("market_v1/CloudToken.hex");

/// The Market's creation code with the deployment's constructor arguments.
pub(crate) fn market_creation(deployment: &Deployment) -> Result<Bytes, ChainError> {
    let Params { fee_bps, hold, notice, half_life_days, .. } = deployment.params;
    let params = abi::Params { feeBps: fee_bps, hold, notice, halfLifeDays: half_life_days };
    let arguments = (deployment.token, params, deployment.salt).abi_encode_params();
    Ok([bytecode(MARKET_CODE)?, arguments].concat().into())
}

/// The creation code of the CloudToken that was deployed with it. A current Market may trade in that token.
pub(crate) fn token_creation() -> Result<Bytes, ChainError> {
    bytecode(TOKEN_CODE).map(Bytes::from)
}

fn bytecode(text: &str) -> Result<Vec<u8>, ChainError> {
    hex::decode(text.trim())
        .map_err(|error| ChainError::Decode { what: "embedded bytecode", reason: error.to_string() })
}
