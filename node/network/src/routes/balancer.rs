//! Holds a function's requests, hands them to its replicas in the order of their arrival, and counts them.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_market::function::{Invocations, Load, Replica, ReplicaLoad, ReplicaSet};
use tokio::{
    sync::Notify,
    time::{Instant, timeout, timeout_at},
};

/// Requests of one function that wait at a time: a quarter of all that an ingress takes.
const MAX_WAITING: u32 = 256;
/// A replica gets no request for so long after a connection to it has failed.
const REST: Duration = Duration::from_secs(2);
/// Failures that are further apart than this are no row. It is longer than a connection takes to fail.
const ROW_GAP: Duration = Duration::from_secs(50);
/// An owner's node that has been silent for so long starts no machine. It calls three times as often.
const OWNER_SILENCE: Duration = Duration::from_secs(60);

/// Why a request reaches no replica, in words for its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// Too many wait already.
    #[error("too many requests wait for this function")]
    Full,
    /// No replica works, and none is to be expected.
    #[error("the function cannot start now; its owner sees why with `sublet function show`")]
    Unavailable,
    /// It has waited as long as the owner allows.
    #[error("no machine of the function was ready in time")]
    TimedOut,
}

struct Slot {
    replica: Replica,
    load: ReplicaLoad,
    /// The first and the last of the connections that have failed in a row.
    failures: Option<(Instant, Instant)>,
}

struct State {
    set: ReplicaSet,
    slots: Vec<Slot>,
    /// Requests that run or wait.
    requests: u32,
    /// For the next report.
    load: Load,
    heard_at: Instant,
}

impl State {
    /// Takes a place in the least busy replica, and one that works before one that is to be tried again.
    fn pick(&mut self) -> Result<Option<Assignment>, Rejection> {
        for slot in &mut self.slots {
            slot.failures.take_if(|(_, last)| last.elapsed() > ROW_GAP);
        }
        let has_room = |slot: &&mut Slot| {
            !slot.replica.paused
                && slot.load.active < self.set.concurrency
                && slot.failures.is_none_or(|(_, last)| last.elapsed() >= REST)
        };
        if let Some(slot) =
            self.slots.iter_mut().filter(has_room).min_by_key(|it| (it.failures.is_some(), it.load.active))
        {
            slot.load.active += 1;
            self.load.waiting -= 1;
            return Ok(Some(Assignment {
                destination: (slot.replica.lease, slot.replica.port),
                epoch: slot.load.epoch,
                at: Instant::now(),
            }));
        }
        let works = self.slots.iter().any(|slot| !slot.replica.paused && slot.failures.is_none());
        if !works && (self.set.is_stuck || self.heard_at.elapsed() > OWNER_SILENCE) {
            Err(Rejection::Unavailable)
        } else {
            Ok(None)
        }
    }

    fn slot(&mut self, assigned: Option<Assignment>) -> Option<&mut Slot> {
        let Assignment { destination: (lease, _), epoch, .. } = assigned?;
        self.slots.iter_mut().find(|slot| (slot.replica.lease, slot.load.epoch) == (lease, epoch))
    }
}

pub(super) struct Balancer {
    state: Mutex<State>,
    /// Held by the request that has waited longest.
    turn: tokio::sync::Mutex<()>,
    has_room: Notify,
    arrived: Notify,
}

impl Balancer {
    pub(super) fn new() -> Arc<Self> {
        let state = State {
            set: ReplicaSet::default(),
            slots: Vec::new(),
            requests: 0,
            load: Load::default(),
            heard_at: Instant::now(),
        };
        Arc::new(Self {
            state: Mutex::new(state),
            turn: tokio::sync::Mutex::default(),
            has_room: Notify::new(),
            arrived: Notify::new(),
        })
    }

