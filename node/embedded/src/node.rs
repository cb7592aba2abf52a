//! The embedded chain in a running node: it hosts the market or follows its host, and serves the other members.

mod host;
mod member;
mod peers;

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use parking_lot::{Mutex, RwLock};
use sublet_base::home::Home;
use sublet_chain::Deployment;
use sublet_market::OrderKey;
use sublet_p2p::{P2p, TunnelStream, control::Multiaddr};
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;

use self::peers::Comparisons;
use crate::{
    Charter, Conflict, Error, Files, Founder, Replica, Roster, Transaction, Usage,
    error::blocking,
    files::Joined,
    founder,
    limit::Limits,
    link,
    rpc::{Rpc, Submit},
    usage::Tally,
};

/// How long a transaction's block may take from the host to this copy.
const ARRIVES_WITHIN: Duration = Duration::from_secs(5);

/// A home's private market.
#[derive(Debug)]
pub struct Embedded {
    files: Files,
    replica: Arc<Replica>,
    deployment: Deployment,
    bootstrap: Vec<Multiaddr>,
    key: Option<OrderKey>,
    /// The members as of the last run, which count until the copy has caught up with them.
    remembered: Arc<Roster>,
    /// The copy has been as far as the host's in this process.
    is_current: watch::Sender<bool>,
    /// While this node hosts the market.
    founder: RwLock<Option<Arc<Founder>>>,
    /// Why this node does not follow the host, or as the host cannot pay the monthly credits.
    trouble: Mutex<Option<String>>,
    conflicts: watch::Sender<BTreeMap<B256, Conflict>>,
    comparisons: Comparisons,
    limits: Limits,
    tally: Mutex<Tally>,
}

impl Embedded {
    /// Opens the market's files.
    ///
    /// # Errors
    /// The home has not joined, or a file cannot be used.
    pub fn open(home: &Home) -> Result<Arc<Self>, Error> {
        let files = Files::of(home);
        let remembered = Arc::new(files.roster()?);
        let Joined { charter, peers } = files.joined()?;
        Ok(Arc::new(Self {
            key: files.key(&charter)?,
            deployment: files.deployment()?,
            replica: Arc::new(Replica::open(&files.chain(), charter)?),
            files,
            bootstrap: peers,
            remembered,
            is_current: watch::Sender::new(false),
            founder: RwLock::default(),
            trouble: Mutex::default(),
            conflicts: watch::Sender::default(),
            comparisons: Comparisons::default(),
            limits: Limits::default(),
            tally: Mutex::default(),
        }))
    }

    /// What the market was founded with.
    #[must_use]
    pub fn charter(&self) -> &Charter {
        self.replica.charter()
    }

    /// Its contracts.
    #[must_use]
    pub fn deployment(&self) -> &Deployment {
        &self.deployment
    }

    /// This node's copy of its chain.
    #[must_use]
    pub fn replica(&self) -> &Arc<Replica> {
        &self.replica
    }

    /// Where the host was reached when this node joined.
    #[must_use]
    pub fn bootstrap(&self) -> &[Multiaddr] {
        &self.bootstrap
    }

    /// The newest list of members that this node knows.
    #[must_use]
    pub fn roster(&self) -> Arc<Roster> {
        let of_copy = self.replica.tip().roster;
        if self.is_behind(&of_copy) { Arc::clone(&self.remembered) } else { of_copy }
    }

    fn is_behind(&self, of_copy: &Roster) -> bool {
        !*self.is_current.borrow() && self.remembered.is_newer_than(of_copy)
    }

    /// What acts with the founder's key.
    ///
    /// # Errors
    /// This node does not host the market now.
    pub fn founder(&self) -> Result<Arc<Founder>, Error> {
        self.founder.read().clone().ok_or(Error::NotHost)
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Why this node does not follow the host now, or as the host cannot pay the monthly credits.
    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        self.trouble.lock().clone()
    }

    /// A history that contradicts this node's copy, if the host or a later host has one.
    #[must_use]
    pub fn conflict(&self) -> Option<Conflict> {
        let roster = self.roster();
        let all = self.conflicts.borrow();
        all.values().filter(|it| roster.of_node(it.node).is_some()).max_by_key(|it| it.is_superseded).copied()
    }

    /// What to tell the node's owner of a conflict.
    #[must_use]
    pub fn describe(&self, conflict: &Conflict) -> String {
        let roster = self.roster();
        let name = roster.name_of(conflict.node);
        format!(
            "the history was rewritten: the chain of {name} lacks block {} of this node's copy",
            conflict.number
        )
    }

    /// Resolves once the copy has been as far as the host's.
    pub async fn until_current(&self) {
        // The sender is a field, so it is never dropped before.
        let _ = self.is_current.subscribe().wait_for(|is_current| *is_current).await;
    }

