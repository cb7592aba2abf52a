//! Routing of commands that need no running node: to the node of the home, or, if none runs, straight to the chain and
//! to what the home remembers.

use std::{collections::BTreeSet, sync::Arc};

use alloy_primitives::{Address, B256, hex};
use sublet_api::{
    client::{ApiClient, ClientError},
    types::{BidsWanted, GrantInfo, LeaseInfo, LeasesWanted},
};
use sublet_base::wall;
use sublet_chain::{Chain, ChainOptions, Deployment, LeaseHistory, look_at_endpoint};
use sublet_engine::account::Account;
use sublet_market::MarketEvent;
use sublet_store::{ChainLease, ClosedStore, LeaseEnd, Store, StoreError};
use tempfile::TempDir;

use super::{
    Context, Refused, ids,
    output::note,
    unlock::{self, PassphraseArgs},
};
use crate::{
    config::Config,
    http::leases::{Records, no_such_lease},
    node::connect_chain,
};

/// Who is asked to move money or to end a lease.
pub(super) enum Door {
    /// The running node.
    Node(ApiClient),
    /// No node runs: one account is moved by one sender.
    Chain(Box<Straight>),
}

/// The way to the chain without a node.
pub(super) struct Straight {
    pub(super) chain: Chain,
    pub(super) account: Account,
}

impl Context {
    /// The node of the home, if it runs; otherwise why not.
    pub(super) async fn running(&self) -> Result<ApiClient, ClientError> {
        let client = self.client()?;
        client.hello().await?;
        Ok(client)
    }
}

/// A command has no log: its warnings go to its user.
fn chain_options() -> ChainOptions {
    ChainOptions { warn: |cut| note(format_args!("warning: {cut}")), ..ChainOptions::default() }
}

fn is_down(error: &ClientError) -> bool {
    matches!(error, ClientError::NotRunning { .. } | ClientError::Stranger { .. })
}

impl Door {
    pub(super) async fn open(context: &Context, passphrase: &PassphraseArgs) -> anyhow::Result<Self> {
        if let Some(client) = context.node_if_running().await? {
            return Ok(Self::Node(client));
        }
        let config = Config::load(&context.home)?;
        let wallet = passphrase.unlock(context, &config.wallet).await?;
        let journal = Arc::new(ClosedStore::new(context.home.store()));
        let chain = connect_chain(
            &context.home,
            &config,
            wallet.clone(),
            ChainOptions { journal, ..chain_options() },
        )
        .await?;
        let maker = config.wallet.maker.unwrap_or(chain.address());
        let account = Account::new(chain.clone(), maker, wallet, None);
        Ok(Self::Chain(Box::new(Straight { chain, account })))
    }
}

