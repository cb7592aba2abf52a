//! The providers that a fleet avoids. Its service stores them as pairs of a provider and the chain time until which it is avoided.

use std::{cmp::Reverse, collections::BTreeMap};

use alloy_primitives::Address;

/// How many providers one fleet remembers.
const MAX_AVOIDED: usize = 64;

/// Why a provider is avoided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// It has declined a bid, and may only have been busy.
    Declined,
    /// It has failed a lease, or a bid that only it could serve.
    Failed,
    /// It has lost data.
    LostData,
}

impl Fault {
    pub(crate) const fn seconds(self) -> u64 {
        match self {
            Self::Declined => 300,
            Self::Failed => 3_600,
            Self::LostData => 30 * 86_400,
        }
    }
}

/// Adds faults to a list, and forgets those that no longer count. A full list keeps the providers that are avoided longest.
pub fn record<L>(list: &mut L, faults: impl IntoIterator<Item = (Address, Fault)>, now: u64)
where
    L: Default + IntoIterator<Item = (Address, u64)> + FromIterator<(Address, u64)>,
{
    let new = faults.into_iter().map(|(provider, fault)| (provider, now.saturating_add(fault.seconds())));
    let mut all: Vec<_> = std::mem::take(list).into_iter().chain(new).collect();
    all.sort_by_key(|(_, until)| Reverse(*until));
    let mut kept = BTreeMap::new();
    for (provider, until) in all {
        if until > now && kept.len() < MAX_AVOIDED {
            kept.entry(provider).or_insert(until);
        }
    }
    *list = kept.into_iter().collect();
}

/// The providers of a list that are avoided at the chain time `now`.
pub fn current(list: impl IntoIterator<Item = (Address, u64)>, now: u64) -> Vec<Address> {
    list.into_iter().filter(|(_, until)| *until > now).map(|(provider, _)| provider).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_provider_is_avoided_for_its_worst_fault() {
        let [busy, broken] = [1, 2].map(Address::repeat_byte);
        let mut list = Vec::new();
        record(&mut list, [(busy, Fault::Declined), (broken, Fault::Failed)], 1_000);
        record(&mut list, [(broken, Fault::Declined)], 1_100);
        assert_eq!(current(list.clone(), 1_299), [busy, broken]);
        assert_eq!(current(list.clone(), 4_599), [broken]);
        record(&mut list, None, 4_600);
        assert!(list.is_empty());
    }

    #[test]
    fn many_declines_do_not_displace_a_provider_that_has_lost_data() {
        let mut list = BTreeMap::new();
        record(&mut list, [(Address::repeat_byte(255), Fault::LostData)], 0);
        record(&mut list, (0..200).map(|id| (Address::repeat_byte(id), Fault::Declined)), 1);
        assert_eq!(list.len(), MAX_AVOIDED);
        assert!(list.contains_key(&Address::repeat_byte(255)));
    }
}
