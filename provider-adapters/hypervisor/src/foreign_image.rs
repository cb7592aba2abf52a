//! A machine takes its build of an image along to a host that has another one.
//!
//! ```text
//!   a line of JSON: how the image boots, and the lengths of its files │ the files, in the order of their names
//! ```
//!
//! The files go into the folder of that one machine, never into `images_dir`. They are as untrusted as its disk: the base is
//! checked for references to other files, and kernel and command line run only inside of the guest. They grow in a subfolder
//! together with the disk that stands on them. One rename commits that, and [`finish`] can be repeated after a crash.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Cursor},
    path::{Path, PathBuf},
};

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_adapter::{AdapterError, Parcel};
use sublet_market::manifest::split_image;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};

use crate::{
    image::{self, Boot, Format, Image},
    images::inspect,
    qemu,
    shared::Shared,
    state::{StateDir, remove_all, remove_file},
    transfer_lock,
};

/// The subfolder while it is filled.
const INCOMING: &str = "incoming-image";
/// The same once it is complete: its files replace those of the machine.
const COMMITTED: &str = "next-image";
/// Longest first line, in bytes. A kernel's command line has 2,048 at most.
const MAX_LINE_BYTES: u64 = 4_096;

/// The first line.
#[derive(Serialize, Deserialize)]
struct Contents {
    format: Format,
    boot: Boot,
    cmdline: String,
    user: String,
    cloud_init: bool,
    /// Of each file, in the order of [`Image::files`].
    bytes: Vec<u64>,
}

impl Contents {
    /// The description of the image that arrives, whose name and limits stay those of the `local` build.
    fn describe(&self, local: Image, digest: &str) -> Result<Image, AdapterError> {
        if (&self.user, self.cloud_init) != (&local.user, local.cloud_init) || self.cmdline.contains('\0') {
            let problem = format!("the image {} is another system here, not another build", local.name);
            return Err(AdapterError::permanent(problem, "choose another provider"));
        }
        let (format, boot, cmdline) = (self.format, self.boot, self.cmdline.clone());
        Ok(Image { format, boot, cmdline, digest: digest.to_owned(), sums: BTreeMap::new(), ..local })
    }
}

fn failed(error: &dyn std::fmt::Display) -> AdapterError {
    let problem = format!("could not transfer the machine's image: {error}");
    AdapterError::retryable(problem, "try again, or look into the host's disk")
}

impl Shared {
    /// The files of the image that a machine stands on.
    pub(crate) async fn export_image(&self, lease: B256) -> Result<Parcel, AdapterError> {
        self.movable(lease).await?;
        self.blocking("read the machine's image", move |state| open(&state.lease_dir(lease))).await
    }

    /// Puts a machine that has not arrived yet on another build of its image, with an empty disk.
    pub(crate) async fn import_image(
        &self,
        lease: B256,
        image: &str,
        files: Parcel,
    ) -> Result<(), AdapterError> {
        let record = self.movable(lease).await?;
        let dir = self.state.lease_dir(lease);
        let _turn = transfer_lock::turn(&dir)?;
        let _space = self.make_room_for(&record, files.bytes).await?;
        let (staged, image) = receive(&dir, image, BufReader::new(files.content.take(files.bytes))).await?;
        let made = qemu::create_disk(&self.config, &staged, image.format, record.total().disk_gib).await;
        made.map_err(|error| failed(&error))?;
        let _guard = self.locks.lock(lease).await;
        self.blocking("replace a machine's image", move |state: &StateDir| commit(&state.lease_dir(lease)))
            .await
    }
}

fn open(dir: &Path) -> io::Result<Parcel> {
    let image = Image::read(dir).map_err(io::Error::other)?;
    let files =
        image.files().into_iter().map(|name| File::open(dir.join(name))).collect::<io::Result<Vec<_>>>()?;
    let bytes = files.iter().map(|file| Ok(file.metadata()?.len())).collect::<io::Result<Vec<u64>>>()?;
    let Image { format, boot, cmdline, user, cloud_init, .. } = image;
    let of_files: u64 = bytes.iter().sum();
    let line = serde_json::to_string(&Contents { format, boot, cmdline, user, cloud_init, bytes })? + "\n";
    let bytes = of_files.saturating_add(u64::try_from(line.len()).unwrap_or_default());
    let mut content: Box<dyn AsyncRead + Send + Unpin> = Box::new(Cursor::new(line));
    for file in files {
        content = Box::new(content.chain(tokio::fs::File::from_std(file)));
    }
    Ok(Parcel { bytes, content })
}

