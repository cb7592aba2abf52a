//! Caps what buyers without a history here may lease.
//!
//! Accounts cost nothing, so only the cap on all newcomers together holds against one person. An account leaves that group by
//! paying for machine time here, which the same cap limits meanwhile.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::Address;
use parking_lot::Mutex;
use sublet_adapter::backend::Backend;
use sublet_core::Core;
use sublet_market::{Decline, DeclineCode, EndReason, Resources, storage};
use sublet_store::{ChainLease, Promise, StoreError};
use tokio::time::Instant;

use super::Request;
use crate::declines::{busy, decline};

/// Seconds for which a lease counts after its end: 90 days, the half-life of reputation points.
const COUNTED_FOR: u64 = 90 * 86_400;
/// Counting reads all those leases, so it is done this seldom, and only for an ask that would be declined.
const COUNT_EVERY: Duration = Duration::from_secs(300);

/// Who is a newcomer, and what newcomers may lease. `None` is no limit.
#[derive(Debug, Clone, Default)]
pub struct NewcomerLimits {
    /// Machines of all newcomers together.
    pub machines: Option<u32>,
    /// Their vCPUs.
    pub vcpus: Option<u32>,
    /// Their share of this host's vCPUs, memory and GPUs.
    pub percent: Option<u8>,
    /// Machines of one newcomer.
    pub machines_each: Option<u32>,
    /// Its vCPUs.
    pub vcpus_each: Option<u32>,
    /// The machine time that an account must have paid for here to be established.
    pub established_after: Duration,
    /// The reputation points that establish an account as well.
    pub established_points: Option<u64>,
    /// Accounts that are established from the start.
    pub trusted: Vec<Address>,
}

impl NewcomerLimits {
    fn is_unlimited(&self) -> bool {
        self.percent.is_none()
            && [self.machines, self.vcpus, self.machines_each, self.vcpus_each].iter().all(Option::is_none)
    }

    /// The limit that newcomers would exceed with these machines, in words for `buyer`.
    fn exceeded(
        &self,
        buyer: Address,
        machines: &[(Address, Resources)],
        host: &Resources,
    ) -> Option<String> {
        let all: Vec<_> = machines.iter().map(|(_, size)| *size).collect();
        let own: Vec<_> = machines.iter().filter(|(of, _)| *of == buyer).map(|(_, size)| *size).collect();
        let sum = |sizes: &[Resources], part: fn(&Resources) -> u32| -> u64 {
            sizes.iter().map(|size| u64::from(part(size))).sum()
        };
        let counts = [
            (self.machines_each, sum(&own, |_| 1), "machine(s) each"),
            (self.vcpus_each, sum(&own, |size| size.vcpus), "vCPU(s) each"),
            (self.machines, sum(&all, |_| 1), "machine(s) in all"),
            (self.vcpus, sum(&all, |size| size.vcpus), "vCPU(s) in all"),
        ];
        for (limit, wanted, what) in counts {
            if let Some(limit) = limit.filter(|limit| wanted > u64::from(*limit)) {
                return Some(format!("{limit} {what}"));
            }
        }
        let percent = self.percent?;
        let parts: [fn(&Resources) -> u32; 3] = [|size| size.vcpus, |size| size.memory_mib, |size| size.gpus];
        let is_over =
            parts.into_iter().any(|part| sum(&all, part) * 100 > u64::from(part(host)) * u64::from(percent));
        is_over.then(|| format!("{percent} % of the host in all"))
    }
}

/// Applies the limits.
pub(super) struct Newcomers {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    limits: NewcomerLimits,
    established: Mutex<HashSet<Address>>,
    counted_at: Mutex<Option<Instant>>,
}