    /// Replicas that it has already keep their counters. The others begin with `epoch`.
    pub(super) fn configure(&self, set: &ReplicaSet, epoch: u64) {
        let mut state = self.state.lock();
        let slot = |replica: &Replica| {
            let mut new = ReplicaLoad::default();
            (new.lease, new.epoch) = (replica.lease, epoch);
            let known = state.slots.iter().find(|slot| slot.replica.lease == replica.lease);
            let (load, failures) = known.map_or((new, None), |slot| (slot.load, slot.failures));
            Slot { replica: replica.clone(), load, failures }
        };
        (state.slots, state.set) = (set.replicas.iter().map(slot).collect(), set.clone());
        self.has_room.notify_one();
    }

    /// The load since the last call, for the owner.
    pub(super) fn report(&self) -> Load {
        let mut state = self.state.lock();
        let mut load = state.load.clone();
        (state.load.peak, state.load.rejected, state.heard_at) = (state.requests, 0, Instant::now());
        for slot in &state.slots {
            let mut one = slot.load;
            let seconds = slot.failures.map_or(0, |(first, last)| (last - first).as_secs());
            one.unreachable = seconds.try_into().unwrap_or(u32::MAX);
            load.replicas.push(one);
        }
        load
    }

    /// The time since the last report.
    pub(super) fn silence(&self) -> Duration {
        self.state.lock().heard_at.elapsed()
    }

    /// Returns once the next report has a request.
    pub(super) async fn until_request(&self) {
        let arrived = self.arrived.notified();
        if self.state.lock().load.peak == 0 {
            arrived.await;
        }
    }

    pub(super) fn enter(self: &Arc<Self>) -> Result<Invocation, Rejection> {
        let mut state = self.state.lock();
        if state.load.waiting >= MAX_WAITING {
            state.load.rejected += 1;
            return Err(Rejection::Full);
        }
        state.requests += 1;
        (state.load.waiting, state.load.peak) = (state.load.waiting + 1, state.load.peak.max(state.requests));
        self.arrived.notify_waiters();
        let deadline = Instant::now() + Duration::from_secs(state.set.hold_seconds.into());
        Ok(Invocation { balancer: Arc::clone(self), deadline, assigned: None, is_answered: false })
    }
}

#[derive(Clone, Copy)]
struct Assignment {
    destination: (B256, u16),
    epoch: u64,
    at: Instant,
}

/// One request to a function. It counts as load until it is dropped.
pub struct Invocation {
    balancer: Arc<Balancer>,
    deadline: Instant,
    assigned: Option<Assignment>,
    is_answered: bool,
}

impl Invocation {
    /// Waits for a replica, and returns its lease and port. A further call says that no connection to that one could be made.
    ///
    /// # Errors
    /// See [`Rejection`].
    pub async fn assign(&mut self) -> Result<(B256, u16), Rejection> {
        self.give_back();
        let Balancer { state, turn, has_room, .. } = &*self.balancer;
        let wait = async {
            let _turn = turn.lock().await;
            loop {
                if let Some(assigned) = state.lock().pick()? {
                    return Ok(assigned);
                }
                // Neither the end of a rest nor the owner's silence is signalled.
                let _ = timeout(REST, has_room.notified()).await;
            }
        };
        let in_time =
            if Instant::now() < self.deadline { timeout_at(self.deadline, wait).await.ok() } else { None };
        let assigned =
            in_time.unwrap_or(Err(Rejection::TimedOut)).inspect_err(|_| state.lock().load.rejected += 1)?;
        Ok(self.assigned.insert(assigned).destination)
    }

    fn give_back(&mut self) {
        let Some(assigned) = self.assigned.take() else { return };
        let mut state = self.balancer.state.lock();
        let now = Instant::now();
        state.load.waiting += 1;
        if let Some(slot) = state.slot(Some(assigned)) {
            slot.load.active -= 1;
            slot.failures = Some((
                slot.failures.filter(|(_, last)| last.elapsed() <= ROW_GAP).map_or(now, |(first, _)| first),
                now,
            ));
        }
    }

    /// The replica has begun its answer.
    pub fn answered(&mut self) {
        self.is_answered = true;
        self.connected();
    }

