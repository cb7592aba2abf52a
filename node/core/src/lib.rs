//! What the buyer, the provider and the services of a node share, gathered in [`Core`].
//!
//! [`follower`] records the chain's events in the store, and [`admit`] puts peers' orders into the book. [`account`] sends the node's
//! transactions, [`ledger`] decides what may be spent, and [`guest`] keeps one ssh connection to each machine. What has happened is
//! counted in [`counters`], and what the owner should know is recorded in [`incidents`].

pub mod account;
pub mod admit;
pub mod attention;
pub mod carried;
pub mod chain_view;
mod counted;
pub mod counters;
pub mod ending;
pub mod errands;
pub mod error;
pub mod follower;
mod gap;
pub mod guest;
pub mod hints;
pub mod incidents;
pub mod key_exchange;
pub mod ledger;
pub mod market_view;
mod meters;
pub mod moves;
pub mod node_key;
pub mod pace;
pub mod partners;
pub mod prices;
mod register;
#[cfg(any(test, feature = "test-support"))]
pub mod samples;
mod sponsored;
pub mod stall;
pub mod strangers;
pub mod streams;
pub mod transfer;
pub mod twin;
pub mod vouchers;

use std::{sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use sublet_chain::{Chain, ChainError};
use sublet_keys::WalletSigner;
use sublet_market::Maker;
use sublet_p2p::{P2p, SharedBook};
use sublet_store::Store;
use tokio::sync::Notify;

use self::{
    account::Account, chain_view::ChainView, counters::Counters, ledger::Ledger, market_view::MarketView,
    pace::Pace, partners::Partners, prices::Prices, strangers::Strangers,
};
use crate::error::LocalError;

pub use self::error::EngineError;

/// How often an engine looks at everything without being woken.
pub const PASS_INTERVAL: Duration = Duration::from_millis(500);

/// The engines' connections to the outside. Each can run over a simulator's stand-in.
pub struct Ports {
    /// The settlement chain.
    pub chain: Chain,
    /// The peers.
    pub p2p: P2p,
    /// The store.
    pub store: Store,
    /// Logs in to machines.
    pub ssh: Arc<dyn guest::SshClient>,
    /// Keeps the backups of volumes.
    pub restic: Arc<dyn sublet_backup::Restic>,
}

/// What both engines and the API share.
pub struct Core {
    /// The settlement chain.
    pub chain: Chain,
    /// The peers.
    pub p2p: P2p,
    /// What must not be forgotten.
    pub store: Store,
    /// Logs in to machines.
    pub ssh: Arc<dyn guest::SshClient>,
    /// Keeps the backups of volumes.
    pub restic: Arc<dyn sublet_backup::Restic>,
    /// This node's libp2p identity, as orders name it.
    pub node: B256,
    /// Wakes the engines for an early pass.
    pub wake: Wake,
    /// What is counted.
    pub counters: Arc<Counters>,
    /// Who we are on chain: what signs, sends and pays.
    pub account: Account,
    /// How far the chain was followed, and what it said of others.
    pub seen: ChainView,
    /// How fast the chain is.
    pub pace: Pace,
    /// What was seen of those that this node traded with.
    pub partners: Partners,
    /// The orders of all.
    pub market: MarketView,
    /// What machines were let for.
    pub prices: Prices,
    /// Who is asked about because peers named them.
    pub strangers: Strangers,
    /// What may be spent.
    pub ledger: Ledger,
    /// Set once the services are there.
    pub courier: std::sync::OnceLock<std::sync::Weak<dyn errands::Courier>>,
}

/// One bell for each loop of the engines.
#[derive(Default)]
pub struct Wake {
    /// The provider engine's.
    pub provider: Notify,
    /// The buyer engine's.
    pub buyer: Notify,
    /// That of the provider's answers to bids: it does not ring with the others.
    pub quotes: Notify,
}

impl Wake {
    /// Rings those of both engines.
    pub fn all(&self) {
        self.provider.notify_one();
        self.buyer.notify_one();
    }
}

impl Core {
    /// Puts the parts together.
    pub fn new(
        Ports { chain, p2p, store, ssh, restic }: Ports,
        shared: Arc<SharedBook>,
        (wallet, maker): (WalletSigner, Option<Address>),
        counters: Arc<Counters>,
    ) -> Arc<Self> {
        let maker = maker.unwrap_or(chain.address());
        let node = p2p.node();
        let account = Account::new(chain.clone(), maker, wallet, Some(Arc::clone(&counters)));
        let partners = Partners::open(&store);
        let prices = Prices::open(&store);
        let ledger = Ledger::new(store.clone(), chain.clone(), maker);
        Arc::new(Self {
            chain,
            p2p,
            store,
            ssh,
            restic,
            node,
            wake: Wake::default(),
            counters,
            account,
            seen: ChainView::default(),
            pace: Pace::default(),
            partners,
            market: MarketView::new(shared),
            prices,
            strangers: Strangers::default(),
            ledger,
            courier: std::sync::OnceLock::new(),
        })
    }

    /// Chain time now, seconds.
    pub fn now(&self) -> u64 {
        self.chain.now()
    }

    /// Reads a maker's account from the chain and tells the book.
    pub async fn refresh_maker(&self, maker: Address) -> Result<Maker, ChainError> {
        let seen = self.chain.maker(maker).await?;
        self.market.book().set_maker(maker, seen);
        Ok(seen)
    }
}

/// Bytes of the system's random number generator.
pub fn random<const N: usize>() -> Result<[u8; N], EngineError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|_| LocalError::Random)?;
    Ok(bytes)
}
