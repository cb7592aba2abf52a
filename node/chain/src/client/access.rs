//! Roles on leases that their buyers have granted to others, and organisations: the companion `Access`.

use std::collections::{BTreeMap, BTreeSet};

use alloy::{
    rpc::types::{Filter, Log},
    sol_types::{SolEvent as _, SolEventInterface as _},
};
use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_contracts::Access::{self, AccessEvents};
use sublet_market::Roles;

use crate::{
    client::Chain,
    error::{ChainError, unreadable_log},
    event,
    grant::{Grant, Holding},
};

/// What has happened to the roles on a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantLog {
    /// The lease.
    pub lease: B256,
    /// Whose roles they are: an account's or an organisation's.
    pub account: Address,
    /// What it has got; nothing where it was taken back.
    pub grant: Option<Grant>,
    /// Who has done it.
    pub by: Address,
    /// The block.
    pub block: u64,
    /// Its time, Unix seconds.
    pub timestamp: u64,
    /// The transaction.
    pub tx: B256,
}

/// Reads the companion `Access`. Its queries fail if the market has none, or the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct AccessClient<'a>(pub(super) &'a Chain);

impl AccessClient<'_> {
    /// Whether this network has roles that are granted.
    #[must_use]
    pub fn has_grants(self) -> bool {
        self.0.deployment().access().is_ok()
    }

    /// The roles that an account has on a lease now, by itself or by its organisations. Never older than the newest head that
    /// was seen: a revoked role must stay revoked.
    pub async fn roles_of(self, lease: B256, account: Address) -> Result<Roles, ChainError> {
        let rpc = self.0.rpc();
        let access = self.0.deployment().access()?;
        let read = self.0.newest().head.number;
        let head = rpc.block_number().await?;
        if head < read {
            return Err(ChainError::Behind { url: rpc.label().to_owned(), head, read });
        }
        let call = Access::rolesOfCall { lease, account };
        Ok(Roles::from_bits(rpc.view_at("Access.rolesOf", access, call, head).await?))
    }

    /// What was granted on these leases and taken back, from the block `first` on, the oldest first, and the block up to
    /// which that was read: `last` at most.
    pub async fn grant_logs(
        self,
        leases: Vec<B256>,
        first: u64,
        last: u64,
    ) -> Result<(Vec<GrantLog>, u64), ChainError> {
        let page = self.0.rpc().next_logs(&self.grants()?.topic1(leases), first, last).await?;
        Ok((self.read_grants(page.logs).await?, *page.blocks.end()))
    }

    /// The grants on a lease, those that are over too: what each account was given last.
    pub async fn grants_on(self, lease: B256) -> Result<Vec<GrantLog>, ChainError> {
        let filter = self.grants()?.topic1(lease);
        Ok(newest(self.read_grants(self.0.scanner().all(&[filter]).await?).await?))
    }

    /// The same of all leases, for an account and its organisations.
    pub async fn grants_to(self, account: Address) -> Result<Vec<GrantLog>, ChainError> {
        let joined =
            event::filter::<Access::MemberSet>(self.0.deployment().access()?).topic2(account.into_word());
        let mut whose = vec![account.into_word()];
        whose.extend(
            self.members(&[joined]).await?.into_iter().map(|(organisation, _)| organisation.into_word()),
        );
        let filter = self.grants()?.topic2(whose);
        Ok(newest(self.read_grants(self.0.scanner().all(&[filter]).await?).await?))
    }

    /// Who owns an organisation, zero for an account that is none; and its members.
    pub async fn organisation(self, organisation: Address) -> Result<(Address, Vec<Address>), ChainError> {
        let call = Access::ownerOfCall { organisation };
        let owner = self.0.rpc().view("Access.ownerOf", self.0.deployment().access()?, call).await?;
        let filter = event::filter::<Access::MemberSet>(self.0.deployment().access()?)
            .topic1(organisation.into_word());
        let members = self.members(&[filter]).await?.into_iter().map(|(_, member)| member).collect();
        Ok((owner, members))
    }

    /// Who decides on the members of a multisig organisation, and how many of them must agree; nobody for another organisation.
    pub async fn council_signers(self, council: Address) -> Result<(Vec<Address>, u8), ChainError> {
        let access = self.0.deployment().access()?;
        let call = Access::signersOfCall { council };
        let found = self.0.rpc().view("Access.signersOf", access, call).await?;
        Ok((found.signers, found.needed))
    }

    /// The organisations that an account has made, with the transactions that made them, the oldest first.
    pub async fn organisations_of(self, owner: Address) -> Result<Vec<(Address, B256)>, ChainError> {
        let filter = event::filter::<Access::OrganisationCreated>(self.0.deployment().access()?)
            .topic2(owner.into_word());
        let logs = self.0.scanner().past(&[filter]).await?;
        let read = |log: &Log| Some((Address::from_word(*log.topics().get(1)?), log.transaction_hash?));
        Ok(logs.iter().filter_map(read).collect())
    }

    fn grants(self) -> Result<Filter, ChainError> {
        let events = vec![Access::Granted::SIGNATURE_HASH, Access::Revoked::SIGNATURE_HASH];
        Ok(Filter::new().address(self.0.deployment().access()?).event_signature(events))
    }

    /// Organisation and member of those who are members now.
    async fn members(self, filters: &[Filter]) -> Result<BTreeSet<(Address, Address)>, ChainError> {
        let mut members = BTreeSet::new();
        for log in self.0.scanner().all(filters).await? {
            let set = Access::MemberSet::decode_log(&log.inner).map_err(unreadable_log)?;
            let key = (set.organisation, set.member);
            if set.isMember {
                members.insert(key);
            } else {
                members.remove(&key);
            }
        }
        Ok(members)
    }

    async fn read_grants(self, logs: Vec<Log>) -> Result<Vec<GrantLog>, ChainError> {
        let mut grants = Vec::new();
        for log in logs {
            let event = AccessEvents::decode_log(&log.inner).map_err(unreadable_log)?;
            let (lease, account, by, grant) = match event.data {
                AccessEvents::Granted(e) => (e.lease, e.account, e.by, Some(grant(&e))),
                AccessEvents::Revoked(e) => (e.lease, e.account, e.by, None),
                _ => continue,
            };
            let (block, tx, timestamp) = self.0.scanner().place(&log).await?;
            grants.push(GrantLog { lease, account, grant, by, block, timestamp, tx });
        }
        Ok(grants)
    }
}

fn grant(event: &Access::Granted) -> Grant {
    let holding =
        (event.token != Address::ZERO).then_some(Holding { token: event.token, at_least: event.atLeast });
    Grant { roles: Roles::from_bits(event.roles), until: event.until, holding }
}

/// What each account was given last on each lease, without what was taken back.
fn newest(logs: Vec<GrantLog>) -> Vec<GrantLog> {
    let mut newest = BTreeMap::new();
    for log in logs {
        newest.insert((log.lease, log.account), log);
    }
    newest.into_values().filter(|log| log.grant.is_some()).collect()
}
