//! Checks the speed that offers claim in the machines that this node gets, and counts the results against later claims.

use std::{cmp::Reverse, collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_core::{
    Core, EngineError,
    guest::speed::{Reading, short_form},
    incidents::MACHINE_SLOW,
};
use sublet_infra::BidPolicy;
use sublet_market::{
    LeaseState, Rule, Traits,
    speed::{FAR_BELOW_PERCENT, KEPT_PERCENT, Speed},
};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Purchase, SpeedCheck};

use crate::{
    Connections,
    hooks::{BuyerHook, Screen},
};

/// Checks that are kept, some 250 bytes each. The oldest go first.
const MAX_CHECKS: usize = 4_096;
/// A machine is tested only in so many seconds after its billing began.
const NEW_FOR: u64 = 3_600;
/// The owner's first login has the machine to itself for so long.
const HEAD_START: Duration = Duration::from_secs(5);
/// A machine that falls short is tested again and its best reading counts, so that a busy moment accuses no host.
const ATTEMPTS: u32 = 3;
/// The pause between two tests, seconds.
const PAUSE: u64 = 60;
/// A provider is judged by so many of its latest machines, for so many seconds after their tests.
const LATEST: usize = 3;
const COUNTS_FOR: u64 = 30 * 86_400;

/// The speed tests of this node's machines.
pub struct Speeds {
    core: Arc<Core>,
    /// By lease, as in the store.
    checks: Mutex<HashMap<B256, SpeedCheck>>,
}

/// The speed of one vCPU that each provider counts as at most, if its machines have fallen short.
#[derive(Debug, Default)]
pub struct Shortfalls(HashMap<Address, u32>);

impl Shortfalls {
    fn of<'a>(checks: impl Iterator<Item = &'a SpeedCheck>, now: u64) -> Self {
        let mut recent: Vec<_> = checks.filter(|check| now < check.at.saturating_add(COUNTS_FOR)).collect();
        recent.sort_by_key(|check| Reverse((check.at, check.lease)));
        let mut counts = HashMap::<Address, usize>::new();
        let mut limits = HashMap::new();
        for (check, percent) in recent.into_iter().filter_map(|check| Some((check, check.percent()?))) {
            let count = counts.entry(check.provider).or_default();
            *count += 1;
            if *count <= LATEST && percent < KEPT_PERCENT {
                // A figure and no ratio, or a provider would only have to raise its claim.
                let single = check.claimed.single.saturating_mul(percent) / 100;
                let limit = limits.entry(check.provider).or_insert(single);
                *limit = single.min(*limit);
            }
        }
        Self(limits)
    }

    /// The speed that this node expects of an offer: what its traits state, or what its provider has delivered instead.
    #[must_use]
    pub fn expected(&self, provider: Address, traits: &Traits) -> Option<Speed> {
        let claimed = Speed::of(traits)?;
        Some(self.0.get(&provider).map_or(claimed, |single| claimed.at_most(*single)))
    }

    /// Whether an offer meets a minimum speed. Every offer meets 0.
    #[must_use]
    pub fn reaches(&self, minimum: u32, provider: Address, traits: &Traits) -> bool {
        minimum == 0 || self.expected(provider, traits).is_some_and(|speed| speed.single >= minimum)
    }
}

