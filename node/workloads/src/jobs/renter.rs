//! A job as a policy of the fleet: it spends the job's budget on bids and top-ups. Amounts are base units.

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
};

use alloy_primitives::{Address, B256, hex};
use sublet_buyer::{Buyer, NewBid, fund::MIN_TOP_UP};
use sublet_core::{
    EngineError,
    ledger::{Allowance, Cost, Renewal},
    random,
    relay::min_top_up,
};
use sublet_fleet::{MAX_STANDING_BIDS, Member, Policy, State, TopUp, claim};
use sublet_market::{
    Quote, TradeTerms,
    amount::format_about,
    limits::{MAX_BOND_SECONDS, MIN_DURATION_SECONDS},
};
use sublet_store::{Job, JobMachine, TOKEN_LABEL};

use super::{
    leases::{Lease, is_accepted},
    sizing::{self, Candidate},
};

/// The seconds of blocks that one provider may need for this job's settlements, and for its activations.
const SETTLING_TIME: u64 = 16;
const ACTIVATING_TIME: u64 = 96;
/// Faster blocks do not make a host boot more machines at once, seconds.
const MIN_BLOCK_TIME: u64 = 4;

/// Lasts for one pass.
pub(super) struct Renter<'a> {
    buyer: &'a Buyer,
    job: &'a Job,
    /// What no lease has cost or can still cost, and no task is expected to need.
    free: u128,
    /// For how many seconds that pays all leases together.
    share: u64,
    /// The leases for which some time could not be set aside, so that no later time can.
    refused: HashSet<B256>,
    /// The seconds that were granted in this pass.
    renewed: HashMap<B256, u64>,
    /// The provider of each machine that is not billed yet, and whether its bid is unsettled.
    starting: Vec<(Address, bool)>,
}

/// A machine that is missing.
pub(super) struct Need {
    pub(super) offer: Candidate,
    /// The budget must pay for one task on it.
    pub(super) task_seconds: u64,
    /// An only machine may be paid less far ahead.
    pub(super) is_only: bool,
}

pub(super) fn bid_of(job: &Job) -> NewBid {
    NewBid::new(job.terms.clone(), job.machine.clone(), job.policy.clone())
}

