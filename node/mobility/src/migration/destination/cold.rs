//! The destination's part: the machine is fetched, unpacked, and started once its source has let it go.

#![expect(clippy::result_large_err, reason = "a refusal is what is answered, once a request")]

use std::{io, time::Duration};

use alloy_primitives::B256;
use ring::digest::{SHA256, digest};
use sublet_adapter::{AdapterError, ErrorKind, Expected};
use sublet_base::failpoint;
use sublet_core::{
    EngineError,
    moves::{ask, is_signed, never, not_now},
};
use sublet_market::{
    LeaseState, MoveAnswer, MoveOrder, MoveProgress, MoveRequest, Packed, Release,
    migration::MOVE_BLOCK_BYTES,
};
use sublet_p2p::TunnelStream;
use sublet_provider::{decide::comes_until, machines::order_of, promises};
use sublet_store::{Arrival, Promise};
use tokio::{
    fs::File,
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{sleep, timeout},
};

use super::Destination;
use crate::migration::error::MigrationError;

/// How often the source is asked whether the machine is packed.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// How long one block may take.
const BLOCK_LIMIT: Duration = Duration::from_secs(60);
/// How many bytes are written before they are sure to be on disk.
const SYNC_EVERY: u64 = 64 << 20;

/// Why a machine does not come.
pub(crate) enum Fault {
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

pub(crate) fn refused(answer: &MoveAnswer) -> Fault {
    let why = format!("the machine's other provider says: {answer}");
    match answer {
        MoveAnswer::Refused(_) => Fault::Ever(why),
        _ => Fault::Now(MigrationError::SourceBusy { why }.into()),
    }
}

pub(crate) fn cut(error: &io::Error) -> Fault {
    Fault::Now(MigrationError::CutOff { error: error.to_string() }.into())
}

fn on_disk(error: &io::Error) -> Fault {
    Fault::Now(MigrationError::CannotWrite { error: error.to_string() }.into())
}

impl Destination<'_> {
    /// Takes in a buyer's word that the machine of another lease goes on in one here.
    pub(crate) fn note_order(
        &self,
        node: B256,
        order: MoveOrder,
        live: bool,
        or_cold: bool,
    ) -> Result<MoveAnswer, MoveAnswer> {
        let promise = self.core.store.get::<Promise>(order.to.as_slice()).map_err(|e| not_now(&e))?;
        let is_meant = |promise: &Promise| {
            promise.bid.order.node == node
                && order.taker == self.core.node
                && promise.manifest.migrate_from == Some(order.from)
                && is_signed(&order, node)
        };
        if !promise.as_ref().is_some_and(is_meant) {
            return Err(never("no machine that is to come here is meant"));
        }
        let noted = promises::update(&self.core.store, order.to, |promise| {
            let new = Arrival { order, packed: None, release: None, recorded: false, live, or_cold };
            promise.arrival.get_or_insert(new);
        });
        noted.map_err(|e| not_now(&e))?;
        failpoint::reach(&["provider.arrival.noted"]);
        self.core.wake.provider.notify_one();
        Ok(MoveAnswer::Noted)
    }

