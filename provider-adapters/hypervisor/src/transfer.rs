//! Snapshots that leave the host, and disks that come from another one.
//!
//! ```text
//!   a line: the image under the disk, and its size │ what the disk has beyond that image, as a qcow2 file
//! ```
//!
//! Where both hosts have the same build of the image, only what the tenant has written is on its way; otherwise the build comes
//! first (`foreign_image.rs`). What comes in was in a stranger's hands: it is judged as such a disk is (images/untrusted.rs), and written anew in the sandbox.

use std::{
    fs::{self, File},
    io::{self, Cursor},
    path::Path,
    pin::Pin,
    task::{Context, Poll},
};

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, Parcel};
use sublet_market::{
    SnapshotHead,
    machine::{BundleHead, MAX_HEAD_BYTES},
};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader, ReadBuf};

use crate::{
    capacity,
    folder::DISK,
    foreign_image,
    image::{Format, Image},
    images::inspect,
    qemu,
    shared::Shared,
    space::{self, Reserved},
    state::{Record, StateDir},
    transfer_lock::{failed, turn},
};

const OUTGOING: &str = "outgoing.qcow2";
const INCOMING: &str = "incoming.qcow2";
/// What becomes the disk by a rename.
pub(crate) const NEW_DISK: &str = "new-disk.qcow2";

impl Shared {
    /// A snapshot without what its image has.
    pub(crate) async fn export(&self, lease: B256, name: &str) -> Result<Parcel, AdapterError> {
        let record = self.movable(lease).await?;
        let dir = self.state.lease_dir(lease);
        let turn = turn(&dir)?;
        if !self.taken(lease).await?.iter().any(|snapshot| snapshot.name == name) {
            let problem = format!("there is no snapshot {name}");
            return Err(AdapterError::permanent(problem, "see `sublet snapshot list`"));
        }
        // At most what the disk's file has now, as it is compressed on the way.
        let _space = self.reserve(space::written(&dir.join(DISK))).await?;
        let image = Image::read(&dir).map_err(|why| failed("read the machine's image", &why))?;
        let made = async {
            self.write_out(&dir, &image, Some(name), OUTGOING).await?;
            File::open(dir.join(OUTGOING))
        };
        let made = made.await;
        // Without a name it takes space only as long as somebody reads it.
        let _ = fs::remove_file(dir.join(OUTGOING));
        let file = made.map_err(|error| failed("write the snapshot", &error))?;
        let size = file.metadata().map_err(|error| failed("read the snapshot", &error))?.len();
        let head = SnapshotHead {
            image: format!("{}@{}", record.image, image.digest),
            disk_gib: record.total().disk_gib,
        };
        let head = head.to_line().into_bytes();
        let bytes = size.saturating_add(u64::try_from(head.len()).unwrap_or_default());
        if bytes > u64::from(self.config.snapshot_gib) << 30 {
            return Err(too_large(bytes, self.config.snapshot_gib));
        }
        tracing::info!(%lease, name, bytes, "a snapshot leaves the host");
        let content = Cursor::new(head).chain(tokio::fs::File::from_std(file));
        Ok(Parcel { bytes, content: Box::new(Outgoing { content, _turn: turn }) })
    }

    /// Writes into `file` what a disk has beyond its image, or what it had at a snapshot.
    pub(crate) async fn write_out(
        &self,
        dir: &Path,
        image: &Image,
        snapshot: Option<&str>,
        file: &str,
    ) -> io::Result<()> {
        let (of, base) = (snapshot.map(|name| format!("snapshot.name={name}")), image.format);
        let convert = ["convert", "-U", "-f", "qcow2", "-O", "qcow2", "-c", "-o", "compression_type=zstd"];
        let of = of.as_deref().map_or_else(Vec::new, |of| vec!["-l", of]);
        let under = ["-B", base.file(), "-F", base.as_str(), DISK, file];
        let _ = fs::remove_file(dir.join(file));
        qemu::long_qemu_img(&self.config, dir, file, &[&convert[..], &of, &under].concat()).await?;
        // Nobody is to look for our files on another host.
        let alone = ["rebase", "-u", "-f", "qcow2", "-b", "", file];
        qemu::qemu_img(&self.config, dir, Some(file), &alone).await.map(drop)
    }

