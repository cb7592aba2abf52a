//! Functions.

use prometheus::IntGauge;
use sublet_engine::{Core, EngineError, counters::Register};
use sublet_store::{Function, FunctionReplica, ReplicaPhase};

use super::values::whole;

pub(super) struct FunctionMetrics {
    ready: IntGauge,
    failing: IntGauge,
}

impl FunctionMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        Ok(Self {
            ready: new
                .gauge("sublet_function_machines_ready", "Machines of functions that take requests.")?,
            failing: new.gauge(
                "sublet_functions_failing",
                "Functions that have given up a machine, and have not recovered since.",
            )?,
        })
    }

    pub(super) fn refresh(&self, Core { store, .. }: &Core) -> Result<(), EngineError> {
        self.ready.set(whole(store.all_where(|it: &FunctionReplica| it.phase == ReplicaPhase::Ready)?.len()));
        self.failing.set(whole(store.all_where(|it: &Function| it.failure.is_some())?.len()));
        Ok(())
    }
}
