//! One more machine: what it is to be, where it may run, whether the budget has room for it, and its bid.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::{Address, B256};
use sublet_buyer::{NewBid, units};
use sublet_core::{EngineError, error::LocalError, ledger::Renewal};
use sublet_infra::{
    Attribute, BidPolicy, Group, Prefer, Template,
    budget::{Promised, Spending},
};
use sublet_market::{
    DEFAULT_ACTIVATE_WITHIN, MachineSpec, TradeTerms, Traits,
    amount::format_hourly,
    limits::{MAX_ACTIVATE_WITHIN_SECONDS, MIN_DURATION_SECONDS, SSH_PORT},
    manifest::{Environment, image_trait},
};
use sublet_mobility::migration::tracker::Tracker;
use sublet_store::{DeployedMachine, Deployment};
use sublet_volumes::volumes;

use super::{
    Deployments,
    back_off::held_back,
    decide::{has_net, is_current, revision},
    place::{Place, Taken, choose},
    pool::over_budget,
    recovery::{Disk, RESTORE_BID_LIFE},
    sight::{Known, provider_of},
    time_limit::seconds_to_pay,
};
use crate::deployments::error::DeploymentError;

/// Seconds that a bid stands. Whoever serves it is found within seconds, or the next bid finds others.
const BID_LIFE: u32 = 120;
/// Nothing is bought while the blocks that were read are so far behind the newest one, seconds.
const MOST_BEHIND: u64 = 120;

/// The machine that is wanted.
pub(super) struct Wish<'a> {
    pub(super) group: &'a str,
    pub(super) number: u32,
    /// The one whose place it takes.
    pub(super) replaces: Option<B256>,
    /// Less than the group's highest price, base units a second.
    pub(super) top: Option<u64>,
}

impl Wish<'_> {
    /// Its record, without the lease.
    fn machine(&self, template: &Template, group: &Group, now: u64) -> DeployedMachine {
        DeployedMachine {
            lease: B256::ZERO,
            deployment: template.name.clone(),
            group: self.group.to_owned(),
            number: self.number,
            revision: revision(template, group),
            bought_at: now,
            released: false,
            asked_to_leave: false,
            cost: None,
        }
    }
}

impl Deployments {
    /// Bids for a machine, unless the place has to wait.
    pub(super) async fn buy(
        &self,
        deployment: &Deployment,
        known: &[Known],
        wish: &Wish<'_>,
    ) -> Result<(), EngineError> {
        let template = &deployment.template;
        let Some(group) = template.groups.get(wish.group) else { return Ok(()) };
        let host = template.host_name(wish.group, wish.number);
        if !self.may_buy(deployment, &host)? || volumes::are_awaited(&self.core, deployment, group)? {
            return Ok(());
        }
        let Some((user_data, env)) = texts(template, group, known) else {
            // Somebody's address is not known yet.
            return Ok(());
        };
        let (mut terms, mut machine) = (terms_of(group)?, self.machine_of(group, &host)?);
        (machine.user_data, machine.env) = (user_data, env);
        terms.duration =
            terms.duration.min(seconds_to_pay(deployment, self.core.now()).max(MIN_DURATION_SECONDS));
        terms.max_rate = wish.top.unwrap_or(terms.max_rate).min(terms.max_rate);
        let mut new = bid(deployment, group, wish, (terms, machine), self.core.now());
        let disk = if wish.replaces.is_some() {
            Disk::New
        } else {
            self.disk_for(deployment, known, (&host, group))?
        };
        let wanted = match disk {
            Disk::Undecided => return Ok(()),
            Disk::Kept { lease, bond, units } => {
                new.terms = units::split(new.terms, units);
                // User data has run on that disk.
                (new.disk_of, new.machine.user_data, new.terms.valid_for) =
                    (Some(lease), None, RESTORE_BID_LIFE);
                // Only one provider has the disk, and it may be unable to lock more than it did.
                new.terms.min_bond = Some(bond.min(new.terms.least_bond()));
                new.policy.interruptible = deployment.extras.providers_of(wish.group).interruptible;
                "its kept disk"
            }
            Disk::New => {
                // Criteria choose a provider, so a kept disk has none: the outage itself may have lowered its provider's uptime.
                new.policy = deployment.extras.providers_of(wish.group);
                self.choose_place(deployment, known, (wish, group), &mut new).await?;
                "a machine"
            }
        };
        // Choosing a place takes seconds, in which another document may have been applied.
        if !self.may_buy(deployment, &host)? {
            return Ok(());
        }
        new.policy.volumes = deployment.extras.volumes_of(wish.group);
        new.policy.labels.insert("deployment".to_owned(), template.name.clone());
        let spending = self.spending_without(deployment, known, None)?;
        let seconds = self.affordable(template, &spending, &new.terms).map_err(|error| {
            DeploymentError::OverBudget { host: host.clone(), error: over_budget(deployment, &error) }
        })?;
        new.terms.duration = u32::try_from(seconds).unwrap_or(u32::MAX);
        let price = format_hourly(new.terms.max_rate);
        let (purchase, _) = self.buyer.post_bid(new).await?;
        tracing::info!(deployment = template.name, host, bid = %purchase.id, "bidding for {wanted}");
        self.note(&template.name, format!("{host}: looking for {wanted} for at most {price}"))
    }

