//! Reads the home's configuration and the chain. Nothing here needs a key or a passphrase.
//!
//! Under a context, its node is asked instead.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use alloy_primitives::Address;
use sublet_api::{
    extras::{FullPoints, FullWallet},
    types::{Amount, Operator, Wallet},
};
use sublet_base::home::Home;
use sublet_chain::{Chain, ChainOptions, Deployment, GasSchedule, Work, poll_endpoint, read_gas_prices};
use sublet_daemon::{config::Config, http::wallet::reputation, node::connect_chain};
use sublet_market::Token;

use super::{node_rpc, unlock};
use crate::{
    context::{Context, default_home},
    output::note,
    remote::{Contexts, LOCAL},
};

/// The prices of gas serve only warnings, so an endpoint gets little time for them.
const PRICES_WITHIN: Duration = Duration::from_secs(3);

/// Lets amounts among `arguments` be read in the token of the market that their home or context belongs to: to be called before
/// they are parsed.
pub fn adopt_token(arguments: &[OsString]) {
    let value = |flag: &str| {
        let after = arguments.windows(2).find(|pair| pair[0] == flag).map(|pair| pair[1].clone());
        let within =
            |word: &OsString| Some(OsString::from(word.to_str()?.strip_prefix(flag)?.strip_prefix('=')?));
        after.or_else(|| arguments.iter().find_map(within))
    };
    let typed = value("--home");
    let path = typed.clone().or_else(|| std::env::var_os("SUBLET_HOME"));
    let home = Home::new(path.map_or_else(default_home, PathBuf::from));
    let contexts = Contexts::of(&home);
    // It may be a flag of a command for a machine.
    let named = value("--context").and_then(|name| name.into_string().ok());
    let named = named.filter(|name| name == LOCAL || contexts.has(name));
    let name = named.or_else(|| contexts.by_default(typed.is_some()).ok());
    adopt_token_of(&home, name.as_deref().unwrap_or(LOCAL));
}

/// From now on, amounts are in the token of this context's market, as far as that is known.
pub(crate) fn adopt_token_of(home: &Home, name: &str) {
    Token::default().adopt();
    sublet_api::private_market::names::adopt([]);
    match Contexts::of(home).folder(name) {
        Ok(folder) => {
            if let Ok(deployment) = Deployment::read(&Contexts::deployment_file(&folder)) {
                deployment.unit().adopt();
            }
        }
        Err(_) => {
            Config::adopt_token(home);
            super::market::adopt_names(home);
        }
    }
}

/// A command has no log: its warnings go to its user.
pub(super) fn chain_options() -> ChainOptions {
    ChainOptions { warn: |cut| note!("warning: {cut}"), ..ChainOptions::default() }
}

impl Context {
    /// The chain, for questions only: nobody's key is needed, and no passphrase.
    pub(super) async fn reader(&self) -> anyhow::Result<Chain> {
        if let Some(remote) = self.remote() {
            return Box::pin(node_rpc::connect(remote, chain_options())).await;
        }
        let config = self.joined_config()?;
        Ok(connect_chain(&self.home, &config, sublet_keys::throwaway()?.into(), chain_options()).await?)
    }

    /// Whether the home's chain is known to charge nothing for gas.
    pub(crate) async fn is_gas_free(&self) -> bool {
        if self.is_remote() {
            return Box::pin(self.trade_price()).await == Some(0);
        }
        let (Ok(config), Ok(deployment)) = (Config::load(&self.home), self.deployment()) else {
            return false;
        };
        for url in config.chain.rpc_urls() {
            if let Ok(endpoint) = poll_endpoint(url, &deployment, chain_options().request_timeout).await {
                return endpoint.gas_price_wei == 0;
            }
        }
        false
    }

    /// What gas costs on the home's chain now in wei, and what operations take there, if an endpoint tells.
    pub(super) async fn gas_prices(&self) -> Option<(u128, GasSchedule)> {
        let config = Config::load(&self.home).ok()?;
        for url in config.chain.rpc_urls() {
            if let Ok(prices) = Box::pin(read_gas_prices(url, PRICES_WITHIN)).await {
                return Some(prices);
            }
        }
        None
    }

