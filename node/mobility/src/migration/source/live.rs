//! A machine that leaves while it runs. Its lease stays as it is until the last moment: then the machine stands still, and is either
//! released as any other that leaves, or goes on here.
//!
//! ```text
//!   destination: Live ──▶ noted; the machine runs on
//!          Disk ──▶ its disk, and what is written meanwhile
//!          Memory ▶ its memory; it stands still ── Release ▶ fenced, signed
//!                                               └─ silence of RELEASED_WITHIN: it goes on here
//! ```

#![expect(clippy::result_large_err, reason = "a refusal is what is answered, once a request")]

use std::time::Duration;

use alloy_primitives::B256;
use sublet_adapter::{ErrorKind, LiveMover};
use sublet_base::failpoint;
use sublet_core::{
    EngineError,
    moves::{ANSWER_LIMIT, answer_with, never, not_now, write_message},
};
use sublet_market::{Form, MoveAnswer, MoveOrder};
use sublet_p2p::TunnelStream;
use sublet_provider::promises;
use sublet_store::{Departure, Promise};
use tokio::time::{sleep, timeout};

use super::Source;
use crate::migration::{error::MigrationError, going::Stream};

/// How long a machine stands still for its destination to say that it has all of it.
const RELEASED_WITHIN: Duration = Duration::from_secs(5);

