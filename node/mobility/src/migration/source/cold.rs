//! The source's part: the machine is stopped, packed, handed over and let go; or taken back.

#![expect(clippy::result_large_err, reason = "a refusal is what is answered, once a request")]

use std::{io, time::Duration};

use alloy_primitives::B256;
use ring::digest::{SHA256, digest};
use sublet_adapter::{InstanceState, Parcel, backend::Migration};
use sublet_base::{failpoint, phase::ProviderPhase};
use sublet_core::{
    Core, EngineError,
    moves::{is_signed, never, not_now, write_message},
};
use sublet_market::{
    EndReason, LeaseState, Left, MoveAnswer, MoveOrder, MoveProgress, Release,
    migration::{MOVE_BLOCK_BYTES, charge},
};
use sublet_p2p::TunnelStream;
use sublet_provider::{promises, step::Step};
use sublet_store::{ChainLease, Departure, Promise};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

use super::Source;
use crate::migration::error::MigrationError;

/// How long the destination of a machine may be silent before it is started here again, seconds.
const PATIENCE: u64 = 60;
/// How long after its last chance to begin a machine has surely stopped at its destination's, seconds: it shuts down within 20.
const GRACE: u64 = 60;
/// How long one block may take: a mebibyte at 20 KiB/s.
const BLOCK_LIMIT: Duration = Duration::from_secs(50);
/// How often it is noted that a destination is there, seconds.
const NOTE_EVERY: u64 = 10;

/// What is next for a machine that leaves, while its lease is paid for; `now` is chain time.
pub(crate) fn while_leaving(
    departure: &Departure,
    instance: Option<&InstanceState>,
    is_going: bool,
    now: u64,
) -> Step {
    let since_heard = now.saturating_sub(departure.heard_at);
    match departure {
        Departure { live: true, release: None, .. } => {
            let runs = instance == Some(&InstanceState::Running);
            let is_late = since_heard > PATIENCE || now >= departure.start_by;
            if !is_going && (!runs || is_late) { Step::TakeBack } else { Step::Wait }
        }
        Departure { has_moved: true, .. } => Step::Wait,
        // The chain tells, now and then.
        Departure { release: Some(_), .. } if since_heard > NOTE_EVERY => Step::TakeBack,
        Departure { release: Some(_), .. } => Step::Wait,
        // Whoever asks for it: it can begin nowhere else any more.
        _ if since_heard > PATIENCE || now >= departure.start_by => Step::TakeBack,
        Departure { fault: Some(_), .. } => Step::Wait,
        _ if instance.is_some_and(InstanceState::is_up) => Step::SwitchOff,
        Departure { packed: None, .. } => Step::Pack,
        _ => Step::Wait,
    }
}

/// What the chain says of a machine that was let go, by the lease that it was to go on in.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Begun,
    /// It has not begun, and never will.
    Never,
    /// Its destination may start it yet, or has not surely stopped it.
    Open,
}

/// Whether a lease is billed, or ever was.
pub(crate) fn has_begun(state: LeaseState, reason: Option<EndReason>) -> bool {
    let is_void = matches!(reason, Some(EndReason::Aborted | EndReason::Cancelled));
    state == LeaseState::Active || (state == LeaseState::Ended && !is_void)
}

fn outcome_of(state: LeaseState, reason: Option<EndReason>, start_by: u64, now: u64) -> Outcome {
    if has_begun(state, reason) {
        return Outcome::Begun;
    }
    // Before its time is up, only the destination can end it, and removes the machine first.
    let is_given_up = state == LeaseState::Ended && now <= start_by;
    if is_given_up || now > start_by.saturating_add(GRACE) { Outcome::Never } else { Outcome::Open }
}

/// Whether the buyer of `promise` has signed `order`, and that leads from this node to `node`.
pub(crate) fn is_ordered_out(core: &Core, node: B256, order: &MoveOrder, promise: &Promise) -> bool {
    order.taker == node && order.giver == core.node && is_signed(order, promise.bid.order.node)
}

