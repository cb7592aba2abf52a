//! The tasks that wait for a machine, grouped by where they may run.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use alloy_primitives::{Address, B256};

/// Where a task must not run. The default is a task's that has never run.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Exclusions {
    /// These machines run it already.
    pub(super) machines: Vec<B256>,
    /// These providers' outputs are to be confirmed.
    pub(super) voters: Vec<Address>,
    /// These providers get it only if there is no other.
    pub(super) suspects: Vec<Address>,
    pub(super) has_failed: bool,
}

impl Exclusions {
    /// `available` are the providers that have or offer a machine.
    pub(super) fn allow(&self, provider: Address, available: &BTreeSet<Address>) -> bool {
        let is_preferred = |it: &Address| !self.voters.contains(it) && !self.suspects.contains(it);
        is_preferred(&provider) || !(self.voters.contains(&provider) || available.iter().any(is_preferred))
    }
}

/// The largest input first, so that no long task begins at the end; then by number.
type Rank = (Reverse<u64>, u32);

#[derive(Default)]
pub(super) struct Queue {
    groups: BTreeMap<Exclusions, BTreeSet<Rank>>,
    places: BTreeMap<u32, (Exclusions, Rank)>,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    pub(super) fn insert(&mut self, task: u32, input_bytes: u64, exclusions: Exclusions) {
        self.remove(task);
        let rank = (Reverse(input_bytes), task);
        self.groups.entry(exclusions.clone()).or_default().insert(rank);
        self.places.insert(task, (exclusions, rank));
    }

    pub(super) fn remove(&mut self, task: u32) {
        let Some((exclusions, rank)) = self.places.remove(&task) else { return };
        if self.groups.get_mut(&exclusions).is_some_and(|group| group.remove(&rank) && group.is_empty()) {
            self.groups.remove(&exclusions);
        }
    }

    /// Each group with its size.
    pub(super) fn groups(&self) -> impl Iterator<Item = (&Exclusions, usize)> {
        self.groups.iter().map(|(exclusions, tasks)| (exclusions, tasks.len()))
    }

    /// The new task that would start last, unless it is among the first `skipped`.
    pub(super) fn last_new(&self, skipped: usize) -> Option<u32> {
        Some(self.groups.get(&Exclusions::default()).filter(|group| group.len() > skipped)?.last()?.1)
    }

    /// Tasks that have run before come first.
    pub(super) fn first(&self, fits: impl Fn(&Exclusions) -> bool) -> Option<u32> {
        Some(self.groups.iter().rfind(|(exclusions, _)| fits(exclusions))?.1.first()?.1)
    }
}