impl<'a> Renter<'a> {
    /// `free` is what the ledger says is left of the budget.
    pub(super) fn new(buyer: &'a Buyer, job: &'a Job, leases: &[Lease], free: u128) -> Self {
        let rates: u128 = leases.iter().map(|it| it.cost.of_top_up(1)).sum();
        // A machine may answer before it is activated.
        let unbilled = leases.iter().filter(|it| it.granted_until().is_none());
        let starting = unbilled.map(|it| (it.record.provider, it.state == State::Looking || is_accepted(it)));
        Self {
            buyer,
            job,
            starting: starting.collect(),
            free,
            refused: HashSet::new(),
            renewed: HashMap::new(),
            share: u64::try_from(free / rates.max(1)).unwrap_or(u64::MAX),
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.starting.iter().filter(|(_, is_unsettled)| *is_unsettled).count() < MAX_STANDING_BIDS
    }

    /// A provider sends one transaction for each block, and loses its bond if it activates late.
    pub(super) fn has_room_at(&self, provider: Address) -> bool {
        let block_time = self.buyer.core().pace.block_time().max(MIN_BLOCK_TIME);
        let own = self.starting.iter().filter(|(at, _)| *at == provider);
        let bids = own.clone().filter(|(_, is_unsettled)| *is_unsettled).count() as u64;
        bids * block_time < SETTLING_TIME && own.count() as u64 * block_time < ACTIVATING_TIME
    }

    /// For how many seconds the rest of the budget pays a lease, after a `deposit`.
    fn seconds_at(&self, cost: &Cost, deposit: u128) -> u64 {
        u64::try_from(self.free.saturating_sub(deposit) / cost.of_top_up(1).max(1)).unwrap_or(u64::MAX)
    }

    fn cost_at(&self, max_rate: u64) -> Cost {
        let terms = TradeTerms { max_rate, ..self.job.terms.clone() };
        self.buyer.core().ledger.cost_of_bid(&terms, Renewal::Managed)
    }

    /// Until when a lease is paid with its granted top-ups, and the latest end that its offer allows; chain time.
    fn paid<R>(&self, lease: &Member<R>) -> Option<(u64, u64)> {
        let renewed = self.renewed.get(&lease.purchase.id).unwrap_or(&0);
        Some((lease.granted_until()?.saturating_add(*renewed), lease.settled()?.max_end.into()))
    }

    /// Whether less than half of the prepaid time is left.
    pub(super) fn is_due(&self, lease: &Lease) -> bool {
        let soon = self.buyer.core().now() + u64::from(self.job.terms.duration / 2);
        lease.state != State::Leaving && lease.granted_until().is_some_and(|until| until < soon)
    }

    /// Sets aside what a lease needs for these seconds from now, if its offer and the budget allow them.
    pub(super) fn reserve(&mut self, lease: &Lease, seconds: Range<u64>) -> bool {
        let now = self.buyer.core().now();
        let (until, latest) =
            self.paid(lease).unwrap_or((now + u64::from(self.job.terms.duration), u64::MAX));
        // What must be added to reach a time comes in one top-up at least.
        let added = |ahead: u64| match (now + ahead).saturating_sub(until) {
            0 => 0,
            seconds => seconds.max(latest.saturating_sub(until).min(min_top_up(&lease.purchase).into())),
        };
        let cost = lease.cost.of_top_up(added(seconds.end).saturating_sub(added(seconds.start)));
        let has_gap = added(seconds.end) > 0 && self.refused.contains(&lease.record.lease);
        let fits = now + seconds.end <= latest && cost <= self.free && !has_gap;
        if fits {
            self.free -= cost;
        } else {
            self.refused.insert(lease.record.lease);
        }
        fits
    }

    /// Whether the shortest lease at the highest price is beyond the budget.
    pub(super) fn is_nearly_spent(&self) -> bool {
        let cost = self.cost_at(self.job.terms.max_rate);
        self.seconds_at(&cost, cost.deposit) < MIN_DURATION_SECONDS.into()
    }

    /// The book shows offers only for a bid that is funded, so a low balance lowers the price and then the time.
    fn quotes(&self) -> Result<Vec<Quote>, EngineError> {
        let core = self.buyer.core();
        let Job { terms, policy, .. } = self.job;
        let balance = core.book.lock().maker(&core.account.maker()).map_or(0, |maker| maker.free);
        let search = |duration: u32| {
            let max_rate =
                u64::try_from(balance / u128::from(duration)).unwrap_or(u64::MAX).min(terms.max_rate).max(1);
            let min_bond =
                terms.min_bond.map(|bond| bond.min(u128::from(max_rate) * u128::from(MAX_BOND_SECONDS)));
            self.buyer
                .candidates
                .quotes_for(&TradeTerms { max_rate, min_bond, duration, ..terms.clone() }, policy)
        };
        let is_low = balance < u128::from(terms.max_rate) * u128::from(terms.duration);
        match search(terms.duration)? {
            none if none.is_empty() && is_low => search(MIN_DURATION_SECONDS),
            quotes => Ok(quotes),
        }
    }

    /// The offers that fit, without the machines that this job's open bids will take.
    pub(super) fn offers(&self, leases: &[Lease]) -> Result<Vec<Candidate>, EngineError> {
        let Job { terms, command, .. } = self.job;
        let shortfalls = self.buyer.speeds.shortfalls();
        let candidates = self.quotes()?.into_iter().filter_map(|quote| {
            let provider = quote.offer.order.provider;
            let sold = quote.offer.order.terms().sized(&terms.unit);
            let unit = sold.unit;
            // Tasks would share the GPUs.
            let slots =
                if terms.unit.gpus > 0 { 1 } else { sizing::slots(command, &unit.checked_mul(terms.units)?) };
            let bids =
                leases.iter().filter(|it| it.state == State::Looking && it.record.provider == provider);
            let machines = sold.units.checked_div(terms.units)?.saturating_sub(bids.map(|_| 1).sum());
            let vcpus = unit.vcpus.saturating_mul(terms.units).max(1);
            let speed = shortfalls.expected(provider, &quote.offer.order.traits);
            Some(Candidate {
                provider,
                unit,
                rate: quote.rate,
                slots,
                speed: speed.map(|speed| speed.of_machine(vcpus) / u64::from(vcpus)),
                min_duration: quote.offer.order.min_duration,
                machines,
                is_deferred: false,
                reluctance: 0,
            })
        });
        Ok(candidates.collect())
    }

    /// Why there may be no offer.
    pub(super) async fn lack_of_funds(&self) -> Result<Option<String>, EngineError> {
        let missing = self.buyer.bids.check_bid(&bid_of(self.job)).await?.missing;
        Ok((missing > 0).then(|| {
            format!(
                "a machine needs {} more in the Market: run `sublet wallet deposit`",
                format_about(missing)
            )
        }))
    }
}

impl Policy for Renter<'_> {
    type Need = Need;

