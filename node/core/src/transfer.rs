//! A snapshot of a machine's disk on its way out of a provider's host, or into one: what is said on a stream that leads to
//! [`TunnelTarget::Snapshots`](sublet_market::TunnelTarget::Snapshots). Numbers are big-endian.
//!
//! ```text
//!   the buyer's side                          the provider's side
//!   1, length (1 byte), name of a snapshot ─▶
//!                                          ◀─ 0, length (8 bytes), the snapshot
//!   2, length (8 bytes)                    ─▶
//!                                          ◀─ 0: there is room
//!   the snapshot                           ─▶
//!                                          ◀─ 0: the machine's disk is that now
//!   3, length (1 byte), name of a snapshot ─▶
//!                                          ◀─ 0, length (8 bytes), the snapshot behind its image
//!   4                                      ─▶
//!                                          ◀─ 0, length (2 bytes), the machine's image, pinned
//!   instead of each 0                      ◀─ 1, length (2 bytes), why not
//! ```

use std::{io, sync::Arc};

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, Connection, Parcel, backend::Backend};
use sublet_market::machine::{BundleHead, check_name};
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, copy, duplex, sink, split,
};

use crate::streams::BUFFER_BYTES;

const DOWNLOAD: u8 = 1;
const UPLOAD: u8 = 2;
const DOWNLOAD_WITH_IMAGE: u8 = 3;
const WHICH_IMAGE: u8 = 4;
const DONE: u8 = 0;
const REFUSED: u8 = 1;
/// Longest reason that is told, in bytes.
const REASON_BYTES: usize = 1_024;

/// What a transfer can come to.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// The provider says no.
    #[error("the provider refuses: {0}")]
    Refused(String),
    /// The stream has ended, or the file.
    #[error("the transfer was cut off: {0}; try again")]
    Io(#[from] io::Error),
}

/// Asks for a snapshot. So many bytes of it follow on the stream. A provider of 34d856f3 closes the stream when asked for the image too.
///
/// # Errors
/// The provider has none of that name, or gives none out.
pub async fn download(
    provider: &mut (impl AsyncRead + AsyncWrite + Unpin),
    name: &str,
    with_image: bool,
) -> Result<u64, TransferError> {
    let length = u8::try_from(name.len()).map_err(io::Error::other)?;
    let what = if with_image { DOWNLOAD_WITH_IMAGE } else { DOWNLOAD };
    provider.write_all(&[&[what, length], name.as_bytes()].concat()).await?;
    provider.flush().await?;
    hear(provider).await?;
    Ok(provider.read_u64().await?)
}

/// Asks which build of its image a machine stands on.
///
/// # Errors
/// The provider cannot tell, or is of 34d856f3.
pub async fn which_image(
    provider: &mut (impl AsyncRead + AsyncWrite + Unpin),
) -> Result<String, TransferError> {
    provider.write_u8(WHICH_IMAGE).await?;
    provider.flush().await?;
    hear(provider).await?;
    Ok(read_text(provider).await?)
}

/// Begins to give a machine the disk of a snapshot, which has so many bytes: they are to be written next, and then
/// [`finish_upload`] is to be called.
///
/// # Errors
/// The provider has no room for it.
pub async fn begin_upload(
    provider: &mut (impl AsyncRead + AsyncWrite + Unpin),
    bytes: u64,
) -> Result<(), TransferError> {
    provider.write_all(&[&[UPLOAD][..], &bytes.to_be_bytes()].concat()).await?;
    provider.flush().await?;
    hear(provider).await
}

/// Waits until the machine has the disk.
///
/// # Errors
/// Why it has not.
pub async fn finish_upload(
    provider: &mut (impl AsyncRead + AsyncWrite + Unpin),
) -> Result<(), TransferError> {
    // Who takes no more has said why.
    let _ = provider.flush().await;
    hear(provider).await
}

async fn hear(provider: &mut (impl AsyncRead + Unpin)) -> Result<(), TransferError> {
    if provider.read_u8().await? == DONE {
        return Ok(());
    }
    Err(TransferError::Refused(read_text(provider).await?))
}

async fn read_text(provider: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    let mut text = vec![0; usize::from(provider.read_u16().await?).min(REASON_BYTES)];
    provider.read_exact(&mut text).await?;
    Ok(String::from_utf8_lossy(&text).chars().filter(|c| !c.is_control()).collect())
}

