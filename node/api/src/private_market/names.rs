//! The members' names, with which this process writes and reads accounts. A process is in one market at a time.

use std::sync::{PoisonError, RwLock};

use alloy_primitives::Address;

static ADOPTED: RwLock<Vec<(Address, String)>> = RwLock::new(Vec::new());

/// From now on these accounts have these names. Of two entries with one name or account, the later counts.
pub fn adopt(names: impl IntoIterator<Item = (Address, String)>) {
    *ADOPTED.write().unwrap_or_else(PoisonError::into_inner) = names.into_iter().collect();
}

/// The name of an account, if it is a member's.
#[must_use]
pub fn of(account: Address) -> Option<String> {
    let all = ADOPTED.read().unwrap_or_else(PoisonError::into_inner);
    all.iter().rfind(|(known, _)| *known == account).map(|(_, name)| name.clone())
}

/// The account of a member.
#[must_use]
pub fn account(name: &str) -> Option<Address> {
    let all = ADOPTED.read().unwrap_or_else(PoisonError::into_inner);
    all.iter().rfind(|(_, known)| known == name).map(|(account, _)| *account)
}
