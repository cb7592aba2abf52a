//! A machine that comes while it runs: the destination's side of live.rs.

use alloy_primitives::B256;
use sublet_adapter::{Doors, EMULATED, ErrorKind, LiveMover, carry};
use sublet_base::failpoint;
use sublet_market::{Form, MoveAnswer, MoveProgress, MoveRequest};
use tokio::{io::copy_bidirectional, time::Instant};

use super::{Destination, Fault, cut, refused, stop_unless_begun};
use crate::migration::record::note_arrival;

impl Destination<'_> {
    /// Brings a machine here that runs until it is here. `false` where only one that stands still can come, and may.
    pub(super) async fn fetch_running(&self, or_cold: bool) -> Result<bool, Fault> {
        let no = "machines that come here stand still on their way";
        let Some(live) = self.mover.live() else {
            return if or_cold { Ok(false) } else { Err(Fault::Ever(no.to_owned())) };
        };
        let form = match live.form(self.order.to).await {
            Err(error) if or_cold && error.kind() == ErrorKind::Permanent => return Ok(false),
            form => form?,
        };
        if or_cold && form.processor.starts_with(EMULATED) {
            tracing::info!(lease = %self.order.to, "machines are emulated here: this one stands still on its way");
            return Ok(false);
        }
        let who = match self.ask_to_travel(live, form).await? {
            MoveAnswer::Travels(who) => who,
            MoveAnswer::Refused(why) if or_cold => {
                tracing::info!(lease = %self.order.to, why, "the machine cannot come while it runs: it stands still on its way");
                return Ok(false);
            }
            no => return Err(refused(&no)),
        };
        let streams = live.stand_by(&self.wanted, &who).await?;
        stop_unless_begun(self.machines, self.order.to).await?;
        failpoint::reach(&["provider.arrive.ready"]);
        let memory = self.take_in(streams, live, who.bytes).await?;
        let come = Instant::now();
        failpoint::reach(&["provider.arrive.here"]);
        let release = self.released(memory).await?;
        // On disk before the machine goes on.
        note_arrival(self.core, self.order.to, |arrival| arrival.release = Some(release))?;
        failpoint::reach(&["provider.fetch.released"]);
        self.machines.backend().provision(&self.wanted).await?;
        let away_ms = u128::from(release.still_ms).saturating_add(come.elapsed().as_millis());
        tracing::info!(lease = %self.order.to, from = %self.order.from, away_ms, "the machine runs here, and its other provider has let it go");
        Ok(true)
    }

    /// Asks the source for its machine in this form, and in the backend's other one if the hypervisor is what differs.
    async fn ask_to_travel(&self, live: &dyn LiveMover, form: Form) -> Result<MoveAnswer, Fault> {
        let request = |form| MoveRequest::Live { order: self.order, form };
        let answer = self.ask(&request(form.clone())).await?.0;
        match (&answer, live.other_form(&form)) {
            (MoveAnswer::Refused(why), Some(other)) if why.contains(&form.engine) => {
                Ok(self.ask(&request(other)).await?.0)
            }
            _ => Ok(answer),
        }
    }

    /// Carries disk and memory, until there is a machine that stands still. Gives the hash of its memory's stream.
    async fn take_in(&self, streams: Doors, live: &dyn LiveMover, all: u64) -> Result<B256, Fault> {
        let Doors { mut disk, mut memory } = streams;
        let line = self.progress.line(self.order.to);
        line.note(MoveProgress::of(0, all));
        let mut theirs = self.open(MoveRequest::Disk { order: self.order }).await?;
        let copied = copy_bidirectional(&mut disk, &mut theirs);
        let arrived = async {
            let mut theirs = self.open(MoveRequest::Memory { order: self.order }).await?;
            let packed = carry(&mut theirs, &mut memory).await.map_err(cut)?;
            live.arrived(self.order.to).await?;
            Ok::<_, Fault>(packed.sha256)
        };
        tokio::select! {
            arrived = arrived => arrived,
            _ = copied => Err(cut(std::io::ErrorKind::ConnectionAborted.into())),
            never = line.follow(|| self.ask_progress()) => match never {},
        }
    }

    /// Only its source knows what a machine has written anew.
    async fn ask_progress(&self) -> Option<MoveProgress> {
        match self.ask(&MoveRequest::Progress { order: self.order }).await {
            Ok((MoveAnswer::Progress(progress), _)) => Some(progress),
            _ => None,
        }
    }
}