/// Writes the build `pinned` into a subfolder of a machine's folder, and returns that with its description. The caller adds the
/// disk, then calls [`commit`].
pub(crate) async fn receive(
    dir: &Path,
    pinned: &str,
    mut content: impl AsyncBufRead + Unpin,
) -> Result<(PathBuf, Image), AdapterError> {
    let damaged = |why: &dyn std::fmt::Display| {
        AdapterError::permanent(format!("the image that came is unusable: {why}"), "transfer it again")
    };
    let mut line = Vec::new();
    (&mut content).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await.map_err(|e| failed(&e))?;
    if line.is_empty() {
        return Err(failed(&"it was cut off"));
    }
    let contents: Contents = serde_json::from_slice(&line).map_err(|e| damaged(&e))?;
    let local = Image::read(dir).map_err(|why| failed(&why))?;
    let image =
        contents.describe(local, split_image(pinned).1.ok_or_else(|| damaged(&"it has no digest"))?)?;
    if contents.bytes.len() != image.files().len() {
        return Err(damaged(&"it has other files than its description needs"));
    }
    let staged = dir.join(INCOMING);
    let write = async {
        remove_all(&staged)?;
        fs::create_dir(&staged)?;
        for (name, bytes) in image.files().into_iter().zip(contents.bytes) {
            let mut file = tokio::fs::File::create(staged.join(name)).await?;
            if tokio::io::copy_buf(&mut (&mut content).take(bytes), &mut file).await? != bytes {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            file.sync_all().await?;
        }
        image.write(&staged)
    };
    write.await.map_err(|error: io::Error| failed(&error))?;
    // A raw file names no other, and QEMU is told each format.
    if image.format == Format::Qcow2 {
        let (format, _) = inspect(&staged.join(image.format.file())).map_err(|e| damaged(&e))?;
        if format != Format::Qcow2 {
            return Err(damaged(&"its disk is not qcow2"));
        }
    }
    Ok((staged, image))
}

/// Replaces the image and the disk of a machine that does not run with what was received.
pub(crate) fn commit(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir.join(INCOMING))? {
        File::open(entry?.path())?.sync_all()?;
    }
    fs::rename(dir.join(INCOMING), dir.join(COMMITTED))?;
    File::open(dir)?.sync_all()?;
    finish(dir)
}

/// Completes a commit that was cut off, and removes what was never committed.
pub(crate) fn finish(dir: &Path) -> io::Result<()> {
    remove_all(&dir.join(INCOMING))?;
    let committed = dir.join(COMMITTED);
    if !committed.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(&committed)? {
        let entry = entry?;
        fs::rename(entry.path(), dir.join(entry.file_name()))?;
    }
    let needed = Image::read(dir).map_err(io::Error::other)?.files();
    for name in image::FILES.into_iter().filter(|name| !needed.contains(name)) {
        remove_file(&dir.join(name))?;
    }
    // Adds the firmware's variables, where the new image needs them.
    image::place(dir, dir)?;
    fs::remove_dir(committed)?;
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::tests::write_image;

    /// The header of an empty qcow2 disk of a GiB, whose backing file's name is at this offset.
    fn qcow2(backing_at: u8) -> Vec<u8> {
        let mut head = vec![0; 112];
        head[..4].copy_from_slice(b"QFI\xfb");
        (head[7], head[15], head[28]) = (3, backing_at, 0x40);
        head
    }

    #[tokio::test]
    async fn a_build_replaces_the_local_one_as_a_whole_and_names_no_file_of_the_host() {
        let root = tempfile::tempdir().unwrap();
        let (source, machine) = (root.path().join("source"), root.path().join("machine"));
        write_image(root.path(), "source");
        write_image(root.path(), "machine");
        fs::write(source.join("kernel"), "another kernel").unwrap();
        let digest = format!("sha256:{}", "1".repeat(64));
        let send = async |base: Vec<u8>, missing: u64| {
            fs::write(source.join("base.qcow2"), base).unwrap();
            let Parcel { bytes, content } = open(&source).unwrap();
            receive(&machine, &format!("tiny@{digest}"), BufReader::new(content.take(bytes - missing))).await
        };
        assert!(send(qcow2(104), 0).await.unwrap_err().to_string().contains("backing file"));
        assert!(send(qcow2(0), 1).await.unwrap_err().to_string().contains("could not transfer"));
        finish(&machine).unwrap();
        assert_eq!(fs::read_to_string(machine.join("kernel")).unwrap(), "kernel");

        let (staged, _) = send(qcow2(0), 0).await.unwrap();
        // A crash in the middle of the commit.
        fs::rename(staged.join("kernel"), machine.join("kernel")).unwrap();
        fs::rename(staged, machine.join(COMMITTED)).unwrap();
        finish(&machine).unwrap();
        assert_eq!(Image::read(&machine).unwrap().digest, digest);
        for name in ["base.qcow2", "initrd", "kernel"] {
            assert_eq!(fs::read(machine.join(name)).unwrap(), fs::read(source.join(name)).unwrap());
        }
    }
}
