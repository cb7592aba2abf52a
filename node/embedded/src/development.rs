//! A chain to try things on: it runs in the caller's process, serves JSON-RPC on loopback, and has a faucet.
//!
//! Unlike a private market's chain it charges for gas, so that wallets behave as on a public one.

use std::{
    net::Ipv4Addr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use alloy::signers::local::PrivateKeySigner;
use alloy_primitives::B256;
use sublet_base::{home, wall};
use sublet_market::OrderKey;
use tokio::{net::TcpListener, task::JoinSet};

use crate::{
    Charter, Error, Replica, Sequencer,
    faucet::Faucet,
    files::unusable,
    rpc::{Rpc, routes},
    sequencer::Pace,
};

/// Nodes wait for a block on top of an event, and leases are metered by the chain's clock.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// A running development chain. Dropping it ends it.
#[derive(Debug)]
pub struct Development {
    url: String,
    signer: PrivateKeySigner,
    sequencer: Sequencer,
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
        let faucet = Arc::new(Faucet::new(key, replica, sequencer.clone()));
        let routes = routes(rpc.with_faucet(faucet));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(Error::Listen)?;
        let url = format!("http://{}", listener.local_addr().map_err(Error::Listen)?);
        let mut tasks = JoinSet::new();
        tasks.spawn(blocks);
        // It never ends: an error of `accept` is waited out.
        tasks.spawn(async move { drop(axum::serve(listener, routes).await) });
        Ok(Self { url, signer, sequencer, behind, tasks })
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
        self.sequencer.submit(Vec::new()).await.map(drop)
    }

    /// Makes no more blocks, and takes no more connections.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
    }
}
