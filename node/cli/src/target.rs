//! Routing of commands that need no running node: to the node of the home, or, if none runs, straight to the chain and
//! to what the home remembers.

use std::collections::BTreeSet;

use alloy_primitives::B256;
use sublet_api::{
    client::ApiClient,
    extras::FullLease,
    types::{BidsWanted, LeaseInfo, LeasesWanted},
};

use crate::{
    context::{Context, is_down},
    errors::{Refused, refuse},
    ids,
    offline::{Sender, StoredLeases, unlock::PassphraseArgs},
};

/// Who is asked to move money or to end a lease.
pub(crate) enum Target {
    /// The running node.
    Node(ApiClient),
    /// No node runs: one account is moved by one sender.
    Chain(Box<Sender>),
}

impl Target {
    pub(crate) async fn open(context: &Context, passphrase: &PassphraseArgs) -> anyhow::Result<Self> {
        if let Some(client) = context.node_if_running().await? {
            return Ok(Self::Node(client));
        }
        Ok(Self::Chain(Box::new(Sender::open(context, passphrase).await?)))
    }
}

/// Who knows the leases of a home.
pub(crate) enum Leases {
    /// The running node.
    Node(ApiClient),
    /// What the last node wrote down.
    Stored(Box<StoredLeases>),
}

impl Leases {
    pub(crate) async fn open(context: &Context) -> anyhow::Result<Self> {
        let down = match context.running().await {
            Ok(client) => return Ok(Self::Node(client)),
            Err(error) if is_down(&error) => error,
            Err(error) => return Err(error.into()),
        };
        let stored = match context.home.store().exists() {
            true => StoredLeases::open(context).await?,
            // A home that was never on a chain has no leases there either.
            false => StoredLeases::from_chain(context).await.ok(),
        };
        Ok(Self::Stored(Box::new(stored.ok_or(down)?)))
    }

    /// All leases, newest first.
    pub(crate) async fn all(&self) -> anyhow::Result<Vec<LeaseInfo>> {
        Ok(self.all_detailed().await?.into_iter().map(|lease| lease.base).collect())
    }

    /// The same, with their machines' details.
    pub(crate) async fn all_detailed(&self) -> anyhow::Result<Vec<FullLease>> {
        match self {
            Self::Node(client) => Ok(client.leases(&LeasesWanted::default()).await?),
            Self::Stored(stored) => stored.all()?.into_iter().map(|lease| stored.detailed(lease)).collect(),
        }
    }

    /// The lease that somebody means by an id, its first digits, or the name of a machine.
    pub(crate) async fn find(&self, text: &str) -> anyhow::Result<LeaseInfo> {
        Ok(self.find_detailed(text).await?.base)
    }

    /// As [`Leases::find`], with its machine's details.
    pub(crate) async fn find_detailed(&self, text: &str) -> anyhow::Result<FullLease> {
        if let Some(id) = ids::whole(text) {
            return self.detailed(id).await;
        }
        let (mut all, mut extras): (Vec<_>, Vec<_>) =
            self.all_detailed().await?.into_iter().map(|lease| (lease.base, lease.extras)).unzip();
        if let Some(found) = ids::pick(text, &ids::of_leases(&all))? {
            return Ok(FullLease { base: all.swap_remove(found), extras: extras.swap_remove(found) });
        }
        if let Self::Node(client) = self {
            // One that was settled a moment ago: the node says what it waits for.
            if let Some(bid) = bid_of(client, text).await? {
                return self.detailed(bid).await;
            }
            if let Some(granted) = granted(client, text).await? {
                return self.detailed(granted).await;
            }
        }
        // The newest of this account's ended leases that had the name.
        if let Some((base, extras)) =
            all.into_iter().zip(extras).find(|(lease, _)| ids::was_called(lease, text))
        {
            return Ok(FullLease { base, extras });
        }
        refuse!("no lease begins with '{text}', and no machine has this name: see `sublet lease list`")
    }

    /// One lease.
    pub(crate) async fn one(&self, id: B256) -> anyhow::Result<LeaseInfo> {
        Ok(self.detailed(id).await?.base)
    }

    async fn detailed(&self, id: B256) -> anyhow::Result<FullLease> {
        match self {
            Self::Node(client) => Ok(client.lease(id).await?),
            Self::Stored(stored) => stored.detailed(stored.one(id)?),
        }
    }
}

/// The lease of another account that begins with these digits, and on which this one has a role.
async fn granted(client: &ApiClient, text: &str) -> anyhow::Result<Option<B256>> {
    // A market may have no contract for grants.
    let grants = client.grants().await.unwrap_or_default();
    let leases: BTreeSet<B256> = grants.iter().map(|grant| grant.lease).collect();
    Ok(ids::find(text, Vec::from_iter(leases), |id| *id)?)
}

/// The bid that begins with these digits.
async fn bid_of(client: &ApiClient, text: &str) -> anyhow::Result<Option<B256>> {
    // A node that waits for its chain lists no bids.
    let Ok(bids) = client.bids(&BidsWanted::default()).await else { return Ok(None) };
    Ok(ids::find(text, bids, |bid| bid.id)?.map(|bid| bid.id))
}

impl Context {
    /// The id of the lease that somebody means. A whole one is taken as it is: the chain may know it, and this home not.
    pub(crate) async fn lease_id(&self, text: &str) -> anyhow::Result<B256> {
        match ids::whole(text) {
            Some(id) => Ok(id),
            None => Ok(Leases::open(self).await?.find(text).await?.id),
        }
    }

    /// The id of the bid that somebody means.
    pub(crate) async fn bid_id(&self, text: &str) -> anyhow::Result<B256> {
        if let Some(id) = ids::whole(text) {
            return Ok(id);
        }
        let found = bid_of(&self.client()?, text).await?;
        Ok(found.ok_or_else(|| Refused(format!("no bid begins with '{text}': see `sublet bid list`")))?)
    }
}