    /// `None` if the budget does not pay for the machine.
    async fn bid(
        &mut self,
        Need { offer, task_seconds, is_only }: Need,
    ) -> Result<Option<NewBid>, EngineError> {
        let Candidate { provider, unit, rate, slots, .. } = offer;
        let prepay = self.job.terms.duration;
        let minimum = if is_only { MIN_DURATION_SECONDS.max(offer.min_duration) } else { prepay };
        let cost = self.cost_at(rate);
        let affordable = self.seconds_at(&cost, cost.deposit);
        if affordable < task_seconds.max(minimum.into()) {
            return Ok(None);
        }
        let duration = u32::try_from(affordable).unwrap_or(u32::MAX).min(prepay);
        let machine = JobMachine {
            job: self.job.id,
            revision: self.job.revision,
            provider,
            slots,
            bid_at: self.buyer.core().now(),
            ..JobMachine::default()
        };
        let mut new = bid_of(self.job);
        new.terms = TradeTerms { unit, max_rate: rate, duration, provider: Some(provider), ..new.terms };
        new.machine.name = Some(format!("{}-{}", self.job.name, hex::encode(random::<4>()?)));
        new.claim = Some(claim(move |store, lease| store.put(&JobMachine { lease, ..machine.clone() })));
        new.pooled = true;
        let needed = cost.of_top_up(task_seconds.max(duration.into())).saturating_add(cost.deposit);
        self.free = self.free.saturating_sub(needed);
        self.starting.push((provider, true));
        Ok(Some(new))
    }

    /// The prepaid time again, or less if the other leases need the rest of the budget.
    fn top_up(&mut self, lease: &Member, _: bool) -> Result<Option<TopUp>, EngineError> {
        let prepay = self.job.terms.duration;
        let room = self.paid(lease).map_or(0, |(until, latest)| latest.saturating_sub(until));
        let minimum = room.min(min_top_up(&lease.purchase).into()).max(MIN_TOP_UP);
        let seconds =
            self.share.max(minimum).min(prepay.into()).min(self.seconds_at(&lease.cost, 0)).min(room);
        let wanted = u32::try_from(seconds).ok().filter(|_| seconds >= minimum);
        Ok(wanted.map(|wanted| TopUp { wanted, minimum: wanted, ahead: prepay / 2 }))
    }

    fn token(&self) -> Result<Option<Allowance>, EngineError> {
        self.buyer.core().ledger.token_of(self.job.policy.labels.get(TOKEN_LABEL))
    }

    fn spend(&mut self, lease: &Member, seconds: u32, _: bool) -> Result<(), EngineError> {
        self.free = self.free.saturating_sub(lease.cost.of_top_up(seconds.into()));
        self.renewed.insert(lease.purchase.id, seconds.into());
        Ok(())
    }
}
