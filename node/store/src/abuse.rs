//! What a provider keeps to answer abuse: blocked accounts, and who held which endpoint when.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

use crate::{IndexKey, Store, StoreError, row};

/// An account to which this node sells nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockedAccount {
    /// The account.
    pub account: Address,
    /// When it was blocked, in Unix seconds of the wall clock.
    pub since: u64,
    /// The operator's own note. No peer sees it.
    pub reason: Option<String>,
    /// The lease by which the operator named it.
    pub lease: Option<B256>,
}

row!(BlockedAccount, "blocked_accounts", |row| row.account.to_vec());

/// The endpoints of one lease, or of one account's functions. It is archived while it holds none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenancy {
    /// Functions have none.
    pub lease: Option<B256>,
    /// Unknown only for a gateway route that an older release has stored.
    pub buyer: Option<Address>,
    /// In the order in which they began.
    pub holdings: Vec<Holding>,
}

const BY_FIRST_END: u8 = 0;
const BY_LAST_END: u8 = 1;

row!(Tenancy, "tenancies", |row| row.holder().to_vec(), tenancy_keys);

impl Tenancy {
    /// The tenancies, open or past, with a holding that lasts until `time` or longer.
    pub fn since(store: &Store, time: u64) -> Result<Vec<Self>, StoreError> {
        store.lookup(IndexKey::at_least(BY_LAST_END, time))
    }

    /// Those with a holding that has ended by `time`, or without any. For the largest time, that is all of them.
    pub fn until(store: &Store, time: u64) -> Result<Vec<Self>, StoreError> {
        store.lookup(IndexKey::number(BY_FIRST_END, 0)..=IndexKey::number(BY_FIRST_END, time))
    }

    fn holder(&self) -> B256 {
        self.lease.or(self.buyer.map(|buyer| buyer.into_word())).unwrap_or_default()
    }
}

fn tenancy_keys(tenancy: &Tenancy) -> Vec<IndexKey> {
    let ends = || tenancy.holdings.iter().map(|holding| holding.last.unwrap_or(u64::MAX));
    vec![
        IndexKey::number(BY_FIRST_END, ends().min().unwrap_or(0)),
        IndexKey::number(BY_LAST_END, ends().max().unwrap_or(0)),
    ]
}

/// A time in which an endpoint was held, in Unix seconds of the wall clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// What was held.
    pub endpoint: HeldEndpoint,
    /// Since when.
    pub first: u64,
    /// Until when, unless it is still held.
    pub last: Option<u64>,
}

/// Something by which a complaint can lead to a tenant. Hosts are in lower case, and addresses in their canonical form.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HeldEndpoint {
    /// A machine on this backend, which may have contacted anything.
    Machine,
    /// A published port: this host as it is configured, and the public port.
    PublishedPort(String, u16),
    /// The same for direct ssh.
    SshPort(String, u16),
    /// A host name of the ingress.
    Name(String),
    /// The machine's own address, as the backend reports it.
    Address(String),
    /// The machine's own address, as its outgoing traffic shows it. It lasts as long as the machine.
    Source(String),
    /// Stands for holdings that were too many to keep.
    Unlisted,
}
