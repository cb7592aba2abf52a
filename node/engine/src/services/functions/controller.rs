//! The loop of one function: tell the gateway its replicas, hear its load, and resize the deployment.

use std::{sync::Arc, time::Duration};

use sublet_market::function::{Load, MAX_REPLICAS, ReplicaSet};
use sublet_store::{Function, FunctionReplica, ReplicaPhase};
use tokio::time::{Instant, sleep};

use super::{
    Functions, Observed,
    error::FunctionError,
    gateway::Gateway,
    order::GROUP,
    replicas::Replicas,
    scaler::{Scaler, pool_size},
};
use crate::{
    EngineError,
    services::deployments::{MachineState, Status},
};

/// Between two steps of a function that has machines or requests.
const PAUSE: Duration = Duration::from_secs(1);
/// A gateway that is silent for so long is reported, and taken to have no requests.
const GATEWAY_PATIENCE: Duration = Duration::from_secs(30);

pub(super) struct Controller {
    service: Arc<Functions>,
    name: String,
    replicas: Replicas,
    scaler: Option<Scaler>,
    /// Since when the gateway has not answered, or has not taken all replicas.
    failing_since: Option<Instant>,
}

impl Controller {
    pub(super) fn new(service: Arc<Functions>, name: String) -> Self {
        Self {
            replicas: Replicas::new(Arc::clone(&service)),
            service,
            name,
            scaler: None,
            failing_since: None,
        }
    }

    /// Runs until it is dropped. A failure becomes the function's problem.
    pub(super) async fn run(mut self) {
        let service = Arc::clone(&self.service);
        loop {
            let changed = service.changed.notified();
            let observed = Box::pin(self.step())
                .await
                .unwrap_or_else(|error| Observed { problem: Some(error.to_string()), ..Observed::default() });
            let gateway = Gateway::of(&service.buyer, &self.name).ok().filter(|_| observed.is_idle);
            service.observed.send_modify(|all| drop(all.insert(self.name.clone(), observed)));
            sleep(PAUSE).await;
            if let Some(gateway) = gateway {
                tokio::select! {
                    biased;
                    () = changed => {}
                    () = gateway.await_request() => {}
                }
            }
        }
    }

    async fn step(&mut self) -> Result<Observed, EngineError> {
        let service = Arc::clone(&self.service);
        let (function, status) = service.read(&self.name)?;
        let lacks_bundle = service.bundle(&function).is_some_and(|path| !path.is_file());
        let has_new = self.replicas.advance(&function, &status)?;
        let mut listed = service.replicas(&self.name)?;
        listed.retain(|it| it.phase != ReplicaPhase::Starting);
        listed.sort_by_key(|it| it.phase != ReplicaPhase::Ready);
        listed.truncate(MAX_REPLICAS);

        let has_machine =
            status.machines.iter().any(|it| matches!(it.state, MachineState::Starting | MachineState::Up));
        // The refund or the capacity of a machine that is ending may be all that the next one needs.
        let may_clear =
            function.failure.is_none() && status.machines.iter().any(|it| it.state == MachineState::Leaving);
        let is_stuck = status.deployment.ending
            || lacks_bundle
            || (status.trouble.is_some() && !has_machine && !may_clear);
        let answer = self.exchange(&function, &listed, is_stuck).await;
        let fault = match &answer {
            Ok(load) => load.problem.clone().map(|why| FunctionError::Gateway { why }.to_string()),
            Err(error) => Some(error.to_string()),
        };
        self.failing_since = fault.as_ref().map(|_| self.failing_since.unwrap_or_else(Instant::now));
        let problem =
            fault.filter(|_| self.failing_since.is_some_and(|since| since.elapsed() >= GATEWAY_PATIENCE));
        let Some(load) = answer.ok().or_else(|| problem.as_ref().map(|_| Load::default())) else {
            return Ok(Observed::default());
        };
        self.replicas.observe(&function, &listed, &load)?;

        let demand = load.peak.div_ceil(function.settings.concurrency).max(has_new.into());
        let wanted = self.scale(
            &function,
            &status,
            &listed,
            if lacks_bundle { demand.min(listed.len().try_into().unwrap_or(0)) } else { demand },
        )?;
        Ok(Observed {
            revision: function.revision,
            waiting: load.waiting,
            running: load.replicas.iter().map(|it| it.active).fold(0, u32::saturating_add),
            is_idle: wanted == 0 && status.machines.is_empty() && listed.is_empty() && !is_stuck,
            problem: lacks_bundle.then(|| FunctionError::NoBundle.to_string()).or(problem),
        })
    }

    async fn exchange(
        &self,
        function: &Function,
        listed: &[FunctionReplica],
        is_stuck: bool,
    ) -> Result<Load, EngineError> {
        let (gateway, mut set) = (Gateway::of(&self.service.buyer, &self.name)?, ReplicaSet::default());
        (set.concurrency, set.hold_seconds, set.is_stuck) =
            (function.settings.concurrency, function.settings.hold, is_stuck);
        for replica in listed {
            set.replicas.push(gateway.entry(replica, !self.replicas.serves(replica)).await?);
        }
        gateway.exchange(set).await
    }

    /// Returns the pool's size from now on.
    fn scale(
        &mut self,
        function: &Function,
        status: &Status,
        listed: &[FunctionReplica],
        demand: u32,
    ) -> Result<u32, EngineError> {
        let Some((&size, group)) = status.wanted.get(GROUP).zip(status.deployment.template.groups.get(GROUP))
        else {
            return Ok(0);
        };
        let (mut ready, mut starting, now) = (Vec::new(), Vec::new(), self.service.core.now());
        for machine in status
            .machines
            .iter()
            .filter(|it| it.number <= size && matches!(it.state, MachineState::Starting | MachineState::Up))
        {
            let is_ready = listed.iter().any(|it| it.lease == machine.lease);
            if is_ready { &mut ready } else { &mut starting }.push(machine.number);
        }
        // After a restart, the machines that still run count as just needed.
        let demand =
            if self.scaler.is_none() { demand.max(ready.last().copied().unwrap_or(0)) } else { demand };
        let scaler = self.scaler.get_or_insert_default();
        scaler.note(demand.min(group.instances.max), now);
        let needed = scaler.needed(function.settings.idle, now).max(group.instances.min);
        let wanted = pool_size(needed, &ready, &starting).min(group.instances.max);
        if wanted != size {
            self.service.deployments.resize(&self.name, GROUP, wanted)?;
        }
        Ok(wanted)
    }
}