impl Context {
    /// The node of the home, unless none runs.
    pub(super) async fn node_if_running(&self) -> Result<Option<ApiClient>, ClientError> {
        match self.running().await {
            Ok(client) => Ok(Some(client)),
            Err(error) if is_down(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The chain, for questions only: nobody's key is needed, and no passphrase.
    pub(super) async fn reader(&self) -> anyhow::Result<(Config, Chain)> {
        let config = Config::load(&self.home)?;
        let chain =
            connect_chain(&self.home, &config, sublet_keys::throwaway()?.into(), chain_options()).await?;
        Ok((config, chain))
    }

    /// Whether the home's chain is known to charge nothing for gas.
    pub(super) async fn is_gas_free(&self) -> bool {
        let (Ok(config), Ok(deployment)) = (Config::load(&self.home), self.deployment()) else {
            return false;
        };
        for url in config.chain.rpc_urls() {
            if let Ok(sight) = look_at_endpoint(url, &deployment, chain_options().request_timeout).await {
                return sight.gas_price_wei == 0;
            }
        }
        false
    }

    /// The home's deployment file.
    pub(super) fn deployment(&self) -> anyhow::Result<Deployment> {
        Ok(Deployment::read(&Config::load(&self.home)?.chain.deployment)?)
    }

    /// Who trades with this home: its own address, or that of the account whose operator it is.
    pub(super) async fn maker(&self) -> anyhow::Result<Address> {
        match Config::load(&self.home)?.wallet.maker {
            Some(maker) => Ok(maker),
            None => unlock::address(self).await,
        }
    }
}

/// Who knows the leases of a home.
pub(super) enum Leases {
    /// The running node.
    Node(ApiClient),
    /// What the last node wrote down.
    Remembered(Box<Memory>),
}

/// The store of a home on which no node runs.
pub(super) struct Memory {
    pub(super) store: Store,
    maker: Address,
    /// Where the store is, if it was made for this command.
    _made: Option<TempDir>,
}

impl Leases {
    pub(super) async fn open(context: &Context) -> anyhow::Result<Self> {
        let down = match context.running().await {
            Ok(client) => return Ok(Self::Node(client)),
            Err(error) if is_down(&error) && context.home.store().exists() => error,
            Err(error) if is_down(&error) => {
                // A home that was never on a chain has no leases there either.
                return from_chain(context)
                    .await
                    .map(|memory| Self::Remembered(Box::new(memory)))
                    .or(Err(error.into()));
            }
            Err(error) => return Err(error.into()),
        };
        let store = match Store::open(&context.home.store()) {
            // A node that is starting, or that waits for the chain.
            Err(StoreError::Locked(_)) => return Err(down.into()),
            opened => opened?,
        };
        let maker = context.maker().await?;
        note("no node is running: this is what the last one has written down");
        Ok(Self::Remembered(Box::new(Memory { store, maker, _made: None })))
    }

    /// All leases, newest first.
    pub(super) async fn all(&self) -> anyhow::Result<Vec<LeaseInfo>> {
        match self {
            Self::Node(client) => Ok(client.leases(&LeasesWanted::default()).await?),
            Self::Remembered(memory) => Ok(memory.records().all()?),
        }
    }

    /// The lease that somebody means by an id, its first digits, or the name of a machine.
    pub(super) async fn find(&self, text: &str) -> anyhow::Result<LeaseInfo> {
        if let Some(id) = ids::whole(text) {
            return self.one(id).await;
        }
        let mut all = self.all().await?;
        if let Some(found) = ids::pick(text, &ids::of_leases(&all))? {
            return Ok(all.swap_remove(found));
        }
        if let Self::Node(client) = self {
            // One that was settled a moment ago: the node says what it waits for.
            if let Some(bid) = bid_of(client, text).await? {
                return self.one(bid).await;
            }
            if let Some(granted) = granted(client, text).await? {
                return self.one(granted).await;
            }
        }
        // The newest of this account's ended leases that had the name.
        if let Some(ended) = all.into_iter().find(|lease| ids::was_called(lease, text)) {
            return Ok(ended);
        }
        Err(Refused(format!(
            "no lease begins with '{text}', and no machine has this name: see `sublet lease list`"
        ))
        .into())
    }

    /// One lease.
    pub(super) async fn one(&self, id: B256) -> anyhow::Result<LeaseInfo> {
        match self {
            Self::Node(client) => Ok(client.lease(id).await?),
            Self::Remembered(memory) => {
                memory.records().one(id)?.ok_or_else(|| anyhow::anyhow!(no_such_lease(id)))
            }
        }
    }
}

/// What the chain says of the leases of a home that has lost its store.
async fn from_chain(context: &Context) -> anyhow::Result<Memory> {
    let (_, chain) = context.reader().await?;
    let maker = context.maker().await?;
    let made = tempfile::tempdir()?;
    let store = Store::open(&made.path().join("leases.redb"))?;
    for LeaseHistory { id, mut view, events } in chain.leases_of(maker).await? {
        let mut end = None;
        for logged in &events {
            match logged.event {
                MarketEvent::LeaseOpened { buyer, provider, rate, .. } => {
                    (view.buyer, view.provider, view.rate) = (buyer, provider, rate);
                }
                MarketEvent::LeaseEnded { reason, ended_at, .. } => {
                    end = Some(LeaseEnd { reason, at: u64::from(ended_at) });
                }
                _ => {}
            }
        }
        store.put(&ChainLease { id, view, changed_at: None, events, end })?;
    }
    note("no node is running, and none has written anything down: this is what the chain says");
    Ok(Memory { store, maker, _made: Some(made) })
}

/// The lease of another account that begins with these digits, and on which this one has a role.
async fn granted(client: &ApiClient, text: &str) -> anyhow::Result<Option<B256>> {
    // A market may have no contract for grants.
    let grants: Vec<GrantInfo> = client.grants().await.unwrap_or_default();
    let leases: Vec<B256> =
        grants.iter().map(|grant| grant.lease).collect::<BTreeSet<_>>().into_iter().collect();
    let choices: Vec<ids::Choice<'_>> = leases.iter().map(|id| (hex::encode(id), None)).collect();
    Ok(ids::pick(text, &choices)?.and_then(|found| leases.get(found).copied()))
}

/// The bid that begins with these digits.
async fn bid_of(client: &ApiClient, text: &str) -> anyhow::Result<Option<B256>> {
    // A node that waits for its chain lists no bids.
    let Ok(bids) = client.bids(&BidsWanted::default()).await else { return Ok(None) };
    let found = ids::pick(text, &ids::of_bids(&bids))?;
    Ok(found.and_then(|found| bids.get(found)).map(|bid| bid.id))
}

impl Context {
    /// The id of the lease that somebody means. A whole one is taken as it is: the chain may know it, and this home not.
    pub(super) async fn lease_id(&self, text: &str) -> anyhow::Result<B256> {
        match ids::whole(text) {
            Some(id) => Ok(id),
            None => Ok(Leases::open(self).await?.find(text).await?.id),
        }
    }

    /// The id of the bid that somebody means.
    pub(super) async fn bid_id(&self, text: &str) -> anyhow::Result<B256> {
        if let Some(id) = ids::whole(text) {
            return Ok(id);
        }
        let found = bid_of(&self.client()?, text).await?;
        Ok(found.ok_or_else(|| Refused(format!("no bid begins with '{text}': see `sublet bid list`")))?)
    }
}

impl Memory {
    /// By this host's clock: nobody tells the chain's.
    pub(super) fn records(&self) -> Records<'_> {
        Records { store: &self.store, maker: self.maker, buyer: None, now: wall::unix_seconds() }
    }
}
