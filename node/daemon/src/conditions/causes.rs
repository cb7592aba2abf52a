//! Traces conditions to the machine whose failure causes them, so that clients can show one line for each cause.
//!
//! A condition follows from a failed machine if it is about that lease, about a volume or an address on it, or about its
//! deployment while no other machine has its place. Conditions that report lost data never get a cause.

use std::{cmp::Reverse, collections::BTreeSet};

use alloy_primitives::{Address, B256};
use sublet_api::{
    extras::{Cause, FullCondition},
    providers::short_name,
    types::Condition,
};
use sublet_core::incidents::{MACHINE_DOWN, MACHINE_LOST};
use sublet_market::amount::format_hourly;
use sublet_store::{DeployedMachine, PublicAddress, Purchase, Store, StoreError, Volume};

use crate::http::leases::Records;

/// Names that a line lists. A job may have a thousand machines at one provider.
const MAX_LISTED: usize = 5;

/// What a condition depends on.
enum Dependency {
    /// The machine of this lease.
    Machine(B256),
    /// Any machine of the deployment that is its subject.
    Deployment,
}

/// A condition that a machine's failure can cause.
struct Effect<'a> {
    condition: &'a Condition,
    dependency: Dependency,
    /// What it is about, unless that is the machine itself.
    affected: Option<String>,
}

impl<'a> Effect<'a> {
    fn of(store: &Store, condition: &'a Condition) -> Result<Option<Self>, StoreError> {
        let subject = &condition.subject;
        let (dependency, affected) = match condition.kind.as_str() {
            MACHINE_DOWN | MACHINE_LOST | "lease_trouble" | "disk_kept" => {
                (subject.parse().ok().map(Dependency::Machine), None)
            }
            "volume_problem" | "backup_overdue" | "volume_moving" => {
                // A failed check is about the backups, which may be damaged.
                let volume = store.get::<Volume>(subject.as_bytes())?.filter(|it| it.check_problem.is_none());
                let holder = volume.and_then(|it| it.holder);
                (holder.map(|it| Dependency::Machine(it.lease)), Some(format!("the volume {subject}")))
            }
            "address_problem" => {
                let address = store.get::<PublicAddress>(subject.as_bytes())?;
                (
                    address.map(|it| Dependency::Machine(it.route.lease)),
                    Some(format!("the address {subject}")),
                )
            }
            "deployment_problem"
            | "deployment_changing"
            | "container_problem"
            | "function_problem"
            | "sandbox_problem" => (Some(Dependency::Deployment), Some(subject.clone())),
            _ => return Ok(None),
        };
        Ok(dependency.map(|dependency| Self { condition, dependency, affected }))
    }
}

/// A rented machine that is down or lost.
struct Failure<'a> {
    purchase: Purchase,
    why: String,
    /// Whether a condition reports the failure itself.
    is_reported: bool,
    /// Its provider, if that is proven to be at fault or has lost the lease for this.
    culprit: Option<Address>,
    deployment: Option<String>,
    successor: Option<&'a Purchase>,
}

impl<'a> Failure<'a> {
    /// `None` if the machine has not failed. `purchases` are those that are not archived.
    fn read(
        records: &Records<'_>,
        lease: B256,
        conditions: &[Condition],
        purchases: &'a [Purchase],
    ) -> Result<Option<Self>, StoreError> {
        let Some(purchase) = records.store.find::<Purchase>(lease.as_slice())? else { return Ok(None) };
        let subject = lease.to_string();
        let prefix = format!("{}: ", purchase.called());
        let reports = conditions
            .iter()
            .filter(|it| it.subject == subject && [MACHINE_DOWN, MACHINE_LOST].contains(&it.kind.as_str()));
        let reasons: Vec<&str> =
            reports.map(|it| it.what.strip_prefix(&prefix).unwrap_or(&it.what)).collect();
        // The incident comes only with the end of the lease, and may be acknowledged before its effects are over.
        let why = if reasons.is_empty() { purchase.failure.clone() } else { Some(reasons.join("; ")) };
        let Some(why) = why else { return Ok(None) };
        let is_at_fault = purchase.failure.is_some()
            || records.services.is_some_and(|services| services.buyer.machines.missed(lease).is_some());
        Ok(Some(Self {
            why,
            is_reported: !reasons.is_empty(),
            culprit: purchase.accept.as_ref().filter(|_| is_at_fault).map(|accept| accept.order.provider),
            deployment: records.store.find::<DeployedMachine>(lease.as_slice())?.map(|it| it.deployment),
            successor: successor(&purchase, purchases),
            purchase,
        }))
    }

    /// Whether it is still rented, or its successor does not answer yet.
    fn is_ongoing(&self) -> bool {
        self.successor.map_or(self.purchase.is_open(), |next| !next.reached)
    }

    fn explains(&self, effect: &Effect<'_>) -> bool {
        match effect.dependency {
            // Its owner may need that disk, and must learn how long it is kept.
            _ if effect.condition.kind == "disk_kept" && !(self.is_reported && self.successor.is_some()) => {
                false
            }
            Dependency::Machine(lease) => lease == self.purchase.id,
            Dependency::Deployment => {
                self.is_ongoing() && self.deployment.as_ref() == Some(&effect.condition.subject)
            }
        }
    }

    /// What the node has done about it. Among several, one without a successor must not seem to have another's.
    fn progress(&self, is_among_several: bool) -> Option<String> {
        let name = self.purchase.called();
        let Some(next) = self.successor else {
            let is_lost = self.purchase.ending.is_some();
            return (is_among_several && is_lost).then(|| format!("{name} has no replacement"));
        };
        Some(match next.accept.as_ref().map(|accept| format_hourly(accept.order.rate)) {
            Some(price) if next.reached => format!("a machine at {price} has replaced {name}"),
            Some(price) => format!("a replacement for {name} is starting, at {price}"),
            None => format!("the node is looking for a replacement for {name}"),
        })
    }
}

