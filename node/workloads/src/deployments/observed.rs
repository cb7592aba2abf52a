//! A deployment's observed state: its machines as the store has them, and what they may cost.

use std::collections::HashMap;

use alloy_primitives::{Address, B256};
use sublet_buyer::{Buyer, fund::ending_in};
use sublet_core::{Core, EngineError};
use sublet_fleet::{Member, avoid};
use sublet_infra::{
    Attribute,
    budget::{OverBudget, Promised, Spending},
};
use sublet_market::{
    TradeTerms,
    limits::{MIN_DURATION_SECONDS, SSH_PORT},
};
use sublet_store::{ChainLease, DeployedMachine, Deployment};

use super::decide::Seen;

/// A machine whose provider's terms end is replaced so long before, seconds: it may take ten minutes to start another.
const REPLACE_AHEAD: u64 = 900;
/// The same for one that takes its disk along: there is time for a second destination, should the first use all of its half hour.
const MOVE_AHEAD: u64 = 4_500;
/// With so few seconds left more is paid for again, though it may be on its way: it counts again too.
const URGENT: u64 = 30;

pub(super) type Machine = Member<DeployedMachine>;

/// All the time that the deployment has allowed for.
fn granted_seconds(Machine { purchase, cost, .. }: &Machine) -> u64 {
    let granted = purchase.top_up_granted.div_ceil(cost.rate.max(1).into());
    u64::try_from(granted).unwrap_or(u64::MAX).saturating_add(purchase.bid.order.duration.into())
}

/// The time that is paid in advance, as the chain shows it.
fn funded_seconds(Machine { lease, .. }: &Machine) -> u64 {
    let started = lease.as_ref().and_then(ChainLease::started_at).zip(lease.as_ref());
    started.map_or(0, |(started, lease)| u64::from(lease.view.funded_until).saturating_sub(started))
}

/// The time that is paid beyond what the deployment has allowed for.
pub(super) fn topped_up_by_hand(machine: &Machine) -> u64 {
    funded_seconds(machine).saturating_sub(granted_seconds(machine))
}

/// What a bid on these terms promises if it is paid for so many seconds.
pub(super) fn promise_of(core: &Core, terms: &TradeTerms, seconds: u32) -> Promised {
    let cost = core.ledger.cost_of_bid(terms, sublet_core::ledger::Renewal::Managed);
    Promised { seconds: seconds.into(), ..cost.by_day() }
}

pub(super) struct Observed<'a> {
    pub(super) buyer: &'a Buyer,
    pub(super) core: &'a Core,
    pub(super) deployment: &'a Deployment,
    /// Those whose leases are not over.
    pub(super) machines: Vec<Machine>,
    /// The others that are not archived yet, and those whose bids were never stored.
    pub(super) ended: Vec<DeployedMachine>,
}

impl<'a> Observed<'a> {
    pub(super) fn read(buyer: &'a Buyer, deployment: &'a Deployment) -> Result<Self, EngineError> {
        let core = buyer.core();
        let mut observed = Self { buyer, core, deployment, machines: Vec::new(), ended: Vec::new() };
        for record in observed.records()? {
            match Member::read(core, record.lease, record.clone())?.filter(|it| it.purchase.is_open()) {
                Some(machine) => observed.machines.push(machine),
                None => observed.ended.push(record),
            }
        }
        Ok(observed)
    }

    fn records(&self) -> Result<Vec<DeployedMachine>, EngineError> {
        Ok(self.core.store.all_where(|it: &DeployedMachine| it.deployment == self.name())?)
    }