impl Speeds {
    /// Checks that cannot be read count as none: they help to choose, and are no condition for trading.
    pub(crate) fn open(core: &Arc<Core>) -> Arc<Self> {
        let stored = core.store.all::<SpeedCheck>().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the speed tests of earlier machines: all claims are believed");
            Vec::new()
        });
        let checks = Mutex::new(stored.into_iter().map(|check| (check.lease, check)).collect());
        Arc::new(Self { core: Arc::clone(core), checks })
    }

    /// What speaks against providers' claims now.
    pub fn shortfalls(&self) -> Shortfalls {
        Shortfalls::of(self.checks.lock().values(), self.core.now())
    }

    /// Starts the tests that are due, in `jobs`.
    pub(crate) fn check_new_machines(
        self: &Arc<Self>,
        open: &[(Purchase, Option<ChainLease>)],
        connections: &Arc<Connections>,
        jobs: &Arc<Jobs>,
    ) {
        for (purchase, lease) in open {
            let Some(check) = lease.as_ref().and_then(|lease| self.due(purchase, lease)) else { continue };
            let speeds = Arc::clone(self);
            let connections = Arc::clone(connections);
            jobs.start(purchase.id, async move {
                let lease = check.lease;
                if let Err(error) = Box::pin(speeds.test(check, &connections)).await {
                    tracing::debug!(%lease, %error, "cannot test the machine's speed");
                    return JobEnd::Later(Duration::from_secs(PAUSE));
                }
                JobEnd::Done
            });
        }
    }

    /// The check of a lease so far, if its machine is to be tested now.
    fn due(&self, purchase: &Purchase, lease: &ChainLease) -> Option<SpeedCheck> {
        let now = self.core.now();
        let is_new = now < lease.started_at()?.saturating_add(NEW_FOR);
        let runs = lease.view.state == LeaseState::Active
            && purchase.reached
            && !purchase.stopped
            && purchase.ending.is_none()
            && purchase.trouble.is_none();
        let offer = &purchase.offer.as_ref().filter(|_| is_new && runs)?.order;
        if let Some(check) = self.checks.lock().get(&purchase.id) {
            return (!check.is_final && now >= check.at.saturating_add(PAUSE)).then(|| check.clone());
        }
        Some(SpeedCheck {
            lease: purchase.id,
            provider: offer.provider,
            claimed: Speed::of(&offer.traits)?,
            delivered: None,
            attempts: 0,
            is_final: false,
            at: now,
        })
    }

    async fn test(&self, mut check: SpeedCheck, connections: &Connections) -> Result<(), EngineError> {
        tokio::time::sleep(HEAD_START).await;
        let guest = connections.guest(check.lease)?;
        let Some(purchase) = self.core.store.get::<Purchase>(check.lease.as_slice())? else { return Ok(()) };
        let Some(offer) = &purchase.offer else { return Ok(()) };
        let vcpus = offer.order.unit_for(&purchase.spec).vcpus.saturating_mul(purchase.spec.units);
        check.attempts = check.attempts.saturating_add(1);
        check.at = self.core.now();
        self.record(&check)?;
        // The claim says nothing of more vCPUs than its provider has measured.
        let reading = short_form(&guest, vcpus.min(check.claimed.vcpus)).await;
        if let Err(error) = &reading {
            tracing::debug!(lease = %check.lease, %error, "the speed test has failed");
        }
        note(&mut check, reading.ok());
        if let Some(percent) = check.percent().filter(|percent| *percent < FAR_BELOW_PERCENT) {
            let called = purchase.called();
            let what = format!("{called}: it has {percent}% of the speed that its offer states");
            let remedy = format!("sublet lease show {called}, or sublet migrate {called}");
            self.core.raise(MACHINE_SLOW, check.lease, what, remedy)?;
        }
        self.record(&check)
    }

    fn record(&self, check: &SpeedCheck) -> Result<(), EngineError> {
        self.core.store.put(check)?;
        let mut checks = self.checks.lock();
        checks.insert(check.lease, check.clone());
        if checks.len() > MAX_CHECKS
            && let Some(oldest) = checks.values().map(|check| (check.at, check.lease)).min()
        {
            self.core.store.remove::<SpeedCheck>(oldest.1.as_slice())?;
            checks.remove(&oldest.1);
        }
        Ok(())
    }
}

