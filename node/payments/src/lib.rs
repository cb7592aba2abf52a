//! Further ways to pay: through relayers ([`gasless`]), from other chains ([`bridge`]), with vouchers ([`sponsors`]), and in
//! advance ([`reserved`]).

pub mod bridge;
pub mod gasless;
pub mod reserved;
pub mod routes;
pub mod sponsors;

use sublet_core::{Core, EngineError, error::WalletError};

/// Refuses a payment of `amount` base units that the wallet cannot make.
async fn require_funds(core: &Core, amount: u128) -> Result<(), EngineError> {
    let wallet = core.account.maker();
    let there = core.chain.balances(wallet).await?.wallet;
    if there < amount { Err(WalletError::TransferUnfunded { wallet, there, amount }.into()) } else { Ok(()) }
}
