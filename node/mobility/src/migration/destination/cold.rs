//! The destination's part: the machine is fetched, unpacked, and started once its source has let it go.

use std::{io, time::Duration};

use ring::digest::{SHA256, digest};
use sublet_adapter::Expected;
use sublet_base::failpoint;
use sublet_market::{MoveAnswer, MoveProgress, MoveRequest, Packed, migration::MOVE_BLOCK_BYTES};
use sublet_p2p::TunnelStream;
use sublet_store::Arrival;
use tokio::{
    fs::File,
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{sleep, timeout},
};

use super::{Destination, Fault, cut, refused};
use crate::migration::{error::MigrationError, record::note_arrival};

/// How often the source is asked whether the machine is packed.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// How long one block may take.
const BLOCK_LIMIT: Duration = Duration::from_secs(60);
/// How many bytes are written before they are sure to be on disk.
const SYNC_EVERY: u64 = 64 << 20;

fn on_disk(error: io::Error) -> Fault {
    Fault::Now(MigrationError::CannotWrite(error).into())
}

impl Destination<'_> {
    pub(super) async fn fetch_machine(&self, arrival: Arrival) -> Result<(), Fault> {
        let id = self.wanted.lease;
        self.machines.make_room(&self.wanted).await?;
        self.mover.expect(&self.wanted).await?;
        Box::pin(self.fetch_image()).await?;
        let expected = self.mover.expect(&self.wanted).await?;
        failpoint::reach(&["provider.fetch.expected"]);
        if arrival.live {
            if self.fetch_running(arrival.or_cold).await? {
                return Ok(());
            }
            note_arrival(self.core, id, |arrival| arrival.live = false)?;
        }
        let packed = self.until_packed(&expected).await?;
        // Its source says how large it is: nothing of it comes before there is room for all of that.
        let space = self.mover.keep_room(id, packed.bytes).await?;
        let mut have = expected.have;
        if arrival.packed != Some(packed) || have > packed.bytes {
            // What is here is of an earlier attempt.
            expected.file.set_len(0).await.map_err(on_disk)?;
            have = 0;
            note_arrival(self.core, id, |arrival| arrival.packed = Some(packed))?;
        }
        self.fetch_blocks(packed, have, expected.file).await?;
        drop(space);
        failpoint::reach(&["provider.fetch.received"]);
        self.mover.unpack(&self.wanted, &packed).await?;
        failpoint::reach(&["provider.fetch.unpacked"]);
        let release = self.released(packed.sha256).await?;
        // On disk before the machine may start.
        note_arrival(self.core, id, |arrival| arrival.release = Some(release))?;
        failpoint::reach(&["provider.fetch.released"]);
        tracing::info!(lease = %id, from = %self.order.from, "the machine is here, and its other provider has let it go");
        Ok(())
    }

    async fn until_packed(&self, expected: &Expected) -> Result<Packed, Fault> {
        let (_, digest) = expected.head.image.rsplit_once('@').unwrap_or_default();
        let request = MoveRequest::Pack {
            order: self.order,
            image: digest.to_owned(),
            disk_gib: expected.head.disk_gib,
        };
        loop {
            match self.ask(&request).await?.0 {
                MoveAnswer::Packed(packed) => return Ok(packed),
                MoveAnswer::Packing => sleep(ASK_EVERY).await,
                no => return Err(refused(&no)),
            }
        }
    }

    /// Writes what is missing of a machine behind what is there.
    async fn fetch_blocks(&self, packed: Packed, mut have: u64, mut file: File) -> Result<(), Fault> {
        let line = self.progress.line(self.order.to);
        line.note(MoveProgress::of(have, packed.bytes));
        if have == packed.bytes {
            return Ok(());
        }
        let mut stream = self.open(MoveRequest::Fetch { order: self.order, have }).await?;
        let mut synced = have;
        while have < packed.bytes {
            let block = timeout(BLOCK_LIMIT, read_block(&mut stream)).await;
            let block = block.map_err(|elapsed| cut(elapsed.into()))?.map_err(cut)?;
            file.write_all(&block).await.map_err(on_disk)?;
            have = have.saturating_add(u64::try_from(block.len()).unwrap_or_default());
            if have.saturating_sub(synced) >= SYNC_EVERY {
                file.sync_data().await.map_err(on_disk)?;
                synced = have;
            }
            line.note(MoveProgress::of(have, packed.bytes));
            failpoint::reach(&["provider.fetch.block"]);
        }
        file.flush().await.map_err(on_disk)?;
        file.sync_all().await.map_err(on_disk)
    }
}

/// One block, whole.
async fn read_block(stream: &mut TunnelStream) -> io::Result<Vec<u8>> {
    let length = usize::try_from(stream.read_u32().await?).map_err(io::Error::other)?;
    if length == 0 || length > MOVE_BLOCK_BYTES {
        return Err(io::Error::other("it ends early"));
    }
    let mut wanted = [0; 32];
    let mut block = vec![0; length];
    stream.read_exact(&mut wanted).await?;
    stream.read_exact(&mut block).await?;
    if digest(&SHA256, &block).as_ref() == wanted {
        return Ok(block);
    }
    Err(io::Error::other("a block is damaged"))
}