    pub(super) fn is_for(&self, balancer: &Arc<Balancer>) -> bool {
        Arc::ptr_eq(&self.balancer, balancer)
    }

    pub(super) fn connected(&self) {
        if let Some(slot) = self.balancer.state.lock().slot(self.assigned) {
            slot.failures = None;
        }
    }
}

impl Drop for Invocation {
    fn drop(&mut self) {
        let mut state = self.balancer.state.lock();
        state.requests -= 1;
        state.load.waiting -= u32::from(self.assigned.is_none());
        if let Some((Slot { load, .. }, assigned)) = state.slot(self.assigned).zip(self.assigned) {
            let micros = assigned.at.elapsed().as_micros().try_into().unwrap_or(u64::MAX);
            load.active -= 1;
            load.counted =
                load.counted.plus(Invocations { count: 1, unanswered: (!self.is_answered).into(), micros });
            self.balancer.has_room.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    fn set(leases: &[u8]) -> ReplicaSet {
        let mut set = ReplicaSet::default();
        (set.concurrency, set.hold_seconds) = (1, 30);
        for lease in leases {
            let mut replica = Replica::default();
            replica.lease = B256::repeat_byte(*lease);
            set.replicas.push(replica);
        }
        set
    }

    fn balancer(leases: &[u8]) -> Arc<Balancer> {
        let balancer = Balancer::new();
        balancer.configure(&set(leases), 1);
        balancer
    }

    #[tokio::test(start_paused = true)]
    async fn held_requests_run_in_order_and_only_their_time_in_a_replica_counts() {
        let (balancer, began) = (balancer(&[]), Instant::now());
        let request = async || {
            let mut call = balancer.enter().unwrap();
            call.assign().await?;
            sleep(Duration::from_secs(9)).await;
            call.answered();
            Ok(began.elapsed().as_secs())
        };
        let start = async {
            sleep(Duration::from_secs(5)).await;
            balancer.configure(&set(&[1]), 2);
        };
        let (ends, ()) = tokio::join!(join_all((0..4).map(|_| request())), start);
        assert_eq!(ends, [Ok(14), Ok(23), Ok(32), Err(Rejection::TimedOut)]);
        let load = balancer.report();
        assert_eq!((load.peak, load.waiting, load.rejected, balancer.report().peak), (4, 0, 1, 0));
        assert_eq!(load.replicas[0].counted, Invocations { count: 3, unanswered: 0, micros: 27_000_000 });
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_leaves_a_replica_that_takes_no_connection() {
        let balancer = balancer(&[1, 2]);
        let mut call = balancer.enter().unwrap();
        assert_eq!([call.assign().await.unwrap().0[0], call.assign().await.unwrap().0[0]], [1, 2]);
        while call.assign().await.is_ok() {}
        drop(call);
        let load = balancer.report();
        assert_eq!(load.waiting, 0);
        assert!(
            load.replicas.iter().all(|it| it.unreachable >= 28 && it.active == 0 && it.counted.count == 0)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn single_failures_neither_block_a_busy_replica_nor_add_up() {
        let (balancer, mut set) = (Balancer::new(), set(&[1]));
        set.concurrency = 2;
        balancer.configure(&set, 1);
        let mut socket = balancer.enter().unwrap();
        socket.assign().await.unwrap();
        for _ in 0..2 {
            let mut call = balancer.enter().unwrap();
            assert_eq!(call.assign().await.unwrap(), call.assign().await.unwrap());
            assert_eq!(balancer.report().replicas[0].unreachable, 0);
            sleep(ROW_GAP).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_queue_is_bounded_and_nobody_waits_for_a_silent_owner() {
        let balancer = balancer(&[]);
        let mut all: Vec<_> = (0..MAX_WAITING).map(|_| balancer.enter().unwrap()).collect();
        assert_eq!(balancer.enter().err(), Some(Rejection::Full));
        all.pop();
        sleep(2 * OWNER_SILENCE).await;
        assert_eq!(balancer.enter().unwrap().assign().await, Err(Rejection::Unavailable));
    }
}