/// Adds the outcome of a test. A low reading beside the owner's own work says nothing of the host.
fn note(check: &mut SpeedCheck, reading: Option<Reading>) {
    let claimed = check.claimed;
    let is_kept = |speed: &Speed| speed.percent_of(claimed) >= KEPT_PERCENT;
    let counted = reading.filter(|it| !it.is_disturbed || is_kept(&it.speed)).map(|it| it.speed);
    check.delivered = check.delivered.into_iter().chain(counted).max_by_key(|it| it.percent_of(claimed));
    check.is_final = check.delivered.as_ref().is_some_and(is_kept) || check.attempts >= ATTEMPTS;
}

impl BuyerHook for Speeds {
    /// The minimum stays on this node: a bid can only require a trait with an exact value.
    fn screen<'a>(&self, policy: &'a BidPolicy) -> Option<Screen<'a>> {
        let minimum = Some(policy.min_speed).filter(|minimum| *minimum > 0)?;
        let shortfalls = self.shortfalls();
        Some((
            Rule::Traits,
            Box::new(move |quote, _| {
                let offer = &quote.offer.order;
                let has =
                    match Speed::of(&offer.traits).zip(shortfalls.expected(offer.provider, &offer.traits)) {
                        None => "no trait states its speed".to_owned(),
                        Some((_, expected)) if expected.single >= minimum => return None,
                        Some((claimed, expected)) if claimed == expected => {
                            format!("its trait states a speed of {}", claimed.single)
                        }
                        Some((claimed, expected)) => format!(
                            "its provider has delivered a speed of {} where its trait states {}",
                            expected.single, claimed.single
                        ),
                    };
                Some(format!("{has}, and --min-speed is {minimum}"))
            }),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(single: u32) -> Speed {
        Speed::new(single, single, 1)
    }

    /// A check of a claim of 500 after these tests, each with its speed and whether it was disturbed.
    fn after(tests: &[Option<(u32, bool)>], at: u64) -> SpeedCheck {
        let mut check = SpeedCheck {
            lease: B256::ZERO,
            provider: Address::ZERO,
            claimed: claim(500),
            delivered: None,
            attempts: 0,
            is_final: false,
            at,
        };
        for test in tests {
            check.attempts += 1;
            note(
                &mut check,
                test.map(|(single, is_disturbed)| Reading { speed: claim(single), is_disturbed }),
            );
        }
        check
    }

    #[test]
    fn a_kept_claim_is_tested_once_and_a_shortfall_three_times() {
        let (quiet, busy) = (|single| Some((single, false)), |single| Some((single, true)));
        for (tests, is_final, percent) in [
            (vec![quiet(400)], true, Some(80)),
            (vec![busy(450)], true, Some(90)),
            (vec![quiet(100)], false, None),
            (vec![quiet(100), quiet(500)], true, Some(100)),
            (vec![quiet(100), quiet(200), None], true, Some(40)),
            (vec![busy(100), busy(100), busy(100)], true, None),
            (vec![None, None, None], true, None),
        ] {
            let check = after(&tests, 0);
            assert_eq!((check.is_final, check.percent()), (is_final, percent), "{tests:?}");
        }
    }

    #[test]
    fn a_shortfall_limits_every_claim_until_three_machines_keep_theirs_or_a_month_has_passed() {
        let delivered = |single, at| after(&[Some((single, false)); 3], at);
        let expected = |checks: &[SpeedCheck], now, single| {
            let traits = Traits::new([claim(single).to_trait()]).unwrap();
            Shortfalls::of(checks.iter(), now).expected(Address::ZERO, &traits).unwrap().single
        };
        let checks = [delivered(100, 1), delivered(450, 2), delivered(500, 3), delivered(500, 4)];
        assert_eq!([50, 500, 5_000].map(|single| expected(&checks[..3], 9, single)), [50, 100, 100]);
        assert_eq!(expected(&checks, 9, 500), 500);
        assert_eq!(expected(&checks[..1], COUNTS_FOR + 1, 500), 500);
    }

    #[test]
    fn an_offer_without_a_speed_meets_no_minimum() {
        let meets = |minimum| Shortfalls::default().reaches(minimum, Address::ZERO, &Traits::default());
        assert!(meets(0) && !meets(1));
    }
}
