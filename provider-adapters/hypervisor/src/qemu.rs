//! Starting QEMU, and its disk tool.
//!
//! It runs in a session of its own, in the lease's folder and a sandbox, with nothing of ours open: stdin is null,
//! its messages go to `qemu.log`, its environment is empty but for PATH. So it outlives the node and knows none
//! of its secrets. All names on the command line are relative to the folder: nothing has to be escaped, and
//! no socket path is too long.

use std::{
    ffi::OsString,
    fs::{File, OpenOptions},
    io,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use sublet_base::child;
use tokio::{
    process::{Child, Command},
    time::timeout,
};

use crate::{
    arguments::{Machine, arguments},
    config::HypervisorConfig,
    folder::DISK,
    image::Format,
    launch::{self, Plan},
    sandbox::{self, Writes},
};

/// QEMU's own messages.
pub(crate) const LOG: &str = "qemu.log";

/// Making an empty disk takes milliseconds; only a host's disk that hangs takes longer.
const DISK_WITHIN: Duration = Duration::from_secs(30);
/// Copying a large disk on a slow host: what it is for waits no longer.
const COPY_WITHIN: Duration = Duration::from_secs(800);

/// How QEMU failed although it could be started.
pub(crate) fn is_port_taken(log: &str) -> bool {
    log.contains("Could not set up host forwarding rule")
}

/// Starts a machine in its folder, by way of launch.rs. The child may be forgotten: the machine is found again by its marker.
pub(crate) fn spawn(
    config: &HypervisorConfig,
    machine: &Machine<'_>,
    plan: &Plan,
    dir: &Path,
) -> io::Result<Child> {
    let program: Vec<_> =
        std::iter::once(absolute(&config.qemu_binary)?.into()).chain(arguments(machine)).collect();
    let mut command = launch::command(&config.keeper_binary, plan, &program)?;
    // Nobody writes there: when it closes, the machine has ended, and its uplink goes too.
    let (_reader, writer) = io::pipe()?;
    let output = if plan.egress.is_some() { writer.into() } else { Stdio::null() };
    command.current_dir(dir).stdout(output).stderr(new_log(dir)?);
    Command::from(command).spawn()
}

/// An empty log, to which QEMU appends, so that it can be cut short while it is written.
pub(crate) fn new_log(dir: &Path) -> io::Result<File> {
    let log = OpenOptions::new().create(true).append(true).open(dir.join(LOG))?;
    log.set_len(0)?;
    Ok(log)
}

/// A path stays valid in another folder; a bare name is looked up on the PATH.
pub(crate) fn absolute(binary: &Path) -> io::Result<PathBuf> {
    if binary.components().count() > 1 { std::path::absolute(binary) } else { Ok(binary.to_owned()) }
}

/// Makes the tenant's disk in a folder that has the image's already.
pub(crate) async fn create_disk(
    config: &HypervisorConfig,
    dir: &Path,
    base: Format,
    size_gib: u32,
) -> io::Result<()> {
    let size = format!("{size_gib}G");
    let create = ["create", "-q", "-f", "qcow2", "-F", base.as_str(), "-b", base.file(), DISK, &size];
    qemu_img(config, dir, Some(DISK), &create).await.map(drop)
}

/// Makes a base with nothing on it.
pub(crate) async fn create_base(config: &HypervisorConfig, dir: &Path) -> io::Result<()> {
    let create = ["create", "-q", "-f", "qcow2", Format::Qcow2.file(), "1G"];
    qemu_img(config, dir, Some(Format::Qcow2.file()), &create).await.map(drop)
}

/// Makes a disk larger, unless it has that size.
pub(crate) async fn grow_disk(config: &HypervisorConfig, dir: &Path, size_gib: u32) -> io::Result<()> {
    let size = format!("{size_gib}G");
    qemu_img(config, dir, Some(DISK), &["resize", "-q", "-f", "qcow2", DISK, &size]).await.map(drop)
}

/// Runs the disk tool in a machine's folder, and gives what it prints. It can change the one file that it is to write.
pub(crate) async fn qemu_img(
    config: &HypervisorConfig,
    dir: &Path,
    writes: Option<&str>,
    args: &[&str],
) -> io::Result<Vec<u8>> {
    disk_tool(config, dir, writes, &[], args, DISK_WITHIN).await
}

/// The same for what takes long: others' machines come first.
pub(crate) async fn long_qemu_img(
    config: &HypervisorConfig,
    dir: &Path,
    writes: &str,
    args: &[&str],
) -> io::Result<Vec<u8>> {
    disk_tool(config, dir, Some(writes), &["nice", "-n", "19"], args, COPY_WITHIN).await
}

async fn disk_tool(
    config: &HypervisorConfig,
    dir: &Path,
    writes: Option<&str>,
    by: &[&str],
    args: &[&str],
    limit: Duration,
) -> io::Result<Vec<u8>> {
    let program = absolute(&config.qemu_img_binary)?;
    let program = by.iter().map(OsString::from).chain([program.into()]);
    let program: Vec<OsString> = program.chain(args.iter().map(OsString::from)).collect();
    // What a tenant has written can name files of the host as parts of the disk.
    let command = if config.sandbox && sandbox::fault().is_none() {
        let dir = std::path::absolute(dir)?;
        if let Some(file) = writes {
            // In the sandbox it can make none.
            OpenOptions::new().create(true).append(true).mode(0o600).open(dir.join(file))?;
        }
        let more = ["--unshare-net".into(), sandbox::WITH_US.into()];
        sandbox::command(&dir, Writes::Only(writes.as_slice()), &more, &program)?
    } else {
        let mut command = child::command(&program[0]);
        command.args(&program[1..]);
        command
    };
    let mut command = Command::from(command);
    let output = command.current_dir(dir).stdin(Stdio::null()).kill_on_drop(true).output();
    let output = timeout(limit, output).await??;
    if output.status.success() {
        return Ok(output.stdout);
    }
    Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}
