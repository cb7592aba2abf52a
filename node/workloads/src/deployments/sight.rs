//! What there is of a deployment: its machines as the store knows them, and what they may cost and have cost.

use std::collections::HashMap;

use alloy_primitives::{Address, B256};
use sublet_base::phase::BuyerPhase;
use sublet_buyer::fund::ending_in;
use sublet_core::{EngineError, follower::reverted_leases, ledger::Ledger};
use sublet_infra::{
    Restart,
    budget::{Promised, Spending},
};
use sublet_market::{EndReason, LeaseState, traits::DISK_KEPT};
use sublet_store::{ChainLease, DeployedMachine, Deployment, Ending, Loss, Purchase};

use super::{
    Deployments,
    back_off::failures_after,
    decide::{Seen, State},
};

/// For so long a provider whose machine has failed is asked last, chain time in seconds.
const AVOID_FOR: u64 = 3_600;
/// Providers that are remembered so.
const MOST_AVOIDED: usize = 64;
/// A machine whose provider's terms end is replaced so long before, seconds: it may take ten minutes to start another.
const REPLACE_AHEAD: u64 = 900;
/// The same for one that takes its disk along: there is time for a second taker, should the first one use all of its half hour.
const MOVE_AHEAD: u64 = 4_500;
/// With so few seconds left more is paid for again, though it may be on its way: it counts again too.
const URGENT: u64 = 30;

/// A machine with all that is known of it.
pub(super) struct Known {
    pub(super) machine: DeployedMachine,
    pub(super) purchase: Purchase,
    pub(super) lease: Option<ChainLease>,
}

/// What the machine may cost at most, whatever happens from now on.
pub(super) fn promised(known: &Known, ledger: &Ledger) -> Promised {
    ledger.cost(&known.purchase, known.lease.as_ref()).by_day()
}

/// Base units a second, at most until a provider has said its price.
pub(super) fn rate_of(purchase: &Purchase) -> u64 {
    purchase.accept.as_ref().map_or(purchase.bid.order.max_rate, |accept| accept.order.rate)
}

fn seconds_for(amount: u128, rate: u64) -> u64 {
    u64::try_from(amount.div_ceil(u128::from(rate.max(1)))).unwrap_or(u64::MAX)
}

/// All the time that the deployment has allowed for.
fn granted_seconds(purchase: &Purchase) -> u64 {
    u64::from(purchase.bid.order.duration)
        .saturating_add(seconds_for(purchase.top_up_granted, rate_of(purchase)))
}

/// The time that is paid in advance, as the chain shows it.
fn funded_seconds(lease: Option<&ChainLease>) -> u64 {
    let started = lease.and_then(ChainLease::started_at).zip(lease);
    started.map_or(0, |(started, lease)| u64::from(lease.view.funded_until).saturating_sub(started))
}

/// The time that is paid beyond what the deployment has allowed for.
pub(super) fn topped_up_by_hand(known: &Known) -> u64 {
    funded_seconds(known.lease.as_ref()).saturating_sub(granted_seconds(&known.purchase))
}

/// `watched_until` is the time of the last block that was read: a top-up may be in a later one.
fn state_of(purchase: &Purchase, lease: Option<&ChainLease>, watched_until: u64) -> State {
    let is_over = lease.is_some_and(|ChainLease { end, view, .. }| {
        let has_run_out = view.state == LeaseState::Active && watched_until > u64::from(view.funded_until);
        end.is_some() || view.state == LeaseState::Ended || has_run_out
    });
    match purchase.phase {
        _ if is_over || purchase.ending.is_some() || !purchase.is_open() => State::Leaving,
        BuyerPhase::Seeking => State::Looking,
        _ if purchase.reached => State::Up,
        _ => State::Starting,
    }
}

/// Whether a deployment is to run beyond a chain time.
fn outlasts(deployment: &Deployment, time: u32) -> bool {
    deployment.limit.as_ref().is_none_or(|limit| limit.ends_at > time.into())
}

impl Deployments {
    /// All machines of a deployment whose leases are not over. What is over is put away with what it has cost.
    pub(super) fn machines_of(&self, name: &str) -> Result<Vec<Known>, EngineError> {
        let store = &self.core.store;
        let mut open = Vec::new();
        for machine in store.all::<DeployedMachine>()?.into_iter().filter(|one| one.deployment == name) {
            let key = machine.lease.as_slice();
            let lease = store.find::<ChainLease>(key)?;
            match store.get::<Purchase>(key)? {
                Some(purchase) => {
                    let mut known = Known { machine, purchase, lease };
                    let state =
                        state_of(&known.purchase, known.lease.as_ref(), self.core.seen.watched_until());
                    if !known.machine.released && state == State::Leaving && known.lease.is_some() {
                        self.note_gone(&known)?;
                        known.machine.released = true;
                    }
                    open.push(known);
                }
                None => self.put_away(machine, lease)?,
            }
        }
        Ok(open)
    }

