//! The history of partners: what this node has seen of those that it traded with, on disk and bounded. It orders who is
//! asked and who is answered, and keeps nobody out for good.
//!
//! What speaks against a partner counts against its account and against its node: neither a new account nor a new node
//! key alone makes anybody new. What speaks for it counts for its account, which has the money at stake.

use std::{collections::HashMap, hash::Hash};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_base::history::{Outcome, Partner, Role};
use sublet_store::{Row as _, Store};

/// Partners that are remembered, some 400 bytes each. Those with whom a lease has worked are forgotten last.
const MOST: usize = 4_096;
/// Seconds for which the first silence counts; doubles with each further one.
const FIRST_SILENCE: u64 = 600;
const LONGEST_SILENCE: u64 = 2 * 3_600;
/// After so many silences an answer does not end the doubt any more, only time or a machine that works.
const STRIKES: u32 = 3;
/// One failure of so many leases that worked is no reason for a doubt.
const LEASES_FOR_A_FAILURE: u32 = 10;
/// Providers whose machines worked that have a place of their own: the latest.
const MOST_PROVEN: usize = 16;
/// The longest that a buyer waits which does not settle, seconds, unless the operator wants more for the first time.
const LONGEST_BACKOFF: u64 = 3_600;

/// What speaks against a provider; whoever has more of it is asked later.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// Nothing.
    #[default]
    None,
    /// It did not answer lately.
    Silent,
    /// It was paid for machines that were not there, or took leases and had none.
    Failed,
}

/// The doubts about providers as of one moment.
#[derive(Debug, Default)]
pub struct Doubts {
    accounts: HashMap<Address, Doubt>,
    nodes: HashMap<B256, Doubt>,
}

impl Doubts {
    /// Whatever is known of either.
    pub fn about(&self, account: &Address, node: &B256) -> Doubt {
        let of_account = self.accounts.get(account).copied().unwrap_or_default();
        of_account.max(self.nodes.get(node).copied().unwrap_or_default())
    }
}

type Key = (Role, Address, B256);

/// The history, in memory as on disk.
pub struct Partners {
    store: Store,
    known: Mutex<HashMap<Key, Partner>>,
}

