//! Machines that leave for another host while they run: QEMU copies the disk by a mirror job and the memory by its migration, each
//! into a socket that it is handed.
//!
//! ```text
//!   disk    blockdev-mirror ─▶ nbd ─────────▶ the other QEMU's nbd server     until both are the same, and on
//!   memory  migrate ────────────────────────▶ the other QEMU's migration
//!   the machine stands still (pre-switchover): the mirror ends, the rest of the memory follows
//! ```
//!
//! What is lost on the way fails the job or the migration, and the machine runs on; QEMU sees to most of that by itself, also where
//! this node has died. The other side is in standby.rs.

use std::{
    fs, io,
    os::{fd::OwnedFd, unix::net::UnixStream as StdStream},
    path::Path,
    time::Duration,
};

use alloy_primitives::B256;
use async_trait::async_trait;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use sublet_adapter::{AdapterError, Connection, Doors, EMULATED, LeaseOrder, LiveMover, Sent, carry};
use sublet_market::{Form, MoveProgress, Traveller};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional},
    net::UnixStream,
    time::{Instant, sleep, timeout},
};

use crate::{
    adapter::Hypervisor, arch::Arch, arguments::DRIVE, config::Accel, control::Control, folder::DISK,
    image::Image, moves::identity_of, programs, qmp::QmpError, shared::Shared, space, state::StateDir,
};

/// QEMU's names for the job that copies the disk, for where it copies to, and for what the other side calls that.
const JOB: &str = "move";
const THERE: &str = "there";
pub(crate) const EXPORT: &str = "disk";
/// Under which it is handed the socket for the memory.
pub(crate) const MEMORY: &str = "memory";

/// Ends [`Form::engine`] for a machine on a tap with offloads. Only a QEMU that has them too can load its card's state.
const OFFLOADS: &str = " with network offloads";

/// What an nbd server says first, in bytes: without it, QEMU would wait for one that is not there, and the machine with it.
const GREETING_BYTES: usize = 18;
const GREETS_WITHIN: Duration = Duration::from_secs(10);
/// How long the job may take to appear after its stream.
const BEGINS_WITHIN: Duration = Duration::from_secs(15);
/// How often is looked while the disk is copied, the memory, and while the machine stands still.
const LOOK_NOW_AND_THEN: Duration = Duration::from_millis(200);
const LOOK_EVERY: Duration = Duration::from_millis(20);
const LOOK_SOON: Duration = Duration::from_millis(1);
/// A machine that stands still for longer goes on where it is.
const SWITCH_WITHIN: Duration = Duration::from_secs(10);
/// QEMU begins the last round once it expects to need no more for it, ms: the release takes some 40 more, and 100 are the aim.
const LAST_ROUND_MS: u32 = 30;

#[async_trait]
impl LiveMover for Hypervisor {
    async fn form(&self, lease: B256) -> Result<Form, AdapterError> {
        self.shared().form(lease).await
    }

    fn other_form(&self, form: &Form) -> Option<Form> {
        Some(Form { engine: form.engine.strip_suffix(OFFLOADS)?.to_owned(), ..form.clone() })
    }

    async fn traveller(&self, lease: B256) -> Result<Traveller, AdapterError> {
        let record = self.shared().movable(lease).await?;
        let memory = u64::from(record.total().memory_mib) << 20;
        let read = move |state: &StateDir| {
            let dir = state.lease_dir(lease);
            let who = identity_of(&dir, &record)?;
            let bytes = memory.saturating_add(space::written(&dir.join(DISK)));
            Ok(Traveller { machine: who.machine, host_key: who.host_key, bytes })
        };
        self.shared().blocking("read by what a machine is known", read).await
    }