/// The bid or lease among `purchases` with which the node replaces a machine. One that has answered comes first.
pub(super) fn successor<'a>(old: &Purchase, purchases: &'a [Purchase]) -> Option<&'a Purchase> {
    let replaces = |next: &&Purchase| {
        // The owner may give a machine of its own the same name.
        let is_automatic = next.continues.is_some() || next.policy.labels.contains_key("deployment");
        let is_later = next.id != old.id && (next.settled_at == 0 || next.settled_at >= old.settled_at);
        let has_name = old.manifest.hostname.is_some() && next.manifest.hostname == old.manifest.hostname;
        next.continues == Some(old.id) || (is_automatic && is_later && has_name)
    };
    let open = purchases.iter().filter(|next| next.is_open() && next.ending.is_none());
    open.filter(replaces).max_by_key(|next| next.reached)
}

/// The same conditions in the same order, each with its cause if it has one.
pub fn with_causes(
    records: &Records<'_>,
    conditions: Vec<Condition>,
) -> Result<Vec<FullCondition>, StoreError> {
    let effects = conditions.iter().map(|condition| Effect::of(records.store, condition));
    let effects = effects.collect::<Result<Vec<_>, _>>()?;
    let mut leases = Vec::new();
    for effect in effects.iter().flatten() {
        if let Dependency::Machine(lease) = effect.dependency
            && !leases.contains(&lease)
        {
            leases.push(lease);
        }
    }
    let purchases = if leases.is_empty() { Vec::new() } else { records.store.all::<Purchase>()? };
    let mut failures = Vec::new();
    for lease in leases {
        failures.extend(Failure::read(records, lease, &conditions, &purchases)?);
    }
    let causes = trace(failures, &effects);
    let with_cause = |(condition, cause)| FullCondition::new(condition, |extras| extras.cause = cause);
    Ok(conditions.into_iter().zip(causes).map(with_cause).collect())
}

/// The cause of each effect. The failures of one provider are one cause.
fn trace(mut failures: Vec<Failure<'_>>, effects: &[Option<Effect<'_>>]) -> Vec<Option<Cause>> {
    failures.sort_by_key(|it| Reverse((it.is_ongoing(), it.purchase.settled_at)));
    let mut groups: Vec<Vec<&Failure<'_>>> = Vec::new();
    for failure in &failures {
        let is_alike = |other: &&Failure<'_>| failure.culprit.is_some() && other.culprit == failure.culprit;
        match groups.iter_mut().find(|group| group.first().is_some_and(is_alike)) {
            Some(group) => group.push(failure),
            None => groups.push(vec![failure]),
        }
    }
    let mut causes = vec![None; effects.len()];
    for group in groups {
        let mut explained = Vec::new();
        let mut slots = Vec::new();
        for (slot, effect) in causes.iter_mut().zip(effects).filter(|(slot, _)| slot.is_none()) {
            if let Some(effect) =
                effect.as_ref().filter(|it| group.iter().any(|failure| failure.explains(it)))
            {
                explained.push(effect);
                slots.push(slot);
            }
        }
        let cause = describe(&group, &explained);
        slots.into_iter().for_each(|slot| slot.clone_from(&cause));
    }
    causes
}

/// The line for machines that have failed for one reason. It speaks of the first of them.
fn describe(failures: &[&Failure<'_>], effects: &[&Effect<'_>]) -> Option<Cause> {
    let first = failures.first()?;
    let lease = first.purchase.id;
    let mut subject = listed(failures.iter().map(|it| it.purchase.called()));
    if let Some(provider) = first.culprit.filter(|_| failures.len() > 1) {
        subject = format!("{subject} of the provider {}", short_name(provider));
    }
    let affected = listed(effects.iter().filter_map(|it| it.affected.clone()));
    if !affected.is_empty() {
        subject = format!("{subject} (affects {affected})");
    }
    // What keeps the node from ending or replacing a machine may need its owner, so it stays in the line.
    let troubles: Vec<&str> = failures.iter().filter_map(|it| it.purchase.trouble.as_deref()).collect();
    let id = lease.to_string();
    let is_obstacle = |it: &&Condition| match it.kind.as_str() {
        "lease_trouble" => {
            it.subject == id && first.purchase.trouble.as_ref().is_some_and(|text| !first.why.contains(text))
        }
        "deployment_problem" | "function_problem" | "sandbox_problem" => {
            !troubles.iter().any(|text| it.what.ends_with(text))
        }
        _ => false,
    };
    let obstacles: Vec<&Condition> = effects.iter().map(|it| it.condition).filter(is_obstacle).collect();
    let mut parts = vec![format!("{subject}: {}", first.why)];
    parts.extend(failures.iter().filter_map(|it| it.progress(failures.len() > 1)).take(MAX_LISTED));
    parts.extend(obstacles.iter().map(|it| it.what.clone()));
    let report = effects.iter().map(|it| it.condition).find(|it| it.subject == id);
    let remedy = obstacles.last().copied().or(report).map(|it| it.remedy.clone());
    Some(Cause::new(lease, parts.join("; "), remedy.unwrap_or_else(|| format!("sublet lease show {lease}"))))
}

/// `a, b and 3 more`, each name once.
fn listed(names: impl Iterator<Item = String>) -> String {
    let names: BTreeSet<String> = names.collect();
    let shown = names.iter().take(MAX_LISTED).map(String::as_str).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(MAX_LISTED) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