    pub(super) fn name(&self) -> &'a str {
        &self.deployment.template.name
    }

    pub(super) fn machine(&self, lease: B256) -> Option<&Machine> {
        self.machines.iter().find(|it| it.record.lease == lease)
    }

    /// Changes the stored deployment, which may be newer than the observed one.
    pub(super) fn update(&self, change: impl FnOnce(&mut Deployment)) -> Result<(), EngineError> {
        Ok(self.core.store.update(self.name().as_bytes(), change).map(drop)?)
    }

    pub(super) fn note(&self, text: String) -> Result<(), EngineError> {
        self.update(|deployment| deployment.note(self.core.now(), text))
    }

    /// The providers that are asked last.
    pub(super) fn avoided(&self) -> Vec<Address> {
        avoid::current(self.deployment.avoid.iter().copied(), self.core.now())
    }

    /// What the deployment has cost and may still cost, but for one lease.
    pub(super) fn spending_without(&self, without: Option<B256>) -> Result<Spending, EngineError> {
        let open: HashMap<_, _> =
            self.machines.iter().map(|it| (it.record.lease, it.cost.by_day())).collect();
        let leases = self.records()?.into_iter().map(|it| it.lease);
        let ended: Vec<_> = leases.filter(|lease| !open.contains_key(lease)).collect();
        let archived = || {
            Ok(self.core.store.past_machines(self.deployment)?.into_iter().filter_map(|it| it.cost).collect())
        };
        self.core.ledger.deployment(self.name(), archived, &ended, &open, without)
    }

    /// The terms with as much of their duration as the budget pays for.
    pub(super) fn affordable(
        &self,
        spending: &Spending,
        terms: &TradeTerms,
    ) -> Result<TradeTerms, OverBudget> {
        let new = promise_of(self.core, terms, terms.duration);
        let seconds =
            self.deployment.template.budget.affordable(spending, &new, MIN_DURATION_SECONDS.into())?;
        Ok(TradeTerms { duration: seconds.try_into().unwrap_or(u32::MAX), ..terms.clone() })
    }

    /// An attribute of a group's first machine, once it is known.
    pub(super) fn attribute(&self, group: &str, attribute: Attribute) -> Option<String> {
        let there =
            self.machines.iter().filter(|it| it.record.group == group && it.purchase.ending.is_none());
        let first = there.min_by_key(|it| (it.record.number, std::cmp::Reverse(it.record.bought_at)));
        match attribute {
            Attribute::HostName => Some(self.deployment.template.host_name(group, 1)),
            Attribute::HostNames => Some(self.deployment.template.host_names(group)),
            Attribute::PrivateAddress => Some(first?.purchase.net.as_ref()?.address.to_string()),
            Attribute::PublicAddress => {
                let access = first?.purchase.access.as_ref()?;
                (access.port == SSH_PORT).then(|| access.host.clone())
            }
        }
    }

    /// A machine as the decision sees it.
    pub(super) fn seen(&self, machine: &Machine) -> Seen {
        let Deployment { template, extras, limit, is_pool, .. } = self.deployment;
        let Machine { record, purchase, lease, .. } = machine;
        let view = machine.active();
        let now = self.core.now();
        let outlasts = |time: u32| limit.as_ref().is_none_or(|limit| limit.ends_at > time.into());
        let left = view.and_then(|view| ending_in(view, purchase.bid.order.duration, now));
        let can_have_more = view
            .is_some_and(|view| view.max_end > view.funded_until && outlasts(view.funded_until))
            && purchase.policy.top_up_budget < u128::from(machine.cost.rate);
        // More was allowed than the chain shows: it is on its way, or a crash has lost it.
        let is_coming = granted_seconds(machine) > funded_seconds(machine);
        let started = lease.as_ref().and_then(ChainLease::started_at).unwrap_or(now);
        let migrates = template.migrates(&record.group);
        let is_near = |end: u32| {
            let ahead = if migrates { MOVE_AHEAD } else { REPLACE_AHEAD };
            u64::from(end).saturating_sub(now) <= ahead.min(u64::from(end).saturating_sub(started) / 4)
        };
        let ahead = now..now.saturating_add(extras.paid_ahead_of(&record.group).into());
        let funded_until =
            view.map(|view| u64::from(view.funded_until)).filter(|_| can_have_more && !is_coming);
        let will_stop = purchase.notice().is_some() || purchase.maintenance.window_ahead(now).is_some();
        let must_leave = record.asked_to_leave && (*is_pool || migrates || will_stop);
        Seen {
            lease: record.lease,
            group: record.group.clone(),
            number: record.number,
            revision: record.revision,
            state: machine.state,
            bought_at: record.bought_at,
            needs_funds: can_have_more && left.is_some_and(|left| !is_coming || left <= URGENT),
            short_of_ahead: funded_until.filter(|until| ahead.contains(until)),
            is_last: must_leave || view.is_some_and(|view| is_near(view.max_end) && outlasts(view.max_end)),
            comes_from: purchase.manifest.migrate_from,
            cheaper: None,
        }
    }
}
