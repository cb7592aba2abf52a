//! Sends a machine's build of its image to a destination that has another one. The machine runs meanwhile.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_adapter::{LeaseOrder, Mover, Parcel};
use sublet_core::moves::{answer_with, inquire, never, not_now, write_message};
use sublet_market::{
    MoveAnswer, MoveOrder,
    inquiry::{Inquiry, Reply},
    limits::MAX_ACTIVATE_WITHIN_SECONDS,
    manifest::split_image,
};
use sublet_p2p::TunnelStream;
use sublet_provider::promises;
use tokio::{
    io::{AsyncWriteExt as _, copy},
    time::timeout,
};

use super::{
    destination::{
        Destination,
        cold::{Fault, refused},
    },
    source::Source,
};

impl Source<'_> {
    pub(crate) async fn image_of(&self, node: B256, lease: B256) -> Result<Reply, MoveAnswer> {
        if promises::bought_by(&self.core.store, node, lease)?.is_sublet() {
            return Err(never("the machine runs at another provider's"));
        }
        Ok(Reply::Image(self.mover()?.stands_on(lease).await.map_err(|e| not_now(&e))?.image))
    }

    /// At the source: sends the image's files unless the destination has them, by their `digest`.
    pub(crate) async fn serve_image(
        &self,
        node: B256,
        order: &MoveOrder,
        digest: &str,
        mut stream: TunnelStream,
    ) {
        let (image, mut files) = match self.image_for(node, order, digest).await {
            Ok(Some(found)) => found,
            Ok(None) => return answer_with(&mut stream, &Reply::Noted).await,
            Err(no) => return answer_with(&mut stream, &no).await,
        };
        let sent = async {
            write_message(&mut stream, &Reply::ImageFiles { image, bytes: files.bytes }).await?;
            copy(&mut files.content, &mut stream).await?;
            stream.shutdown().await
        };
        if !matches!(timeout(Duration::from_secs(MAX_ACTIVATE_WITHIN_SECONDS.into()), sent).await, Ok(Ok(())))
        {
            tracing::debug!(lease = %order.from, "the image of a machine that leaves was cut off");
        }
    }

    async fn image_for(
        &self,
        node: B256,
        order: &MoveOrder,
        digest: &str,
    ) -> Result<Option<(String, Parcel)>, MoveAnswer> {
        self.leaving(node, order)?;
        let mover = self.mover()?;
        let image = mover.stands_on(order.from).await.map_err(|e| not_now(&e))?.image;
        if split_image(&image).1 == Some(digest) {
            return Ok(None);
        }
        self.check_leases(order).await?;
        Ok(Some((image, mover.export_image(order.from).await.map_err(|e| not_now(&e))?)))
    }
}

impl Destination<'_> {
    /// At the destination: puts the expected machine on the build that it has at its source.
    pub(crate) async fn fetch_image(
        &self,
        order: &MoveOrder,
        wanted: &LeaseOrder,
        mover: &dyn Mover,
    ) -> Result<(), Fault> {
        let here = mover.stands_on(order.to).await?.image;
        let (digest, pinned) =
            (split_image(&here).1.unwrap_or_default(), split_image(&wanted.manifest.image).1);
        if pinned == Some(digest) {
            return Ok(());
        }
        let request = Inquiry::ImageFiles { order: *order, digest: digest.to_owned() };
        match inquire(self.core, order.giver, order.from, &request).await {
            Ok((Reply::ImageFiles { image, bytes }, stream)) => {
                tracing::info!(lease = %order.to, bytes, "fetching the machine's build of its image");
                Ok(mover.import_image(order.to, &image, Parcel { bytes, content: Box::new(stream) }).await?)
            }
            Ok((Reply::Noted, _)) => Ok(()),
            Ok((Reply::Refused(why), _)) => Err(refused(&MoveAnswer::Refused(why))),
            Ok((no, _)) => Err(refused(&MoveAnswer::NotNow(no.to_string()))),
            // A source of 34d856f3 does not know the question. It compares the builds before the machine stops.
            Err(_) if pinned.is_none() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