    /// The step that brings a machine here. It ends while its lease can still be given up for little.
    pub(crate) async fn fetch(&self, id: B256) -> Result<(), EngineError> {
        let Some(promise) = self.core.store.get::<Promise>(id.as_slice())? else { return Ok(()) };
        // A pass may have looked before the last attempt ended.
        let Some(arrival) = promise.arrival.clone().filter(|_| promise.awaits_machine()) else {
            return Ok(());
        };
        let until = comes_until(&promise, self.core.chain.lease(id).await?.activate_by);
        let left = Duration::from_secs(until.saturating_sub(self.core.now()));
        match timeout(left, self.fetch_machine(promise, arrival)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(Fault::Now(error))) => Err(error),
            Ok(Err(Fault::Ever(why))) => {
                tracing::warn!(lease = %id, why, "a machine does not come here: its lease is given up");
                promises::update(&self.core.store, id, |promise| {
                    promise.trouble = Some(why);
                    promise.give_up = true;
                })
            }
            Err(_) => Err(MigrationError::ArrivedLate.into()),
        }
    }

    async fn fetch_machine(&self, promise: Promise, arrival: Arrival) -> Result<(), Fault> {
        let (id, order) = (promise.id, arrival.order);
        let lacks =
            || AdapterError::permanent("this backend takes in no machines", "migrate it to another provider");
        let mover = self.machines.backend().capabilities().migration.ok_or_else(lacks)?;
        let wanted = order_of(promise);
        self.machines.make_room(&wanted).await?;
        mover.expect(&wanted).await?;
        Box::pin(self.fetch_image(&order, &wanted, mover)).await?;
        let expected = mover.expect(&wanted).await?;
        failpoint::reach(&["provider.fetch.expected"]);
        if arrival.live {
            if self.fetch_running(&order, &wanted, mover, arrival.or_cold).await? {
                return Ok(());
            }
            self.note_arrival(id, |arrival| arrival.live = false)?;
        }
        let packed = self.until_packed(&order, &expected).await?;
        // Its source says how large it is: nothing of it comes before there is room for all of that.
        let space = mover.keep_room(id, packed.bytes).await?;
        let mut have = expected.have;
        if arrival.packed != Some(packed) || have > packed.bytes {
            // What is here is of an earlier attempt.
            expected.file.set_len(0).await.map_err(|error| on_disk(&error))?;
            have = 0;
            self.note_arrival(id, |arrival| arrival.packed = Some(packed))?;
        }
        self.fetch_blocks(&order, packed, have, expected.file).await?;
        drop(space);
        failpoint::reach(&["provider.fetch.received"]);
        mover.unpack(&wanted, &packed).await?;
        failpoint::reach(&["provider.fetch.unpacked"]);
        let release = self.released(&order, packed.sha256).await?;
        // On disk before the machine may start.
        self.note_arrival(id, |arrival| arrival.release = Some(release))?;
        failpoint::reach(&["provider.fetch.released"]);
        tracing::info!(lease = %id, from = %order.from, "the machine is here, and its other provider has let it go");
        Ok(())
    }

    pub(crate) fn note_arrival(
        &self,
        id: B256,
        change: impl FnOnce(&mut Arrival),
    ) -> Result<(), EngineError> {
        promises::update(&self.core.store, id, |promise| {
            if let Some(arrival) = &mut promise.arrival {
                change(arrival);
            }
        })
    }

    async fn until_packed(&self, order: &MoveOrder, expected: &Expected) -> Result<Packed, Fault> {
        let (_, digest) = expected.head.image.rsplit_once('@').unwrap_or_default();
        let (image, disk_gib) = (digest.to_owned(), expected.head.disk_gib);
        let request = MoveRequest::Pack { order: *order, image, disk_gib };
        loop {
            match ask(self.core, order.giver, order.from, &request).await?.0 {
                MoveAnswer::Packed(packed) => return Ok(packed),
                MoveAnswer::Packing => sleep(ASK_EVERY).await,
                no => return Err(refused(&no)),
            }
        }
    }

    /// Writes what is missing of a machine behind what is there.
    async fn fetch_blocks(
        &self,
        order: &MoveOrder,
        packed: Packed,
        mut have: u64,
        mut file: File,
    ) -> Result<(), Fault> {
        let line = self.state.progress.line(order.to);
        line.note(MoveProgress::of(have, packed.bytes));
        if have == packed.bytes {
            return Ok(());
        }
        let request = MoveRequest::Fetch { order: *order, have };
        let (answer, mut stream) = ask(self.core, order.giver, order.from, &request).await?;
        if answer != MoveAnswer::Noted {
            return Err(refused(&answer));
        }
        let mut synced = have;
        while have < packed.bytes {
            let block = timeout(BLOCK_LIMIT, read_block(&mut stream)).await.map_err(|e| cut(&e.into()))?;
            let block = block.map_err(|error| cut(&error))?;
            file.write_all(&block).await.map_err(|error| on_disk(&error))?;
            have = have.saturating_add(u64::try_from(block.len()).unwrap_or_default());
            if have.saturating_sub(synced) >= SYNC_EVERY {
                file.sync_data().await.map_err(|error| on_disk(&error))?;
                synced = have;
            }
            line.note(MoveProgress::of(have, packed.bytes));
            failpoint::reach(&["provider.fetch.block"]);
        }
        file.flush().await.map_err(|error| on_disk(&error))?;
        file.sync_all().await.map_err(|error| on_disk(&error))
    }

    /// The source's statement that the machine is ours alone, checked.
    pub(crate) async fn released(&self, order: &MoveOrder, sha256: B256) -> Result<Release, Fault> {
        let request = MoveRequest::Release { order: *order, sha256 };
        let release = match ask(self.core, order.giver, order.from, &request).await?.0 {
            MoveAnswer::Released(release) => release,
            no => return Err(refused(&no)),
        };
        let said = release.left.digest(&self.core.chain.domain(), order, sha256);
        let giver = self.core.chain.lease(order.from).await?.provider;
        let is_good = match release.signature.recover(said) {
            Ok(signer) => self.core.chain.signs_for(giver, signer).await?,
            Err(_) => false,
        };
        if is_good { Ok(release) } else { Err(Fault::Ever("its other provider signs wrongly".to_owned())) }
    }

    /// Sees to it that a machine that has come is started from what has come, and stops should its lease not begin.
    pub(crate) async fn ready_to_start(&self, id: B256) -> Result<(), EngineError> {
        if self.machines.backend().describe(id).await?.is_none() {
            let problem = "the machine that has come from another provider is gone";
            return Err(AdapterError::permanent(problem, "its first provider starts it again").into());
        }
        self.stop_unless_begun(id).await
    }

    /// Lets a machine stop by itself should its lease not begin in time: then its first provider starts it again.
    pub(crate) async fn stop_unless_begun(&self, id: B256) -> Result<(), EngineError> {
        let lease = self.core.chain.lease(id).await?;
        // It has begun if the machine is only started again, as after a pause.
        let until = if lease.state == LeaseState::Active { lease.funded_until } else { lease.activate_by };
        let left = Duration::from_secs(u64::from(until).saturating_sub(self.core.now()));
        Ok(self.machines.backend().capabilities().watchdog()?.stop_after(id, left).await?)
    }
}

/// One block, whole.
async fn read_block(stream: &mut TunnelStream) -> io::Result<Vec<u8>> {
    let length = usize::try_from(stream.read_u32().await?).map_err(io::Error::other)?;
    if length == 0 || length > MOVE_BLOCK_BYTES {
        return Err(io::Error::other("it ends early"));
    }
    let (mut wanted, mut block) = ([0; 32], vec![0; length]);
    stream.read_exact(&mut wanted).await?;
    stream.read_exact(&mut block).await?;
    if digest(&SHA256, &block).as_ref() == wanted {
        return Ok(block);
    }
    Err(io::Error::other("a block is damaged"))
}
