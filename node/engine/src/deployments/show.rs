//! How deployments stand, and what a document would change and cost.

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{Address, B256};
use sublet_infra::{Change, Template, budget::Spending};
use sublet_store::{Deployment, Purchase};

use super::{
    Deployments,
    buy::said,
    decide::{self, wanted},
    lock,
    sight::Known,
    unknown,
};
use crate::EngineError;

/// How far a machine is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MachineState {
    /// Its bid looks for a provider.
    Looking,
    /// A provider has it, and it does not answer yet.
    Starting,
    /// It has answered.
    Up,
    /// Its lease is ending.
    Leaving,
}

impl From<decide::State> for MachineState {
    fn from(state: decide::State) -> Self {
        match state {
            decide::State::Looking => Self::Looking,
            decide::State::Starting => Self::Starting,
            decide::State::Up => Self::Up,
            decide::State::Leaving => Self::Leaving,
        }
    }
}

/// A machine of a deployment.
#[derive(Debug, Clone)]
pub struct ShownMachine {
    /// Its group.
    pub group: String,
    /// What it is called.
    pub host_name: String,
    /// Its bid and its lease.
    pub lease: B256,
    /// How far it is.
    pub state: MachineState,
    /// Whether it is as the document says now.
    pub is_current: bool,
    /// Who provides it, once that is known.
    pub provider: Option<Address>,
    /// What it costs, or may cost at most, base units a second.
    pub rate: u64,
    /// What is wrong with it.
    pub trouble: Option<String>,
}

/// How a deployment stands.
#[derive(Debug, Clone)]
pub struct Status {
    /// As it is kept.
    pub deployment: Deployment,
    /// How many machines each group is to have now.
    pub wanted: BTreeMap<String, u32>,
    /// Its machines, by group and number.
    pub machines: Vec<ShownMachine>,
    /// What it has cost and may still cost.
    pub spending: Spending,
    /// What it tells of itself, as far as that is known.
    pub outputs: BTreeMap<String, Option<String>>,
    /// What keeps it from being as it should.
    pub trouble: Option<String>,
    /// Chain time.
    pub now: u64,
}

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
    /// What each group would cost.
    pub groups: Vec<Planned>,
    /// What would stand in its way.
    pub warnings: Vec<String>,
}

impl Deployments {
    /// All deployments, by name.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn all(&self) -> Result<Vec<Status>, EngineError> {
        self.core.store.all::<Deployment>()?.into_iter().map(|deployment| self.status(deployment)).collect()
    }

    /// One deployment.
    ///
    /// # Errors
    /// There is none of that name.
    pub fn one(&self, name: &str) -> Result<Status, EngineError> {
        let deployment = self.core.store.get::<Deployment>(name.as_bytes())?.ok_or_else(|| unknown(name))?;
        self.status(deployment)
    }

    fn status(&self, deployment: Deployment) -> Result<Status, EngineError> {
        let template = &deployment.template;
        let known = self.known(&template.name)?;
        let mut machines: Vec<(u32, ShownMachine)> =
            known.iter().map(|one| (one.machine.number, self.shown(template, one))).collect();
        machines.sort_by(|(number, one), (other_number, other)| {
            (&one.group, number).cmp(&(&other.group, other_number))
        });
        let outputs = template.outputs.iter().map(|(name, text)| {
            (name.clone(), text.render(|group, attribute| said(template, &known, group, attribute)))
        });
        Ok(Status {
            wanted: template.groups.keys().map(|group| (group.clone(), wanted(&deployment, group))).collect(),
            machines: machines.into_iter().map(|(_, machine)| machine).collect(),
            spending: self.spending_without(&deployment, &known, None)?,
            outputs: outputs.collect(),
            trouble: lock(&self.troubles).get(&template.name).cloned(),
            now: self.core.now(),
            deployment,
        })
    }

    fn shown(&self, template: &Template, one: &Known) -> ShownMachine {
        let seen = self.seen(template, one, &HashMap::new());
        let Purchase { bid, accept, .. } = &one.purchase;
        let current = template.groups.get(&seen.group).map(|group| decide::revision(template, group));
        ShownMachine {
            host_name: one.purchase.manifest.hostname.clone().unwrap_or_default(),
            group: seen.group,
            lease: seen.lease,
            state: seen.state.into(),
            is_current: current == Some(seen.revision),
            provider: seen.provider,
            rate: accept.as_ref().map_or(bid.order.max_rate, |accept| accept.order.rate),
            trouble: one.purchase.trouble.clone(),
        }
    }

    /// What a document would change and cost. Nothing is done.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn plan(&self, template: Template) -> Result<Plan, EngineError> {
        self.core.chain.deployment().require_current()?;
        let before = self.core.store.get::<Deployment>(template.name.as_bytes())?;
        let before = before.filter(|before| !before.ending);
        let changes = template.changes(before.as_ref().map(|before| &before.template));
        let (mut groups, mut warnings) = (Vec::new(), Vec::new());
        let mut spending = Spending::default();
        for name in template.order() {
            let Some(group) = template.groups.get(name) else { continue };
            let grown = before
                .as_ref()
                .and_then(|before| before.wanted.get(name))
                .filter(|_| group.scaling.is_some());
            let machines = grown.map_or(group.instances.start, |wanted| wanted.machines);
            let terms = self.terms(group)?;
            let quotes = self.buyer.quotes_for(&terms)?;
            if quotes.is_empty() {
                warnings
                    .push(format!("{name}: no offer fits now; see `sublet offer list`, or raise max_price"));
            }
            for _ in 0..machines {
                match self.affordable(&template, &spending, &terms) {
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
        Ok(Plan { changes, groups, warnings, template })
    }
}
