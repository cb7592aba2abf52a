//! The chains that a devnet runs on: the embedded one, or anvil, whose clock tests can move.

use alloy_primitives::Address;
use sublet_base::wall;
use sublet_chain::{
    DeployOptions, FAUCET_GAS_WEI,
    anvil::{Anvil, AnvilConfig, PENDING_POLL},
    deploy, gas_money,
};
use sublet_embedded::Development;

use super::{Devnet, DevnetError, DevnetOptions, remains::Remains};

/// Seconds between anvil's blocks once it has caught up.
const BLOCK_TIME: u64 = 1;

/// What a devnet needs of its chain.
pub trait DevChain: Sized {
    /// Starts a chain whose clock is `behind` seconds late until [`DevChain::catch_up`], and deploys the contracts.
    fn begin(options: DevnetOptions, behind: u64) -> impl Future<Output = Result<Devnet<Self>, DevnetError>>;

    /// Moves the clock to the present.
    fn catch_up(&self, behind: u64) -> impl Future<Output = Result<(), DevnetError>>;

    /// The JSON-RPC URL.
    fn url(&self) -> &str;

    /// Gives an address as much gas money as the faucet does.
    fn give_gas(&self, to: Address) -> impl Future<Output = Result<(), DevnetError>>;

    /// Ends the chain.
    fn stop(self) -> impl Future<Output = ()>;
}

impl DevChain for Development {
    async fn begin(options: DevnetOptions, behind: u64) -> Result<Devnet<Self>, DevnetError> {
        let remains = remains_of(&options)?;
        let chain = Self::start(&options.dir.join("chain.redb"), behind).await?;
        let deployer = chain.signer();
        let deployed = Box::pin(deploy(chain.url(), deployer.clone(), deploying(&options))).await?;
        Devnet::on(chain, deployer, deployed, options.binary, remains).await
    }

    async fn catch_up(&self, _: u64) -> Result<(), DevnetError> {
        Ok(Self::catch_up(self).await?)
    }

    fn url(&self) -> &str {
        Self::url(self)
    }

    async fn give_gas(&self, to: Address) -> Result<(), DevnetError> {
        Ok(gas_money(Self::url(self), to, FAUCET_GAS_WEI).await?)
    }

    async fn stop(self) {
        Self::stop(self).await;
    }
}

impl DevChain for Anvil {
    /// While it is late, it mines each transaction at once.
    async fn begin(options: DevnetOptions, behind: u64) -> Result<Devnet, DevnetError> {
        if behind == 0 {
            return Devnet::start(options).await;
        }
        let extra = vec!["--timestamp".into(), wall::unix_seconds().saturating_sub(behind).to_string()];
        Devnet::start_on(AnvilConfig { block_time: None, extra, ..AnvilConfig::default() }, options).await
    }

    async fn catch_up(&self, behind: u64) -> Result<(), DevnetError> {
        self.advance(behind).await?;
        Ok(self.set_block_time(BLOCK_TIME).await?)
    }

    fn url(&self) -> &str {
        Self::url(self)
    }

    async fn give_gas(&self, to: Address) -> Result<(), DevnetError> {
        Ok(self.set_balance(to, FAUCET_GAS_WEI).await?)
    }

    async fn stop(self) {
        Self::stop(self).await;
    }
}

impl Devnet {
    /// Starts anvil and deploys the contracts; no node yet.
    pub async fn start(options: DevnetOptions) -> Result<Self, DevnetError> {
        Self::start_on(AnvilConfig::default(), options).await
    }

    /// The same with settings of the caller's choice, or another program that is called as anvil is.
    pub async fn start_on(config: AnvilConfig, options: DevnetOptions) -> Result<Self, DevnetError> {
        let remains = remains_of(&options)?;
        // Another program, such as Hardhat's node, may not show its pending transactions.
        let is_anvil = config.binary.is_none();
        let anvil = Anvil::start(config).await?;
        let deployer = anvil.funded_signer().await?;
        let deployed = Box::pin(deploy(anvil.url(), deployer.clone(), deploying(&options)));
        let deployed = if is_anvil { anvil.mine_during(deployed).await? } else { deployed.await }?;
        Self::on(anvil, deployer, deployed, options.binary, remains).await
    }

    /// A wallet with gas money and no tokens.
    pub async fn wallet(&self) -> Result<alloy::signers::local::PrivateKeySigner, DevnetError> {
        Ok(self.chain.funded_signer().await?)
    }
}

/// Makes the directory. From here on, an error takes it along.
fn remains_of(options: &DevnetOptions) -> Result<Remains, DevnetError> {
    Remains::new(options.dir.clone()).map_err(|source| DevnetError::Io { path: options.dir.clone(), source })
}

fn deploying(options: &DevnetOptions) -> DeployOptions {
    let mut deploying = DeployOptions { params: options.params, ..DeployOptions::default() };
    // A dozen contracts, one after the other: nobody needs to watch a block pass for each.
    deploying.chain.send.receipt_poll = PENDING_POLL;
    deploying
}
