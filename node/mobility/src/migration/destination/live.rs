//! A machine that comes while it runs: the destination's side of live.rs.

use alloy_primitives::B256;
use sublet_adapter::{Doors, EMULATED, ErrorKind, LeaseOrder, LiveMover, Mover, carry};
use sublet_base::failpoint;
use sublet_core::moves::ask;
use sublet_market::{MoveAnswer, MoveOrder, MoveProgress, MoveRequest};
use sublet_p2p::TunnelStream;
use tokio::{io::copy_bidirectional, time::Instant};

use super::{
    Destination,
    cold::{Fault, cut, refused},
};

impl Destination<'_> {
    /// Brings a machine here that runs until it is here. `false` where only one that stands still can come, and may.
    pub(crate) async fn fetch_running(
        &self,
        order: &MoveOrder,
        wanted: &LeaseOrder,
        mover: &dyn Mover,
        or_cold: bool,
    ) -> Result<bool, Fault> {
        let no = "machines that come here stand still on their way";
        let Some(live) = mover.live() else {
            return if or_cold { Ok(false) } else { Err(Fault::Ever(no.to_owned())) };
        };
        let form = match live.form(order.to).await {
            Err(error) if or_cold && error.kind() == ErrorKind::Permanent => return Ok(false),
            form => form?,
        };
        if or_cold && form.processor.starts_with(EMULATED) {
            tracing::info!(lease = %order.to, "machines are emulated here: this one stands still on its way");
            return Ok(false);
        }
        let request = MoveRequest::Live { order: *order, form };
        let who = match ask(self.core, order.giver, order.from, &request).await?.0 {
            MoveAnswer::Travels(who) => who,
            MoveAnswer::Refused(why) if or_cold => {
                tracing::info!(lease = %order.to, why, "the machine cannot come while it runs: it stands still on its way");
                return Ok(false);
            }
            no => return Err(refused(&no)),
        };
        let doors = live.stand_by(wanted, &who).await?;
        self.stop_unless_begun(order.to).await?;
        failpoint::reach(&["provider.arrive.ready"]);
        let memory = self.take_in(order, doors, live, who.bytes).await?;
        let come = Instant::now();
        failpoint::reach(&["provider.arrive.here"]);
        let release = self.released(order, memory).await?;
        // On disk before the machine goes on.
        self.note_arrival(order.to, |arrival| arrival.release = Some(release))?;
        failpoint::reach(&["provider.fetch.released"]);
        self.machines.backend().provision(wanted).await?;
        let away_ms = u128::from(release.still_ms).saturating_add(come.elapsed().as_millis());
        tracing::info!(lease = %order.to, from = %order.from, away_ms, "the machine runs here, and its other provider has let it go");
        Ok(true)
    }

    /// Carries disk and memory, until there is a machine that stands still. Gives the hash of its memory's stream.
    async fn take_in(
        &self,
        order: &MoveOrder,
        doors: Doors,
        live: &dyn LiveMover,
        all: u64,
    ) -> Result<B256, Fault> {
        let Doors { mut disk, mut memory } = doors;
        let line = self.state.progress.line(order.to);
        line.note(MoveProgress::of(0, all));
        let mut theirs = self.open(order, MoveRequest::Disk { order: *order }).await?;
        let copied = copy_bidirectional(&mut disk, &mut theirs);
        let arrived = async {
            let mut theirs = self.open(order, MoveRequest::Memory { order: *order }).await?;
            let packed = carry(&mut theirs, &mut memory).await.map_err(|error| cut(&error))?;
            live.arrived(order.to).await?;
            Ok::<_, Fault>(packed.sha256)
        };
        tokio::select! {
            arrived = arrived => arrived,
            _ = copied => Err(cut(&std::io::ErrorKind::ConnectionAborted.into())),
            never = line.follow(|| self.ask_progress(order)) => match never {},
        }
    }

    /// A stream of the machine's source.
    async fn open(&self, order: &MoveOrder, request: MoveRequest) -> Result<TunnelStream, Fault> {
        match ask(self.core, order.giver, order.from, &request).await? {
            (MoveAnswer::Noted, stream) => Ok(stream),
            (no, _) => Err(refused(&no)),
        }
    }

    /// Only its source knows what a machine has written anew.
    async fn ask_progress(&self, order: &MoveOrder) -> Option<MoveProgress> {
        match ask(self.core, order.giver, order.from, &MoveRequest::Progress { order: *order }).await {
            Ok((MoveAnswer::Progress(progress), _)) => Some(progress),
            _ => None,
        }
    }
}
