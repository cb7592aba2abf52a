//! The node as a process of its own: `sublet node start|stop|logs`.
//!
//! Whoever runs the node of a home holds a lock on `node.pid` and writes its number there. The lock ends with the process,
//! so that a number which another process has by now is never taken for the node's.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail};
use clap::{Args, builder::FalseyValueParser};
use serde::Serialize;
use serde_json::json;
use sublet_api::client::ClientError;
use sublet_base::{
    home::Home,
    os::{self, OpenOptionsExt as _},
};
use sublet_daemon::{config::Config, precautions};
use sublet_keys::passphrase::Passphrase;

use super::unlock::PassphraseArgs;
use crate::{
    context::Context,
    output::{ignore_closed_pipe, note},
};

/// What a node logs unless it is told otherwise.
pub(crate) const LOG_FILTER: &str = "info,libp2p=warn,quinn=warn,alloy=warn";
/// With `accel = "auto"`, the first start tries KVM for 15 s.
const START_LIMIT: Duration = Duration::from_secs(60);
/// The node gives its own tasks 20 s.
const STOP_LIMIT: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(100);
/// A log that is larger becomes `node.1.log`, so that both together take twice this much.
const MAX_LOG_BYTES: u64 = 16 * 1024 * 1024;
const LOG_CHECK: Duration = Duration::from_secs(60);
/// What is read of the end of a log.
const TAIL_BYTES: u64 = 1024 * 1024;

/// How a node is started.
#[derive(Debug, Clone, Args)]
pub(crate) struct NodeArgs {
    /// Log filter, such as `info` or `sublet=debug`.
    #[arg(long, env = "SUBLET_LOG", default_value = LOG_FILTER, value_name = "FILTER", help_heading = "Node")]
    pub(crate) log: String,
    /// Allow running as root.
    ///
    /// Use this only where root owns nothing else, such as in a dedicated container.
    #[arg(long, env = "SUBLET_ALLOW_ROOT", value_parser = FalseyValueParser::new(), help_heading = "Node")]
    pub(crate) allow_root: bool,
}

/// A node that runs without a terminal.
#[derive(Debug, Serialize)]
pub(crate) struct Background {
    /// Its process.
    pub(crate) pid: i32,
    /// Whether it ran before.
    already: bool,
    /// Why it does not trade yet, if it waits for its chain.
    pub(crate) waits: Option<String>,
    /// Where peers reach it.
    listen: Vec<String>,
}

fn pid_file(home: &Home) -> PathBuf {
    home.path().join("node.pid")
}

fn log_file(home: &Home) -> PathBuf {
    home.path().join("node.log")
}

/// Notes that this process runs the node of `home`, until the file is dropped. `None` where another one does, which the
/// store says better.
pub(crate) fn claim(home: &Home) -> io::Result<Option<File>> {
    let path = pid_file(home);
    let mut file = OpenOptions::new().create(true).write(true).truncate(false).mode(0o600).open(path)?;
    // Somebody who looks has it for a moment.
    let free = (0..20).any(|_| {
        let locked = file.try_lock().is_ok();
        if !locked {
            std::thread::sleep(Duration::from_millis(10));
        }
        locked
    });
    if !free {
        return Ok(None);
    }
    file.set_len(0)?;
    writeln!(file, "{}", std::process::id())?;
    Ok(Some(file))
}

/// The process that runs the node of a home, however it was started.
pub(crate) fn running(home: &Home) -> Option<i32> {
    let mut file = File::open(pid_file(home)).ok()?;
    if !matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        return None;
    }
    let mut text = String::new();
    file.read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}

/// Whether node.toml has changed since the home's node last started.
pub(super) fn is_outdated(home: &Home) -> bool {
    let changed = |path: PathBuf| fs::metadata(path).and_then(|file| file.modified()).ok();
    changed(home.config()) > changed(pid_file(home))
}

/// Starts the node of the home, if none runs, and waits until it answers. `typed` is the passphrase, if it was asked for.
pub(crate) async fn start(
    context: &Context,
    args: &NodeArgs,
    passphrase: &PassphraseArgs,
    typed: Option<Passphrase>,
) -> anyhow::Result<Background> {
    Ok(launch(context, args, passphrase, typed, |_| {}).await?.0)
}

