//! The provider that a machine migrates to.

#![expect(clippy::result_large_err, reason = "a refusal is what is answered, once a request")]

mod cold;
mod live;

use std::{io, time::Duration};

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, ErrorKind, LeaseOrder, Parcel, backend::Migration};
use sublet_base::failpoint;
use sublet_core::{
    Core, EngineError,
    moves::{ask, inquire, is_signed, never, not_now},
};
use sublet_market::{
    LeaseState, MoveAnswer, MoveOrder, MoveRequest, Release,
    inquiry::{Inquiry, Reply},
    manifest::split_image,
};
use sublet_p2p::TunnelStream;
use sublet_provider::{
    decide::comes_until,
    machines::{Machines, order_of},
    promises,
};
use sublet_store::{Arrival, Promise};
use tokio::time::timeout;

use super::{error::MigrationError, progress::Board};

/// Why a machine does not come.
enum Fault {
    /// Now; it is asked for again.
    Now(EngineError),
    /// Ever: its lease is given up before it costs anything.
    Ever(String),
}

impl<E: Into<EngineError>> From<E> for Fault {
    fn from(error: E) -> Self {
        match error.into() {
            EngineError::Adapter(error) if error.kind() == ErrorKind::Permanent => {
                Self::Ever(error.to_string())
            }
            error => Self::Now(error),
        }
    }
}

fn refused(answer: &MoveAnswer) -> Fault {
    let why = format!("the machine's other provider says: {answer}");
    match answer {
        MoveAnswer::Refused(_) => Fault::Ever(why),
        _ => Fault::Now(MigrationError::SourceBusy { why }.into()),
    }
}

fn cut(error: io::Error) -> Fault {
    Fault::Now(MigrationError::CutOff(error).into())
}

/// Records a buyer's order that the machine of another lease goes on in one here.
pub(super) fn note_order(
    core: &Core,
    node: B256,
    order: MoveOrder,
    live: bool,
    or_cold: bool,
) -> Result<MoveAnswer, MoveAnswer> {
    let promise = core.store.get::<Promise>(order.to.as_slice()).map_err(|e| not_now(&e))?;
    let is_meant = |promise: &Promise| {
        promise.bid.order.node == node
            && order.taker == core.node
            && promise.manifest.migrate_from == Some(order.from)
            && is_signed(&order, node)
    };
    if !promise.as_ref().is_some_and(is_meant) {
        return Err(never("no machine that is to come here is meant"));
    }
    let noted = promises::update(&core.store, order.to, |promise| {
        let new = Arrival { order, packed: None, release: None, recorded: false, live, or_cold };
        promise.arrival.get_or_insert(new);
    });
    noted.map_err(|e| not_now(&e))?;
    failpoint::reach(&["provider.arrival.noted"]);
    core.wake.provider.notify_one();
    Ok(MoveAnswer::Noted)
}

/// The step that brings a machine here. It ends while its lease can still be given up for little.
pub(super) async fn fetch(machines: &Machines, progress: &Board, id: B256) -> Result<(), EngineError> {
    let core = machines.core();
    let Some(promise) = core.store.get::<Promise>(id.as_slice())? else { return Ok(()) };
    // A pass may have read the store before the last attempt ended.
    let Some(arrival) = promise.arrival.clone().filter(|_| promise.awaits_machine()) else {
        return Ok(());
    };
    let until = comes_until(&promise, core.chain.lease(id).await?.activate_by);
    let left = Duration::from_secs(until.saturating_sub(core.now()));
    let fetched = async {
        let lacks =
            || AdapterError::permanent("this backend takes in no machines", "migrate it to another provider");
        let mover = machines.backend().capabilities().migration.ok_or_else(lacks)?;
        let destination =
            Destination { core, machines, progress, mover, order: arrival.order, wanted: order_of(promise) };
        destination.fetch_machine(arrival).await
    };
    match timeout(left, fetched).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(Fault::Now(error))) => Err(error),
        Ok(Err(Fault::Ever(why))) => {
            tracing::warn!(lease = %id, why, "a machine does not come here: its lease is given up");
            promises::update(&core.store, id, |promise| {
                promise.trouble = Some(why);
                promise.give_up = true;
            })
        }
        Err(_) => Err(MigrationError::ArrivedLate.into()),
    }
}