impl Source<'_> {
    fn live(&self) -> Result<&dyn LiveMover, MoveAnswer> {
        self.mover()?.live().ok_or_else(|| never("machines of this provider stand still when they leave"))
    }

    /// Takes in that a machine is to leave while it runs, unless its destination's host is another kind.
    pub(crate) async fn leave_running(
        &self,
        node: B256,
        order: &MoveOrder,
        there: &Form,
    ) -> Result<MoveAnswer, MoveAnswer> {
        let promise = self.leaving(node, order)?;
        if let Some(departure) = &promise.departure
            && (departure.order.to != order.to || !departure.live || departure.release.is_some())
        {
            return Err(MoveAnswer::NotNow("the machine is leaving already".to_owned()));
        }
        let live = self.live()?;
        let here = live.form(order.from).await.map_err(|error| match error.kind() {
            ErrorKind::Permanent => never(error.problem()),
            _ => not_now(&error),
        })?;
        if let Some(why) = here.difference(there) {
            return Err(never(&why));
        }
        let instance = self.machines.backend().describe(order.from).await.map_err(|e| not_now(&e))?;
        if !instance.is_some_and(|instance| instance.is_running()) {
            // It may stand still for an attempt that has just failed, and goes on in a moment.
            let is_going = self.going.has(&order.from);
            let why = "the machine does not run";
            return Err(if is_going { MoveAnswer::NotNow(why.to_owned()) } else { never(why) });
        }
        let who = live.traveller(order.from).await.map_err(|e| not_now(&e))?;
        let departure = Departure { live: true, ..self.departure(order).await? };
        let noted =
            promises::update(&self.core.store, order.from, |promise| promise.departure = Some(departure));
        noted.map_err(|e| not_now(&e))?;
        failpoint::reach(&["provider.leave_running.noted"]);
        tracing::info!(lease = %order.from, to = %order.to, taker = %node, "its buyer is migrating the machine to another \
         provider while it runs");
        Ok(MoveAnswer::Travels(who))
    }

    /// Until when a machine may leave while it runs, if it is to, for the one who asks.
    fn deadline(&self, node: B256, order: &MoveOrder) -> Result<u64, MoveAnswer> {
        let departure = self.leaving(node, order)?.departure;
        let is_it = |departure: &Departure| {
            departure.live && departure.order.to == order.to && departure.release.is_none()
        };
        // One that stands still has a last word to wait for.
        if let Some(departure) = departure.filter(is_it)
            && self.going.sent(&order.from).is_none()
        {
            return Ok(departure.start_by);
        }
        Err(MoveAnswer::NotNow("the machine stays with its first provider: begin anew".to_owned()))
    }

    /// Copies the disk of a machine that leaves, for as long as its destination listens.
    pub(crate) async fn serve_disk(&self, node: B256, order: &MoveOrder, mut stream: TunnelStream) {
        let Ok(live) = self.live() else { return };
        let Some((open, left)) = self.begin(node, order, &mut stream).await else { return };
        let copied = tokio::select! {
            () = open.cut.cancelled() => return,
            () = sleep(left) => return,
            copied = live.send_disk(order.from, Box::new(stream)) => copied,
        };
        if let Err(error) = copied {
            tracing::warn!(lease = %order.from, %error, "the disk of a machine that leaves is not copied");
        }
    }

    /// Says whether a stream can be served, which begins behind the answer, and for how long the machine may take to leave.
    /// Nobody but its destination counts as one who takes it.
    async fn begin(
        &self,
        node: B256,
        order: &MoveOrder,
        stream: &mut TunnelStream,
    ) -> Option<(Stream<'_>, Duration)> {
        match self.deadline(node, order) {
            Ok(start_by) => {
                let open = self.going.open(order.from);
                let said = timeout(ANSWER_LIMIT, write_message(stream, &MoveAnswer::Noted)).await;
                let left = Duration::from_secs(start_by.saturating_sub(self.core.now()));
                matches!(said, Ok(Ok(()))).then_some((open, left))
            }
            Err(no) => {
                answer_with(stream, &no).await;
                None
            }
        }
    }

    /// Copies the memory of a machine that leaves once its disk is there, and sees to it that it goes on somewhere.
    pub(crate) async fn serve_memory(&self, node: B256, order: &MoveOrder, mut stream: TunnelStream) {
        let lease = order.from;
        let Ok(live) = self.live() else { return };
        let Some((open, left)) = self.begin(node, order, &mut stream).await else { return };
        let sent = async {
            live.copied(lease).await?;
            let performance = self.machines.checkpoint(lease, false).await?;
            self.note_departure(lease, |departure| departure.performance = performance)?;
            failpoint::reach(&["provider.serve.copied"]);
            Ok::<_, EngineError>(live.send_memory(lease, Box::new(stream)).await?)
        };
        let late = || EngineError::from(MigrationError::LeftLate);
        let reporting = self.progress.line(lease).follow(|| async { live.progress(lease).await.ok() });
        let sent = tokio::select! {
            sent = timeout(left, sent) => sent.unwrap_or_else(|_| Err(late())),
            never = reporting => match never {},
        };
        match sent {
            Ok(sent) => {
                self.going.note_sent(lease, Some(sent));
                failpoint::reach(&["provider.serve.sent"]);
                sleep(RELEASED_WITHIN).await;
            }
            Err(error) => tracing::warn!(%lease, %error, "a machine that was to leave while it runs stays"),
        }
        // Its disk's stream may be what keeps it from going on.
        open.cut.cancel();
        if let Err(error) = self.stay_unless_released(lease).await {
            tracing::warn!(%lease, %error, "a machine cannot go on yet that was to leave; trying again");
        }
        drop(open);
        self.core.wake.provider.notify_one();
    }

    async fn stay_unless_released(&self, lease: B256) -> Result<(), EngineError> {
        let _turn = self.going.turn.lock().await;
        self.going.note_sent(lease, None);
        let promise = self.core.store.get::<Promise>(lease.as_slice())?;
        match promise.and_then(|promise| promise.departure) {
            Some(departure) if departure.live && departure.release.is_none() => self.stay(lease).await,
            _ => Ok(()),
        }
    }

    /// Lets a machine go on here that was to leave while it runs, and was not let go. The caller has the turn.
    pub(crate) async fn stay(&self, lease: B256) -> Result<(), EngineError> {
        let Some(mover) = self.machines.backend().capabilities().migration else { return Ok(()) };
        mover.fence(lease, false).await?;
        if let Some(live) = mover.live() {
            live.stay(lease).await?;
        }
        promises::update(&self.core.store, lease, |promise| promise.departure = None)
    }
}