    /// Whether all is known that decides about a place. An error says what its owner must wait for or do.
    fn may_buy(&self, deployment: &Deployment, host: &str) -> Result<bool, EngineError> {
        let now = self.core.now();
        let newest = self.core.store.get::<Deployment>(deployment.template.name.as_bytes())?;
        let is_outdated = newest.is_none_or(|newest| {
            (&newest.losses, &newest.template, &newest.extras)
                != (&deployment.losses, &deployment.template, &deployment.extras)
        });
        // Blocks that are not read yet may show a lease for this place.
        let head = self.core.chain.newest().head.timestamp;
        if is_outdated || self.core.seen.caught_up_at().saturating_add(MOST_BEHIND) < head {
            return Ok(false);
        }
        if let Some(why) =
            deployment.losses.get(host).and_then(|loss| held_back(host, loss, now, deployment.is_pool))
        {
            return Err(DeploymentError::BackingOff { why }.into());
        }
        match self.buyer.unaccounted_for(host)? {
            None => Ok(true),
            Some(lease) => Err(DeploymentError::MayBeAdopted { host: host.to_owned(), lease }.into()),
        }
    }

    /// Sets a bid's units and bond by the offers. Narrows it by the group's policies, and to destinations that can take a machine
    /// that migrates.
    async fn choose_place(
        &self,
        deployment: &Deployment,
        known: &[Known],
        (wish, group): (&Wish<'_>, &Group),
        new: &mut NewBid,
    ) -> Result<(), EngineError> {
        let moves = moving(&deployment.template, group, known, wish)?;
        new.terms = self.in_units(deployment, known, wish.group, new.terms.clone(), moves)?;
        // A move that only saves money never takes a smaller bond.
        if wish.top.is_none() {
            new.terms.min_bond = self.quoter().bond_on_offer(&new.terms, &new.policy)?;
        }
        if let Some(old) = moves {
            // The disk takes its time.
            new.terms.max_activate_within = MAX_ACTIVATE_WITHIN_SECONDS;
            new.migrate_from = Some(old.machine.lease);
            new.source = Some(Tracker::new(&self.buyer).source_of(old.machine.lease, new).await?);
        }
        let place = self.place(deployment, known, (wish.group, group), new, moves).await?;
        let terms = &mut new.terms;
        if let Some(more) = &place.more {
            terms.traits =
                Traits::new(terms.traits.iter().chain([more.as_str()])).map_err(EngineError::input)?;
        }
        terms.provider = place.provider;
        new.avoid = place.avoid;
        Ok(())
    }

    /// A machine of a group, without what depends on other machines.
    fn machine_of(&self, group: &Group, host: &str) -> Result<MachineSpec, EngineError> {
        let machine = &group.machine;
        let own = std::fs::read_to_string(self.home.ssh_public_key())
            .map_err(|error| LocalError::SshKey { error })?;
        let keys = std::iter::once(own.trim().to_owned()).chain(machine.ssh_keys.iter().cloned());
        let mut spec = MachineSpec::new(machine.image.clone(), keys.collect());
        spec.name = Some(host.to_owned());
        (spec.ports, spec.udp_ports) = (machine.ports.clone(), machine.udp_ports.clone());
        Ok(spec)
    }

    /// For how long a machine on these terms may be paid.
    pub(super) fn affordable(
        &self,
        template: &Template,
        spending: &Spending,
        terms: &TradeTerms,
    ) -> Result<u64, sublet_infra::budget::OverBudget> {
        let new = self.promise_of(terms, terms.duration.into());
        template.budget.affordable(spending, &new, MIN_DURATION_SECONDS.into())
    }

    /// What a budget must have left for any machine on these terms, base units.
    pub(crate) fn cost_of_shortest(&self, terms: &TradeTerms) -> u128 {
        self.promise_of(terms, MIN_DURATION_SECONDS.into()).total()
    }

    /// What a bid on these terms promises if it is paid for so many seconds.
    pub(super) fn promise_of(&self, terms: &TradeTerms, seconds: u64) -> Promised {
        Promised { seconds, ..self.core.ledger.cost_of_bid(terms, Renewal::Managed).by_day() }
    }

    /// The providers that a machine does not move to: its own, and those that have failed to take it.
    pub(super) fn no_takers(&self, moves: Option<&Known>) -> Result<Vec<Address>, EngineError> {
        let Some(old) = moves else { return Ok(Vec::new()) };
        let mut providers = Tracker::new(&self.buyer).have_not_taken(old.machine.lease)?;
        providers.extend(provider_of(&old.purchase));
        Ok(providers)
    }

    async fn place(
        &self,
        deployment: &Deployment,
        known: &[Known],
        (name, group): (&str, &Group),
        new: &NewBid,
        moves: Option<&Known>,
    ) -> Result<Place, EngineError> {
        let taken = known.iter().filter(|one| one.purchase.ending.is_none()).filter_map(|one| {
            let offer = one.purchase.offer.as_ref();
            Some(Taken {
                is_own: one.machine.group == name,
                is_apart: deployment.template.are_apart(name, &one.machine.group),
                provider: provider_of(&one.purchase)?,
                traits: offer.map(|offer| offer.order.traits.clone()).unwrap_or_default(),
            })
        });
        let taken: Vec<Taken> = taken.collect();
        let now = self.core.now();
        let failed = deployment.avoid.iter().filter(|(_, until)| *until > now).map(|(provider, _)| *provider);
        let failed: Vec<Address> = failed.collect();
        let excluded = self.no_takers(moves)?;
        let mut quotes = self.buyer.quotes_once_funded(&new.terms, &new.policy)?;
        quotes.retain(|quote| !excluded.contains(&quote.offer.order.provider));
        // A bid that is narrowed to a provider with a false credential would never be served.
        let quotes = self.buyer.verified(&new.policy, quotes).await;
        let far =
            if group.prefer == Prefer::Nearest { self.distances(&quotes).await } else { HashMap::new() };
        let mut place = choose(group, &quotes, &taken, &failed, &far);
        place.avoid.extend(excluded);
        Ok(place)
    }
}

/// The terms of a group's bids, for a machine of one unit.
pub(crate) fn terms_of(group: &Group) -> Result<TradeTerms, EngineError> {
    let machine = &group.machine;
    let image = image_trait(&machine.image);
    Ok(TradeTerms {
        unit: machine.unit,
        units: 1,
        traits: Traits::new(machine.traits.iter().chain([image.as_str()])).map_err(EngineError::input)?,
        max_rate: group.max_rate,
        min_bond: None,
        min_points: group.min_points,
        duration: group.lease_seconds,
        max_activate_within: DEFAULT_ACTIVATE_WITHIN,
        provider: None,
        valid_for: BID_LIFE,
    })
}

/// The bid for a machine with a new disk, anywhere. Top-ups, failures and evacuations are left to the deployment.
fn bid(
    Deployment { template, is_pool, .. }: &Deployment,
    group: &Group,
    wish: &Wish<'_>,
    (terms, machine): (TradeTerms, MachineSpec),
    now: u64,
) -> NewBid {
    NewBid {
        continues: wish.replaces,
        pooled: *is_pool,
        net: (!is_pool && has_net(template)).then(|| template.name.clone()),
        claim: Some(Arc::new(super::manager::MachineClaim(wish.machine(template, group, now)))),
        ..NewBid::new(terms, machine, BidPolicy::default())
    }
}

/// The machine that comes along with its disk, if one does. One of an older revision is made anew.
fn moving<'a>(
    template: &Template,
    group: &Group,
    known: &'a [Known],
    wish: &Wish<'_>,
) -> Result<Option<&'a Known>, EngineError> {
    let old = known.iter().find(|old| Some(old.machine.lease) == wish.replaces);
    match old.filter(|old| group.migrates && is_current(old.machine.revision, group)) {
        // Its host key is what tells it from another one in its new place.
        Some(old) if old.purchase.stopped || old.purchase.access.is_none() => {
            let host = template.host_name(wish.group, wish.number);
            Err(DeploymentError::Stopped { host }.into())
        }
        moves => Ok(moves),
    }
}

