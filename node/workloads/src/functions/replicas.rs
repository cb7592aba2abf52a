//! Takes each machine of a function from its start through its requests to its end.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use futures::FutureExt as _;
use sublet_core::EngineError;
use sublet_market::function::{Invocations, Load};
use sublet_store::{Function, FunctionReplica, ReplicaPhase};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::{
    Functions,
    server::{Failure, Server},
};
use crate::deployments::{MachineState, ShownMachine, Status};

/// Seconds that requests get to finish before their machine ends or is updated.
const DRAIN_LIMIT: u64 = 300;
/// Seconds for which a server that has been ready may be silent, or out of its gateway's reach.
const RECOVERY_LIMIT: u32 = 60;
/// Further seconds while it has a request: a server with one thread answers no probe then.
const BUSY_LIMIT: u32 = 300;
/// Long enough for a server to be started again.
const SUSPECT_AFTER: Duration = Duration::from_secs(10);

/// A task that waits for a server.
struct Watch {
    task: AbortOnDropHandle<Result<(), Failure>>,
    /// The one that it would install.
    revision: B256,
    /// Seconds.
    limit: u32,
    began: Instant,
}

pub(super) struct Replicas {
    service: Arc<Functions>,
    watches: BTreeMap<B256, Watch>,
    /// The gateway's last answer.
    load: Load,
}

fn up(status: &Status, lease: B256) -> Option<&ShownMachine> {
    status
        .machines
        .iter()
        .find(|it| it.lease == lease && it.state == MachineState::Up && !status.deployment.ending)
}

impl Replicas {
    pub(super) fn new(service: Arc<Functions>) -> Self {
        Self { service, watches: BTreeMap::new(), load: Load::default() }
    }

    /// Whether it takes requests. One that has left a request unanswered does not, until it answers a probe.
    pub(super) fn serves(&self, replica: &FunctionReplica) -> bool {
        replica.phase == ReplicaPhase::Ready && !self.watches.contains_key(&replica.lease)
    }

    /// Whether a machine has answered no probe for a while, so that another should stand in.
    pub(super) fn is_suspect(&self, replica: &FunctionReplica) -> bool {
        self.watches
            .get(&replica.lease)
            .is_some_and(|it| it.limit == BUSY_LIMIT || it.began.elapsed() >= SUSPECT_AFTER)
    }

    /// Follows the deployment's machines. Returns whether one has become ready.
    pub(super) fn advance(&mut self, function: &Function, status: &Status) -> Result<bool, EngineError> {
        self.enlist(function, status)?;
        let all = self.service.replicas(&function.name)?;
        let now = status.now;
        let mut has_new = false;
        // One at a time, and none after the new revision has failed.
        let mut may_update =
            function.failure.is_none() && all.iter().all(|it| it.phase == ReplicaPhase::Ready);
        for mut replica in all {
            let lease = replica.lease;
            let before = replica.clone();
            let machine = up(status, lease);
            let is_current = machine.is_some_and(|it| it.is_current);
            self.watches.retain(|of, Watch { revision, .. }| {
                *of != lease || (machine.is_some() && *revision == function.revision)
            });
            let outcome = self
                .watches
                .get_mut(&lease)
                .and_then(|watch| Some(((&mut watch.task).now_or_never()?, watch.limit)));
            self.watches.retain(|of, _| *of != lease || outcome.is_none());
            let is_busy = matches!(outcome, Some((_, RECOVERY_LIMIT)))
                && self.load.replicas.iter().any(|it| it.lease == lease && it.active > 0);
            match (replica.phase, outcome.and_then(|(ended, _)| ended.ok())) {
                (ReplicaPhase::Starting, _) if !is_current => {
                    self.watches.remove(&lease);
                    self.service.core.store.archive::<FunctionReplica>(lease.as_slice())?;
                }
                (ReplicaPhase::Ready, _) if machine.is_none() => replica.phase = ReplicaPhase::Draining(now),
                (ReplicaPhase::Ready, Some(Err(_))) if is_busy => self.watch(function, &replica, BUSY_LIMIT),
                (_, Some(Err(failure))) => self.give_up(function, lease, failure)?,
                (ReplicaPhase::Starting, Some(Ok(()))) => {
                    (replica.phase, replica.revision, has_new) =
                        (ReplicaPhase::Ready, Some(function.revision), true);
                    self.service.note_failure(function, None)?;
                }
                (ReplicaPhase::Starting, None) => {
                    self.watch(function, &replica, function.settings.start_timeout)
                }
                (ReplicaPhase::Ready, _)
                    if may_update && is_current && replica.revision != Some(function.revision) =>
                {
                    (replica.phase, may_update) = (ReplicaPhase::Draining(now), false);
                    self.watches.remove(&lease);
                }
                (ReplicaPhase::Draining(since), _) if now >= since + DRAIN_LIMIT => {
                    replica.phase = ReplicaPhase::Starting
                }
                _ => {}
            }
            if replica != before {
                self.service.core.store.put(&replica)?;
            }
        }
        Ok(has_new)
    }

