//! A chain to try things on: it runs in the caller's process, serves JSON-RPC on loopback, and has a faucet.
//!
//! Unlike a private market's chain it charges for gas, so that wallets behave as on a public one.

use std::{
    collections::HashMap,
    net::Ipv4Addr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use alloy::{consensus::TxEip1559, signers::local::PrivateKeySigner, sol_types::SolCall as _};
use alloy_primitives::{Address, B256, Bytes, U256};
use revm::DatabaseRef as _;
use sublet_base::{home, wall};
use sublet_chain::{FAUCET_GAS_WEI, FAUCET_LIMIT};
use sublet_contracts::CloudToken;
use sublet_market::OrderKey;
use tokio::{net::TcpListener, sync::Mutex, task::JoinSet};

use crate::{
    Charter, Error, Replica, Sequencer, Transaction,
    error::blocking,
    files::unusable,
    rpc::{Rpc, routes},
    sequencer::Pace,
};

/// Nodes wait for a block on top of an event, and leases are metered by the chain's clock.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// A transfer of tokens takes about half of this.
const GIFT_GAS: u64 = 100_000;

/// A running development chain. Dropping it ends it.
#[derive(Debug)]
pub struct Development {
    url: String,
    signer: PrivateKeySigner,
    faucet: Arc<Faucet>,
    behind: Arc<AtomicU64>,
    tasks: JoinSet<()>,
}

impl Development {
    /// Starts a new chain in the file `path`. Its clock is `behind` seconds late until [`Development::catch_up`].
    ///
    /// # Errors
    /// The file cannot be made, or no port is free.
    pub async fn start(path: &Path, behind: u64) -> Result<Self, Error> {
        let secret = home::random()?;
        let key = OrderKey::from_bytes(&secret).map_err(|error| unusable(path, error))?;
        let signer = PrivateKeySigner::from_slice(&*secret).map_err(|error| unusable(path, error))?;
        let charter = Charter::for_development(key.address(), wall::unix_seconds().saturating_sub(behind));
        let replica = Arc::new(Replica::open(path, charter)?);
        let behind = Arc::new(AtomicU64::new(behind));
        let pace = Pace { heartbeat: HEARTBEAT, behind: Arc::clone(&behind) };
        let (sequencer, blocks) = Sequencer::at_pace(Arc::clone(&replica), key.clone(), B256::ZERO, pace);
        let rpc = Rpc::new(Arc::clone(&replica), Arc::new(sequencer.clone()));
        let faucet = Arc::new(Faucet { key, replica, sequencer, given: Mutex::default() });
        let routes = routes(rpc.with_faucet(Arc::clone(&faucet)));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(Error::Listen)?;
        let url = format!("http://{}", listener.local_addr().map_err(Error::Listen)?);
        let mut tasks = JoinSet::new();
        tasks.spawn(blocks);
        // It never ends: an error of `accept` is waited out.
        tasks.spawn(async move { drop(axum::serve(listener, routes).await) });
        Ok(Self { url, signer, faucet, behind, tasks })
    }

    /// The JSON-RPC URL.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The key that has all of the native currency. The faucet gives from what it holds.
    #[must_use]
    pub fn signer(&self) -> PrivateKeySigner {
        self.signer.clone()
    }

    /// Sets the clock right, and makes a block at that time.
    ///
    /// # Errors
    /// The block cannot be stored.
    pub async fn catch_up(&self) -> Result<(), Error> {
        self.behind.store(0, Ordering::Relaxed);
        self.faucet.sequencer.submit(Vec::new()).await.map(drop)
    }

    /// Makes no more blocks, and takes no more connections.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
    }
}

/// Gives gas and tokens from the chain's own key.
#[derive(Debug)]
pub(crate) struct Faucet {
    key: OrderKey,
    replica: Arc<Replica>,
    sequencer: Sequencer,
    /// The coins that each address has got. It is held while a gift is sent, so that nonces come in order.
    given: Mutex<HashMap<Address, U256>>,
}

impl Faucet {
    /// Sees to it that `to` has `wei`, or as much of that as a newcomer gets.
    pub(crate) async fn give_gas(&self, to: Address, wei: U256) -> Result<(), Error> {
        let _turn = self.given.lock().await;
        let missing = wei.min(U256::from(FAUCET_GAS_WEI)).saturating_sub(self.account(to).await?.1);
        if !missing.is_zero() {
            self.send(to, missing, Bytes::new()).await?;
        }
        Ok(())
    }

    /// Transfers coins of a CloudToken, and returns the transaction.
    pub(crate) async fn give_tokens(&self, token: Address, to: Address, value: U256) -> Result<B256, Error> {
        let mut given = self.given.lock().await;
        let total = given.get(&to).copied().unwrap_or_default().saturating_add(value);
        if total > U256::from(FAUCET_LIMIT) {
            return Err(Error::Refused(format!("{to} would get more than the faucet's limit")));
        }
        let hash =
            self.send(token, U256::ZERO, CloudToken::transferCall { to, value }.abi_encode().into()).await?;
        given.insert(to, total);
        Ok(hash)
    }

    async fn send(&self, to: Address, value: U256, input: Bytes) -> Result<B256, Error> {
        let charter = self.replica.charter();
        let unsigned = TxEip1559 {
            chain_id: charter.chain_id,
            nonce: self.account(charter.founder).await?.0,
            gas_limit: GIFT_GAS,
            max_fee_per_gas: charter.gas_price().into(),
            to: to.into(),
            value,
            input,
            ..TxEip1559::default()
        };
        let transaction = Transaction::signed(&self.key, unsigned)?;
        let hash = transaction.hash();
        self.sequencer.submit(vec![transaction]).await.map(|_| hash)
    }

    /// Its next nonce, and its balance.
    async fn account(&self, address: Address) -> Result<(u64, U256), Error> {
        let replica = Arc::clone(&self.replica);
        let read = move || replica.read(|history| replica.state(history, u64::MAX).basic_ref(address));
        Ok(blocking(read).await?.map(|account| (account.nonce, account.balance)).unwrap_or_default())
    }
}
