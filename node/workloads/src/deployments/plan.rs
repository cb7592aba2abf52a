//! What a document would change and cost. Which machines it ends is decided by [`fate`], as in the reconciler.

use std::collections::HashMap;

use alloy_primitives::B256;
use sublet_base::phase::BuyerPhase;
use sublet_core::{EngineError, error::wallet::to_deposit};
use sublet_infra::{
    BidPolicy, Change, Extras, Group, Template,
    budget::{OverBudget, Spending},
    quote::{Warning, WarningKind},
};
use sublet_market::{
    Quote, TradeTerms,
    amount::{format_amount, format_hourly},
};
use sublet_store::Deployment;

use super::{
    Deployments,
    buy::terms_of,
    decide::{Fate, State, applied, fate, finished, has_net, rented_again, to_run},
    fund::is_outdated_bid,
    members::can_join,
    sight::Known,
};

/// What a machine of a group would cost now.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The group.
    pub group: String,
    /// How many machines it is to have.
    pub machines: u32,
    /// How many it may grow to by itself.
    pub most_machines: u32,
    /// The lowest price among the machines that stay and the offers for new ones, base units a second; none does now if it is missing.
    pub cheapest: Option<u64>,
    /// The most that one may cost, base units a second.
    pub most: u64,
    /// How many machines would be rented for it.
    pub new: u32,
    /// How many units each would have.
    pub units: u32,
    /// The offers that fit them, the best first.
    pub offers: Vec<Quote>,
}

/// What a document would change.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The document, checked, with its inputs put in.
    pub template: Template,
    /// The differences from what there is.
    pub changes: Vec<Change>,
    /// The names of the machines that have ended or are paused, and would be rented again.
    pub rented_again: Vec<String>,
    /// The machines that would end, with their disks.
    pub lost_disks: Vec<LostDisk>,
    /// What each group would cost.
    pub groups: Vec<Planned>,
    /// What would stand in its way.
    pub warnings: Vec<Warning>,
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
        self.check_no_pool(&template.name)?;
        let before = self.core.store.get::<Deployment>(template.name.as_bytes())?;
        let mut changes = template.changes_with(
            &extras,
            before.as_ref().filter(|one| !one.ending).map(|one| (&one.template, &one.extras)),
        );
        let mut warnings: Vec<String> =
            before.iter().flat_map(|before| lifted(&before.template, &template)).collect();
        warnings.extend(sublet_volumes::volumes::admit_deployment(&self.core, &template.name, &extras)?);
        for (name, path) in before.iter().filter(|one| !one.ending).flat_map(|one| one.extras.volumes()) {
            match extras.volumes().find(|(kept, _)| *kept == name) {
                None => warnings.push(format!("the volume {name} gets a last backup, and is then detached")),
                Some((_, new)) if new != path => {
                    warnings.push(format!("the volume {name} moves from {path} to {new}"))
                }
                Some(_) => {}
            }
        }
        let after = Deployment { extras, ..applied(before.clone(), template, self.core.now()) };
        let rented_again = before.map(|before| rented_again(&before, &after)).unwrap_or_default();
        warnings.extend(stay_finished(&after));
        let lost_disks = self.lost_disks(&after, &mut warnings)?;
        for (name, _) in lost_disks
            .iter()
            .filter(|lost| lost.replaced)
            .flat_map(|lost| after.extras.volumes_of(&lost.group))
        {
            warnings.push(format!(
                "the volume {name} keeps its data, and is unavailable while it moves to the new machine"
            ));
        }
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
        let mut warnings = warnings.into_iter().map(|text| WarningKind::Other.with(text)).collect();
        let groups = self.costs(&after, &mut warnings)?;
        Ok(Plan { template: after.template, changes, rented_again, lost_disks, groups, warnings })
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

    fn costs(&self, after: &Deployment, warnings: &mut Vec<Warning>) -> Result<Vec<Planned>, EngineError> {
        let (template, mut known, mut groups) =
            (&after.template, self.known(&after.template.name)?, Vec::new());
        known.retain(|one| !is_outdated_bid(after, one));
        let mut spending = self.spending_without(after, &known, None)?;
        for name in template.order() {
            let Some(group) = template.groups.get(name) else { continue };
            let (machines, policy) = (to_run(after, name), after.extras.providers_of(name));
            let mut terms = self.in_units(after, &known, name, terms_of(group)?, None)?;
            terms.min_bond = self.quoter().bond_on_offer(&terms, &policy)?;
            let staying = self.staying(after, &known, name);
            let dear = staying
                .iter()
                .filter_map(|one| Some(format!("{}: {}", one.purchase.called(), too_dear(one, group)?)));
            let lax = staying.iter().filter_map(|one| unchecked(one, &policy));
            warnings.extend(dear.chain(lax).map(|text| WarningKind::Other.with(text)));
            let quotes = self.buyer.quotes_once_funded(&terms, &policy)?;
            let new = machines.saturating_sub(staying.len().try_into().unwrap_or(u32::MAX));
            let may_need_offer =
                |one: &&Known| one.purchase.phase == BuyerPhase::Seeking || unchecked(one, &policy).is_some();
            let mut of_group = Vec::new();
            if new > 0 || staying.iter().any(may_need_offer) {
                let terms = self.within_budget(template, &spending, &terms);
                of_group.extend(self.why_no_machine(&terms, &policy, !quotes.is_empty())?);
            }
            of_group.extend(self.over_node_budget(template, &spending, &terms, new));
            // Machines that stay need more time, which costs what a new one does.
            for round in 0..new.max(machines.min(1)) {
                match self.affordable(template, &spending, &terms) {
                    Ok(seconds) if round < new => spending.add(&self.promise_of(&terms, seconds)),
                    Ok(_) => {}
                    Err(error) => {
                        of_group.push(over_budget(&error));
                        break;
                    }
                }
            }
            for mut warning in of_group {
                warning.group = Some(name.to_owned());
                warnings.push(warning);
            }
            let rates = || staying.iter().filter_map(|one| Some(one.purchase.accept.as_ref()?.order.rate));
            let offered =
                quotes.first().map(|quote| quote.rate).filter(|_| new > 0 || rates().next().is_none());
            groups.push(Planned {
                group: name.to_owned(),
                machines,
                most_machines: if group.scaling.is_some() { group.instances.max } else { machines },
                cheapest: rates().chain(offered).min(),
                most: rates().fold(group.max_rate, u64::max),
                new,
                units: terms.units,
                offers: quotes,
            });
        }
        Ok(groups)
    }

    /// The machines of a group that a document leaves as they are.
    fn staying<'a>(&self, after: &Deployment, known: &'a [Known], group: &str) -> Vec<&'a Known> {
        let stays = |one: &&Known| {
            let seen = self.seen(after, one, &HashMap::new());
            seen.group == group && seen.state != State::Leaving && fate(after, &seen) == Fate::Stays
        };
        known.iter().filter(stays).collect()
    }

    /// The terms with as much of their duration as the budget pays for, as a bid would have them.
    fn within_budget(&self, template: &Template, spending: &Spending, terms: &TradeTerms) -> TradeTerms {
        let seconds = self.affordable(template, spending, terms).ok().and_then(|it| it.try_into().ok());
        TradeTerms { duration: seconds.unwrap_or(terms.duration), ..terms.clone() }
    }

    /// Why no machine could be rented on these terms now.
    fn why_no_machine(
        &self,
        terms: &TradeTerms,
        policy: &BidPolicy,
        has_offer: bool,
    ) -> Result<Option<Warning>, EngineError> {
        if !has_offer {
            let joined = self.quoter().joined(terms, policy)?.into_iter().min_by_key(|one| one.rate);
            let why = match joined.filter(|one| one.rate > terms.max_rate) {
                Some(one) => format!(
                    "{} units of one would, at {}: raise max_price",
                    one.units,
                    format_hourly(one.rate)
                ),
                None => self.buyer.why_no_offer(terms, policy)?,
            };
            return Ok(Some(WarningKind::NoOffer.with(format!("no offer fits now: {why}"))));
        }
        let missing = self.buyer.lack_of_funds(terms)?;
        Ok((missing > 0).then(|| {
            let amount = to_deposit(missing);
            WarningKind::Deposit
                .with(format!("a machine needs more in the Market: run `sublet wallet deposit {amount}`"))
        }))
    }

    /// What to say where the budget of the whole node has no room for the `new` machines of a group.
    fn over_node_budget(
        &self,
        template: &Template,
        spending: &Spending,
        terms: &TradeTerms,
        new: u32,
    ) -> Option<Warning> {
        let duration =
            self.affordable(template, spending, terms).ok().filter(|_| new > 0)?.try_into().ok()?;
        let error = self.buyer.check_budget_of_terms(&TradeTerms { duration, ..terms.clone() }, new).err()?;
        Some(
            WarningKind::NodeBudget
                .with(format!("this node's budget does not suffice for all machines: {error}")),
        )
    }
}