    async fn send_disk(&self, lease: B256, mut to: Connection) -> Result<(), AdapterError> {
        self.shared().movable(lease).await?;
        self.stay(lease).await?;
        let dir = self.shared().state.lease_dir(lease);
        let speed = self.shared().config.bytes_per_second();
        let (mut ours, theirs) = pair().map_err(|error| cut(lease, &error))?;
        let greeted = async {
            let mut greeting = [0; GREETING_BYTES];
            timeout(GREETS_WITHIN, to.read_exact(&mut greeting)).await??;
            ours.write_all(&greeting).await
        };
        greeted.await.map_err(|error| cut(lease, &error))?;
        let mut carried = std::pin::pin!(copy_bidirectional(&mut ours, &mut to));
        tokio::select! {
            begun = begin_mirror(&dir, theirs, speed) => begun.map_err(|error| cut(lease, &error))?,
            _ = &mut carried => return Err(cut(lease, &"the other side has closed the connection")),
        }
        tracing::info!(%lease, "the machine's disk is copied to another host");
        // How it ends is told by the job.
        let _ = carried.await;
        Ok(())
    }

    async fn copied(&self, lease: B256) -> Result<(), AdapterError> {
        let (dir, begun) = (self.shared().state.lease_dir(lease), Instant::now());
        loop {
            match job(&mut Control::open(&dir).await.map_err(|error| cut(lease, &error))?).await {
                Ok(Some(Job::Ready)) => return Ok(()),
                Ok(Some(Job::Runs)) => {}
                Ok(None) if begun.elapsed() < BEGINS_WITHIN => {}
                Ok(None) => return Err(cut(lease, &"the disk is not being copied")),
                Ok(Some(Job::Ended(why))) => return Err(cut(lease, &why.unwrap_or_default())),
                Err(error) => return Err(cut(lease, &error)),
            }
            sleep(LOOK_NOW_AND_THEN).await;
        }
    }

    async fn send_memory(&self, lease: B256, mut to: Connection) -> Result<Sent, AdapterError> {
        self.shared().movable(lease).await?;
        let dir = self.shared().state.lease_dir(lease);
        let (mut ours, theirs) = pair().map_err(|error| cut(lease, &error))?;
        let speed = self.shared().config.bytes_per_second();
        begin_migration(&dir, theirs, speed).await.map_err(|error| cut(lease, &error))?;
        let carried = async { carry(&mut ours, &mut to).await.map_err(QmpError::Io) };
        let done = tokio::try_join!(carried, switch(&dir));
        let (memory, still_since) = done.map_err(|error| cut(lease, &error))?;
        tracing::info!(%lease, bytes = memory.bytes, "the machine stands still, and another host has all of it");
        Ok(Sent { memory, still_since })
    }

    async fn progress(&self, lease: B256) -> Result<MoveProgress, AdapterError> {
        let memory = u64::from(self.shared().known(lease).await?.total().memory_mib) << 20;
        progress(&self.shared().state.lease_dir(lease), memory).await.map_err(|error| cut(lease, &error))
    }

    async fn stay(&self, lease: B256) -> Result<(), AdapterError> {
        if self.shared().process(lease).await?.is_none() {
            return Ok(());
        }
        stay(&self.shared().state.lease_dir(lease)).await.map_err(|error| {
            let problem = format!("the machine of lease {lease} cannot be told to stay: {error}");
            AdapterError::retryable(problem, "it is tried again")
        })
    }

    async fn stand_by(&self, order: &LeaseOrder, who: &Traveller) -> Result<Doors, AdapterError> {
        let (order, who) = (order.clone(), *who);
        self.to_the_end(move |shared| async move { shared.stand_by(&order, who).await }).await
    }

    async fn arrived(&self, lease: B256) -> Result<(), AdapterError> {
        let dir = self.shared().state.lease_dir(lease);
        let arrived = async {
            loop {
                match migration(&mut Control::open(&dir).await?).await?.as_str() {
                    "completed" => return Ok(()),
                    "failed" => return Err(QmpError::Refused("it cannot make a machine of it".to_owned())),
                    _ => sleep(LOOK_SOON).await,
                }
            }
        };
        timeout(SWITCH_WITHIN, arrived).await.unwrap_or(Err(QmpError::Silent)).map_err(|error| {
            let log = self.shared().tail(lease, crate::qemu::LOG, 2).join(" | ");
            cut(lease, &format!("{error} ({log})"))
        })
    }
}