    /// What each account has used and contributed, and the base units that the founder has left.
    ///
    /// # Errors
    /// The copy cannot be read.
    pub async fn usage(self: &Arc<Self>) -> Result<(HashMap<Address, Usage>, u128), Error> {
        let node = Arc::clone(self);
        blocking(move || {
            let mut tally = node.tally.lock();
            tally.catch_up(&node.replica, node.deployment.market)?;
            Ok((tally.accounts.clone(), founder::supply(&node.replica, node.deployment.token)?))
        })
        .await
    }

    /// The JSON-RPC endpoint, whose transactions reach the host over `p2p`.
    #[must_use]
    pub fn rpc(self: &Arc<Self>, p2p: &P2p) -> Rpc {
        Rpc::new(Arc::clone(&self.replica), Arc::new(ToHost { node: Arc::clone(self), p2p: p2p.clone() }))
    }

    /// Runs until `stop`.
    pub async fn run(self: Arc<Self>, p2p: P2p, stop: CancellationToken) {
        let all = async {
            tokio::join!(
                Box::pin(self.take_part(&p2p)),
                Box::pin(peers::admit(&self, &p2p)),
                Box::pin(peers::compare(&self, &p2p)),
                Box::pin(peers::serve(&self, &p2p)),
            )
        };
        stop.run_until_cancelled(all).await;
        self.founder.write().take();
    }

    /// Hosts the market or follows its host, whichever the members' list says at the time.
    async fn take_part(&self, p2p: &P2p) {
        if let Some(key) = self.key.as_ref().filter(|_| self.files.takeover_marker().exists()) {
            host::take_over(self, p2p, key).await;
        }
        loop {
            match (self.roster().host, &self.key) {
                (Some(host), _) if host != p2p.node() => member::follow(self, p2p, host).await,
                (_, Some(key)) => host::run(self, p2p, key).await,
                (_, None) => {
                    let path = self.files.founder_key();
                    self.note(Some(format!("this node hosts the market, and lacks {}", path.display())));
                    self.until_host_is_not(p2p.node()).await;
                }
            }
        }
    }

    async fn until_host_is_not(&self, node: B256) {
        let mut tips = self.replica.tips();
        while self.roster().host == Some(node) && tips.changed().await.is_ok() {}
    }

    /// Logs a trouble when it is new.
    fn note(&self, trouble: Option<String>) {
        let before = std::mem::replace(&mut *self.trouble.lock(), trouble.clone());
        match trouble {
            Some(trouble) if before.as_ref() != Some(&trouble) => tracing::warn!("{trouble}"),
            _ => {}
        }
    }

    /// Records how a comparison with `node` has ended.
    fn note_conflict(&self, node: B256, conflict: Option<Conflict>) {
        let is_new = self.conflicts.send_if_modified(|all| match conflict {
            Some(conflict) => all.insert(node, conflict).is_none(),
            None => all.remove(&node).is_some(),
        });
        if let Some(conflict) = conflict.filter(|_| is_new) {
            tracing::error!(hash = %conflict.hash, "{}", self.describe(&conflict));
        }
    }

    /// A stream to the host, which is searched for if it is not connected.
    async fn open_to(&self, p2p: &P2p, host: B256) -> Result<TunnelStream, Error> {
        let name = self.roster().name_of(host).to_owned();
        p2p.open_chain(host).await.map_err(|error| {
            tracing::debug!(%error, "no stream to the market's host");
            Error::Unreachable(format!("the node of {name} is off or offline, or has removed this member"))
        })
    }
}

/// Takes this node's own transactions to the sequencer.
#[derive(Debug)]
struct ToHost {
    node: Arc<Embedded>,
    p2p: P2p,
}

#[async_trait]
impl Submit for ToHost {
    async fn submit(&self, transaction: Transaction) -> Result<(), Error> {
        let Self { node, p2p } = self;
        if let Ok(founder) = node.founder() {
            return founder.sequencer().submit(vec![transaction]).await.map(drop);
        }
        // A transaction is not signed for one history, so it would count in the other.
        if let Some(why) = node.conflict().map(|it| node.describe(&it)).or_else(|| node.trouble()) {
            return Err(Error::Refused(why));
        }
        let host = node.roster().host.ok_or(Error::NotHost)?;
        let block = link::submit(node.open_to(p2p, host).await?, transaction).await?;
        // It is in a block either way, and the client asks for the receipt until that has come.
        let _ = timeout(ARRIVES_WITHIN, node.replica.tips().wait_for(|tip| tip.head.number >= block)).await;
        Ok(())
    }

    fn waits_for(&self) -> Option<String> {
        let node = &self.node;
        (!*node.is_current.borrow()).then(|| {
            let why = node.conflict().map(|it| node.describe(&it)).or_else(|| node.trouble());
            why.unwrap_or_else(|| {
                format!("its copy is catching up, at block {}", node.replica.tip().head.number)
            })
        })
    }
}
