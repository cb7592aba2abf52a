//! One step for one workload: ask its machine, send what is missing, record what was seen.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_core::{EngineError, guest::agent::Agent, incidents::CONTAINER_EXITED};
use sublet_runtime::JobEnd;
use sublet_store::{Workload, WorkloadKind, WorkloadObservation, WorkloadPhase};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{
    Workloads,
    report::{self, Job, REPORTER, Report},
};
use crate::deployments::{MachineState, Status};

const AGENT: Agent =
    Agent { name: "containers", script: concat!(include_str!("agent.sh"), include_str!("bundle.sh")) };
/// Between two steps of a workload that is starting. Each is a login.
const STARTING_PAUSE: Duration = Duration::from_secs(2);
/// Logins take at most a fraction of a slow machine's time: the pause is this many times the last step, unless that was a delivery.
const PAUSE_PER_STEP: u32 = 4;
/// Between two steps of one that has started or failed.
const SETTLED_PAUSE: Duration = Duration::from_secs(15);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// What a step has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Observed,
    Delivered,
}

impl Workloads {
    /// A failure becomes the workload's problem, and is tried again.
    pub(super) async fn reconcile(self: Arc<Self>, workload: Workload, stop: CancellationToken) -> JobEnd {
        let mut seen = workload.observed.clone();
        let began = Instant::now();
        let Some(done) = stop.run_until_cancelled(Box::pin(self.observe(&workload, &mut seen))).await else {
            return JobEnd::Done;
        };
        if let Err(error) = &done {
            seen.problem = Some(format!("cannot reach its machine: {error}"));
        }
        let phase = seen.phase;
        let took = began.elapsed();
        if let Err(error) = self.record(&workload, seen) {
            tracing::warn!(workload = workload.name, %error, "cannot record what was seen of a workload");
            return JobEnd::Failed;
        }
        next_step(phase, done.ok(), took)
    }

    /// Discards what was seen of a revision that is outdated by now.
    fn record(&self, workload: &Workload, seen: WorkloadObservation) -> Result<(), EngineError> {
        if seen == workload.observed {
            return Ok(());
        }
        let name = &workload.name;
        let has_crashed =
            workload.kind == WorkloadKind::Container && seen.exit_code.is_some_and(|code| code != 0);
        if let (true, Some(problem), Some(lease)) = (has_crashed, &seen.problem, seen.lease) {
            let what = format!("{name}: {problem}; its machine was given up");
            self.core.raise(CONTAINER_EXITED, lease, what, format!("sublet container logs {name}"))?;
        }
        self.core.store.update::<Workload>(name.as_bytes(), |stored| {
            if stored.revision == workload.revision {
                stored.observed = seen;
            }
        })?;
        Ok(())
    }

    async fn observe(
        &self,
        workload: &Workload,
        seen: &mut WorkloadObservation,
    ) -> Result<Step, EngineError> {
        let lease = match machine_of(&self.deployments.one(&workload.name)?) {
            Ok(lease) => lease,
            Err(phase) => {
                (seen.phase, seen.problem, seen.warning) = (phase, None, None);
                return Ok(Step::Observed);
            }
        };
        if seen.lease != Some(lease) {
            let phase = WorkloadPhase::Starting;
            // A migrated machine has its disk.
            let has_run = seen.has_run;
            *seen =
                WorkloadObservation { phase, lease: Some(lease), has_run, ..WorkloadObservation::default() };
            // A first machine has nothing to report, which saves a login. A restored home may lack the bundle, and has to ask.
            if !has_run && self.bundles.path(workload.revision).is_file() {
                return self.deliver(workload, lease, seen).await;
            }
        }
        let report =
            Report::parse(&self.buyer.connections.run_script(lease, &REPORTER.call(&[], &["report"])).await?);
        if report.revision != Some(workload.revision) {
            return self.deliver(workload, lease, seen).await;
        }
        seen.has_run |= report.has_run;
        (seen.problem, seen.warning, seen.log) = (report.problem(), report.warning, report.log);
        match report.job {
            Job::Starting => seen.phase = WorkloadPhase::Starting,
            Job::Failed => seen.phase = failed(workload, seen),
            Job::Exited { code, .. } if workload.kind != WorkloadKind::Compose => {
                (seen.phase, seen.exit_code) = (WorkloadPhase::Ended, Some(code));
            }
            Job::Ready | Job::Exited { .. } => {
                (seen.phase, seen.has_run) = (WorkloadPhase::Running, true);
                let opened = self.open_ports(workload, lease).await;
                if let Err(error) = self.publish(workload, lease, seen).await {
                    seen.problem = Some(format!("a port has no public address: {error}"));
                }
                if let Err(error) = opened {
                    seen.problem = Some(format!("a new port is not open: {error}"));
                }
            }
        }
        Ok(Step::Observed)
    }