impl Shared {
    async fn form(&self, lease: B256) -> Result<Form, AdapterError> {
        let record = self.movable(lease).await?;
        if !record.gpus.is_empty() {
            return Err(AdapterError::permanent("a GPU cannot move", "let the machine stand still for it"));
        }
        let (total, dir) = (record.total(), self.state.lease_dir(lease));
        let image = Image::read(&dir).map_err(|why| cut(lease, &why))?;
        let tap = match self.process(lease).await? {
            Some(process) => self.tap_of(lease, &process),
            None => self.new_tap(&[]).await?,
        };
        let offloads = if tap.is_some_and(|tap| tap.offloads) { OFFLOADS } else { "" };
        Ok(Form {
            engine: self.engine().await? + offloads,
            processor: processor(self.accel().await?),
            image: image.digest,
            vcpus: total.vcpus,
            memory_mib: total.memory_mib,
            disk_gib: total.disk_gib,
        })
    }

    async fn engine(&self) -> Result<String, AdapterError> {
        let pages = if self.config.hugepages { " with huge pages" } else { "" };
        Ok(format!("QEMU {}{pages}", series(&programs::version(&self.config.qemu_binary).await?)))
    }

    /// A short hash of what a [`Form`] says of this host.
    pub(crate) async fn find_live_kind(&self) -> Result<String, AdapterError> {
        let processor = processor(self.accel().await?);
        let hash = alloy_primitives::keccak256(format!("{}\n{processor}", self.engine().await?));
        Ok(hex::encode(&hash[..4]))
    }
}

fn cut(lease: B256, error: &dyn std::fmt::Display) -> AdapterError {
    let problem = format!("the machine of lease {lease} was cut off on its way: {error}");
    AdapterError::retryable(problem, "it is tried again")
}

/// `7.2` of `QEMU emulator version 7.2.22 (Debian …)`: what a machine is to QEMU changes with that.
fn series(version: &str) -> &str {
    let number = version.split_once("version ").map_or(version, |(_, rest)| rest);
    let number = number.split(|c: char| !c.is_ascii_digit() && c != '.').next().unwrap_or(number);
    let second_dot = number.match_indices('.').nth(1).map_or(number.len(), |(at, _)| at);
    number.get(..second_dot).unwrap_or(number)
}

/// The processor that machines see.
fn processor(accel: Accel) -> String {
    match accel {
        Accel::Tcg => format!("{EMULATED}{}", Arch::here().emulated()),
        Accel::Kvm => real_processor(&fs::read_to_string("/proc/cpuinfo").unwrap_or_default()),
    }
}

/// Its name, and a hash of what programs find out about it: they do not ask again.
fn real_processor(cpuinfo: &str) -> String {
    let first = || cpuinfo.lines().take_while(|line| !line.trim().is_empty());
    let field = |name: &str| {
        let mut fields = first().filter_map(|line| line.split_once(':'));
        fields.find(|(key, _)| key.trim() == name).map_or("", |(_, value)| value.trim())
    };
    let of_x86 = ["vendor_id", "cpu family", "model", "flags"];
    let of_arm = ["CPU implementer", "CPU architecture", "CPU variant", "CPU part", "Features"];
    let all = of_x86.iter().chain(&of_arm).map(|name| field(name)).collect::<Vec<_>>().join("|");
    let digits = hex::encode(digest(&SHA256, all.as_bytes()));
    format!("{} ({})", field("model name"), digits.get(..8).unwrap_or_default())
}