/// Sees to it that a machine that has come is started from what has come, and stops should its lease not begin.
pub(super) async fn ready_to_start(machines: &Machines, id: B256) -> Result<(), EngineError> {
    if machines.backend().describe(id).await?.is_none() {
        let problem = "the machine that has come from another provider is gone";
        return Err(AdapterError::permanent(problem, "its first provider starts it again").into());
    }
    stop_unless_begun(machines, id).await
}

/// Lets a machine stop by itself should its lease not begin in time: then its first provider starts it again.
async fn stop_unless_begun(machines: &Machines, id: B256) -> Result<(), EngineError> {
    let core = machines.core();
    let lease = core.chain.lease(id).await?;
    // It has begun if the machine is only started again, as after a pause.
    let until = if lease.state == LeaseState::Active { lease.funded_until } else { lease.activate_by };
    let left = Duration::from_secs(u64::from(until).saturating_sub(core.now()));
    Ok(machines.backend().capabilities().watchdog()?.stop_after(id, left).await?)
}

/// One attempt to fetch a machine from its source.
struct Destination<'a> {
    core: &'a Core,
    machines: &'a Machines,
    progress: &'a Board,
    mover: &'a dyn Migration,
    order: MoveOrder,
    wanted: LeaseOrder,
}

impl Destination<'_> {
    async fn ask(&self, request: &MoveRequest) -> Result<(MoveAnswer, TunnelStream), EngineError> {
        ask(self.core, self.order.giver, self.order.from, request).await
    }

    /// A stream of the machine's source.
    async fn open(&self, request: MoveRequest) -> Result<TunnelStream, Fault> {
        match self.ask(&request).await? {
            (MoveAnswer::Noted, stream) => Ok(stream),
            (no, _) => Err(refused(&no)),
        }
    }

    /// Puts the expected machine on the build that it has at its source.
    async fn fetch_image(&self) -> Result<(), Fault> {
        let here = self.mover.stands_on(self.order.to).await?.image;
        let digest = split_image(&here).1.unwrap_or_default();
        let pinned = split_image(&self.wanted.manifest.image).1;
        if pinned == Some(digest) {
            return Ok(());
        }
        let request = Inquiry::ImageFiles { order: self.order, digest: digest.to_owned() };
        match inquire(self.core, self.order.giver, self.order.from, &request).await {
            Ok((Reply::ImageFiles { image, bytes }, stream)) => {
                tracing::info!(lease = %self.order.to, bytes, "fetching the machine's build of its image");
                let files = Parcel { bytes, content: Box::new(stream) };
                Ok(self.mover.import_image(self.order.to, &image, files).await?)
            }
            Ok((Reply::Noted, _)) => Ok(()),
            Ok((Reply::Refused(why), _)) => Err(refused(&MoveAnswer::Refused(why))),
            Ok((no, _)) => Err(refused(&MoveAnswer::NotNow(no.to_string()))),
            // A source of 34d856f3 does not know the question. It compares the builds before the machine stops.
            Err(_) if pinned.is_none() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The source's statement that the machine is ours alone, checked.
    async fn released(&self, sha256: B256) -> Result<Release, Fault> {
        let request = MoveRequest::Release { order: self.order, sha256 };
        let release = match self.ask(&request).await?.0 {
            MoveAnswer::Released(release) => release,
            no => return Err(refused(&no)),
        };
        let said = release.left.digest(&self.core.chain.domain(), &self.order, sha256);
        let source = self.core.chain.lease(self.order.from).await?.provider;
        let is_good = match release.signature.recover(said) {
            Ok(signer) => self.core.chain.signs_for(source, signer).await?,
            Err(_) => false,
        };
        if is_good { Ok(release) } else { Err(Fault::Ever("its other provider signs wrongly".to_owned())) }
    }
}
