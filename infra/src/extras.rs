//! What documents can say since 34d856f3. Programs construct [`Template`] and its parts, so those get no new fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{BidPolicy, Change, Template};

/// The settings of a deployment that stand beside its [`Template`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Extras {
    /// By group: how far ahead a machine is kept paid, so that it outlasts an absence of the buyer's node. Seconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub paid_ahead: BTreeMap<String, u32>,
    /// By group: which providers its machines are rented from. Groups that accept all have no entry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    providers: BTreeMap<String, BidPolicy>,
}

impl Extras {
    /// How far ahead the machines of a group are kept paid, seconds; 0 for no minimum.
    #[must_use]
    pub fn paid_ahead_of(&self, group: &str) -> u32 {
        self.paid_ahead.get(group).copied().unwrap_or_default()
    }

    /// The [provider criteria](BidPolicy::provider_criteria) of a group.
    #[must_use]
    pub fn providers_of(&self, group: &str) -> BidPolicy {
        self.providers.get(group).cloned().unwrap_or_default()
    }

    /// Gives a group the provider criteria of `policy`.
    pub fn set_providers(&mut self, group: &str, policy: &BidPolicy) {
        if policy.is_selective() {
            self.providers.insert(group.to_owned(), policy.provider_criteria());
        } else {
            self.providers.remove(group);
        }
    }
}

impl Template {
    /// [`Template::changes`] for deployments with their extras.
    #[must_use]
    pub fn changes_with(&self, extras: &Extras, before: Option<(&Self, &Extras)>) -> Vec<Change> {
        let mut changes = self.changes(before.map(|(template, _)| template));
        let Some((old, old_extras)) = before else { return changes };
        let same = self.groups.iter().filter(|(name, group)| old.groups.get(*name) == Some(group));
        let differs = same.filter(|(name, _)| {
            extras.paid_ahead_of(name) != old_extras.paid_ahead_of(name)
                || extras.providers_of(name) != old_extras.providers_of(name)
        });
        changes.extend(differs.map(|(name, _)| Change::Keep { group: name.clone() }));
        changes
    }
}
