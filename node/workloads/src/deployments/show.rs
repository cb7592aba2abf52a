//! How deployments stand.

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_base::phase::BuyerPhase;
use sublet_core::EngineError;
use sublet_infra::budget::Spending;
use sublet_store::{Deployment, Workload};

use super::{
    Deployments, MachineState,
    decide::{is_current, to_run},
    error::{AboveLimit, DeploymentError, LimitSetting},
    observed::{Machine, Observed},
    offers,
    plan::too_dear,
    unknown,
};

/// A place that has no provider for longer is a problem, seconds.
const FOUND_WITHIN: u64 = 30;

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
    pub fn all(&self) -> Result<Vec<Status>, EngineError> {
        self.buyer.core().store.all()?.into_iter().map(|deployment| self.status(deployment)).collect()
    }

    /// One deployment.
    ///
    /// # Errors
    /// There is none of that name.
    pub fn one(&self, name: &str) -> Result<Status, EngineError> {
        self.status(self.buyer.core().store.get(name.as_bytes())?.ok_or_else(|| unknown(name))?)
    }

    pub(crate) fn status(&self, deployment: Deployment) -> Result<Status, EngineError> {
        let template = &deployment.template;
        let observed = Observed::read(&self.buyer, &deployment)?;
        let mut machines: Vec<_> = observed.machines.iter().map(|one| shown(&deployment, one)).collect();
        machines.sort_by(|one, other| (&one.group, one.number).cmp(&(&other.group, other.number)));
        let outputs = template.outputs.iter().map(|(name, text)| {
            (name.clone(), text.render(|group, attribute| observed.attribute(group, attribute)))
        });
        Ok(Status {
            wanted: template.groups.keys().map(|group| (group.clone(), to_run(&deployment, group))).collect(),
            machines,
            spending: observed.spending_without(None)?,
            outputs: outputs.collect(),
            trouble: self.conditions.problem(&observed)?,
            now: observed.core.now(),
            deployment,
        })
    }
}

fn shown(deployment: &Deployment, machine: &Machine) -> ShownMachine {
    let Machine { record, purchase, .. } = machine;
    let group = deployment.template.groups.get(&record.group);
    let decline = purchase.declines.last().filter(|_| purchase.phase == BuyerPhase::Seeking);
    let declined = decline.map(|last| format!("{} declined: {}", last.provider, last.detail));
    ShownMachine {
        host_name: purchase.manifest.hostname.clone().unwrap_or_default(),
        group: record.group.clone(),
        number: record.number,
        lease: record.lease,
        state: machine.state,
        is_current: group.is_some_and(|group| is_current(record.revision, group)),
        paid_until: machine.active().map(|view| view.funded_until.into()),
        provider: machine.provider(),
        rate: purchase.accept.as_ref().map_or(purchase.bid.order.max_rate, |accept| accept.order.rate),
        trouble: purchase.trouble.clone().or(declined).or_else(|| too_dear(machine, group?)),
    }
}

/// The first standing bid that only its price limit keeps from getting a machine.
fn above_limit(observed: &Observed<'_>) -> Result<Option<AboveLimit>, EngineError> {
    let Observed { core, deployment, .. } = *observed;
    for bid in observed.machines.iter().filter(|one| one.state == MachineState::Looking) {
        let group = deployment.template.groups.get(&bid.record.group);
        let Some((group, cheapest)) = group.zip(offers::above_limit(observed, bid)?) else { continue };
        let name = observed.name().to_owned();
        let setting = if deployment.is_sandbox_pool() {
            LimitSetting::Sandboxes
        } else if deployment.is_pool {
            LimitSetting::Function(name)
        } else if core.store.get::<Workload>(name.as_bytes())?.is_some() {
            LimitSetting::Workload(name)
        } else {
            LimitSetting::Group(bid.record.group.clone())
        };
        return Ok(Some(AboveLimit {
            host: bid.purchase.called(),
            provider: cheapest.provider,
            rate: cheapest.rate,
            limit: group.max_rate,
            setting,
        }));
    }
    Ok(None)
}

/// What keeps deployments from being as they should, by their names.
#[derive(Default)]
pub(super) struct Conditions {
    /// Of the last pass.
    errors: Mutex<HashMap<String, String>>,
    /// A place that has no provider, and since when one has had none, in chain time.
    vacancies: Mutex<HashMap<String, (String, u64)>>,
}

impl Conditions {
    /// Logs an error that is new.
    pub(super) fn set_error(&self, name: &str, error: Option<&EngineError>) {
        let mut errors = self.errors.lock();
        let before = errors.remove(name);
        let Some(error) = error.map(ToString::to_string) else { return };
        if before.as_ref() != Some(&error) {
            tracing::warn!(deployment = name, %error, "the deployment is not as it should be");
        }
        errors.insert(name.to_owned(), error);
    }

    /// `host` is a place without a provider, if there is one.
    pub(super) fn set_vacancy(&self, name: &str, host: Option<String>, now: u64) {
        let mut vacancies = self.vacancies.lock();
        let since = vacancies.remove(name).map_or(now, |(_, since)| since);
        vacancies.extend(host.map(|host| (name.to_owned(), (host, since))));
    }

    pub(super) fn clear(&self, name: &str) {
        self.errors.lock().remove(name);
        self.vacancies.lock().remove(name);
    }

    /// Why a deployment is not as its file says: a step that failed, its price limit, a machine that is down, or a place that
    /// nobody fills.
    fn problem(&self, observed: &Observed<'_>) -> Result<Option<String>, EngineError> {
        let Observed { buyer, core, machines, deployment, .. } = observed;
        if deployment.suspension.is_some() && !deployment.ending {
            return Ok(Some(DeploymentError::Suspended { name: observed.name().to_owned() }.to_string()));
        }
        let now = core.now();
        let failed = self.errors.lock().get(observed.name()).cloned();
        let vacancy = self.vacancies.lock().get(observed.name()).cloned();
        let vacancy = vacancy.filter(|(_, since)| now >= since.saturating_add(FOUND_WITHIN));
        let price = if vacancy.is_some() { above_limit(observed)?.map(|it| it.to_string()) } else { None };
        let serving = machines.iter().filter(|one| one.purchase.reached && !one.record.released);
        let mut down = serving.filter(|one| buyer.machine_warning(one.record.lease).is_some());
        let down = down
            .find_map(|one| Some(format!("{}: {}", one.purchase.called(), one.purchase.trouble.as_ref()?)));
        Ok(failed.or(price).or(down).or_else(|| {
            let (host, _) = vacancy?;
            let Some(bid) =
                machines.iter().map(|one| &one.purchase).find(|one| one.phase == BuyerPhase::Seeking)
            else {
                return Some(format!(
                    "{host} has no machine: it waits for the chain, or for another machine's address"
                ));
            };
            let why = bid
                .declines
                .last()
                .map_or_else(|| buyer.candidates.explain(bid, now).to_string(), |no| no.detail.clone());
            Some(format!("{}: no provider takes its bid: {why}", bid.called()))
        }))
    }
}