fn over_budget(error: &OverBudget) -> Warning {
    let kind = match error {
        OverBudget::Total { .. } => WarningKind::TotalBudget,
        OverBudget::Day { .. } => WarningKind::DailyBudget,
    };
    let mut warning =
        kind.with(format!("the budget does not suffice for all machines: {}", error.shortfall()));
    warning.remedy = Some(error.remedy().to_owned());
    warning
}

/// What to say of the machines that have run once.
fn stay_finished(after: &Deployment) -> Vec<String> {
    let mut all = Vec::new();
    for group in after.template.groups.keys() {
        all.extend(finished(after, group).into_iter().map(|number| {
            format!(
                "{} has finished, and is not rented again: to repeat it, change its machine or destroy the deployment first",
                after.template.host_name(group, number)
            )
        }));
    }
    all
}

/// What to say of a machine that was rented before its group's price was lowered. It stays, as it has a disk.
pub(super) fn too_dear(one: &Known, group: &Group) -> Option<String> {
    let rate =
        one.purchase.accept.as_ref().map(|accept| accept.order.rate).filter(|rate| *rate > group.max_rate)?;
    Some(format!(
        "it stays at {}, above max_price, and is paid on; `sublet close {}` replaces it with an empty machine",
        format_hourly(rate),
        one.purchase.called()
    ))
}

/// What to say of a machine that was rented under laxer provider criteria than its group has now.
fn unchecked(one: &Known, policy: &BidPolicy) -> Option<String> {
    let name = one.purchase.called();
    (!one.purchase.policy.is_as_strict_as(policy)).then(|| {
        format!(
            "{name}: it stays with a provider that was not checked against the group's criteria; `sublet close {name}` \
             replaces it with an empty machine"
        )
    })
}

/// The limits of a budget that a document takes away.
fn lifted(before: &Template, after: &Template) -> impl Iterator<Item = String> + use<> {
    let limits = [
        ("per_day", before.budget.per_day, after.budget.per_day),
        ("total", before.budget.total, after.budget.total),
    ];
    limits.into_iter().filter_map(|(key, before, after)| {
        Some(format!(
            "the budget's {key} of {} is removed",
            format_amount(before.filter(|_| after.is_none())?)
        ))
    })
}