/// [`start`], which also returns the process if it has made one. `prepare` may change its command.
pub(super) async fn launch(
    context: &Context,
    args: &NodeArgs,
    passphrase: &PassphraseArgs,
    typed: Option<Passphrase>,
    prepare: impl FnOnce(&mut Command),
) -> anyhow::Result<(Background, Option<Child>)> {
    context.home.require()?;
    if let Some(pid) = running(&context.home) {
        match until_up(context, pid, None).await {
            // It was stopping, as that of a command does which has just been killed.
            Err(_) if running(&context.home).is_none() => {}
            up => return Ok((up?, None)),
        }
    }
    precautions::refuse_root(args.allow_root)?;
    // Asked for here: the node has no terminal.
    let config = Config::load(&context.home)?;
    let typed = match typed {
        None => passphrase.typed(context, &config.wallet).await?,
        given => given,
    };
    let path = log_file(&context.home);
    let log = OpenOptions::new().create(true).append(true).mode(0o600).open(&path);
    let log = log.with_context(|| format!("cannot write {}", path.display()))?;
    let begin = log.metadata()?.len();
    let home = std::path::absolute(context.home.path())?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["node", "run", "--detached", "--log", &args.log]).arg("--home").arg(&home);
    // It inherits SUBLET_CONTEXT.
    command.args(["--context", context.name()]);
    if args.allow_root {
        command.arg("--allow-root");
    }
    if let Some(file) = &passphrase.passphrase_file {
        command.arg("--passphrase-file").arg(std::path::absolute(file)?);
    }
    if let Some(typed) = typed {
        typed.hand_to(&mut command);
    }
    command.current_dir(&home).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    prepare(&mut command);
    let mut child = command.spawn().context("cannot start the node")?;
    let pid = i32::try_from(child.id())?;
    let started = until_up(context, pid, Some((&mut child, begin))).await?;
    Ok((started, Some(child)))
}

