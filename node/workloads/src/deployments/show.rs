//! How deployments stand.

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{Address, B256};
use sublet_base::phase::BuyerPhase;
use sublet_core::EngineError;
use sublet_infra::budget::Spending;
use sublet_market::LeaseState;
use sublet_store::{Deployment, Purchase};

use super::{
    Deployments,
    buy::said,
    decide::{self, Seen, Step, to_run},
    sight::Known,
    unknown,
};

/// A place that has no provider for longer is a problem, seconds.
const FOUND_WITHIN: u64 = 30;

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
    /// Its number in the group, from 1.
    pub number: u32,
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
    /// When its funds end, chain time; `None` before it is billed.
    pub paid_until: Option<u64>,
    /// What is wrong with it.
    pub trouble: Option<String>,
}

/// How a deployment stands.
#[derive(Debug, Clone)]
pub struct Status {
    /// As it is kept.
    pub deployment: Deployment,
    /// How many machines each group is to have now, without those that have run once and finished.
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

    pub(super) fn status(&self, deployment: Deployment) -> Result<Status, EngineError> {
        let template = &deployment.template;
        let known = self.known(&template.name)?;
        let mut machines: Vec<ShownMachine> = known.iter().map(|one| self.shown(&deployment, one)).collect();
        machines.sort_by(|one, other| (&one.group, one.number).cmp(&(&other.group, other.number)));
        let outputs = template.outputs.iter().map(|(name, text)| {
            (name.clone(), text.render(|group, attribute| said(template, &known, group, attribute)))
        });
        Ok(Status {
            wanted: template.groups.keys().map(|group| (group.clone(), to_run(&deployment, group))).collect(),
            machines,
            spending: self.spending_without(&deployment, &known, None)?,
            outputs: outputs.collect(),
            trouble: self.trouble(&template.name, &known),
            now: self.core.now(),
            deployment,
        })
    }

    fn shown(&self, deployment: &Deployment, one: &Known) -> ShownMachine {
        let template = &deployment.template;
        let seen = self.seen(deployment, one, &HashMap::new());
        let Purchase { bid, accept, .. } = &one.purchase;
        let is_current =
            template.groups.get(&seen.group).is_some_and(|group| decide::is_current(seen.revision, group));
        let active = one.lease.as_ref().filter(|lease| lease.view.state == LeaseState::Active);
        let declined = || {
            let last = one.purchase.declines.last().filter(|_| one.purchase.phase == BuyerPhase::Seeking)?;
            Some(format!("{} declined: {}", last.provider, last.detail))
        };
        ShownMachine {
            host_name: one.purchase.manifest.hostname.clone().unwrap_or_default(),
            group: seen.group,
            number: seen.number,
            lease: seen.lease,
            state: seen.state.into(),
            is_current,
            paid_until: active.map(|lease| lease.view.funded_until.into()),
            provider: seen.provider,
            rate: accept.as_ref().map_or(bid.order.max_rate, |accept| accept.order.rate),
            trouble: one
                .purchase
                .trouble
                .clone()
                .or_else(declined)
                .or_else(|| super::plan::too_dear(one, template.groups.get(&one.machine.group)?)),
        }
    }

    /// Records since when a deployment has had a place without a provider.
    pub(super) fn note_vacancy(&self, deployment: &Deployment, seen: &[Seen], steps: &[Step]) {
        let template = &deployment.template;
        let looking =
            seen.iter().filter(|one| one.state == decide::State::Looking).map(|one| (&one.group, one.number));
        let empty = steps.iter().filter_map(|step| match step {
            Step::Buy { group, number, .. } => Some((group, *number)),
            _ => None,
        });
        let mut vacancies = self.vacancies.lock();
        let since = vacancies.remove(&template.name).map_or_else(|| self.core.now(), |(_, since)| since);
        if let Some((group, number)) = looking.chain(empty).next() {
            vacancies.insert(template.name.clone(), (template.host_name(group, number), since));
        }
    }

    /// Why a deployment is not as its file says: a step that failed, a machine that is down, or a place that nobody fills.
    fn trouble(&self, name: &str, known: &[Known]) -> Option<String> {
        let failed = self.troubles.lock().get(name).cloned();
        let serving = known.iter().filter(|one| one.purchase.reached && !one.machine.released);
        let mut down = serving.filter(|one| self.buyer.machine_warning(one.machine.lease).is_some());
        let down = down
            .find_map(|one| Some(format!("{}: {}", one.purchase.called(), one.purchase.trouble.as_ref()?)));
        failed.or(down).or_else(|| {
            let (now, vacancy) = (self.core.now(), self.vacancies.lock().get(name).cloned());
            let (host, _) = vacancy.filter(|(_, since)| now >= since.saturating_add(FOUND_WITHIN))?;
            let Some(bid) =
                known.iter().map(|one| &one.purchase).find(|one| one.phase == BuyerPhase::Seeking)
            else {
                return Some(format!(
                    "{host} has no machine: it waits for the chain, or for another machine's address"
                ));
            };
            let why = bid
                .declines
                .last()
                .map_or_else(|| self.buyer.explain(bid, now).to_string(), |no| no.detail.clone());
            Some(format!("{}: no provider takes its bid: {why}", bid.called()))
        })
    }
}
