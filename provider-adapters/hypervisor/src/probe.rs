//! Boots a throwaway guest and watches its console, for the KVM test and the trial boot.

use std::{ffi::OsString, io, path::Path, process::Stdio, time::Duration};

use sublet_adapter::AdapterError;
use sublet_base::child;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _},
    process::{ChildStderr, Command},
    time::timeout,
};

use crate::{
    arch::Arch,
    arguments,
    config::{Accel, HypervisorConfig},
    folder::VARS,
    image::{self, Image},
    qemu, video,
};

/// Bytes that are read of what QEMU complains of.
const MOST_COMPLAINTS: u64 = 8_192;
/// Enough for every image; a probe has no lease whose size it could take.
const PROBE_MEMORY_MIB: u32 = 256;
/// What getty, cloud-init and systemd print. They stand in for a missing `ready_line`. Output of the firmware or the
/// kernel would not do: a guest can get that far under a KVM that then hangs.
const USER_SPACE_MARKERS: [&str; 3] = [" login:", "Cloud-init v.", "systemd[1]: "];

/// Why a throwaway guest did not come up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BootError {
    #[error("{}", .0.problem())]
    Video(AdapterError),
    #[error(transparent)]
    Process(#[from] io::Error),
    #[error("no console")]
    NoConsole,
    #[error("qemu ended before the guest was up")]
    Exited,
    #[error("it was not up within {} s", .0.as_secs())]
    Timeout(Duration),
    /// QEMU has reported a reason, in the last line of its standard error.
    #[error("{stderr}")]
    Qemu { stderr: String },
}

/// The image to boot: one with a `ready_line` if there is any, and the one that needs the least memory. A confidential
/// one does not come up without a launch document.
pub(crate) fn smallest(config: &HypervisorConfig) -> Result<Image, AdapterError> {
    let images = image::names(&config.images_dir).into_iter();
    let images = images.filter_map(|name| image::load(&config.images_dir, &name).ok());
    let images = images.filter(|image| !image.is_confidential());
    let smallest = images.min_by_key(|image| (image.ready_line.is_none(), image.min_memory_mib));
    smallest.ok_or_else(|| {
        let problem =
            format!("images_dir {} has no complete image for ordinary machines", config.images_dir.display());
        AdapterError::configuration(problem, "build one with `sublet image build tiny`")
    })
}

/// Boots an image without a network until it is up; what it writes is lost. The machine is gone when this returns.
pub(crate) async fn boots(
    config: &HypervisorConfig,
    accel: Accel,
    image: &Image,
    patience: Duration,
) -> Result<(), BootError> {
    let dir = image::dir(&config.images_dir, &image.name);
    let video = video::device(config, image).await.map_err(BootError::Video)?;
    let qemu = qemu::absolute(&config.qemu_binary)?;
    // What the machine writes goes there: a service, or a container, may have no other place to write to.
    let scratch = std::path::absolute(&config.state_dir).ok().filter(|dir| dir.is_dir());
    let mut child = Command::from(child::command(qemu))
        .envs(scratch.map(|dir| ("TMPDIR", dir)))
        .args(command_line(accel, image, &dir))
        .args(video.into_iter().flat_map(|device| ["-device", device]))
        .current_dir(&dir)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let Some(mut console) = child.stdout.take() else { return Err(BootError::NoConsole) };
    let markers = image.ready_line.as_deref().map_or(USER_SPACE_MARKERS.to_vec(), |line| vec![line]);
    let result = timeout(patience, prints(&mut console, &markers)).await;
    let complaints = child.stderr.take();
    // Only a machine that is gone for sure leaves the next one its memory.
    child.kill().await?;
    let why = match result {
        Ok(true) => return Ok(()),
        Ok(false) => BootError::Exited,
        Err(_) => BootError::Timeout(patience),
    };
    Err(last_words(complaints).await.map_or(why, |stderr| BootError::Qemu { stderr }))
}

/// QEMU's arguments in the image's own folder `dir`, in which nothing may be written.
fn command_line(accel: Accel, image: &Image, dir: &Path) -> Vec<OsString> {
    let base = image::path_of(dir, image.format.file()).to_string_lossy().replace(',', ",,");
    let disk = format!("if=virtio,snapshot=on,file={base},format={}", image.format.as_str());
    let memory_kib = u64::from(image.min_memory_mib.max(PROBE_MEMORY_MIB)) << 10;
    let mut machine = arguments::base_arguments(Arch::here(), accel, image, memory_kib, 1, None);
    for argument in &mut machine {
        if let Some(file) = [image::KERNEL, image::INITRD].into_iter().find(|file| *argument == **file) {
            *argument = image::path_of(dir, file).into();
        } else if let Some(drive) = argument.to_str().and_then(|text| text.strip_suffix(VARS)) {
            *argument = format!("{drive}{},snapshot=on", Arch::here().uefi()[1]).into();
        }
    }
    machine.extend(["-no-reboot", "-serial", "stdio", "-drive", &disk].map(OsString::from));
    machine
}

/// Whether a console prints one of the markers before it closes. It does not wait for a line's end: a prompt has none.
async fn prints(console: &mut (impl AsyncRead + Unpin), markers: &[&str]) -> bool {
    let longest = markers.iter().map(|marker| marker.len()).max().unwrap_or(0);
    let mut recent = Vec::new();
    while matches!(console.read_buf(&mut recent).await, Ok(1..)) {
        let text = String::from_utf8_lossy(&recent);
        if markers.iter().any(|marker| text.contains(marker)) {
            return true;
        }
        recent.drain(..recent.len().saturating_sub(longest));
    }
    false
}

/// The last line that a program has complained with: QEMU's own words say more than ours.
async fn last_words(complaints: Option<ChildStderr>) -> Option<String> {
    let mut text = Vec::new();
    complaints?.take(MOST_COMPLAINTS).read_to_end(&mut text).await.ok()?;
    let text = String::from_utf8_lossy(&text).into_owned();
    text.lines().rev().map(str::trim).find(|line| !line.is_empty()).map(ToOwned::to_owned)
}