    /// The same for who only looks.
    pub(super) fn known(&self, name: &str) -> Result<Vec<Known>, EngineError> {
        let store = &self.core.store;
        let mut open = Vec::new();
        for machine in store.all::<DeployedMachine>()?.into_iter().filter(|one| one.deployment == name) {
            let key = machine.lease;
            if let Some(purchase) = store.get::<Purchase>(key.as_slice())? {
                let lease = store.find::<ChainLease>(key.as_slice())?;
                open.push(Known { machine, purchase, lease });
            }
        }
        Ok(open)
    }

    /// A machine goes without the deployment's doing: whether it gets a successor, and where not.
    pub(super) fn note_gone(&self, known: &Known) -> Result<(), EngineError> {
        let Known { machine, purchase, lease } = known;
        let (now, host) = (self.core.now(), purchase.manifest.hostname.clone().unwrap_or_default());
        let reason =
            lease.as_ref().and_then(|lease| lease.end.as_ref().map(|end| end.reason).or(lease.view.reason));
        let given_up = matches!(reason, Some(EndReason::Aborted | EndReason::ProviderClosed));
        let has_failed = purchase.failure.is_some() || (given_up && purchase.ending.is_none());
        // A node that was restored from a backup learns of a close from the chain alone.
        let was_ended = matches!(purchase.ending, Some(Ending::Close | Ending::Reject))
            || matches!(reason, Some(EndReason::Closed | EndReason::Rejected));
        let by_owner = was_ended && purchase.failure.is_none() && !purchase.restore;
        let is_kept =
            purchase.offer.as_ref().is_some_and(|offer| offer.order.traits.seconds(DISK_KEPT).is_some());
        let restore = is_kept && !purchase.pooled && purchase.reached && !has_failed && !by_owner;
        let provider = purchase.accept.as_ref().map(|accept| accept.order.provider);
        let why = match (&purchase.failure, by_owner) {
            (Some(failure), _) => failure.clone(),
            (None, true) => "its lease was ended by hand".to_owned(),
            (None, false) if purchase.restore => "its migration has failed".to_owned(),
            (None, false) if given_up => "its provider has given it up".to_owned(),
            (None, false) => "its funds have ended".to_owned(),
        };
        self.core.store.update::<Deployment>(machine.deployment.as_bytes(), |deployment| {
            let restart = deployment.template.groups.get(&machine.group).map(|group| group.restart);
            let stays_away = match restart.unwrap_or_default() {
                Restart::Always => false,
                Restart::OnFailure => by_owner,
                Restart::Never => purchase.reached,
            };
            if stays_away {
                deployment.retired.entry(machine.group.clone()).or_default().insert(machine.number);
            }
            if let Some(provider) = provider.filter(|_| has_failed) {
                deployment.avoid.retain(|(one, until)| *one != provider && *until > now);
                deployment.avoid.truncate(MOST_AVOIDED.saturating_sub(1));
                deployment.avoid.push((provider, now.saturating_add(AVOID_FOR)));
            }
            deployment.note(now, format!("{host} is gone: {why}"));
            let place = deployment.template.host_name(&machine.group, machine.number);
            let before = deployment.losses.get(&place);
            // A crash may have come before the machine was marked below.
            if before.is_none_or(|loss| loss.lease != machine.lease) {
                let failures = failures_after(before, has_failed, now.saturating_sub(machine.bought_at));
                deployment
                    .losses
                    .insert(place, Loss { lease: machine.lease, at: now, why, failures, restore });
            }
        })?;
        self.core.store.update::<DeployedMachine>(machine.lease.as_slice(), |one| one.released = true)?;
        Ok(())
    }

    /// The lease is over, or its bid was never said to anybody.
    fn put_away(&self, machine: DeployedMachine, lease: Option<ChainLease>) -> Result<(), EngineError> {
        let (store, key) = (&self.core.store, machine.lease.as_slice());
        let cost = self.core.ledger.final_cost(machine.lease)?.map(|cost| cost.by_day());
        if lease.as_ref().is_some_and(|lease| lease.started_at().is_some() && lease.end.is_none()) {
            // Its end is not deep enough yet.
            return Ok(());
        }
        match store.find::<Purchase>(key)? {
            _ if lease.is_none() => self.note_unserved(&machine)?,
            // The buyer's engine was faster, as after a sleep.
            Some(purchase) if !machine.released => {
                self.note_gone(&Known { machine: machine.clone(), purchase, lease })?;
            }
            _ => {}
        }
        store.update::<DeployedMachine>(key, |one| one.cost = cost)?;
        store.archive::<DeployedMachine>(key)?;
        self.core.ledger.forget_deployment(&machine.deployment);
        Ok(())
    }