/// Waits until a supervisor has started the node and it answers. `log` is the command that says why it does not.
pub(super) async fn until_started(context: &Context, log: &str) -> anyhow::Result<Background> {
    let deadline = Instant::now() + START_LIMIT;
    loop {
        if let Some(pid) = running(&context.home) {
            let up = until_up(context, pid, None).await;
            let up = up.map_err(|_| anyhow::anyhow!("the service's node does not come up: see `{log}`"))?;
            return Ok(Background { already: false, ..up });
        }
        if Instant::now() > deadline {
            bail!("the service has started no node within {} s: see `{log}`", START_LIMIT.as_secs());
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Waits until the node answers. `started` is the child, and where its log begins.
async fn until_up(
    context: &Context,
    pid: i32,
    mut started: Option<(&mut Child, u64)>,
) -> anyhow::Result<Background> {
    let (deadline, already) = (Instant::now() + START_LIMIT, started.is_none());
    loop {
        let asked = async { context.client()?.status().await }.await;
        let up = |waits, listen| Background { pid, already, waits, listen };
        match asked {
            Ok(status) => return Ok(up(None, status.listen)),
            Err(ClientError::Refused(no)) if no.code == "chain" => return Ok(up(Some(no.error), Vec::new())),
            Err(_) => {}
        }
        if let Some((child, begin)) = &mut started
            && let Some(status) = child.try_wait()?
        {
            let why = last_error(&log_file(&context.home), *begin).unwrap_or_else(|| status.to_string());
            bail!("the node did not start: {why} (its log: `{}`)", context.command("node logs"));
        }
        if already && running(&context.home) != Some(pid) {
            bail!("the node has stopped meanwhile: repeat the command");
        }
        if Instant::now() > deadline {
            let seconds = START_LIMIT.as_secs();
            bail!(
                "the node runs, and has not answered within {seconds} s: see `{}`",
                context.command("node logs")
            );
        }
        tokio::time::sleep(POLL).await;
    }
}

/// What the node said last before it ended.
fn last_error(log: &Path, begin: u64) -> Option<String> {
    let (text, _) = read_from(log, begin).ok()?;
    text.lines().rev().find_map(|line| line.strip_prefix("error: ").map(ToOwned::to_owned))
}

impl Background {
    /// For people.
    pub(crate) fn describe(&self, context: &Context) -> String {
        let (pid, word) = (self.pid, if self.already { "runs already" } else { "runs in the background" });
        let reached = match &self.waits {
            Some(why) => format!("; {why}"),
            None => format!("; peers reach it at {}", self.listen.first().map_or("no address", |at| at)),
        };
        format!(
            "the node {word} (process {pid}){reached}\nits log:  {}\nend it:   {}",
            context.command("node logs -f"),
            context.command("node stop")
        )
    }
}

/// Ends the node of the home, and waits until it has ended.
pub(crate) async fn stop(context: &Context) -> anyhow::Result<()> {
    context.home.require()?;
    let home = context.home.path().display().to_string();
    let Some(pid) = running(&context.home) else {
        return context
            .output
            .print(&json!({ "stopped": null }), |_| format!("no node is running on {home}"));
    };
    end(&context.home, pid, os::terminate).await?;
    if context.hosts_workers().await {
        note(
            "validators reach a host's workers only through its node: if it has any, they are missed, which costs pay or stake",
        );
    }
    context.output.print(&json!({ "stopped": pid }), |_| {
        "the node has stopped; any leased machines keep running and are still billed".to_owned()
    })
}

/// Sends the node a signal on which it ends, and waits for that.
pub(super) async fn end(home: &Home, pid: i32, signal: fn(i32) -> io::Result<()>) -> anyhow::Result<()> {
    if let Err(error) = signal(pid) {
        bail!("cannot stop the node, process {pid}: {error}; do it as the user who started it");
    }
    let deadline = Instant::now() + STOP_LIMIT;
    while running(home) == Some(pid) {
        if Instant::now() > deadline {
            bail!("the node, process {pid}, is still stopping; if it hangs, end it with `kill -9 {pid}`");
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Prints the last lines of the log, and what follows.
pub(crate) async fn logs(context: &Context, lines: usize, follow: bool) -> anyhow::Result<()> {
    context.home.require()?;
    let path = log_file(&context.home);
    let size = fs::metadata(&path).map(|file| file.len()).map_err(|_| {
        anyhow::anyhow!(
            "there is no log at {}: `sublet node start` writes one; `sublet node run` logs to its terminal, and a service \
             to the journal (`journalctl -u sublet`)",
            path.display()
        )
    })?;
    let (text, mut at) = read_from(&path, size.saturating_sub(TAIL_BYTES))?;
    let all: Vec<&str> = text.lines().collect();
    let last = all.get(all.len().saturating_sub(lines)..).unwrap_or_default();
    let print = |lines: &[&str]| context.output.write(&json!({ "lines": lines }), |_| lines.join("\n"));
    let mut shown = print(last);
    while follow && shown.is_ok() {
        tokio::time::sleep(POLL).await;
        if fs::metadata(&path)?.len() < at {
            at = 0;
        }
        let (text, end) = read_from(&path, at)?;
        at = end;
        if !text.is_empty() {
            shown = print(&text.lines().collect::<Vec<_>>());
        }
    }
    Ok(ignore_closed_pipe(shown)?)
}

/// Whole lines of a log from a place on, and the place after them.
fn read_from(path: &Path, at: u64) -> io::Result<(String, u64)> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(at))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    let whole = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    bytes.truncate(whole);
    let end = at.saturating_add(u64::try_from(whole).unwrap_or_default());
    Ok((String::from_utf8_lossy(&bytes).into_owned(), end))
}

/// What a node without a terminal does: it leaves that of its starter, and keeps its log small. Never returns.
pub(crate) async fn detached(home: Home) {
    // Fails for who has none already.
    let _ = os::leave_terminal();
    let log = log_file(&home);
    loop {
        if fs::metadata(&log).is_ok_and(|file| file.len() > MAX_LOG_BYTES) {
            let kept = fs::copy(&log, home.path().join("node.1.log"));
            // It is open for appending, so the next line is the first.
            let emptied = kept.and_then(|_| OpenOptions::new().write(true).open(&log)?.set_len(0));
            if let Err(error) = emptied {
                tracing::warn!(%error, "cannot truncate the log");
            }
        }
        tokio::time::sleep(LOG_CHECK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn this_process() -> i32 {
        std::process::id().cast_signed()
    }

    #[test]
    fn a_number_that_a_dead_node_has_left_is_nobodys() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path());
        assert_eq!(running(&home), None);
        let claimed = claim(&home).unwrap().unwrap();
        assert_eq!(running(&home), Some(this_process()));
        assert!(claim(&home).unwrap().is_none(), "one node for a home");
        drop(claimed);
        assert_eq!(fs::read_to_string(pid_file(&home)).unwrap().trim(), this_process().to_string());
        assert_eq!(running(&home), None);
    }

    #[tokio::test]
    async fn a_node_that_is_stopping_is_awaited_only_until_it_has_ended() {
        let dir = tempfile::tempdir().unwrap();
        let output = crate::output::Output::Text;
        let context = Context::new(Home::new(dir.path()), output, false, &sublet_aws_settings::NoSdk);
        let claimed = claim(&context.home).unwrap();
        let (up, ()) = tokio::join!(until_up(&context, this_process(), None), async move { drop(claimed) });
        assert!(up.unwrap_err().to_string().contains("has stopped"));
    }

    #[test]
    fn a_log_is_read_in_whole_lines() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("node.log");
        fs::write(&log, "old\nerror: of yesterday\nnew\nerror: the port is taken\nhal").unwrap();
        assert_eq!(read_from(&log, 4).unwrap().1, 53);
        assert_eq!(last_error(&log, 25).as_deref(), Some("the port is taken"));
        assert_eq!(last_error(&log, 53), None);
    }
}