    /// Whether a parcel of so many bytes may come.
    pub(crate) async fn has_room_for(&self, lease: B256, bytes: u64) -> Result<(), AdapterError> {
        let record = self.movable(lease).await?;
        self.make_room_for(&record, bytes).await.map(drop)
    }

    /// Keeps the space that a parcel of so many bytes takes beside the machine's disk, which stays until the new one is there.
    pub(crate) async fn make_room_for(&self, record: &Record, bytes: u64) -> Result<Reserved, AdapterError> {
        if bytes > u64::from(self.config.snapshot_gib) << 30 {
            return Err(too_large(bytes, self.config.snapshot_gib));
        }
        let disk_gib = record.total().disk_gib;
        if bytes >> 30 > disk_gib.into() {
            let problem = format!("the snapshot has {} GiB, this machine's disk {disk_gib}", bytes >> 30);
            return Err(unfit(&problem, "rent a machine with a larger disk"));
        }
        let old = space::written(&self.state.lease_dir(record.lease).join(DISK));
        self.reserve(bytes.saturating_add(old)).await
    }

    /// Gives a machine the disk that comes, and ends it: it starts anew from that.
    pub(crate) async fn import(&self, lease: B256, parcel: Parcel) -> Result<(), AdapterError> {
        let record = self.movable(lease).await?;
        let dir = self.state.lease_dir(lease);
        let _turn = turn(&dir)?;
        let _space = self.make_room_for(&record, parcel.bytes).await?;
        let made = self.receive_any(&dir, record.total().disk_gib, parcel).await;
        let _ = fs::remove_file(dir.join(INCOMING));
        let has_image = made.inspect_err(|_| sweep(&dir))?;
        let _guard = self.locks.lock(lease).await;
        self.end(lease, None).await?;
        let replace = move |state: &StateDir| {
            let dir = state.lease_dir(lease);
            if has_image {
                return foreign_image::commit(&dir);
            }
            File::open(dir.join(NEW_DISK))?.sync_all()?;
            fs::rename(dir.join(NEW_DISK), dir.join(DISK))?;
            File::open(&dir)?.sync_all()
        };
        self.blocking("replace a machine's disk", replace).await?;
        tracing::info!(%lease, "the machine has the disk of a snapshot from elsewhere");
        Ok(())
    }

    /// Receives a snapshot, and the image before it if there is one. Returns whether there was.
    async fn receive_any(&self, dir: &Path, disk_gib: u32, parcel: Parcel) -> Result<bool, AdapterError> {
        let cut = |error: io::Error| failed("take the snapshot in", &error);
        let (mut content, mut line) = (BufReader::new(parcel.content), Vec::new());
        (&mut content)
            .take(MAX_HEAD_BYTES.min(parcel.bytes))
            .read_until(b'\n', &mut line)
            .await
            .map_err(cut)?;
        let Some(BundleHead { image_bytes, snapshot }) = BundleHead::from_line(&line) else {
            let whole = Parcel { bytes: parcel.bytes, content: Box::new(Cursor::new(line).chain(content)) };
            return self.receive(dir, disk_gib, whole).await.map(|()| false);
        };
        let before = image_bytes.saturating_add(u64::try_from(line.len()).unwrap_or_default());
        let bytes =
            parcel.bytes.checked_sub(before).ok_or_else(|| cut(io::ErrorKind::UnexpectedEof.into()))?;
        let (staged, _) =
            foreign_image::receive(dir, &snapshot.image, (&mut content).take(image_bytes)).await?;
        self.receive(&staged, disk_gib, Parcel { bytes, content: Box::new(content) }).await?;
        fs::remove_file(staged.join(INCOMING)).map_err(cut)?;
        fs::rename(staged.join(NEW_DISK), staged.join(DISK)).map_err(cut)?;
        Ok(true)
    }