impl Newcomers {
    pub(super) fn new(core: &Arc<Core>, adapter: &Arc<dyn Backend>, limits: NewcomerLimits) -> Self {
        Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            established: Mutex::new(limits.trusted.iter().copied().collect()),
            limits,
            counted_at: Mutex::default(),
        }
    }

    /// Declines a machine that would take newcomers beyond a limit. `points` are its buyer's.
    pub(super) async fn check(&self, request: &Request, points: u64) -> Result<(), Decline> {
        let offer = &request.offer.signed.order;
        if self.limits.is_unlimited() || request.is_reserved() || offer.unit == storage::UNIT {
            return Ok(());
        }
        let buyer = request.bid.order.buyer;
        if self.has_enough(points) {
            self.established.lock().insert(buyer);
        }
        let size = offer.unit_for(&request.spec).checked_mul(request.spec.units);
        let size = size.ok_or_else(|| decline(DeclineCode::Malformed, "units × resources is too large"))?;
        let host = self.adapter.capacity().await.map_err(|e| busy(&e))?;
        let mut exceeded = self.exceeded(buyer, size, &host).map_err(|e| busy(&e))?;
        if exceeded.is_some() && self.count_if_due().map_err(|e| busy(&e))? {
            exceeded = self.exceeded(buyer, size, &host).map_err(|e| busy(&e))?;
        }
        let Some(limit) = exceeded else { return Ok(()) };
        Err(decline(DeclineCode::BuyerPoints, &format!("this provider limits new buyers to {limit}")))
    }

    fn has_enough(&self, points: u64) -> bool {
        self.limits.established_points.is_some_and(|needed| points >= needed)
    }

    fn is_newcomer(&self, account: Address) -> bool {
        let points = self.core.book.lock().maker(&account).map_or(0, |maker| maker.points);
        !self.has_enough(points) && !self.established.lock().contains(&account)
    }

    fn exceeded(
        &self,
        buyer: Address,
        size: Resources,
        host: &Resources,
    ) -> Result<Option<String>, StoreError> {
        if !self.is_newcomer(buyer) {
            return Ok(None);
        }
        let is_counted = |one: &Promise| one.holds_capacity() && !one.is_reserved() && !one.is_storage();
        let held = self.core.store.all_where::<Promise>(is_counted)?;
        let held = held.iter().map(|one| (one.bid.order.buyer, one.machine()));
        let machines: Vec<_> = held.filter(|(of, _)| self.is_newcomer(*of)).chain([(buyer, size)]).collect();
        Ok(self.limits.exceeded(buyer, &machines, host))
    }

    /// Adds the accounts that have paid for enough time. Returns whether it has counted.
    fn count_if_due(&self) -> Result<bool, StoreError> {
        if self.counted_at.lock().is_some_and(|at| at.elapsed() < COUNT_EVERY) {
            return Ok(false);
        }
        let mut paid = HashMap::<Address, u64>::new();
        let now = self.core.now();
        for lease in self.core.store.leases_since(now.saturating_sub(COUNTED_FOR))? {
            // Storage is too cheap to prove anything, and leases that this node has bought have no promise.
            if self.core.store.find::<Promise>(lease.id.as_slice())?.is_some_and(|it| !it.is_storage()) {
                let sum = paid.entry(lease.view.buyer).or_default();
                *sum = sum.saturating_add(paid_seconds(&lease, now));
            }
        }
        paid.retain(|_, seconds| *seconds >= self.limits.established_after.as_secs());
        self.established.lock().extend(paid.into_keys());
        *self.counted_at.lock() = Some(Instant::now());
        Ok(true)
    }
}

/// The time for which a lease has run. One that either side has broken off speaks for nobody.
fn paid_seconds(lease: &ChainLease, now: u64) -> u64 {
    let until = match &lease.end {
        None => now,
        Some(end) if matches!(end.reason, EndReason::Closed | EndReason::Finished) => end.at,
        Some(_) => return 0,
    };
    let until = until.min(lease.view.funded_until.into());
    lease.started_at().map_or(0, |start| until.saturating_sub(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Setter = fn(&mut NewcomerLimits, u8);

    const KIM: Address = Address::repeat_byte(1);
    const LOU: Address = Address::repeat_byte(2);

    fn size(vcpus: u32, memory_mib: u32) -> Resources {
        Resources { vcpus, memory_mib, ..Resources::default() }
    }

    #[test]
    fn each_limit_admits_up_to_its_value_and_is_named_beyond_it() {
        let machines = [(LOU, size(4, 1_024)), (KIM, size(1, 1_024)), (KIM, size(2, 4_096))];
        let none = NewcomerLimits::default;
        let exceeded = |limits: NewcomerLimits| limits.exceeded(KIM, &machines, &size(16, 8_192));
        assert!(none().is_unlimited() && exceeded(none()).is_none());
        let cases: [(Setter, u8, &str); 5] = [
            (|it, n| it.machines_each = Some(n.into()), 2, "1 machine(s) each"),
            (|it, n| it.vcpus_each = Some(n.into()), 3, "2 vCPU(s) each"),
            (|it, n| it.machines = Some(n.into()), 3, "2 machine(s) in all"),
            (|it, n| it.vcpus = Some(n.into()), 7, "6 vCPU(s) in all"),
            // The memory decides: the vCPUs are less than half.
            (|it, n| it.percent = Some(n), 75, "74 % of the host in all"),
        ];
        for (set, enough, said) in cases {
            let mut limits = none();
            set(&mut limits, enough);
            assert!(!limits.is_unlimited());
            assert_eq!(exceeded(limits.clone()), None, "{said}");
            set(&mut limits, enough - 1);
            assert_eq!(exceeded(limits).as_deref(), Some(said));
        }
    }
}
