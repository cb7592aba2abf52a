//! What a document would change and cost. Which machines it ends is decided by [`fate`], as in the reconciler.

use std::collections::HashMap;

use alloy_primitives::B256;
use sublet_infra::{Change, Extras, Template, budget::Spending};
use sublet_store::Deployment;

use super::{
    Deployments,
    decide::{Fate, State, applied, fate, has_net, wanted},
    members::can_join,
};
use crate::EngineError;

/// What a machine of a group would cost now.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The group.
    pub group: String,
    /// How many machines it is to have.
    pub machines: u32,
    /// The cheapest offer that fits, base units a second; none does now if it is missing.
    pub cheapest: Option<u64>,
    /// The most that one may cost, base units a second.
    pub most: u64,
}

/// What a document would change.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The document, checked, with its inputs put in.
    pub template: Template,
    /// The differences from what there is.
    pub changes: Vec<Change>,
    /// The machines that would end, with their disks.
    pub lost_disks: Vec<LostDisk>,
    /// What each group would cost.
    pub groups: Vec<Planned>,
    /// What would stand in its way.
    pub warnings: Vec<String>,
}

/// A machine whose disk a document would delete.
#[derive(Debug, Clone)]
pub struct LostDisk {
    /// Its group.
    pub group: String,
    /// Its name.
    pub host_name: String,
    /// Its lease.
    pub lease: B256,
    /// Whether a machine with an empty disk takes its place.
    pub replaced: bool,
}

impl Deployments {
    /// What a document would change and cost. Nothing is done.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn plan(&self, template: Template, extras: Extras) -> Result<Plan, EngineError> {
        self.core.chain.deployment().require_current()?;
        let before = self.core.store.get::<Deployment>(template.name.as_bytes())?;
        let mut changes = template.changes_with(
            &extras,
            before.as_ref().filter(|one| !one.ending).map(|one| (&one.template, &one.extras)),
        );
        let after = Deployment { extras, ..applied(before, template, self.core.now()) };
        let mut warnings = Vec::new();
        let lost_disks = self.lost_disks(&after, &mut warnings)?;
        for change in &mut changes {
            // An update that is taken back replaces nothing.
            if let Change::Replace { group } = change
                && self
                    .known(&after.template.name)?
                    .iter()
                    .any(|one| one.machine.group == *group && one.purchase.reached)
                && lost_disks.iter().all(|lost| lost.group != *group)
            {
                *change = Change::Keep { group: group.clone() };
            }
        }
        let groups = self.costs(&after, &mut warnings)?;
        Ok(Plan { template: after.template, changes, lost_disks, groups, warnings })
    }

    fn lost_disks(
        &self,
        after: &Deployment,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<LostDisk>, EngineError> {
        let (template, mut lost) = (&after.template, Vec::new());
        for one in self.known(&template.name)? {
            let (seen, host_name) = (self.seen(after, &one, &HashMap::new()), one.purchase.called());
            let stays_outside = template.groups.get(&seen.group).is_some_and(|group| {
                has_net(template) && one.purchase.net.is_none() && !can_join(&one.purchase, group)
            });
            match fate(after, &seen) {
                _ if matches!(seen.state, State::Looking | State::Leaving) => {}
                Fate::Stays if stays_outside => warnings.push(format!(
                    "{host_name} stays, but was rented without the port for a private network, so the others do not reach it; \
                     `sublet close {host_name}` replaces it with an empty machine that they do"
                )),
                Fate::Stays => {}
                fate => {
                    let replaced = fate == Fate::Replaced;
                    lost.push(LostDisk { group: seen.group, host_name, lease: seen.lease, replaced });
                }
            }
        }
        lost.sort_by(|one, other| one.host_name.cmp(&other.host_name));
        Ok(lost)
    }

    fn costs(&self, after: &Deployment, warnings: &mut Vec<String>) -> Result<Vec<Planned>, EngineError> {
        let (template, mut groups, mut spending) = (&after.template, Vec::new(), Spending::default());
        for name in template.order() {
            let Some(group) = template.groups.get(name) else { continue };
            let (machines, terms) = (wanted(after, name), self.terms(group)?);
            let quotes = self.buyer.quotes_for(&terms)?;
            if quotes.is_empty() {
                warnings
                    .push(format!("{name}: no offer fits now; see `sublet offer list`, or raise max_price"));
            }
            for _ in 0..machines {
                match self.affordable(template, &spending, &terms) {
                    Ok(seconds) => spending.add(&self.promise_of(&terms, seconds)),
                    Err(error) => {
                        warnings
                            .push(format!("{name}: the budget does not suffice for all machines: {error}"));
                        break;
                    }
                }
            }
            let cheapest = quotes.first().map(|quote| quote.rate);
            groups.push(Planned { group: name.to_owned(), machines, cheapest, most: group.max_rate });
        }
        Ok(groups)
    }
}