impl Partners {
    /// What is on disk. A history that cannot be read is none: it is a help, and no condition for trading.
    pub(crate) fn open(store: &Store) -> Self {
        let stored = store.all::<Partner>().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the history of counterparties: all are treated alike");
            Vec::new()
        });
        let known = stored.into_iter().map(|partner| (key(&partner), partner)).collect();
        Self { store: store.clone(), known: Mutex::new(known) }
    }

    /// Notes what a trade came to at `at`, chain time. The same step may note it again.
    pub fn note(&self, role: Role, account: Address, node: B256, outcome: Outcome, at: u64) {
        let mut known = self.known.lock();
        let partner = known.entry((role, account, node)).or_insert_with(|| Partner::new(role, account, node));
        if partner.note(outcome, at) {
            self.write(partner);
        }
        if known.len() > MOST {
            let least = known.values().min_by_key(|p| (p.last(Outcome::Worked) > 0, p.last_seen())).map(key);
            if let Some(partner) = least.and_then(|least| known.remove(&least)) {
                self.erase(&partner);
            }
        }
    }

    /// A provider answered, whatever it said.
    pub fn note_answer(&self, account: Address, node: B256, now: u64) {
        let mut known = self.known.lock();
        let key = (Role::Provider, account, node);
        let Some(partner) = known.get_mut(&key) else { return };
        let silences = partner.times(Outcome::Unanswered, now);
        if partner.last(Outcome::Unanswered) == 0 || silences >= STRIKES {
            return;
        }
        partner.seen.remove(&Outcome::Unanswered);
        if !partner.seen.is_empty() {
            self.write(partner);
        } else if let Some(partner) = known.remove(&key) {
            self.erase(&partner);
        }
    }

    /// All that is remembered as of `now`, the latest first.
    pub fn history(&self, now: u64) -> Vec<Partner> {
        let known = self.known.lock().values().cloned().collect::<Vec<_>>();
        let mut known: Vec<_> = known.into_iter().map(|partner| partner.as_of(now)).collect();
        known.retain(|partner| !partner.seen.is_empty());
        known.sort_by_key(|partner| (std::cmp::Reverse(partner.last_seen()), key(partner)));
        known
    }

    /// Whether a provider is asked after others, for what is known of its account or of its node.
    pub fn is_asked_later(&self, account: &Address, node: &B256, now: u64) -> bool {
        self.doubts(now).about(account, node) > Doubt::None
    }

    /// What speaks against providers.
    pub fn doubts(&self, now: u64) -> Doubts {
        let mut doubts = Doubts::default();
        for partner in self.known.lock().values().filter(|partner| partner.role == Role::Provider) {
            let doubt = doubt_about(partner, now);
            if doubt > Doubt::None {
                raise(&mut doubts.accounts, partner.account, doubt);
                raise(&mut doubts.nodes, partner.node, doubt);
            }
        }
        doubts
    }

    /// Providers whose machines worked, the latest first.
    pub fn proven(&self, now: u64) -> Vec<Address> {
        let doubts = self.doubts(now);
        let known = self.known.lock();
        let is_proven = |partner: &&Partner| {
            partner.role == Role::Provider
                && partner.times(Outcome::Worked, now) > 0
                && doubts.about(&partner.account, &partner.node) < Doubt::Failed
        };
        let mut proven: Vec<_> = known.values().filter(is_proven).collect();
        proven.sort_by_key(|partner| (std::cmp::Reverse(partner.last(Outcome::Worked)), partner.account));
        let mut accounts: Vec<Address> = proven.into_iter().map(|partner| partner.account).collect();
        accounts.dedup();
        accounts.truncate(MOST_PROVEN);
        accounts
    }

    /// Silent providers that an answer would clear, always in the same order.
    pub fn silent(&self, now: u64) -> Vec<(Address, B256)> {
        let known = self.known.lock();
        let is_silent = |partner: &&Partner| {
            doubt_about(partner, now) == Doubt::Silent && partner.times(Outcome::Unanswered, now) < STRIKES
        };
        let of_providers = known.values().filter(|partner| partner.role == Role::Provider);
        let mut silent: Vec<_> = of_providers.filter(is_silent).map(|p| (p.account, p.node)).collect();
        silent.sort_unstable();
        silent
    }

    /// Until when a buyer gets no accept, for those that its account, or its node, did not settle: `first` seconds after
    /// the first, twice as long after each further one. 0 if there were none.
    pub fn backs_off_until(&self, account: &Address, node: &B256, first: u64, now: u64) -> u64 {
        let known = self.known.lock();
        let is_it = |partner: &&Partner| {
            partner.role == Role::Buyer && (partner.account == *account || partner.node == *node)
        };
        let until = known.values().filter(is_it).filter_map(|partner| {
            let more = partner.times(Outcome::NotSettled, now).checked_sub(1)?;
            let lasts = first.saturating_mul(1 << more.min(16)).min(LONGEST_BACKOFF.max(first));
            Some(partner.last(Outcome::NotSettled).saturating_add(lasts))
        });
        until.max().unwrap_or(0)
    }

    /// Whether an account has paid for more leases of this node than it has let accepts lapse.
    pub fn has_paid(&self, account: &Address, now: u64) -> bool {
        let known = self.known.lock();
        known.values().any(|partner| {
            partner.role == Role::Buyer
                && partner.account == *account
                && partner.times(Outcome::Worked, now) > partner.times(Outcome::NotSettled, now)
        })
    }

    /// What cannot be written is remembered until the node ends.
    fn write(&self, partner: &Partner) {
        if let Err(error) = self.store.put(partner) {
            tracing::warn!(account = %partner.account, %error, "cannot record a counterparty's outcome");
        }
    }

    fn erase(&self, partner: &Partner) {
        if let Err(error) = self.store.remove::<Partner>(&partner.key()) {
            tracing::debug!(account = %partner.account, %error, "cannot forget a partner");
        }
    }
}

fn key(partner: &Partner) -> Key {
    (partner.role, partner.account, partner.node)
}

fn raise<K: Eq + Hash>(doubts: &mut HashMap<K, Doubt>, whom: K, doubt: Doubt) {
    let known = doubts.entry(whom).or_default();
    *known = doubt.max(*known);
}

fn doubt_about(partner: &Partner, now: u64) -> Doubt {
    let times = |outcome| partner.times(outcome, now);
    let failures = [Outcome::NeverCame, Outcome::Closed, Outcome::Rejected].into_iter().map(times);
    let failures = failures.fold(0, u32::saturating_add);
    if failures.saturating_mul(LEASES_FOR_A_FAILURE) > times(Outcome::Worked) {
        return Doubt::Failed;
    }
    let Some(more) = times(Outcome::Unanswered).checked_sub(1) else { return Doubt::None };
    let lasts = (FIRST_SILENCE << more.min(8)).min(LONGEST_SILENCE);
    let is_over = now >= partner.last(Outcome::Unanswered).saturating_add(lasts);
    if is_over { Doubt::None } else { Doubt::Silent }
}

#[cfg(test)]
mod tests;
