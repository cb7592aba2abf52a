//! Connects a provider's steps and its peers' requests to the source or destination of a migration.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::InstanceState;
use sublet_core::{
    EngineError,
    moves::{answer_with, never},
};
use sublet_market::{LeaseState, MoveAnswer, MoveProgress, MoveRequest};
use sublet_p2p::TunnelStream;
use sublet_provider::{machines::Machines, step::Step, transfers::Transfers};
use sublet_runtime::Jobs;
use sublet_store::{ChainLease, Promise};

use super::{
    destination,
    going::Going,
    progress::Board,
    record::{Records, is_unrecorded},
    source::{Source, cold::while_leaving},
};
use crate::job_end;

/// The provider's side of migrations. Clones share their state.
#[derive(Clone, Default)]
pub struct Host {
    progress: Arc<Board>,
    going: Arc<Going>,
}

impl Host {
    pub(super) fn source<'a>(&'a self, machines: &'a Machines) -> Source<'a> {
        Source { core: machines.core(), machines, progress: &self.progress, going: &self.going }
    }

    /// Answers what the peer `node` asks for because a machine moves.
    pub(crate) async fn take_migration(
        &self,
        machines: &Machines,
        node: B256,
        request: MoveRequest,
        mut stream: TunnelStream,
    ) {
        let source = self.source(machines);
        let answer = match request {
            MoveRequest::Order(order) => destination::note_order(machines.core(), node, order, false, false),
            MoveRequest::OrderLive { order, or_cold } => {
                destination::note_order(machines.core(), node, order, true, or_cold)
            }
            MoveRequest::Live { order, form } => source.leave_running(node, &order, &form).await,
            MoveRequest::Disk { order } => return source.serve_disk(node, &order, stream).await,
            MoveRequest::Memory { order } => return source.serve_memory(node, &order, stream).await,
            MoveRequest::Progress { order } => source
                .leaving(node, &order)
                .map(|_| self.progress(order.from).map_or(MoveAnswer::Noted, MoveAnswer::Progress)),
            MoveRequest::Pack { order, image, disk_gib } => {
                source.leave(node, &order, &image, disk_gib).await
            }
            MoveRequest::Release { order, sha256 } => source.release(node, &order, sha256).await,
            MoveRequest::Sign { order, migration } => {
                Records { core: machines.core() }.sign_record(node, &order, &migration).await
            }
            MoveRequest::Fetch { order, have } => match source.packed_for(node, &order, have).await {
                Ok(snapshot) => return source.send_machine(&order, snapshot, stream).await,
                Err(answer) => Err(answer),
            },
            MoveRequest::Evacuate { .. } | MoveRequest::Replace { .. } => {
                Err(never("that is asked of a buyer's node"))
            }
        };
        answer_with(&mut stream, &answer.unwrap_or_else(|no| no)).await;
    }
}

#[async_trait]
impl Transfers for Host {
    fn while_leaving(&self, promise: &Promise, instance: Option<&InstanceState>, now: u64) -> Option<Step> {
        Some(while_leaving(promise.departure.as_ref()?, instance, self.going.has(&promise.id), now))
    }

    fn progress(&self, lease: B256) -> Option<MoveProgress> {
        self.progress.of(lease)
    }

    async fn fetch(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        destination::fetch(machines, &self.progress, lease).await
    }

    async fn ready_to_start(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        destination::ready_to_start(machines, lease).await
    }

    async fn activate(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        Records { core: machines.core() }.activate(lease).await
    }

    async fn pack(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        self.source(machines).pack(lease).await
    }

    async fn take_back(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        self.source(machines).take_back(lease).await
    }

    /// Records the migrations that were activated without their record.
    fn reconcile(
        &self,
        machines: &Arc<Machines>,
        jobs: &Arc<Jobs>,
        open: &[Promise],
    ) -> Result<(), EngineError> {
        let core = machines.core();
        for promise in
            open.iter().filter(|promise| is_unrecorded(promise) && core.chain.migrations().records_moves())
        {
            let lease = core.store.get::<ChainLease>(promise.id.as_slice())?;
            let lease = lease.filter(|lease| lease.view.state == LeaseState::Active);
            let Some(lease) = lease else { continue };
            // Its activation need not be confirmed: the record has a later nonce, so it stands and falls with that. Until a
            // claim, a lease is paid up to its start.
            let activated_at = lease.started_at().unwrap_or(lease.view.paid_until.into());
            let machines = Arc::clone(machines);
            let id = promise.id;
            jobs.start(id, async move {
                let recorded = Records { core: machines.core() }.record_move(id, activated_at).await;
                job_end(id, "a migration is not on record yet; trying again", recorded)
            });
        }
        Ok(())
    }
}
