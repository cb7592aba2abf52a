//! The chain client of the node: verified once, reads with time-outs, writes one call at a time.

use std::{path::PathBuf, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256, TxKind, U256};
use sublet_contracts::{CloudToken, IMarket, Market};
use sublet_keys::WalletSigner;
use sublet_market::{Domain, Maker, lease::Params};
use tokio::sync::watch;

use super::{
    cache::Cache,
    call::{Call, TxReport},
    deployment::Deployment,
    error::ChainError,
    lease::{self, Balances, LeaseView},
    released::{ContractFault, faults_of},
    rpc::{Head, Rpc},
    sender::{Journal, SendOptions, Sender, TxRequest, Unwritten},
    time::{ChainTime, HeadClock, SeenHead},
    verify::verify,
    watcher::tempo::Tempo,
};
use crate::{call::report, history_cut::Reach, last_receipt::LastReceipt, transport::RpcTransport};

/// How the chain is talked to.
#[derive(Debug, Clone)]
pub struct ChainOptions {
    /// How long one question to the RPC may take.
    pub request_timeout: Duration,
    /// How transactions are sent.
    pub send: SendOptions,
    /// Where they are written down before.
    pub journal: Arc<dyn Journal>,
    /// What one unit of the native currency is worth, in base units of the token: then no transaction about a lease
    /// costs more than the lease holds. 0 if nobody knows.
    pub native_price: u128,
    /// A folder for the histories that were read and the block of the last receipt, which later processes then know.
    pub cache: Option<PathBuf>,
    /// Tells the user that a history is incomplete.
    pub warn: fn(&ChainError),
    /// Replaces HTTP.
    pub transport: Option<Arc<dyn RpcTransport>>,
}

impl Default for ChainOptions {
    fn default() -> Self {
        Self {
            request_timeout: Duration::from_secs(10),
            send: SendOptions::default(),
            journal: Arc::new(Unwritten::default()),
            native_price: 0,
            cache: None,
            transport: None,
            warn: |cut| tracing::warn!("{cut}"),
        }
    }
}

/// A verified connection to one deployment, with one key; clones share it.
#[derive(Debug, Clone)]
pub struct Chain(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    rpc: Rpc,
    deployment: Deployment,
    sender: Sender,
    clock: HeadClock,
    tempo: Tempo,
    cache: Cache,
    reach: Reach,
    native_price: u128,
}

impl Chain {
    /// Connects and verifies that the RPC serves the deployment's chain and contracts.
    ///
    /// # Errors
    /// Everything that differs has an error of its own that names the remedy.
    pub async fn connect(
        rpc_url: &str,
        deployment: Deployment,
        signer: impl Into<WalletSigner>,
    ) -> Result<Self, ChainError> {
        Self::connect_with(&[rpc_url], deployment, signer, ChainOptions::default()).await
    }

    /// [`Chain::connect`] with several RPCs, the preferred one first, and other time-outs and fees.
    pub async fn connect_with<S: AsRef<str>>(
        rpc_urls: &[S],
        deployment: Deployment,
        signer: impl Into<WalletSigner>,
        options: ChainOptions,
    ) -> Result<Self, ChainError> {
        let mut rpc = Rpc::several(rpc_urls, options.request_timeout, options.transport.as_ref())?;
        if rpc.has_fallbacks() {
            rpc.elect(&deployment).await;
        }
        verify(&rpc, &deployment).await?;
        let cache = Cache::new(options.cache, deployment.domain().separator());
        rpc.last_receipt = Arc::new(LastReceipt::open(cache.clone()));
        let clock = HeadClock::new(rpc.credible_head(&deployment).await?);
        let sender =
            Sender::new(rpc.clone(), signer.into(), deployment.chain_id, options.send, options.journal);
        let (tempo, reach, native_price) = (Tempo::default(), Reach::new(options.warn), options.native_price);
        Ok(Self(Arc::new(Inner { rpc, deployment, sender, clock, tempo, cache, reach, native_price })))
    }

    /// The contracts.
    #[must_use]
    pub fn deployment(&self) -> &Deployment {
        &self.0.deployment
    }