    async fn deliver(
        &self,
        workload: &Workload,
        lease: B256,
        seen: &mut WorkloadObservation,
    ) -> Result<Step, EngineError> {
        // Sending it again would fail in the same way.
        if seen.phase == WorkloadPhase::Failed {
            return Ok(Step::Observed);
        }
        (seen.phase, seen.problem) = (WorkloadPhase::Starting, None);
        let bundle = self.bundles.path(workload.revision);
        let Ok(bytes) = bundle.metadata().map(|file| file.len().to_string()) else {
            let problem = "its files are not in this home, as after a restore from backup: start it again";
            (seen.phase, seen.problem) = (WorkloadPhase::Failed, Some(problem.to_owned()));
            return Ok(Step::Observed);
        };
        let container = if workload.kind == WorkloadKind::Compose { "" } else { &workload.name };
        let install = ["install", &workload.revision.to_string(), &bytes, container];
        if let Err(error) = AGENT.upload(&self.buyer.connections.guest(lease)?, &install, &bundle).await {
            let Some(cause) = report::full_disk(&error.to_string()) else { return Err(error) };
            (seen.phase, seen.problem) = (failed(workload, seen), Some(cause.to_owned()));
        }
        Ok(Step::Delivered)
    }
}

/// When to poll again after a step, which is `None` if it has failed.
fn next_step(phase: WorkloadPhase, step: Option<Step>, took: Duration) -> JobEnd {
    let pause = took * PAUSE_PER_STEP;
    match (phase, step) {
        // A login that timed out has still cost a busy machine its time.
        (_, None) if pause > SETTLED_PAUSE => JobEnd::Later(pause.min(LONGEST_PAUSE)),
        (_, None) => JobEnd::Failed,
        (WorkloadPhase::Renting | WorkloadPhase::Booting | WorkloadPhase::Ended, _) => JobEnd::Done,
        // A large bundle takes long on a fast machine too.
        (WorkloadPhase::Starting, Some(Step::Delivered)) => JobEnd::Later(STARTING_PAUSE),
        (WorkloadPhase::Starting, _) => JobEnd::Later(pause.clamp(STARTING_PAUSE, LONGEST_PAUSE)),
        (WorkloadPhase::Running | WorkloadPhase::Failed, _) => {
            JobEnd::Later(pause.clamp(SETTLED_PAUSE, LONGEST_PAUSE))
        }
    }
}

/// The machine stays if its disk may have data, or if its owner can correct the project in place.
fn failed(workload: &Workload, seen: &WorkloadObservation) -> WorkloadPhase {
    match workload.kind {
        WorkloadKind::Compose => WorkloadPhase::Failed,
        WorkloadKind::Container if seen.has_run => WorkloadPhase::Failed,
        WorkloadKind::Container | WorkloadKind::AttachedContainer => WorkloadPhase::Ended,
    }
}

/// The lease of the machine that serves, or what the workload waits for. Two are up only at the end of a migration.
fn machine_of(status: &Status) -> Result<B256, WorkloadPhase> {
    let current = |state| status.machines.iter().filter(move |one| one.is_current && one.state == state);
    match current(MachineState::Up).collect::<Vec<_>>()[..] {
        [machine] => Ok(machine.lease),
        [] if current(MachineState::Starting).next().is_none() => Err(WorkloadPhase::Renting),
        _ => Err(WorkloadPhase::Booting),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_login_postpones_the_next_one_and_a_long_upload_does_not() {
        for (step, took, pause) in
            [(Some(Step::Delivered), 20, 2), (Some(Step::Observed), 5, 20), (None, 30, 60)]
        {
            let end = next_step(WorkloadPhase::Starting, step, Duration::from_secs(took));
            assert_eq!(end, JobEnd::Later(Duration::from_secs(pause)), "{step:?}");
        }
    }
}