    /// Nobody has taken a bid in its time. Who was asked for by name is asked last from now on.
    fn note_unserved(&self, machine: &DeployedMachine) -> Result<(), EngineError> {
        let purchase = self.core.store.find::<Purchase>(machine.lease.as_slice())?;
        let Some(purchase) = purchase.filter(|purchase| purchase.phase == BuyerPhase::Expired) else {
            return Ok(());
        };
        let (now, host) = (self.core.now(), purchase.manifest.hostname.unwrap_or_default());
        let why = purchase.declines.last().map(|no| format!(": {}", no.detail)).unwrap_or_default();
        if let Some(old) = purchase.manifest.disk_of {
            // An empty disk would come no sooner, so the kept one is asked for again.
            if self.is_sold_out_for(machine)? {
                return Ok(());
            }
            let why = format!("its provider has not taken the bid{why}");
            self.give_up_restore(&machine.deployment, &host, old, &why)?;
        }
        let asked = Some(purchase.bid.order.provider).filter(|provider| !provider.is_zero());
        self.core.store.update::<Deployment>(machine.deployment.as_bytes(), |deployment| {
            deployment.avoid.extend(asked.map(|provider| (provider, now.saturating_add(AVOID_FOR))));
            deployment.note(now, format!("{host}: no provider has taken the bid{why}"));
        })?;
        Ok(())
    }

    /// A reorganisation may have taken back the end of a lease that was put away. It may have another end by now.
    pub(super) fn bring_back(&self) -> Result<(), EngineError> {
        let store = &self.core.store;
        let mut leases: Vec<B256> =
            store.all::<Purchase>()?.into_iter().filter(Purchase::is_open).map(|it| it.id).collect();
        for id in reverted_leases(&self.core)?.into_keys() {
            let counted = store.find::<DeployedMachine>(id.as_slice())?.and_then(|machine| machine.cost);
            if counted.is_some() && counted != self.core.ledger.final_cost(id)?.map(|cost| cost.by_day()) {
                leases.push(id);
            }
        }
        for id in leases {
            let key = id.as_slice();
            if store.get::<DeployedMachine>(key)?.is_none()
                && let Some(archived) = store.find::<DeployedMachine>(key)?
                && store.restore::<DeployedMachine>(key, |one| one.cost = None)?
            {
                self.core.ledger.forget_deployment(&archived.deployment);
            }
        }
        Ok(())
    }

    /// What a deployment has cost and may still cost, but for one lease.
    pub(super) fn spending_without(
        &self,
        deployment: &Deployment,
        known: &[Known],
        without: Option<B256>,
    ) -> Result<Spending, EngineError> {
        let store = &self.core.store;
        let name = &deployment.template.name;
        let open: HashMap<_, _> =
            known.iter().map(|one| (one.machine.lease, promised(one, &self.core.ledger))).collect();
        let machines =
            store.all::<DeployedMachine>()?.into_iter().filter(|machine| machine.deployment == *name);
        let ended: Vec<_> =
            machines.map(|machine| machine.lease).filter(|lease| !open.contains_key(lease)).collect();
        let archived =
            || Ok(store.past_machines(deployment)?.into_iter().filter_map(|machine| machine.cost).collect());
        self.core.ledger.deployment(name, archived, &ended, &open, without)
    }

    /// A machine as the decision sees it.
    pub(super) fn seen(&self, deployment: &Deployment, known: &Known, cheaper: &HashMap<B256, u64>) -> Seen {
        let template = &deployment.template;
        let Known { machine, purchase, lease } = known;
        let state = state_of(purchase, lease.as_ref(), self.core.seen.watched_until());
        let view = lease.as_ref().map(|lease| &lease.view).filter(|view| view.state == LeaseState::Active);
        let now = self.core.now();
        let left = view.and_then(|view| ending_in(view, purchase.bid.order.duration, now));
        let can_have_more = view
            .is_some_and(|view| view.max_end > view.funded_until && outlasts(deployment, view.funded_until))
            && purchase.policy.top_up_budget < u128::from(rate_of(purchase));
        // More was allowed than the chain shows: it is on its way, or a crash has lost it.
        let is_coming = granted_seconds(purchase) > funded_seconds(lease.as_ref());
        let started = lease.as_ref().and_then(ChainLease::started_at).unwrap_or(now);
        let last_seconds = |end: u32| {
            let ahead = if template.migrates(&machine.group) { MOVE_AHEAD } else { REPLACE_AHEAD };
            let ahead = ahead.min(u64::from(end).saturating_sub(started) / 4);
            u64::from(end).saturating_sub(now) <= ahead
        };
        let ahead = deployment.extras.paid_ahead_of(&machine.group);
        let funded_until =
            view.map(|view| u64::from(view.funded_until)).filter(|_| can_have_more && !is_coming);
        let must_leave = machine.asked_to_leave
            && (deployment.is_pool || template.migrates(&machine.group) || purchase.notice().is_some());
        Seen {
            lease: machine.lease,
            group: machine.group.clone(),
            number: machine.number,
            revision: machine.revision,
            state,
            provider: provider_of(purchase),
            bought_at: machine.bought_at,
            needs_funds: can_have_more && left.is_some_and(|left| !is_coming || left <= URGENT),
            short_of_ahead: funded_until
                .filter(|until| (now..now.saturating_add(ahead.into())).contains(until)),
            is_last: must_leave
                || view.is_some_and(|view| last_seconds(view.max_end) && outlasts(deployment, view.max_end)),
            comes_from: purchase.manifest.migrate_from,
            cheaper: cheaper.get(&machine.lease).copied(),
        }
    }
}

pub(super) fn provider_of(purchase: &Purchase) -> Option<Address> {
    purchase.accept.as_ref().map(|accept| accept.order.provider)
}
