//! Whether a job needs another machine, and which offer finishes most work for the money. No I/O.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use sublet_buyer::quoter::median;
use sublet_infra::job::reserved_memory_mib;
use sublet_market::Resources;
use sublet_store::JobCommand;

use super::scheduler::Scheduler;

const MAX_SLOTS: u32 = 256;
/// A new machine must have work for so long, since its start and its close cost about as much; milliseconds.
const MIN_BACKLOG: u64 = 120_000;
/// A machine is replaced by a better one only if the job has this much left, milliseconds.
const MIN_BACKLOG_TO_REPLACE: u64 = 600_000;
/// A stated speed makes an offer at most so many times better or worse than the usual one, since anybody can state any.
const MAX_SPEED_FACTOR: u64 = 4;

/// How many tasks a machine of this size runs at a time.
pub(super) fn slots(command: &JobCommand, machine: &Resources) -> u32 {
    let memory = machine.memory_mib.saturating_sub(reserved_memory_mib(command.image.is_some()));
    let by_cpus = machine.vcpus.saturating_mul(1_000) / command.millicpus.max(1);
    by_cpus.min(memory.checked_div(command.memory_mib).unwrap_or(u32::MAX)).clamp(1, MAX_SLOTS)
}

/// An offer that fits the job.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate {
    pub(super) provider: Address,
    pub(super) unit: Resources,
    pub(super) rate: u64,
    pub(super) slots: u32,
    /// The expected speed of each vCPU while all of them work, if the offer states one.
    pub(super) speed: Option<u64>,
    /// Its shortest lease, seconds.
    pub(super) min_duration: u32,
    /// How many machines it has left.
    pub(super) machines: u32,
    /// Its provider is busy with earlier bids. Its machines count as coming, so that no dearer ones take their place.
    pub(super) is_deferred: bool,
    /// Grows with its provider's recent declines and failures. It ranks before the price, or a few cheap providers that always
    /// decline would take turns for ever.
    pub(super) reluctance: u32,
}

/// How long the present machines need for so many tasks, milliseconds.
pub(super) fn time_for(scheduler: &Scheduler, tasks: usize) -> Option<u64> {
    let usable = scheduler.workers().values().filter(|it| it.is_usable(scheduler.now));
    let slots: usize = usable.map(|it| it.timely_slots()).sum();
    scheduler.tally.durations().mean()?.saturating_mul(tasks as u64).checked_div(slots.min(tasks) as u64)
}

/// What a thousand tasks cost. A provider without results counts as average.
fn unit_cost(scheduler: &Scheduler, provider: Address, rate: u64, slots: u32) -> u128 {
    let millis = scheduler.tally.mean_at(provider).or(scheduler.tally.durations().mean()).unwrap_or(1_000);
    let used = slots.min(scheduler.tally.progress.left()).max(1);
    u128::from(rate) * u128::from(millis) / u128::from(used)
}

/// The speed at which a task takes its average time: the median of the providers that have results, or else of all.
fn usual_speed(scheduler: &Scheduler, offers: &[Candidate]) -> Option<u64> {
    let among = |only_known: bool| {
        let counted =
            offers.iter().filter(|it| !only_known || scheduler.tally.mean_at(it.provider).is_some());
        let by_provider: BTreeMap<_, _> = counted.filter_map(|it| Some((it.provider, it.speed?))).collect();
        let mut speeds: Vec<u64> = by_provider.into_values().collect();
        speeds.sort_unstable();
        median(&speeds)
    };
    among(true).or_else(|| among(false))
}

/// An average `cost` at another speed than the usual one. An offer that states none counts as usual.
fn at_speed(cost: u128, speed: Option<u64>, usual: Option<u64>) -> u128 {
    let Some((speed, usual)) = speed.zip(usual).filter(|(_, usual)| *usual > 0) else { return cost };
    let speed = speed.clamp(usual.div_ceil(MAX_SPEED_FACTOR), usual.saturating_mul(MAX_SPEED_FACTOR));
    cost.saturating_mul(usual.into()) / u128::from(speed)
}