/// What the first machine of another group says of itself.
pub(super) fn said(
    template: &Template,
    known: &[Known],
    group: &str,
    attribute: Attribute,
) -> Option<String> {
    let first = || {
        let there = known.iter().filter(|one| one.machine.group == group && one.purchase.ending.is_none());
        there.min_by_key(|one| (one.machine.number, std::cmp::Reverse(one.machine.bought_at)))
    };
    match attribute {
        Attribute::HostName => Some(template.host_name(group, 1)),
        Attribute::HostNames => Some(template.host_names(group)),
        Attribute::PrivateAddress => Some(first()?.purchase.net.as_ref()?.address.to_string()),
        Attribute::PublicAddress => {
            let access = first()?.purchase.access.as_ref()?;
            (access.port == SSH_PORT).then(|| access.host.clone())
        }
    }
}

/// User data and environment, once all that they name is known.
fn texts(template: &Template, group: &Group, known: &[Known]) -> Option<(Option<String>, Environment)> {
    let said = |group: &str, attribute| said(template, known, group, attribute);
    let user_data = match &group.machine.user_data {
        Some(text) => Some(text.render(said)?),
        None => None,
    };
    let env = group.machine.environment.iter().map(|(name, text)| Some((name.clone(), text.render(said)?)));
    Some((user_data, env.collect::<Option<Environment>>()?))
}
