//! The watchdog of a machine: a process that outlives the node, stops the machine at its deadline, and trims its logs.
//!
//! ```text
//!   node ── stop_after ─▶ stop-at ◀── polls ── watchdog ── waits for, or stops ─▶ qemu
//!        └─ starts it with the machine, and whenever it is missing ─▶ ┘
//! ```
//!
//! For a machine in a sandbox, the watchdog also restarts a lost uplink or router, and adds the host's new addresses to the
//! firewall rules. Every few seconds it records the machine's usage, and what it has contacted.
//!
//! All its state is in the machine's folder, so it can be killed and restarted at any time. It exits with its machine. A file lock
//! ensures that there is only one: the node passes the locked file as standard input, so the lock lasts as long as the process.

use std::{
    env,
    ffi::OsString,
    fs::{self, OpenOptions},
    io::{self, ErrorKind},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
    process::Stdio,
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

use crate::{
    KEEPER_COMMAND, console, dialer,
    egress::Host,
    ending,
    flows::Recorder,
    folder::{CONSOLE, lease_of, lock},
    launch, limits, meter,
    process::Process,
    programs, qemu, reach, router,
    state::remove_file,
    tap::Tap,
    uplink,
};

/// The file that the watchdog holds locked. Running machines depend on its name.
const LOCK: &str = "keeper.lock";
/// When the machine is to stop: the host's boot, and seconds since then.
const STOP_AT: &str = "stop-at";
/// How late a machine may be stopped, and for how long its logs may grow.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the guest may take to shut down: its disk matters, and nobody pays for more.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// A watchdog ends within milliseconds after its machine.
const GONE_WITHIN: Duration = Duration::from_secs(5);
/// So do its uplink and its router.
const HELPERS_GONE_WITHIN: Duration = Duration::from_secs(2);
const GONE_POLL: Duration = Duration::from_millis(5);

/// Polls between two readings of the meter and of the host's addresses. Each costs a request to QEMU, and a power failure loses
/// about this much usage.
const METER_EVERY: u32 = 10;

/// Without arguments, watches the machine in whose folder this process works, and returns when it has ended. With
/// them, this process becomes a part of a machine: its arguments are this crate's own.
///
/// # Errors
/// When the folder is not a machine's, the kernel does not tell about processes, or a part cannot be started.
pub fn keep_machine(arguments: &[OsString]) -> io::Result<()> {
    let Some((step, rest)) = arguments.split_first() else { return run_in_current_dir() };
    match step.to_str() {
        Some(launch::START) => launch::start(rest),
        Some(launch::INSIDE) => launch::inside(rest),
        Some(reach::ENTER) => reach::enter(rest),
        Some(reach::DIAL) => dialer::run(rest),
        Some(reach::AWAIT_GREETING) => reach::await_greeting(rest),
        Some(reach::RELAY_UDP) => reach::relay_udp(rest),
        Some(router::ROUTE) => router::run(),
        Some(router::OPEN_SOCKETS) => router::open_sockets(rest),
        _ => Err(io::Error::other(format!("{KEEPER_COMMAND} is for the node alone, and knows no {step:?}"))),
    }
}

/// Whether a command line, without the program's name, begins a machine's start. That process holds no keys and must not hide its
/// memory: this would also hide its folder, by which a node that is not root finds the machine.
#[must_use]
pub fn starts_machine(arguments: &[OsString]) -> bool {
    matches!(arguments, [command, step, ..] if command == KEEPER_COMMAND && step == launch::START)
}

fn run_in_current_dir() -> io::Result<()> {
    // The terminal of whoever started the node must not end it. It fails where it is the leader of a session already.
    let _ = rustix::process::setsid();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(watch(&env::current_dir()?))
}

async fn watch(dir: &Path) -> io::Result<()> {
    let lease = lease_of(dir)?;
    let Some(machine) = Process::find(lease, dir)? else { return Ok(()) };
    // They may have changed while there was no watchdog.
    let mut host = Host::default();
    let tap = Tap::of(dir, &machine);
    let mut recorder: Option<Recorder> = None;
    // One future serves all polls, because creating it costs more than a poll.
    let mut end = std::pin::pin!(machine.ended());
    for poll in 1_u32.. {
        if let Ok(ended) = timeout(POLL_INTERVAL, &mut end).await {
            if let Some(recorder) = recorder {
                recorder.finish().await;
            }
            // They are in their machine's group.
            let _ = timeout(HELPERS_GONE_WITHIN, unlocked(dir, &[uplink::LOG, router::LOG])).await;
            limits::sweep();
            return ended;
        }
        // The next poll retries whatever fails here.
        let _ = uplink::restore(dir, &machine, tap.is_some_and(|tap| tap.ipv6)).await;
        if tap.is_some() {
            let _ = router::ensure(Path::new("/proc/self/exe"), dir, &machine);
        }
        recorder = recorder.or_else(|| Recorder::open(lease, dir, &machine));
        if poll.is_multiple_of(METER_EVERY) {
            let _ = meter::note(dir, &machine).await;
            if let Some(recorder) = &mut recorder {
                recorder.record(&machine).await;
            }
        }
        if poll % METER_EVERY == 1 {
            follow_host(&machine, Host::now(tap), &mut host);
        }
        for log in [CONSOLE, qemu::LOG] {
            // On a full disk it cannot be cut, and cannot grow either.
            let _ = console::trim(&dir.join(log));
        }
        if time_is_over(dir) {
            // The next poll retries a failed stop.
            let _ = ending::end(&machine, dir, Some(SHUTDOWN_TIMEOUT)).await;
        }
    }
    Ok(())
}

/// Keeps a machine from the addresses that its host has got since.
fn follow_host(machine: &Process, now: Host, known: &mut Host) {
    if now == *known || !machine.has_own_network() {
        return;
    }
    let applied = launch::apply(reach::in_namespace(machine.pid()).arg(launch::NFT), &now.changes());
    if applied.is_ok() {
        *known = now;
    }
}

/// Starts the watchdog of a machine's folder, unless there is one.
pub(crate) fn ensure(program: &Path, dir: &Path) -> io::Result<()> {
    let Some(lock) = lock(dir, LOCK)? else { return Ok(()) };
    let mut command = Command::new(program);
    command.arg(KEEPER_COMMAND).current_dir(dir).env_clear().envs(programs::path());
    command.stdin(lock).stdout(Stdio::null()).stderr(Stdio::null());
    // Forgotten on purpose: it is not ours to wait for, and the runtime reaps it.
    command.spawn().map(drop)
}

/// Waits until nobody holds these locks of a machine's folder.
async fn unlocked(dir: &Path, names: &[&str]) {
    while names.iter().any(|name| matches!(lock(dir, name), Ok(None))) {
        sleep(GONE_POLL).await;
    }
}

/// Waits until a machine's folder has no watchdog, uplink or router. Its machine must have ended.
pub(crate) async fn gone(dir: &Path) {
    if timeout(GONE_WITHIN, unlocked(dir, &[LOCK, uplink::LOG, router::LOG])).await.is_err() {
        tracing::warn!(dir = %dir.display(), "the process beside a machine that has ended is still there");
    }
}

/// Notes that a machine has so much time left. Fine when there is none.
pub(crate) fn stop_after(dir: &Path, left: Duration) -> io::Result<()> {
    let text = format!("{} {:020}\n", boot()?, since_boot().saturating_add(left.as_secs()));
    // Always as long as before and written over it: on a full disk it can be moved all the same. It need not survive a
    // power failure, after which no machine runs.
    let file =
        OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(dir.join(STOP_AT));
    match file {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        file => file?.write_all_at(text.as_bytes(), 0),
    }
}

/// Forgets a time that has passed, or is of an earlier boot of the host: a machine that is started anew has a later one.
pub(crate) fn forget_past(dir: &Path) -> io::Result<()> {
    if seconds_left(dir).is_some_and(|left| left > 0) {
        return Ok(());
    }
    remove_file(&dir.join(STOP_AT))
}

/// Whether a machine has had all of its time.
pub(crate) fn time_is_over(dir: &Path) -> bool {
    read_deadline(dir).is_some_and(|(boot_then, left)| left == 0 && boot().is_ok_and(|now| now == boot_then))
}

/// `None` without a deadline, or with one from an earlier boot of the host.
fn seconds_left(dir: &Path) -> Option<u64> {
    let (boot_then, left) = read_deadline(dir)?;
    (boot_then == boot().ok()?).then_some(left)
}

/// Which boot of the host the machine's time is about, and the seconds that are left of it.
fn read_deadline(dir: &Path) -> Option<(String, u64)> {
    let text = fs::read_to_string(dir.join(STOP_AT)).ok()?;
    let (boot_then, at) = text.trim_end().split_once(' ')?;
    Some((boot_then.to_owned(), at.parse::<u64>().ok()?.saturating_sub(since_boot())))
}

/// Which boot of the host this is.
fn boot() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// Seconds since then. This clock goes on while the host sleeps, and nobody sets it.
fn since_boot() -> u64 {
    u64::try_from(clock_gettime(ClockId::Boottime).tv_sec).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_deadline_counts_and_is_forgotten_once_it_has_passed() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(seconds_left(dir.path()), None);
        stop_after(dir.path(), Duration::from_secs(7_000_000)).unwrap();
        stop_after(dir.path(), Duration::from_secs(600)).unwrap();
        assert!((590..=600).contains(&seconds_left(dir.path()).unwrap()));
        forget_past(dir.path()).unwrap();
        assert!(seconds_left(dir.path()).is_some(), "its time is still to come");

        stop_after(dir.path(), Duration::ZERO).unwrap();
        assert!(time_is_over(dir.path()));
        forget_past(dir.path()).unwrap();
        assert!(!time_is_over(dir.path()));
    }

    #[test]
    fn after_a_restart_of_the_host_earlier_times_mean_nothing() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(STOP_AT), format!("{} {:020}\n", "another-boot", 1)).unwrap();
        assert!(!time_is_over(dir.path()));
        forget_past(dir.path()).unwrap();
        assert!(!dir.path().join(STOP_AT).exists());
    }

    #[test]
    fn a_machine_that_is_not_there_needs_no_time() {
        stop_after(Path::new("/nonexistent/machine"), Duration::from_secs(1)).unwrap();
    }

    #[test]
    fn a_folder_has_one_watchdog() {
        let dir = tempfile::tempdir().unwrap();
        let first = lock(dir.path(), LOCK).unwrap();
        assert!(first.is_some() && lock(dir.path(), LOCK).unwrap().is_none());
        drop(first);
        assert!(lock(dir.path(), LOCK).unwrap().is_some());
    }
}