    /// The EIP-712 domain that orders are signed for.
    #[must_use]
    pub fn domain(&self) -> Domain {
        self.0.deployment.domain()
    }

    /// The Market's constants.
    #[must_use]
    pub fn params(&self) -> &Params {
        &self.0.deployment.params
    }

    /// The address that sends the transactions.
    #[must_use]
    pub fn address(&self) -> Address {
        self.0.sender.address()
    }

    /// The RPC's scheme, host and port, without what may be a secret.
    #[must_use]
    pub fn rpc_label(&self) -> &str {
        self.0.rpc.label()
    }

    /// Whether more than one endpoint is configured.
    #[must_use]
    pub fn has_fallbacks(&self) -> bool {
        self.0.rpc.has_fallbacks()
    }

    pub(crate) fn rpc(&self) -> &Rpc {
        &self.0.rpc
    }

    pub(crate) fn sender(&self) -> &Sender {
        &self.0.sender
    }

    pub(crate) fn tempo(&self) -> &Tempo {
        &self.0.tempo
    }

    pub(crate) fn native_price(&self) -> u128 {
        self.0.native_price
    }

    pub(crate) fn cache(&self) -> &Cache {
        &self.0.cache
    }

    pub(crate) fn reach(&self) -> &Reach {
        &self.0.reach
    }

    pub(crate) fn clock(&self) -> &HeadClock {
        &self.0.clock
    }

    /// Chain time in Unix seconds: the newest head's timestamp plus what has passed here since. The watcher keeps it
    /// fresh, and so does [`Chain::head`].
    #[must_use]
    pub fn now(&self) -> u64 {
        self.0.clock.now()
    }

    /// The newest head that was seen, and when.
    #[must_use]
    pub fn newest(&self) -> SeenHead {
        self.0.clock.newest()
    }

    /// Follows the newest head; a slow reader sees the newest one only.
    #[must_use]
    pub fn heads(&self) -> watch::Receiver<SeenHead> {
        self.0.clock.subscribe()
    }

    /// Asks for the newest head, and sets the clock by it.
    pub async fn head(&self) -> Result<Head, ChainError> {
        let head = self.credible_head().await?;
        self.0.clock.set(head);
        Ok(head)
    }

    /// The newest head whose time can be true; the clock is left alone.
    pub(crate) async fn credible_head(&self) -> Result<Head, ChainError> {
        self.0.rpc.credible_head(&self.0.deployment).await
    }

    /// The time of a block in Unix seconds, if the chain has the block.
    pub async fn block_timestamp(&self, number: u64) -> Result<Option<u64>, ChainError> {
        Ok(self.0.rpc.block(number).await?.map(|b| b.timestamp))
    }

    /// What the Market says of a maker; points are decayed to now.
    pub async fn maker(&self, maker: Address) -> Result<Maker, ChainError> {
        let call = Market::accountCall { maker };
        let account = self.0.rpc.view("Market.account", self.0.deployment.market, call).await?;
        Ok(Maker { free: account.free.to(), points: account.points, epoch: account.epoch })
    }

    /// The same for several makers by one question, in their order.
    pub async fn makers(&self, makers: Vec<Address>) -> Result<Vec<Maker>, ChainError> {
        let call = Market::accountsCall { makers };
        let accounts = self.0.rpc.view("Market.accounts", self.0.deployment.market, call).await?;
        let maker = |a: IMarket::AccountView| Maker { free: a.free.to(), points: a.points, epoch: a.epoch };
        Ok(accounts.into_iter().map(maker).collect())
    }

    /// One lease; state `None` if there is none with this id. Never older than the newest head that was seen: machines
    /// live and die by it, and an RPC may have fallen behind, or be several behind one address.
    pub async fn lease(&self, id: B256) -> Result<LeaseView, ChainError> {
        Ok(self.lease_at_head(id).await?.0)
    }

    /// The same, with the height of the block that it was read at.
    pub async fn lease_at_head(&self, id: B256) -> Result<(LeaseView, u64), ChainError> {
        let rpc = &self.0.rpc;
        let head = rpc.height_from(self.newest().head.number).await?;
        Ok((lease::read_one(rpc, &self.0.deployment, id, head).await?, head))
    }