impl Source<'_> {
    /// The promise of a machine that is to leave, if its buyer has said so to this node and to `node`.
    pub(crate) fn leaving(&self, node: B256, order: &MoveOrder) -> Result<Promise, MoveAnswer> {
        let promise = self.core.store.find::<Promise>(order.from.as_slice()).map_err(|e| not_now(&e))?;
        let promise = promise.filter(|promise| is_ordered_out(self.core, node, order, promise));
        let promise =
            promise.ok_or_else(|| never("the buyer of a machine here has signed no such migration"))?;
        match promise.phase {
            _ if promise.is_sublet() => {
                Err(never("the machine runs at another provider, and cannot migrate from there"))
            }
            ProviderPhase::Leased => Ok(promise),
            _ => Err(never("the lease is over")),
        }
    }

    pub(crate) fn mover(&self) -> Result<&dyn Migration, MoveAnswer> {
        self.machines
            .backend()
            .capabilities()
            .migration
            .ok_or_else(|| never("this provider's machines cannot leave for another one"))
    }

    /// Begins to let a machine leave for the node that asks, or says how far that is.
    pub(crate) async fn leave(
        &self,
        node: B256,
        order: &MoveOrder,
        image: &str,
        disk_gib: u32,
    ) -> Result<MoveAnswer, MoveAnswer> {
        let promise = self.leaving(node, order)?;
        if let Some(departure) = &promise.departure {
            if departure.order.to != order.to || departure.live {
                return Err(MoveAnswer::NotNow("the machine is leaving for another provider".to_owned()));
            }
            if let Some(fault) = &departure.fault {
                // Its destination knows: the machine need not wait any longer.
                let noted = self.note_departure(order.from, |departure| departure.heard_at = 0);
                noted.map_err(|e| not_now(&e))?;
                self.core.wake.provider.notify_one();
                return Err(never(fault));
            }
            self.note_heard(order.from, departure).await?;
            return Ok(departure.packed.map_or(MoveAnswer::Packing, MoveAnswer::Packed));
        }
        // What speaks against it is said while the machine runs.
        let stands_on = self.mover()?.stands_on(order.from).await.map_err(|e| not_now(&e))?;
        if stands_on.image.rsplit_once('@').is_none_or(|(_, digest)| digest != image) {
            return Err(never(&format!(
                "the machine is based on the image {}, which the destination lacks",
                stands_on.image
            )));
        }
        if stands_on.disk_gib > disk_gib {
            return Err(never(&format!("the machine's disk has {} GiB", stands_on.disk_gib)));
        }
        let departure = self.departure(order).await?;
        let noted = promises::update(&self.core.store, order.from, |promise| {
            promise.departure.get_or_insert(departure);
        });
        noted.map_err(|e| not_now(&e))?;
        failpoint::reach(&["provider.leave.noted"]);
        tracing::info!(lease = %order.from, to = %order.to, taker = %node, "its buyer is migrating the machine to another \
         provider");
        self.core.wake.provider.notify_one();
        Ok(MoveAnswer::Packing)
    }

    /// What is noted first of a machine that leaves, if the chain knows what its buyer speaks of.
    pub(crate) async fn departure(&self, order: &MoveOrder) -> Result<Departure, MoveAnswer> {
        Ok(Departure {
            order: *order,
            start_by: self.check_leases(order).await?,
            heard_at: self.core.now(),
            stopped_at: 0,
            packed: None,
            fault: None,
            performance: B256::ZERO,
            release: None,
            has_moved: false,
            live: false,
        })
    }

    /// Whether the chain knows both leases, of the same buyer. Gives the last second in which the machine may begin there.
    pub(crate) async fn check_leases(&self, order: &MoveOrder) -> Result<u64, MoveAnswer> {
        let views = self.core.chain.leases(vec![order.from, order.to]).await.map_err(|e| not_now(&e))?;
        let [from, to] = views.as_slice() else { return Err(not_now(&"the chain tells of other leases")) };
        let start_by = u64::from(to.activate_by);
        let waits = to.state == LeaseState::Opened && self.core.now() < start_by;
        if from.state == LeaseState::Active && waits && to.buyer == from.buyer {
            return Ok(start_by);
        }
        Err(never(
            "the lease that the machine is to go on in is none of its buyer's, or does not wait for it",
        ))
    }

    /// Its destination is there. One whose own lease is over is not waited for: the machine starts here again.
    async fn note_heard(&self, lease: B256, departure: &Departure) -> Result<(), MoveAnswer> {
        let now = self.core.now();
        if now < departure.start_by && now.saturating_sub(departure.heard_at) < NOTE_EVERY {
            return Ok(());
        }
        // While the chain cannot be asked, the deadline holds.
        let there = self.core.chain.lease(departure.order.to).await;
        let is_over = now >= departure.start_by || there.is_ok_and(|there| there.state == LeaseState::Ended);
        let heard_at = if is_over { 0 } else { now };
        self.note_departure(lease, |departure| departure.heard_at = heard_at).map_err(|e| not_now(&e))?;
        if is_over {
            self.core.wake.provider.notify_one();
            return Err(never("the lease that the machine was to go on in is over, or can begin no more"));
        }
        Ok(())
    }

    /// The step that packs a machine that stands still.
    pub(crate) async fn pack(&self, id: B256) -> Result<(), EngineError> {
        let promise = self.core.store.get::<Promise>(id.as_slice())?;
        let is_due = |left: &Departure| left.packed.is_none() && left.fault.is_none();
        if !promise.and_then(|promise| promise.departure).as_ref().is_some_and(is_due) {
            // Its destination may be reading what was packed.
            return Ok(());
        }
        let now = self.core.now();
        let performance = self.machines.checkpoint(id, false).await?;
        self.note_departure(id, |departure| {
            departure.stopped_at = now;
            departure.performance = performance;
        })?;
        let Some(mover) = self.machines.backend().capabilities().migration else { return Ok(()) };
        let packed = match mover.pack(id).await {
            Ok(packed) => packed,
            Err(error) => {
                tracing::warn!(lease = %id, %error, "a machine that is to leave cannot be packed");
                return self.note_departure(id, |departure| departure.fault = Some(error.to_string()));
            }
        };
        failpoint::reach(&["provider.pack.made"]);
        tracing::info!(lease = %id, bytes = packed.bytes, "the machine is stopped and packed");
        self.note_departure(id, |departure| departure.packed = Some(packed))
    }

    pub(crate) fn note_departure(
        &self,
        id: B256,
        change: impl FnOnce(&mut Departure),
    ) -> Result<(), EngineError> {
        promises::update(&self.core.store, id, |promise| {
            if let Some(departure) = &mut promise.departure {
                change(departure);
            }
        })
    }

    /// The rest of a packed machine.
    pub(crate) async fn packed_for(
        &self,
        node: B256,
        order: &MoveOrder,
        have: u64,
    ) -> Result<Parcel, MoveAnswer> {
        let promise = self.leaving(node, order)?;
        let departure = promise.departure.filter(|departure| departure.order.to == order.to);
        if departure.and_then(|departure| departure.packed).is_none() {
            return Err(MoveAnswer::NotNow("the machine is not packed".to_owned()));
        }
        self.mover()?.packed(order.from, have).await.map_err(|e| not_now(&e))
    }

    /// Sends what is left of a packed machine. Whoever loses it on the way asks for the rest.
    pub(crate) async fn send_machine(&self, order: &MoveOrder, snapshot: Parcel, mut stream: TunnelStream) {
        if let Err(error) = self.send_blocks(order, snapshot, &mut stream).await {
            tracing::debug!(lease = %order.from, %error, "a machine that leaves was cut off");
        }
    }

    async fn send_blocks(
        &self,
        order: &MoveOrder,
        snapshot: Parcel,
        stream: &mut TunnelStream,
    ) -> io::Result<()> {
        write_message(stream, &MoveAnswer::Noted).await?;
        let mut content = snapshot.content.take(snapshot.bytes);
        let mut block = Vec::new();
        let line = self.progress.line(order.from);
        loop {
            block.clear();
            (&mut content).take(MOVE_BLOCK_BYTES as u64).read_to_end(&mut block).await?;
            let length = u32::try_from(block.len()).map_err(io::Error::other)?;
            let sent = async {
                stream.write_u32(length).await?;
                stream.write_all(digest(&SHA256, &block).as_ref()).await?;
                stream.write_all(&block).await?;
                stream.flush().await
            };
            timeout(BLOCK_LIMIT, sent).await??;
            if length == 0 {
                return stream.shutdown().await;
            }
            let promise = self.core.store.get::<Promise>(order.from.as_slice()).map_err(io::Error::other)?;
            let departure = promise.and_then(|promise| promise.departure);
            let departure =
                departure.ok_or_else(|| io::Error::other("the machine does not leave any more"))?;
            let all = departure.packed.map_or(0, |packed| packed.bytes);
            line.note(MoveProgress::of(all.saturating_sub(content.limit()), all));
            let heard = self.note_heard(order.from, &departure).await;
            heard.map_err(|no| io::Error::other(no.to_string()))?;
            failpoint::reach(&["provider.send.block"]);
        }
    }

    /// Lets a machine go whose destination has all of it: from then on it is not started here.
    pub(crate) async fn release(
        &self,
        node: B256,
        order: &MoveOrder,
        sha256: B256,
    ) -> Result<MoveAnswer, MoveAnswer> {
        self.leaving(node, order)?;
        self.going.until_sent(&order.from).await;
        let _turn = self.going.turn.lock().await;
        let promise = self.leaving(node, order)?;
        let came = promise.arrival.as_ref().and_then(|arrival| arrival.release);
        let departure = promise.departure.filter(|departure| departure.order.to == order.to);
        let Some(departure) = departure else {
            return Err(MoveAnswer::NotNow("the machine runs at its first provider again".to_owned()));
        };
        if let Some(release) = departure.release {
            return Ok(MoveAnswer::Released(release));
        }
        let sent = self.going.sent(&order.from).filter(|_| departure.live);
        let left = if departure.live { sent.map(|sent| sent.memory) } else { departure.packed };
        if left.is_none_or(|left| left.sha256 != sha256) {
            return Err(MoveAnswer::NotNow("the machine was packed anew".to_owned()));
        }
        let still = sent.map_or(Duration::ZERO, |sent| sent.still_since.elapsed());
        let stopped_at = sent.map(|_| self.core.now().saturating_sub(still.as_secs()));
        let departure = Departure { stopped_at: stopped_at.unwrap_or(departure.stopped_at), ..departure };
        if self.core.now() >= departure.start_by {
            return Err(never("it is too late for the machine to begin elsewhere"));
        }
        self.mover()?.fence(order.from, true).await.map_err(|e| not_now(&e))?;
        failpoint::reach(&["provider.release.fenced"]);
        let release = self.signed_release(order, &departure, came, sha256).await.map_err(|e| not_now(&e))?;
        let release = Release { still_ms: still.as_millis().try_into().unwrap_or(u64::MAX), ..release };
        let noted = self.note_departure(order.from, |noted| {
            noted.stopped_at = departure.stopped_at;
            noted.release = Some(release);
        });
        noted.map_err(|e| not_now(&e))?;
        failpoint::reach(&["provider.release.signed"]);
        tracing::info!(lease = %order.from, to = %order.to, "the machine is let go: it goes on at another provider");
        Ok(MoveAnswer::Released(release))
    }

    async fn signed_release(
        &self,
        order: &MoveOrder,
        departure: &Departure,
        came: Option<Release>,
        sha256: B256,
    ) -> Result<Release, EngineError> {
        let lease = self.core.store.get::<ChainLease>(order.from.as_slice())?;
        let terms = lease.and_then(|lease| Some((lease.view.rate, lease.started_at()?)));
        let (rate, started_at) = terms.ok_or(MigrationError::ActivationUnconfirmed)?;
        let left = Left {
            machine: came.map_or(order.from, |release| release.left.machine),
            stopped_at: departure.stopped_at,
            performance: departure.performance,
            charge: charge(departure.performance, rate, started_at, departure.stopped_at),
        };
        let digest = left.digest(&self.core.chain.domain(), order, sha256);
        Ok(Release { left, signature: self.core.account.sign_digest(digest).await?, still_ms: 0 })
    }

    /// The step that lets a machine start here again whose destination is silent, or could not begin.
    pub(crate) async fn take_back(&self, id: B256) -> Result<(), EngineError> {
        let _turn = self.going.turn.lock().await;
        let promise = self.core.store.get::<Promise>(id.as_slice())?;
        let Some(departure) = promise.and_then(|promise| promise.departure) else { return Ok(()) };
        let now = self.core.now();
        if while_leaving(&departure, None, self.going.has(&id), now) != Step::TakeBack {
            // Its destination was heard meanwhile.
            return Ok(());
        }
        if departure.release.is_some() {
            // An endpoint that is behind must not make it run twice.
            let there = self.core.chain.confirmed_lease(departure.order.to).await?.view;
            match outcome_of(there.state, there.reason, departure.start_by, now) {
                Outcome::Begun => return self.note_departure(id, |departure| departure.has_moved = true),
                Outcome::Open => return self.note_departure(id, |departure| departure.heard_at = now),
                Outcome::Never => {}
            }
        }
        if departure.live && departure.release.is_none() {
            return self.stay(id).await;
        }
        let Some(mover) = self.machines.backend().capabilities().migration else { return Ok(()) };
        mover.fence(id, false).await?;
        failpoint::reach(&["provider.take_back.free"]);
        tracing::warn!(lease = %id, "the machine has not begun at its other provider: it starts here again");
        promises::update(&self.core.store, id, |promise| promise.departure = None)
    }
}

#[cfg(test)]
mod tests;