/// Two ends of a socket, the second of which QEMU gets.
pub(crate) fn pair() -> io::Result<(UnixStream, OwnedFd)> {
    let (ours, theirs) = StdStream::pair()?;
    ours.set_nonblocking(true)?;
    Ok((UnixStream::from_std(ours)?, theirs.into()))
}

async fn begin_mirror(dir: &Path, socket: OwnedFd, speed: u64) -> Result<(), QmpError> {
    let mut qemu = Control::open(dir).await?;
    qemu.give(EXPORT, socket).await?;
    let server = json!({ "type": "fd", "str": EXPORT });
    let node = json!({ "driver": "nbd", "node-name": THERE, "export": EXPORT, "server": server });
    qemu.ask("blockdev-add", node).await?;
    // What the image has is there already.
    let job = json!({ "job-id": JOB, "device": DRIVE, "target": THERE, "sync": "top", "speed": speed, "auto-dismiss": false });
    qemu.ask("blockdev-mirror", job).await.map(drop)
}

async fn begin_migration(dir: &Path, socket: OwnedFd, speed: u64) -> Result<(), QmpError> {
    let mut qemu = Control::open(dir).await?;
    // A machine that writes faster than the link is slowed down, or it would never come to an end.
    let wanted = ["pause-before-switchover", "auto-converge"]
        .map(|capability| json!({ "capability": capability, "state": true }));
    qemu.ask("migrate-set-capabilities", json!({ "capabilities": wanted })).await?;
    let limits = json!({ "max-bandwidth": speed, "downtime-limit": LAST_ROUND_MS });
    qemu.ask("migrate-set-parameters", limits).await?;
    qemu.give(MEMORY, socket).await?;
    qemu.ask("migrate", json!({ "uri": format!("fd:{MEMORY}") })).await.map(drop)
}

/// Waits until the machine stands still, and brings the rest of it over. Gives since when it does.
async fn switch(dir: &Path) -> Result<Instant, QmpError> {
    let mut qemu = loop {
        // Each time anew, as others ask this machine too.
        let mut qemu = Control::open(dir).await?;
        // A full disk stops it as well.
        if is_at_switch(&mut qemu).await?
            || qemu.tells("STOP", LOOK_EVERY).await? && qemu.state().await? == "finish-migrate"
        {
            break qemu;
        }
    };
    let still_since = Instant::now();
    timeout(SWITCH_WITHIN, finish(&mut qemu)).await.map_err(|_| QmpError::Silent)??;
    Ok(still_since)
}

async fn is_at_switch(qemu: &mut Control) -> Result<bool, QmpError> {
    match migration(qemu).await?.as_str() {
        "pre-switchover" => Ok(true),
        ended @ ("failed" | "cancelled" | "completed") => {
            Err(QmpError::Refused(format!("its migration has {ended}")))
        }
        _ => Ok(false),
    }
}

async fn finish(qemu: &mut Control) -> Result<(), QmpError> {
    while !is_at_switch(qemu).await? {
        sleep(LOOK_SOON).await;
    }
    // Of a job that has copied all, this is the good end.
    qemu.ask("block-job-cancel", json!({ "device": JOB })).await?;
    loop {
        match job(qemu).await? {
            Some(Job::Ended(None)) => break,
            Some(Job::Ended(Some(why))) => return Err(QmpError::Refused(why)),
            None => return Err(QmpError::Refused("its disk was not copied to the end".to_owned())),
            Some(_) => sleep(LOOK_SOON).await,
        }
    }
    qemu.ask("migrate-continue", json!({ "state": "pre-switchover" })).await?;
    loop {
        match migration(qemu).await?.as_str() {
            "completed" => return Ok(()),
            "failed" | "cancelled" => return Err(QmpError::Refused("its migration has failed".to_owned())),
            _ => sleep(LOOK_SOON).await,
        }
    }
}