    /// Several leases at once, in the order of their ids.
    pub async fn leases(&self, ids: Vec<B256>) -> Result<Vec<LeaseView>, ChainError> {
        let views = lease::read_many(&self.0.rpc, &self.0.deployment, ids).await?;
        views.into_iter().map(LeaseView::try_from).collect()
    }

    /// What an address has, in the wallet and in the Market.
    pub async fn balances(&self, address: Address) -> Result<Balances, ChainError> {
        let balance_of = CloudToken::balanceOfCall { account: address };
        let (eth, wallet, maker) = tokio::try_join!(
            self.0.rpc.balance(address),
            self.0.rpc.view("CloudToken.balanceOf", self.0.deployment.token, balance_of),
            self.maker(address),
        )?;
        let wallet = self.deployment().unit().base_units(wallet.saturating_to());
        Ok(Balances { eth, wallet, free: maker.free, points: maker.points })
    }

    /// The known faults of this market's contracts.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn contract_faults(&self) -> Result<Vec<ContractFault>, ChainError> {
        faults_of(self.rpc(), self.deployment()).await
    }

    /// How much the Market may take from the wallet of `owner`, in base units.
    pub async fn allowance(&self, owner: Address) -> Result<u128, ChainError> {
        let call = CloudToken::allowanceCall { owner, spender: self.0.deployment.market };
        let allowance: U256 = self.0.rpc.view("CloudToken.allowance", self.0.deployment.token, call).await?;
        Ok(self.deployment().unit().base_units(allowance.saturating_to()))
    }

    /// Whether `key` may act for `maker`: as its operator, or as the holder of the voucher that it is.
    pub async fn is_operator(&self, maker: Address, key: Address) -> Result<bool, ChainError> {
        self.0
            .rpc
            .view("Market.isOperator", self.0.deployment.signers(), Market::isOperatorCall { maker, key })
            .await
    }

    /// Whether what `signer` signed counts as the maker's: it is its own key or an operator's.
    pub async fn signs_for(&self, maker: Address, signer: Address) -> Result<bool, ChainError> {
        Ok(signer == maker || self.is_operator(maker, signer).await?)
    }

    /// What so much gas and so many bytes of call data cost at most now, in wei.
    ///
    /// # Errors
    /// The RPC does not answer, or gas costs more than this node may pay.
    pub async fn price_of(&self, gas: u64, bytes: usize) -> Result<u128, ChainError> {
        self.0.sender.price(gas, bytes).await
    }

    /// The native balance of the key that sends the transactions, in wei.
    pub async fn gas_balance(&self) -> Result<u128, ChainError> {
        self.0.rpc.balance(self.address()).await
    }

    /// Whether there is a contract at `address`.
    pub async fn has_code(&self, address: Address) -> Result<bool, ChainError> {
        self.0.rpc.has_code(address).await
    }

    /// Whether transactions cost nothing, as on many private chains.
    pub async fn is_gas_free(&self) -> Result<bool, ChainError> {
        Ok(self.0.rpc.gas_price().await? == 0)
    }

    /// Carries out one call: simulates it, sends it, and waits until it is mined. Calls queue; each is sent
    /// once the one before is mined or given up.
    ///
    /// A dropped future does not recall a transaction that was sent.
    ///
    /// # Errors
    /// [`ChainError::Reverted`] before anything was sent, [`ChainError::Failed`] for a transaction that was mined and
    /// failed, [`ChainError::Unconfirmed`] when it is unclear whether the call was carried out.
    pub async fn execute(&self, call: Call) -> Result<TxReport, ChainError> {
        let (to, input) = call.encode(&self.0.deployment)?;
        let at_stake = self.at_stake(&call, self.0.native_price).await?;
        self.send(TxRequest { call: call.name(), to: TxKind::Call(to), input, value: 0, at_stake }).await
    }

    async fn send(&self, order: TxRequest) -> Result<TxReport, ChainError> {
        let receipt = Box::pin(self.0.sender.send(&order)).await?;
        self.follow_closely();
        report(order.call, &receipt, self.0.deployment.market)
    }
}

impl ChainTime for Chain {
    fn now(&self) -> u64 {
        Self::now(self)
    }
}