    /// Whether this is the home of a private market's member.
    pub(crate) fn is_private(&self) -> bool {
        !self.is_remote() && Config::load(&self.home).is_ok_and(|config| config.chain.is_embedded())
    }

    /// Whether offers have bonds by default. Only a home's own configuration says otherwise.
    pub(crate) fn has_bonds(&self) -> bool {
        self.is_remote() || Config::load(&self.home).map_or(true, |config| config.market.bonds)
    }

    /// What the gas of a trade costs now, in wei, if an endpoint tells.
    pub(crate) async fn trade_price(&self) -> Option<u128> {
        if let Some(remote) = self.remote() {
            return Some(remote.market().await.ok()?.trade_gas_wei?.0);
        }
        let (gas_price, schedule) = self.gas_prices().await?;
        Some(gas_price.saturating_mul(schedule.gas(Work::TRADE).into()))
    }

    /// The home's deployment file, or what a context's node has last named. A command that spends has just asked it.
    pub(crate) fn deployment(&self) -> anyhow::Result<Deployment> {
        if let Some(remote) = self.remote() {
            return Ok(Deployment::read(&Contexts::deployment_file(&remote.folder))?);
        }
        Ok(Deployment::read(&self.joined_config()?.chain.deployment)?)
    }

    /// The home's configuration, unless the home is for a private market that has not admitted it.
    fn joined_config(&self) -> anyhow::Result<Config> {
        let config = Config::load(&self.home)?;
        if config.chain.is_embedded() && !sublet_embedded::Files::of(&self.home).has_joined() {
            return Err(sublet_embedded::Error::NotJoined.into());
        }
        Ok(config)
    }

    /// Whether the node is set up to run an application's workers.
    pub(crate) async fn hosts_workers(&self) -> bool {
        if let Some(remote) = self.remote() {
            return remote.market().await.is_ok_and(|market| market.hosts_workers);
        }
        Config::load(&self.home).is_ok_and(|config| config.orchestrator.is_some())
    }

    /// Who trades with this home: its own address, or that of the account whose operator it is.
    pub(crate) async fn maker(&self) -> anyhow::Result<Address> {
        if let Some(remote) = self.remote() {
            return Ok(remote.market().await?.account);
        }
        match Config::load(&self.home)?.wallet.maker {
            Some(maker) => Ok(maker),
            None => unlock::address(self).await,
        }
    }

    /// The wallet's balances. Only a running node knows how much is reserved.
    pub(crate) async fn wallet_on_chain(&self) -> anyhow::Result<FullWallet> {
        let (config, chain) = (Config::load(&self.home)?, self.reader().await?);
        let key = unlock::address(self).await?;
        let maker = config.wallet.maker.unwrap_or(key);
        let has = chain.balances(maker).await?;
        let (gas, operator) = if key == maker {
            (has.eth, None)
        } else {
            let approved = chain.is_operator(maker, key).await?;
            (chain.balances(key).await?.eth, Some(Operator { key, approved }))
        };
        let wallet = Wallet {
            address: maker,
            operator,
            gas_wei: Amount(gas),
            wallet: Amount(has.wallet),
            free: Amount(has.free),
            reserved: None,
            floor: Amount(config.market.floor),
            points: has.points,
        };
        Ok(wallet.into())
    }

    /// Whether the chain says that this home's account is a voucher.
    pub(crate) async fn spends_voucher(&self) -> bool {
        let voucher =
            async { anyhow::Ok(self.reader().await?.payments().voucher(self.maker().await?).await?) };
        matches!(Box::pin(voucher).await, Ok(Some(_)))
    }

    pub(crate) async fn is_operator_on_chain(&self, key: Address) -> anyhow::Result<bool> {
        Ok(self.reader().await?.is_operator(self.maker().await?, key).await?)
    }

    pub(crate) async fn points_on_chain(&self, address: Address) -> anyhow::Result<FullPoints> {
        Ok(reputation(&self.reader().await?, address).await?)
    }
}
