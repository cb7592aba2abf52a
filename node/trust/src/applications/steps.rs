//! What an orchestrator does, one step at a time.

use std::{collections::BTreeMap, sync::atomic::Ordering};

use alloy_primitives::keccak256;
use sublet_adapter::{ErrorKind, backend::offer_traits};
use sublet_base::failpoint;
use sublet_chain::Application;
use sublet_contracts::{
    Application as Contract,
    IApplication::{self, Epoch},
};
use sublet_core::EngineError;
use sublet_infra::confidential::SEV_SNP;

use super::{
    Orchestrator,
    decide::Step,
    plan::{Plan, Seat},
};
use crate::{applications::error::ApplicationError, confidential::Assigned};

/// Workers that one transaction reports: some 100,000 gas each the first time.
const MAX_REPORTS: usize = 100;

impl Orchestrator {
    pub(super) async fn take(
        &self,
        step: Step,
        application: &Application,
        plan: &Plan,
        epoch: &Epoch,
    ) -> Result<(), EngineError> {
        match step {
            Step::Run(id) => match plan.seats.iter().find(|seat| seat.id == id) {
                Some(seat) => {
                    let done = Box::pin(self.run_worker(application, epoch.number, seat)).await;
                    if let Err(error) = &done {
                        self.service.fitness.note_unfit(application, epoch, error).await?;
                    }
                    done
                }
                None => Ok(()),
            },
            Step::Remove(id) => {
                if !application.is_confirmed(epoch).await? {
                    return Err(ApplicationError::EpochUnconfirmed { epoch: epoch.number }.into());
                }
                tracing::info!(worker = %id, "this worker is another host's now, or none's: it is removed here");
                failpoint::reach(&["infra.remove"]);
                self.adapter.deprovision(id).await?;
                self.inside.forget(id);
                Ok(())
            }
            Step::Report => {
                let done = self.report(application, plan, epoch).await;
                let is_blocked = matches!(&done, Err(EngineError::Chain(error)) if error.revert_name() == Some("IsBlocked"));
                self.service.fitness.is_report_blocked.store(is_blocked, Ordering::SeqCst);
                done
            }
            Step::Resign => {
                tracing::warn!("misses or a forfeit would cost this host stake: it leaves, to keep it");
                Ok(application.send(Contract::resignCall {}).await.map(drop)?)
            }
            Step::Attest => self.findings.attest(application, epoch.number, plan).await,
            Step::Close => {
                plan.wait_for_turn(self.core.chain.address(), epoch.number).await;
                let done = application.send(Contract::closeEpochCall {}).await;
                if done.as_ref().is_err_and(|error| error.revert_name() == Some("NotDue")) {
                    self.state.lock().round.note_refusal(self.core.now());
                }
                Ok(done.map(drop)?)
            }
            Step::Open(block) => {
                plan.wait_for_turn(self.core.chain.address(), epoch.number).await;
                let header = application.header(block).await?;
                match application.send(Contract::openEpochCall { header }).await {
                    // So old that the chain does not know it any more: another block is drawn.
                    Err(error) if error.revert_name() == Some("WrongHeader") => {
                        Ok(application.send(Contract::closeEpochCall {}).await.map(drop)?)
                    }
                    opened => Ok(opened.map(drop)?),
                }
            }
        }
    }

    async fn run_worker(
        &self,
        application: &Application,
        epoch: u32,
        seat: &Seat,
    ) -> Result<(), EngineError> {
        self.provision(seat).await?;
        let Some(sealed) = &seat.sealed else { return Ok(()) };
        let ipfs_gateway = self.settings.ipfs_gateway.as_deref();
        let worker =
            Assigned { application, epoch, seat: seat.number, machine: seat.id, sealed, ipfs_gateway };
        self.service
            .fitness
            .waiting_for(seat, Box::pin(self.service.confidential.start(&*self.adapter, &worker)))
            .await
    }

    async fn provision(&self, seat: &Seat) -> Result<(), EngineError> {
        let mut has = offer_traits(self.adapter.as_ref(), None);
        if seat.sealed.is_some() && !has.iter().any(|one| one == SEV_SNP) {
            return Err(ApplicationError::NoTee { worker: seat.name.clone() }.into());
        }
        has.extend(self.settings.traits.iter().map(ToOwned::to_owned));
        if let Some(lacks) = seat.order.traits.iter().find(|one| !has.iter().any(|own| own == one)) {
            return Err(
                ApplicationError::HostLacks { worker: seat.name.clone(), lacks: lacks.to_owned() }.into()
            );
        }
        if let Some(capacity) = &self.settings.capacity {
            let mut others =
                self.adapter.list().await?.into_iter().filter(|machine| machine.lease != seat.id);
            let all = others.try_fold(seat.order.unit, |sum, machine| sum.checked_add(&machine.total));
            if !all.is_some_and(|all| capacity.covers(&all)) {
                self.state.lock().no_room.insert(seat.id);
                return Err(ApplicationError::NoRoom { worker: seat.name.clone() }.into());
            }
        }
        failpoint::reach(&["infra.run"]);
        let done = self.adapter.provision(&seat.order).await;
        if done.as_ref().is_err_and(|error| error.kind() == ErrorKind::Quota) {
            self.state.lock().no_room.insert(seat.id);
        }
        Ok(done.map(drop)?)
    }

    /// Says that the workers are up, and that this host goes on in the next epoch.
    async fn report(&self, application: &Application, plan: &Plan, epoch: &Epoch) -> Result<(), EngineError> {
        let mut places = BTreeMap::new();
        for machine in self.adapter.list().await? {
            let access = machine.access.map(|access| format!("{}:{}", access.host, access.port));
            places.insert(machine.lease, access.unwrap_or(machine.id));
        }
        let report = |seat: &Seat| {
            let place = places
                .get(&seat.id)
                .ok_or_else(|| ApplicationError::WorkerGone { worker: seat.name.clone() })?;
            Ok(IApplication::Report {
                seat: seat.number,
                addressHash: keccak256(place),
                measurement: seat.measurement,
            })
        };
        let reports = plan.seats.iter().map(report).collect::<Result<Vec<_>, EngineError>>()?;
        let parts = reports.chunks(MAX_REPORTS).map(<[_]>::to_vec);
        // Who has nothing but reserves says that too.
        for reports in parts.chain(reports.is_empty().then(Vec::new)) {
            application.report(epoch.number, self.core.node, reports).await?;
        }
        failpoint::reach(&["infra.reported"]);
        self.state.lock().reported = Some((epoch.number, plan.ids()));
        Ok(())
    }
}
