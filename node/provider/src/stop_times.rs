//! When machines are to stop by themselves: told to whatever runs them, so that none goes on unpaid if this node dies.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::{Instance, backend::Backend};
use sublet_chain::LeaseView;
use sublet_core::{Core, EngineError};
use sublet_market::LeaseState;
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Promise};

/// What was told of each machine since it or this node was started, in seconds of chain time.
pub(super) struct StopTimes {
    told: Mutex<HashMap<B256, u64>>,
    /// Apart from the steps on machines: a clock that cannot be set must not hold up the end of a machine.
    jobs: Arc<Jobs>,
}

impl StopTimes {
    pub(super) fn new(jobs: Arc<Jobs>) -> Self {
        Self { told: Mutex::default(), jobs }
    }

    pub(super) fn jobs(&self) -> &Arc<Jobs> {
        &self.jobs
    }

    /// Tells the adapter how long each running machine is paid for, where that is news.
    pub(super) fn update(
        self: &Arc<Self>,
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        machines: &HashMap<B256, Instance>,
    ) -> Result<(), EngineError> {
        if adapter.capabilities().watchdog.is_none() {
            return Ok(());
        }
        self.retain_running(machines);
        for id in machines.values().filter(|machine| machine.is_running()).map(|machine| machine.lease) {
            let lease = core.store.get::<ChainLease>(id.as_slice())?;
            let promise = core.store.get::<Promise>(id.as_slice())?;
            let has_come = promise.is_some_and(|promise| promise.arrival.is_some());
            let Some(until) = lease.and_then(|lease| stops_at(&lease.view, has_come)) else { continue };
            if until <= core.now() || self.told.lock().get(&id) == Some(&until) {
                continue;
            }
            let times = Arc::clone(self);
            let core = Arc::clone(core);
            let adapter = Arc::clone(adapter);
            self.jobs.start(id, async move { times.set(&core, &*adapter, id, until).await });
        }
        Ok(())
    }

    async fn set(&self, core: &Core, adapter: &dyn Backend, id: B256, until: u64) -> JobEnd {
        let left = Duration::from_secs(until.saturating_sub(core.now()));
        let set = async { adapter.capabilities().watchdog()?.stop_after(id, left).await };
        match set.await {
            Ok(()) => {
                self.told.lock().insert(id, until);
                JobEnd::Done
            }
            Err(error) => {
                tracing::warn!(lease = %id, %error, "the machine would run on if this node died; trying again");
                JobEnd::Failed
            }
        }
    }

    /// Which machines run now: one that is started again is told again.
    fn retain_running(&self, machines: &HashMap<B256, Instance>) {
        self.told.lock().retain(|id, _| machines.get(id).is_some_and(Instance::is_running));
    }
}

/// Chain time in seconds up to which a machine may run without anybody's doing. Before its activation, which may come
/// while nobody tells the new time: as long as it could be paid for. One that has come from another provider is started there
/// again if its lease does not begin in time, so it must have stopped here by then.
pub(super) fn stops_at(view: &LeaseView, has_come: bool) -> Option<u64> {
    match view.state {
        LeaseState::Opened if has_come => Some(view.activate_by.into()),
        LeaseState::Active => Some(view.funded_until.into()),
        LeaseState::Opened => Some(u64::from(view.activate_by).saturating_add(view.duration.into())),
        LeaseState::None | LeaseState::Ended => None,
    }
}

#[cfg(test)]
mod tests {
    use sublet_adapter::InstanceState;

    use super::*;
    use sublet_core::samples::{ACTIVATE_BY, FUNDED_UNTIL, view};

    #[test]
    fn no_machine_outlives_what_can_be_paid_for_it() {
        let until = |state| stops_at(&view(state), false);
        assert_eq!(until(LeaseState::Active), Some(FUNDED_UNTIL.into()));
        assert_eq!(until(LeaseState::Opened), Some(u64::from(ACTIVATE_BY) + 3_600));
        assert_eq!(until(LeaseState::Ended), None);
    }

    #[test]
    fn a_machine_that_has_come_stops_before_its_first_provider_starts_it_again() {
        assert_eq!(stops_at(&view(LeaseState::Opened), true), Some(ACTIVATE_BY.into()));
        assert_eq!(stops_at(&view(LeaseState::Active), true), Some(FUNDED_UNTIL.into()));
    }

    #[test]
    fn a_machine_that_was_started_again_is_told_again() {
        let times = StopTimes::new(Jobs::new(tokio_util::sync::CancellationToken::new()));
        let id = B256::repeat_byte(1);
        let machine = |state| Instance {
            lease: id,
            id: "a".into(),
            state,
            access: None,
            total: sublet_market::Resources::default(),
        };
        times.told.lock().insert(id, 7);
        times.retain_running(&HashMap::from([(id, machine(InstanceState::Running))]));
        assert_eq!(times.told.lock().get(&id), Some(&7));
        times.retain_running(&HashMap::from([(id, machine(InstanceState::Starting))]));
        assert!(times.told.lock().is_empty());
    }
}
