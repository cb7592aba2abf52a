//! Spends a job's budget on bids and top-ups. Amounts are base units.

use std::{
    collections::{BTreeMap, HashSet},
    ops::Range,
    sync::Arc,
};

use alloy_primitives::{Address, B256, hex};
use sublet_buyer::{Buyer, NewBid, fund::MIN_TOP_UP};
use sublet_core::{
    EngineError,
    ledger::{Cost, Renewal},
    random,
};
use sublet_market::{
    Quote, TradeTerms,
    amount::format_about,
    limits::{MAX_BOND_SECONDS, MIN_DURATION_SECONDS},
};
use sublet_store::{Job, JobMachine};

use super::{
    leases::{Lease, Stage},
    sizing::{self, Candidate},
    starts::Starts,
};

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
    pub(super) starts: Starts,
}

pub(super) fn bid_of(job: &Job) -> NewBid {
    NewBid::new(job.terms.clone(), job.machine.clone(), job.policy.clone())
}

impl<'a> Renter<'a> {
    /// `free` is what the ledger says is left of the budget.
    pub(super) fn new(buyer: &'a Buyer, job: &'a Job, leases: &[Lease], free: u128) -> Self {
        let rates: u128 = leases.iter().map(|it| it.cost.of_top_up(1)).sum();
        Self {
            buyer,
            job,
            starts: Starts::of(leases, buyer.core().pace.block_time()),
            free,
            refused: HashSet::new(),
            share: u64::try_from(free / rates.max(1)).unwrap_or(u64::MAX),
        }
    }

    /// For how many seconds the rest of the budget pays a lease, after a `deposit`.
    fn seconds_at(&self, cost: &Cost, deposit: u128) -> u64 {
        u64::try_from(self.free.saturating_sub(deposit) / cost.of_top_up(1).max(1)).unwrap_or(u64::MAX)
    }

    fn cost_at(&self, max_rate: u64) -> Cost {
        let terms = TradeTerms { max_rate, ..self.job.terms.clone() };
        self.buyer.core().ledger.cost_of_bid(&terms, Renewal::Managed)
    }

    /// Sets aside what a lease needs for these seconds from now, if its offer and the budget allow them.
    pub(super) fn reserve(&mut self, lease: &Lease, seconds: Range<u64>) -> bool {
        let now = self.buyer.core().now();
        let (until, latest) = lease.paid.unwrap_or((now + u64::from(self.job.terms.duration), u64::MAX));
        // What must be added to reach a time comes in one top-up at least.
        let added = |ahead: u64| match (now + ahead).saturating_sub(until) {
            0 => 0,
            seconds => seconds.max(lease.shortest_top_up()),
        };
        let cost = lease.cost.of_top_up(added(seconds.end).saturating_sub(added(seconds.start)));
        let has_gap = added(seconds.end) > 0 && self.refused.contains(&lease.machine.lease);
        let fits = now + seconds.end <= latest && cost <= self.free && !has_gap;
        if fits {
            self.free -= cost;
        } else {
            self.refused.insert(lease.machine.lease);
        }
        fits
    }

    /// Pays the prepaid time again when half of it is left, or less if the other leases need the rest of the budget.
    pub(super) fn renew(&mut self, lease: &mut Lease) -> Result<(), EngineError> {
        let prepay = self.job.terms.duration;
        let soon = self.buyer.core().now() + u64::from(prepay / 2);
        let Some((until, latest)) = lease.paid.filter(|(until, _)| *until < soon) else { return Ok(()) };
        let least = lease.shortest_top_up().max(MIN_TOP_UP);
        let wanted = self.share.max(least).min(prepay.into());
        let seconds = self.seconds_at(&lease.cost, 0).min(wanted).min(latest.saturating_sub(until));
        if seconds < least {
            return Ok(());
        }
        self.free = self.free.saturating_sub(lease.cost.of_top_up(seconds));
        lease.paid = Some((until + seconds, latest));
        self.buyer.grant(lease.machine.lease, u128::from(lease.cost.rate) * u128::from(seconds), prepay / 2)
    }

