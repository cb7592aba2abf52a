//! Connects to the configured chain.

use sublet_base::home::Home;
use sublet_chain::{Chain, ChainError, ChainOptions, Deployment, SendOptions};
use sublet_keys::WalletSigner;

use crate::config::Config;

const WEI_PER_GWEI: u128 = 1_000_000_000;

/// The chain as the configuration names it. `options` supplies what the configuration does not, such as the journal.
///
/// # Errors
/// What keeps the deployment file from being read, and [`Chain::connect_with`].
pub async fn connect_chain(
    home: &Home,
    config: &Config,
    wallet: WalletSigner,
    options: ChainOptions,
) -> Result<Chain, ChainError> {
    let deployment = Deployment::read(&config.chain.deployment)?;
    let send = SendOptions {
        max_fee_per_gas: u128::from(config.chain.max_fee_gwei_on(deployment.chain_id)) * WEI_PER_GWEI,
        max_tip_per_gas: u128::from(config.chain.max_tip_gwei_on(deployment.chain_id)) * WEI_PER_GWEI,
        ..SendOptions::default()
    };
    let native_price = config.chain.native_price;
    let options = ChainOptions { send, native_price, cache: Some(home.cache()), ..options };
    Box::pin(Chain::connect_with(&config.chain.rpc_urls(), deployment, wallet, options)).await
}