/// A snapshot, behind the files of its image where that is wanted and the backend can give them.
async fn export(
    adapter: &dyn Backend,
    lease: B256,
    name: &str,
    with_image: bool,
) -> Result<Parcel, AdapterError> {
    let disk = adapter.capabilities().snapshot_transfer()?.export(lease, name).await?;
    let Some(mover) = adapter.capabilities().migration.filter(|_| with_image) else { return Ok(disk) };
    let snapshot = mover.stands_on(lease).await?;
    let files = mover.export_image(lease).await?;
    let line = BundleHead { image_bytes: files.bytes, snapshot }.to_line();
    let bytes =
        disk.bytes.saturating_add(files.bytes).saturating_add(line.len().try_into().unwrap_or_default());
    Ok(Parcel { bytes, content: Box::new(io::Cursor::new(line).chain(files.content).chain(disk.content)) })
}

/// Where snapshots of a lease's machine are handed over and taken in, as long as the connection lasts.
pub fn counter(adapter: &Arc<dyn Backend>, lease: B256) -> Connection {
    let (ours, theirs) = duplex(BUFFER_BYTES);
    let adapter = Arc::clone(adapter);
    tokio::spawn(async move {
        // How it ended, the other side sees.
        if let Err(error) = serve(adapter.as_ref(), lease, theirs).await {
            tracing::debug!(%lease, %error, "a snapshot has not arrived");
        }
    });
    Box::new(ours)
}

async fn serve(adapter: &dyn Backend, lease: B256, buyer: DuplexStream) -> io::Result<()> {
    let (mut from, mut to) = split(buyer);
    match from.read_u8().await? {
        WHICH_IMAGE => {
            let Some(mover) = adapter.capabilities().migration else {
                return tell(&mut to, Err("this backend takes no images in")).await;
            };
            let image = match mover.stands_on(lease).await {
                Ok(head) => head.image,
                Err(error) => return tell(&mut to, Err(error)).await,
            };
            let length = u16::try_from(image.len()).map_err(io::Error::other)?;
            to.write_all(&[&[DONE][..], &length.to_be_bytes(), image.as_bytes()].concat()).await?;
            to.shutdown().await
        }
        what @ (DOWNLOAD | DOWNLOAD_WITH_IMAGE) => {
            let mut name = vec![0; from.read_u8().await?.into()];
            from.read_exact(&mut name).await?;
            let name = String::from_utf8(name).unwrap_or_default();
            if let Err(error) = check_name(&name) {
                return tell(&mut to, Err(error)).await;
            }
            match export(adapter, lease, &name, what == DOWNLOAD_WITH_IMAGE).await {
                Err(error) => tell(&mut to, Err(error)).await,
                Ok(Parcel { bytes, mut content }) => {
                    to.write_all(&[&[DONE][..], &bytes.to_be_bytes()].concat()).await?;
                    copy(&mut content, &mut to).await?;
                    to.shutdown().await
                }
            }
        }
        UPLOAD => {
            let bytes = from.read_u64().await?;
            let transfer = match adapter.capabilities().snapshot_transfer() {
                Ok(transfer) => transfer,
                Err(error) => return tell(&mut to, Err(error)).await,
            };
            if let Err(error) = transfer.has_room_for(lease, bytes).await {
                return tell(&mut to, Err(error)).await;
            }
            tell::<io::Error>(&mut to, Ok(())).await?;
            // Whoever takes it in may give up before the end: the buyer hears why once all has been said.
            let (mut into, content) = duplex(BUFFER_BYTES);
            let mut from = from.take(bytes);
            let carried = async {
                let _ = copy(&mut from, &mut into).await;
                drop(into);
                copy(&mut from, &mut sink()).await
            };
            let parcel = Parcel { bytes, content: Box::new(content) };
            let (done, carried) = tokio::join!(transfer.import(lease, parcel), carried);
            carried?;
            tell(&mut to, done).await
        }
        _ => Err(io::Error::other("neither a download nor an upload")),
    }
}

async fn tell<E: ToString>(to: &mut (impl AsyncWrite + Unpin), done: Result<(), E>) -> io::Result<()> {
    match done {
        Ok(()) => to.write_u8(DONE).await?,
        Err(error) => {
            let why = error.to_string();
            let why = &why.as_bytes()[..why.len().min(REASON_BYTES)];
            let length = u16::try_from(why.len()).unwrap_or_default();
            to.write_all(&[&[REFUSED][..], &length.to_be_bytes(), why].concat()).await?;
        }
    }
    to.flush().await
}