    /// Writes what comes, judges it, and makes the new disk of it.
    pub(crate) async fn receive(
        &self,
        dir: &Path,
        disk_gib: u32,
        parcel: Parcel,
    ) -> Result<(), AdapterError> {
        let cut = |error: io::Error| failed("take the snapshot in", &error);
        let mut content = BufReader::new(parcel.content.take(parcel.bytes));
        let mut line = Vec::new();
        (&mut content).take(MAX_HEAD_BYTES).read_until(b'\n', &mut line).await.map_err(cut)?;
        let head = SnapshotHead::from_line(&line)
            .ok_or_else(|| unfit("this is no snapshot", "give a file of `sublet snapshot download`"))?;
        let image = Image::read(dir).map_err(|why| failed("read the machine's image", &why))?;
        let ours = format!("{}@{}", image.name, image.digest);
        if head.image.rsplit_once('@').is_none_or(|(_, digest)| digest != image.digest) {
            let problem = format!("the snapshot stands on the image {}, this machine on {ours}", head.image);
            return Err(unfit(&problem, &format!("rent a machine with --image {}", head.image)));
        }
        let mut file = tokio::fs::File::create(dir.join(INCOMING)).await.map_err(cut)?;
        let written = tokio::io::copy_buf(&mut content, &mut file).await.map_err(cut)?;
        let wanted = parcel.bytes.saturating_sub(u64::try_from(line.len()).unwrap_or_default());
        if written != wanted {
            return Err(cut(io::ErrorKind::UnexpectedEof.into()));
        }
        file.flush().await.map_err(cut)?;
        drop(file);
        match inspect(&dir.join(INCOMING)) {
            Ok((Format::Qcow2, size)) if size <= u64::from(disk_gib) << 30 => {}
            Ok((Format::Qcow2, size)) => {
                let need = size.div_ceil(1 << 30);
                let problem = format!("the snapshot's disk has {need} GiB, this machine's {disk_gib}");
                return Err(unfit(&problem, &format!("rent a machine with --disk {need}GiB")));
            }
            Ok(_) => return Err(unfit("the snapshot's disk is not qcow2", "download it again")),
            Err(error) => return Err(unfit(&error.to_string(), "download it again")),
        }
        let (base, config) = (image.format, &self.config);
        let rebase = ["rebase", "-u", "-f", "qcow2", "-F", base.as_str(), "-b", base.file(), INCOMING];
        let convert = ["convert", "-f", "qcow2", "-O", "qcow2", "-B", base.file(), "-F", base.as_str()];
        let size = format!("{disk_gib}G");
        let made = async {
            qemu::qemu_img(config, dir, Some(INCOMING), &rebase).await?;
            qemu::long_qemu_img(config, dir, NEW_DISK, &[&convert[..], &[INCOMING, NEW_DISK]].concat())
                .await?;
            let grow = ["resize", "-q", "-f", "qcow2", NEW_DISK, &size];
            qemu::qemu_img(config, dir, Some(NEW_DISK), &grow).await
        };
        made.await.map(drop).map_err(|error| failed("make a disk of the snapshot", &error))
    }

    /// Keeps so much of the host's disk from machines that come meanwhile.
    pub(crate) async fn reserve(&self, bytes: u64) -> Result<Reserved, AdapterError> {
        // From the look to the note, nobody else takes it.
        let _room = self.room.lock().await;
        if let Some(space) = self.space().await? {
            let need = u32::try_from(bytes.div_ceil(1 << 30)).unwrap_or(u32::MAX);
            capacity::check_space(&space, self.config.overcommit, need)?;
        }
        Ok(self.on_the_way.reserve(bytes))
    }
}

/// Removes what a transfer has left in a machine's folder that ended with the node.
pub(crate) fn sweep(dir: &Path) {
    // Nothing of it is there mostly, and what cannot be removed now goes with the folder.
    for file in [OUTGOING, INCOMING, NEW_DISK] {
        let _ = fs::remove_file(dir.join(file));
    }
    if let Err(error) = foreign_image::finish(dir) {
        tracing::error!(dir = %dir.display(), %error, "cannot complete the change of a machine's image");
    }
}

fn unfit(problem: &str, remedy: &str) -> AdapterError {
    AdapterError::permanent(problem, remedy)
}

fn too_large(bytes: u64, most_gib: u32) -> AdapterError {
    let problem = format!("the snapshot has {} MiB; this provider moves at most {most_gib} GiB", bytes >> 20);
    AdapterError::permanent(problem, "remove what is not needed and take another, or copy what matters")
}

/// A snapshot that is being read, and the turn that it has.
struct Outgoing<R> {
    content: R,
    _turn: File,
}

impl<R: AsyncRead + Unpin> AsyncRead for Outgoing<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.content).poll_read(cx, buf)
    }
}