    /// Gives new machines their records.
    fn enlist(&self, function: &Function, status: &Status) -> Result<(), EngineError> {
        let store = &self.service.core.store;
        for &ShownMachine { lease, .. } in
            status.machines.iter().filter(|it| it.is_current && up(status, it.lease).is_some())
        {
            let key = lease.as_slice();
            if store.get::<FunctionReplica>(key)?.is_none()
                && !store.restore::<FunctionReplica>(key, |_| ())?
            {
                store.put(&FunctionReplica {
                    lease,
                    function: function.name.clone(),
                    port: function.settings.port,
                    ..FunctionReplica::default()
                })?;
            }
        }
        Ok(())
    }

    /// Records the gateway's answer to a list of these replicas.
    pub(super) fn observe(
        &mut self,
        function: &Function,
        listed: &[FunctionReplica],
        load: &Load,
    ) -> Result<(), EngineError> {
        let mut added = Invocations::default();
        for before in listed {
            let mut replica = before.clone();
            let seen = load.replicas.iter().find(|it| it.lease == before.lease);
            if let Some(seen) = seen {
                let new = if seen.epoch == replica.counted.0 {
                    seen.counted.since(replica.counted.1)
                } else {
                    seen.counted
                };
                (replica.invocations, replica.counted, added) =
                    (replica.invocations.plus(new), (seen.epoch, seen.counted), added.plus(new));
                let has_failed_again = self
                    .load
                    .replicas
                    .iter()
                    .any(|it| it.lease == seen.lease && it.unreachable < seen.unreachable);
                if replica.phase == ReplicaPhase::Ready && seen.unreachable >= RECOVERY_LIMIT {
                    self.give_up(
                        function,
                        replica.lease,
                        Failure { why: "its gateway cannot reach a machine".to_owned(), log: Vec::new() },
                    )?;
                } else if replica.phase == ReplicaPhase::Ready && (new.unanswered > 0 || has_failed_again) {
                    self.watch(function, &replica, RECOVERY_LIMIT);
                }
            }
            if matches!(replica.phase, ReplicaPhase::Draining(_)) && seen.is_none_or(|it| it.active == 0) {
                replica.phase = ReplicaPhase::Starting;
            }
            if replica != *before {
                self.service.core.store.put(&replica)?;
            }
        }
        if added.count > 0 || load.rejected > 0 {
            self.service.core.store.update::<Function>(function.name.as_bytes(), |it| {
                (it.invocations, it.rejected) =
                    (it.invocations.plus(added), it.rejected.saturating_add(load.rejected));
            })?;
        }
        self.load = load.clone();
        Ok(())
    }

    fn watch(
        &mut self,
        function: &Function,
        &FunctionReplica { lease, port, phase, .. }: &FunctionReplica,
        limit: u32,
    ) {
        self.watches.entry(lease).or_insert_with(|| {
            let was_ready = phase == ReplicaPhase::Ready;
            let server = Server {
                buyer: Arc::clone(&self.service.buyer),
                function: function.clone(),
                bundle: self.service.bundle(function),
                lease,
                port,
                was_ready,
            };
            Watch {
                task: AbortOnDropHandle::new(tokio::spawn(server.until_ready(limit))),
                revision: function.revision,
                limit,
                began: Instant::now(),
            }
        });
    }

    fn give_up(&self, function: &Function, lease: B256, failure: Failure) -> Result<(), EngineError> {
        self.service.deployments.give_up(&function.name, lease, &failure.why)?;
        self.service.note_failure(function, Some(failure))
    }
}
