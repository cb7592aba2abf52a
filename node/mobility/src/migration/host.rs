//! Connects a provider's steps and its peers' requests to the source or destination of a migration.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::InstanceState;
use sublet_core::{
    EngineError,
    moves::{answer_with, never},
};
use sublet_market::{LeaseState, MoveAnswer, MoveProgress, MoveRequest, inquiry::Inquiry};
use sublet_p2p::TunnelStream;
use sublet_provider::{inquiries, machines::Machines, step::Step, transfers::Transfers};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Promise};

use super::{
    destination::{Destination, activation::is_unrecorded},
    record::Records,
    source::{Source, cold::while_leaving},
    state::State,
};

/// The provider's side of migrations. Clones share their state.
#[derive(Clone, Default)]
pub struct Host(Arc<State>);

impl Host {
    /// Answers what the peer `node` asks for because a machine moves.
    pub(crate) async fn take_migration(
        &self,
        machines: &Machines,
        node: B256,
        request: MoveRequest,
        mut stream: TunnelStream,
    ) {
        let (source, destination) = (Source::new(machines, &self.0), Destination::new(machines, &self.0));
        let answer = match request {
            MoveRequest::Order(order) => destination.note_order(node, order, false, false),
            MoveRequest::OrderLive { order, or_cold } => destination.note_order(node, order, true, or_cold),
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
                Ok(parcel) => return source.send_machine(&order, parcel, stream).await,
                Err(answer) => Err(answer),
            },
            MoveRequest::Evacuate { .. } | MoveRequest::Replace { .. } => {
                Err(never("that is asked of a buyer's node"))
            }
        };
        answer_with(&mut stream, &answer.unwrap_or_else(|no| no)).await;
    }

    /// Answers inquiries about images, and leaves the others to the provider.
    pub(super) async fn take_inquiry(
        &self,
        machines: &Machines,
        node: B256,
        inquiry: Inquiry,
        mut stream: TunnelStream,
    ) {
        let source = Source::new(machines, &self.0);
        match inquiry {
            Inquiry::ImageFiles { order, digest } => source.serve_image(node, &order, &digest, stream).await,
            Inquiry::Image { lease } => match source.image_of(node, lease).await {
                Ok(reply) => answer_with(&mut stream, &reply).await,
                Err(no) => answer_with(&mut stream, &no).await,
            },
            other => inquiries::answer(&machines.core().store, node, other, stream).await,
        }
    }
}

#[async_trait]
impl Transfers for Host {
    fn while_leaving(&self, promise: &Promise, instance: Option<&InstanceState>, now: u64) -> Option<Step> {
        Some(while_leaving(promise.departure.as_ref()?, instance, self.0.going.has(&promise.id), now))
    }

    fn progress(&self, lease: B256) -> Option<MoveProgress> {
        self.0.progress.of(lease)
    }

    async fn fetch(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        Destination::new(machines, &self.0).fetch(lease).await
    }

    async fn ready_to_start(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        Destination::new(machines, &self.0).ready_to_start(lease).await
    }

    async fn activate(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        Destination::new(machines, &self.0).activate(lease).await
    }

    async fn pack(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        Source::new(machines, &self.0).pack(lease).await
    }

    async fn take_back(&self, machines: &Machines, lease: B256) -> Result<(), EngineError> {
        Source::new(machines, &self.0).take_back(lease).await
    }

    /// Records the migrations that were activated without their record.
    fn reconcile(
        &self,
        machines: &Arc<Machines>,
        jobs: &Arc<Jobs>,
        open: &[Promise],
    ) -> Result<(), EngineError> {
        let core = machines.core();
        for promise in open.iter().filter(|promise| is_unrecorded(promise) && core.chain.records_moves()) {
            let lease = core.store.get::<ChainLease>(promise.id.as_slice())?;
            let lease = lease.filter(|lease| lease.view.state == LeaseState::Active);
            let Some(lease) = lease else { continue };
            // Its activation need not be deep: the record has a later nonce, so it stands and falls with that. Until a claim, a
            // lease is paid up to its start.
            let activated_at = lease.started_at().unwrap_or(lease.view.paid_until.into());
            let machines = Arc::clone(machines);
            let state = Arc::clone(&self.0);
            let id = promise.id;
            jobs.start(id, async move {
                match Destination::new(&machines, &state).record_move(id, activated_at).await {
                    Ok(()) => JobEnd::Done,
                    Err(error) => {
                        tracing::warn!(lease = %id, %error, "a migration is not on record yet; trying again");
                        JobEnd::Failed
                    }
                }
            });
        }
        Ok(())
    }
}
