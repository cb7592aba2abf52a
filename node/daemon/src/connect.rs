//! Connects to the configured chain.

use sublet_base::home::Home;
use sublet_chain::{Chain, ChainError, ChainOptions, Deployment};
use sublet_keys::WalletSigner;

use crate::config::Config;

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
    let send = config.chain.send_options(deployment.chain_id);
    let native_price = config.chain.native_price;
    let options = ChainOptions { send, native_price, cache: Some(home.cache()), ..options };
    Box::pin(Chain::connect_with(&config.chain.rpc_urls(), deployment, wallet, options)).await
}