/// Undoes what was begun, and lets the machine go on.
async fn stay(dir: &Path) -> Result<(), QmpError> {
    let mut qemu = Control::open(dir).await?;
    if !matches!(migration(&mut qemu).await?.as_str(), "" | "completed" | "failed" | "cancelled") {
        qemu.ask("migrate_cancel", json!({})).await?;
        while !matches!(migration(&mut qemu).await?.as_str(), "completed" | "failed" | "cancelled") {
            sleep(LOOK_SOON).await;
        }
    }
    while let Some(found) = job(&mut qemu).await? {
        match found {
            Job::Ended(_) => qemu.ask("job-dismiss", json!({ "id": JOB })).await?,
            // It may end by itself at this moment.
            _ => qemu
                .ask("block-job-cancel", json!({ "device": JOB, "force": true }))
                .await
                .unwrap_or_default(),
        };
        sleep(LOOK_SOON).await;
    }
    // There is none mostly.
    let _ = qemu.ask("blockdev-del", json!({ "node-name": THERE })).await;
    if matches!(qemu.state().await?.as_str(), "postmigrate" | "paused" | "finish-migrate") {
        qemu.ask("cont", json!({})).await?;
        tracing::info!(dir = %dir.display(), "the machine goes on where it was");
    }
    Ok(())
}

/// How far the job is that copies the disk.
enum Job {
    Runs,
    /// Both disks are the same.
    Ready,
    /// Why it did not work, if so.
    Ended(Option<String>),
}

fn ours(jobs: &Value) -> Option<&Value> {
    jobs.as_array()?.iter().find(|job| job.get("id").and_then(Value::as_str) == Some(JOB))
}

async fn job(qemu: &mut Control) -> Result<Option<Job>, QmpError> {
    let jobs = qemu.ask("query-jobs", json!({})).await?;
    let text = |job: &Value, field: &str| job.get(field).and_then(Value::as_str).map(ToOwned::to_owned);
    Ok(ours(&jobs).map(|job| match text(job, "status").unwrap_or_default().as_str() {
        "ready" => Job::Ready,
        "concluded" | "null" => Job::Ended(text(job, "error")),
        _ => Job::Runs,
    }))
}

/// Of a machine with so many bytes of memory.
async fn progress(dir: &Path, memory: u64) -> Result<MoveProgress, QmpError> {
    let mut qemu = Control::open(dir).await?;
    let jobs = qemu.ask("query-jobs", json!({})).await?;
    let of_disk = |name| ours(&jobs).and_then(|job| job.get(name)?.as_u64()).unwrap_or(0);
    let disk = MoveProgress::of(of_disk("current-progress"), of_disk("total-progress"));
    let said = qemu.ask("query-migrate", json!({})).await?;
    let of_memory = |name| said.get("ram")?.get(name)?.as_u64();
    Ok(MoveProgress {
        copied: disk.copied.saturating_add(of_memory("transferred").unwrap_or(0)),
        left: disk.left.saturating_add(of_memory("remaining").unwrap_or(memory)),
        round: of_memory("dirty-sync-count").unwrap_or(0),
    })
}

/// What QEMU says of a migration; nothing before there is one.
pub(crate) async fn migration(qemu: &mut Control) -> Result<String, QmpError> {
    let said = qemu.ask("query-migrate", json!({})).await?;
    Ok(said.get("status").and_then(Value::as_str).unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_told_apart_by_what_a_machine_sees() {
        assert_eq!(series("QEMU emulator version 7.2.22 (Debian 1:7.2+dfsg-7+deb12u18)"), "7.2");
        assert_eq!(series("QEMU emulator version 10.0.2"), "10.0");
        let cpu = |flags: &str| {
            format!(
                "processor\t: 0\nmodel name\t: Some CPU\nflags\t: {flags}\n\nprocessor\t: 1\nflags\t: x\n"
            )
        };
        let (one, other) = (real_processor(&cpu("sse avx")), real_processor(&cpu("sse")));
        assert!(one.starts_with("Some CPU (") && one != other);
        assert_eq!(one, real_processor(&cpu("sse avx")));
    }
}