/// The offer to bid for next, if the job needs another machine.
pub(super) fn choose<'a>(scheduler: &Scheduler, offers: &'a mut [Candidate]) -> Option<&'a mut Candidate> {
    let workers = scheduler.workers();
    let queue = scheduler.queue();
    let available = scheduler.available();
    let deferred =
        offers.iter().filter(|it| it.is_deferred).map(|it| (it.machines as usize, it.slots as usize));
    let (coming, coming_slots) =
        deferred.fold((0, 0), |sum, (machines, slots)| (sum.0 + machines, sum.1 + machines * slots));
    if workers.len() + coming >= scheduler.tally.limits.machines as usize || scheduler.is_reconnecting() {
        return None;
    }
    let takers: Vec<_> = workers.values().filter(|it| scheduler.task_for(it).is_some()).collect();
    let stranded: Vec<_> =
        queue.groups().filter(|(group, _)| !takers.iter().any(|it| it.fits(group, available))).collect();
    let free: usize = takers.iter().map(|it| it.free_slots()).sum();
    let is_worth_it = time_for(scheduler, queue.len()).is_none_or(|time| time > MIN_BACKLOG);
    let mut counts = BTreeMap::<Address, u32>::new();
    workers.values().for_each(|worker| *counts.entry(worker.provider).or_default() += 1);
    let usual = usual_speed(scheduler, offers);
    let ranked = offers.iter_mut().filter(|it| it.machines > 0 && !it.is_deferred).filter_map(|offer| {
        let provider = offer.provider;
        let count = counts.get(&offer.provider).copied().unwrap_or(0);
        let is_needed = stranded.iter().filter(|(group, _)| group.allow(provider, available)).count();
        let tasks: usize =
            queue.groups().filter(|(group, _)| group.allow(provider, available)).map(|it| it.1).sum();
        // Verification should not have to wait for the job's end.
        let leaves_one_provider = scheduler.tally.limits.verify_bps > 0 && counts.len() == 1 && count > 0;
        let cost = unit_cost(scheduler, provider, offer.rate, offer.slots);
        // The job's own results say more than a test.
        let cost = at_speed(cost, offer.speed.filter(|_| scheduler.tally.mean_at(provider).is_none()), usual);
        let rank = (stranded.len() - is_needed, offer.reluctance, leaves_one_provider, cost, count);
        (is_needed > 0 || (is_worth_it && tasks > free + coming_slots)).then_some((rank, offer))
    });
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, offer)| offer)
}

/// Tells of a machine, by its provider, rate and slots, whether an offer has proved to do its work for half the money.
pub(super) fn is_outdone<'a>(
    scheduler: &'a Scheduler,
    offers: &[Candidate],
) -> impl Fn(Address, u64, u32) -> bool + use<'a> {
    let is_known = |provider| scheduler.tally.mean_at(provider).is_some();
    let proved = offers.iter().filter(|it| it.machines > 0 && it.reluctance == 0 && is_known(it.provider));
    let best = proved.map(|it| unit_cost(scheduler, it.provider, it.rate, it.slots)).min();
    // Verification needs other providers, even dear ones.
    let may_replace = scheduler.tally.limits.verify_bps == 0
        && time_for(scheduler, scheduler.queue().len()) > Some(MIN_BACKLOG_TO_REPLACE)
        && scheduler.workers().values().all(|it| it.is_ready && !it.is_draining);
    move |provider, rate, slots| {
        may_replace
            && is_known(provider)
            && best.is_some_and(|best| unit_cost(scheduler, provider, rate, slots) / 2 > best)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stated_speed_changes_the_cost_of_work_by_a_factor_of_four_at_most() {
        let speeds = [None, Some(400), Some(800), Some(200), Some(9_999_999), Some(0)];
        assert_eq!(speeds.map(|speed| at_speed(100, speed, Some(400))), [100, 100, 50, 200, 25, 400]);
        assert_eq!(at_speed(100, Some(0), Some(0)), 100);
    }
}
