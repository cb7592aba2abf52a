//! Machines that leave for another provider, and those that come from one.
//!
//! ```text
//!            giver (this lease: Active)                       taker (its lease: Opened)
//!   Order ───────────────────────────────────────────────▶ noted; step Fetch:
//!   Pack     noted: the machine is stopped and packed  ◀── until it is packed
//!   Fetch    its blocks                                ──▶ on disk, then unpacked
//!   Release  fenced on disk, then signed               ──▶ on disk, then started and activated
//! ```
//!
//! A machine that is to run until the end goes another way up to the release: live.rs.
//!
//! Up to the release, silence of [`PATIENCE`] seconds lets the giver start the machine again, and the taker begins anew. After
//! it, only the chain does: the taker's lease has not begun in time, and by then its machine has stopped by itself.

mod arrive;
mod give;
mod image;
mod live;
mod progress;
mod record;
mod take;

use alloy_primitives::B256;
use sublet_market::{MoveAnswer, MoveProgress, MoveRequest};
use sublet_p2p::TunnelStream;
use sublet_store::Promise;

use self::{live::Going, progress::Board};
use super::Provider;
use crate::{EngineError, moves::answer_with};

pub(super) use self::give::while_leaving;

/// How long the taker of a machine may be silent before it is started here again, seconds.
const PATIENCE: u64 = 60;
/// How long before its lease can begin no more a machine that has not come is given up, seconds: who gives up in time loses a
/// notice of its bond, who does not all of it.
const IN_TIME: u64 = 60;
/// How long after its last chance to begin a machine has surely stopped at its taker's, seconds: it shuts down within 20.
const GRACE: u64 = 60;

/// Until when a machine may come here for a lease that has to begin by `activate_by`. Without its buyer's word from where, it is
/// waited for half as long.
pub(super) fn comes_until(promise: &Promise, activate_by: u32) -> u64 {
    let within = u64::from(promise.accept.order.activate_within);
    let rest = if promise.arrival.is_some() { (within / 4).min(IN_TIME) } else { within / 2 };
    u64::from(activate_by).saturating_sub(rest)
}

/// What is known of moves beside what is on disk.
#[derive(Default)]
pub(super) struct Moves {
    /// Held while a machine is released or taken back.
    turn: tokio::sync::Mutex<()>,
    /// How far each machine is that comes or leaves.
    progress: Board,
    /// Machines that leave while they run.
    going: Going,
}

impl Moves {
    /// Whether a machine is leaving at this moment while it runs.
    pub(super) fn is_going(&self, lease: &B256) -> bool {
        self.going.has(lease)
    }
}

impl Provider {
    /// How far the machine of a lease is, while it is copied from here or to here.
    pub fn move_progress(&self, lease: B256) -> Option<MoveProgress> {
        self.moves.progress.of(lease)
    }

    /// Answers what the peer `node` asks for because a machine moves.
    pub(crate) async fn take_migration(&self, node: B256, request: MoveRequest, mut stream: TunnelStream) {
        let answer = match request {
            MoveRequest::Order(order) => self.note_order(node, order, false, false),
            MoveRequest::OrderLive { order, or_cold } => self.note_order(node, order, true, or_cold),
            MoveRequest::Live { order, form } => self.leave_running(node, &order, &form).await,
            MoveRequest::Disk { order } => return self.serve_disk(node, &order, stream).await,
            MoveRequest::Memory { order } => return self.serve_memory(node, &order, stream).await,
            MoveRequest::Progress { order } => self
                .leaving(node, &order)
                .map(|_| self.move_progress(order.from).map_or(MoveAnswer::Noted, MoveAnswer::Progress)),
            MoveRequest::Pack { order, image, disk_gib } => self.leave(node, &order, &image, disk_gib).await,
            MoveRequest::Release { order, sha256 } => self.release(node, &order, sha256).await,
            MoveRequest::Sign { order, migration } => self.sign_record(node, &order, &migration).await,
            MoveRequest::Fetch { order, have } => match self.packed_for(node, &order, have).await {
                Ok(parcel) => return self.send_machine(&order, parcel, stream).await,
                Err(answer) => Err(answer),
            },
            MoveRequest::Evacuate { .. } | MoveRequest::Replace { .. } => {
                Err(never("that is asked of a buyer's node"))
            }
        };
        answer_with(&mut stream, &answer.unwrap_or_else(|no| no)).await;
    }
}

/// An answer to what cannot be judged now.
pub(super) fn not_now(error: &dyn std::fmt::Display) -> MoveAnswer {
    tracing::warn!(%error, "cannot answer about a machine that moves");
    MoveAnswer::NotNow("the provider cannot answer now: try again".to_owned())
}

/// Nothing is signed about a lease before that is known.
fn start_unknown() -> EngineError {
    EngineError::Unavailable("the lease's activation is not deep enough in the chain yet".to_owned())
}

pub(super) fn never(why: &str) -> MoveAnswer {
    MoveAnswer::Refused(why.to_owned())
}