    /// Whether the shortest lease at the highest price is beyond the budget.
    pub(super) fn is_nearly_spent(&self) -> bool {
        let cost = self.cost_at(self.job.terms.max_rate);
        self.seconds_at(&cost, cost.deposit) < MIN_DURATION_SECONDS.into()
    }

    /// The book shows offers only for a bid that is funded, so a low balance lowers the price and then the time.
    fn quotes(&self) -> Result<Vec<Quote>, EngineError> {
        let (core, Job { terms, policy, .. }) = (self.buyer.core(), self.job);
        let balance = core.market.book().maker(&core.account.maker()).map_or(0, |maker| maker.free);
        let search = |duration: u32| {
            let max_rate =
                u64::try_from(balance / u128::from(duration)).unwrap_or(u64::MAX).min(terms.max_rate).max(1);
            let min_bond =
                terms.min_bond.map(|bond| bond.min(u128::from(max_rate) * u128::from(MAX_BOND_SECONDS)));
            self.buyer.quotes_for(&TradeTerms { max_rate, min_bond, duration, ..terms.clone() }, policy)
        };
        let is_low = balance < u128::from(terms.max_rate) * u128::from(terms.duration);
        match search(terms.duration)? {
            none if none.is_empty() && is_low => search(MIN_DURATION_SECONDS),
            quotes => Ok(quotes),
        }
    }

    /// The offers that fit, without the machines that this job's open bids will take.
    pub(super) fn offers(&self, leases: &[Lease]) -> Result<Vec<Candidate>, EngineError> {
        let (Job { terms, command, .. }, mut bids) = (self.job, BTreeMap::<Address, u32>::new());
        for lease in leases.iter().filter(|it| it.stage == Stage::Bidding) {
            *bids.entry(lease.machine.provider).or_default() += 1;
        }
        let candidates = self.quotes()?.into_iter().filter_map(|quote| {
            let (provider, unit) = (quote.offer.order.provider, quote.offer.order.unit);
            // Tasks would share the GPUs.
            let slots =
                if terms.unit.gpus > 0 { 1 } else { sizing::slots(command, &unit.checked_mul(terms.units)?) };
            let machines = quote
                .offer
                .order
                .units
                .checked_div(terms.units)?
                .saturating_sub(bids.get(&provider).copied().unwrap_or(0));
            Some(Candidate {
                provider,
                unit,
                rate: quote.rate,
                slots,
                min_duration: quote.offer.order.min_duration,
                machines,
                is_deferred: false,
                declines: 0,
            })
        });
        Ok(candidates.collect())
    }

    /// Why there may be no offer.
    pub(super) async fn lack_of_funds(&self) -> Result<Option<String>, EngineError> {
        let missing = self.buyer.check_bid(&bid_of(self.job)).await?.missing;
        Ok((missing > 0).then(|| {
            format!(
                "a machine needs {} more in the Market: run `sublet wallet deposit`",
                format_about(missing)
            )
        }))
    }

    /// Bids for one machine, if the budget pays for it and for a task of `task_seconds` on it. An only one may be paid less far ahead.
    pub(super) async fn rent(
        &mut self,
        offer: &Candidate,
        task_seconds: u64,
        is_only: bool,
    ) -> Result<Option<JobMachine>, EngineError> {
        let (Candidate { provider, unit, rate, slots, .. }, prepay) = (*offer, self.job.terms.duration);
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
        new.claim = Some(Arc::new(super::hooks::MachineClaim(machine.clone())));
        new.pooled = true;
        let needed = cost.of_top_up(task_seconds.max(duration.into())).saturating_add(cost.deposit);
        self.free = self.free.saturating_sub(needed);
        self.starts.add(provider, Stage::Bidding);
        let lease = self.buyer.post_bid(new).await?.0.id;
        Ok(Some(JobMachine { lease, ..machine }))
    }
}
