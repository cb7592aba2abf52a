//! `sublet node restart`: finds out how the node was started, and has the next one started in the same way.
//!
//! A service's user may not command systemd. So such a node gets SIGUSR1, stops as usual and exits with [`EXIT_CODE`], after which
//! `Restart=on-failure` starts it again. The signal kills a node of an older release, with the same result.

use std::{fs, io, path::PathBuf};

use serde_json::json;
use sublet_base::{child, os};
use sublet_daemon::{config::Config, precautions};
use sublet_keys::passphrase::Passphrase;
use tokio_util::sync::CancellationToken;

use super::{
    background::{self, Background, LOG_FILTER, NodeArgs},
    unlock::PassphraseArgs,
};
use crate::{context::Context, errors::refuse};

/// `EX_TEMPFAIL` of sysexits.h.
pub(super) const EXIT_CODE: u8 = 75;

/// A service of systemd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unit {
    pub(super) name: String,
    /// Whether a user's own systemd runs it.
    pub(super) is_users: bool,
}

impl Unit {
    /// The innermost unit in the text of `/proc/PID/cgroup`, if that is a service.
    fn of_cgroups(text: &str) -> Option<Self> {
        let path_of = |hierarchy: &str| text.lines().find_map(|line| Some(line.split_once(hierarchy)?.1));
        let path = path_of(":name=systemd:").or_else(|| path_of("0::"))?;
        let name = path.rsplit('/').find(|part| part.ends_with(".service") || part.ends_with(".scope"))?;
        let is_service = name.ends_with(".service") && !name.starts_with("user@");
        is_service.then(|| Self { name: name.to_owned(), is_users: path.contains("/user@") })
    }

    /// The line to type for this unit, such as `journalctl --user -u sublet.service`.
    fn command(&self, program: &str, argument: &str) -> String {
        let (sudo, user) = if self.is_users { ("", " --user") } else { ("sudo ", "") };
        format!("{sudo}{program}{user} {argument} {}", self.name)
    }

    pub(super) fn log_command(&self) -> String {
        self.command("journalctl", "-u")
    }

    /// Runs `systemctl ARGUMENTS NAME`, and returns what it prints.
    pub(super) fn systemctl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let mut command = child::command("systemctl");
        let bus = ["XDG_RUNTIME_DIR", "DBUS_SESSION_BUS_ADDRESS"];
        command.envs(bus.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
        command.args(self.is_users.then_some("--user")).args(arguments).arg(&self.name);
        let line = self.command("systemctl", &arguments.join(" "));
        let said = command.output().map_err(|error| anyhow::anyhow!("`{line}` cannot be run: {error}"))?;
        anyhow::ensure!(
            said.status.success(),
            "`{line}` failed: {}",
            String::from_utf8_lossy(&said.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&said.stdout).trim().to_owned())
    }
}

/// How a running node was started.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Launch {
    /// By `sublet node start`, with these arguments.
    Background(Vec<String>),
    Service(Unit),
    /// In a terminal, or by a program that this one does not know.
    Foreground,
}

/// Whether systemd runs the home's node.
pub(super) fn is_service(context: &Context) -> bool {
    background::running(&context.home).is_some_and(|pid| matches!(Launch::of(pid), Launch::Service(_)))
}

impl Launch {
    pub(super) fn of(pid: i32) -> Self {
        let arguments = arguments_of(pid);
        if arguments.iter().any(|word| word == "--detached") {
            return Self::Background(arguments);
        }
        let read =
            |pid: &str, file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        let status = read(&pid.to_string(), "status");
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap_or_default();
        // A terminal or a CI agent may be a service too, and what runs in it is not.
        let is_systemds = read(parent.trim(), "comm").trim() == "systemd";
        let unit = Unit::of_cgroups(&read(&pid.to_string(), "cgroup")).filter(|_| is_systemds);
        unit.map_or(Self::Foreground, Self::Service)
    }

    /// Refuses a node that would not come back.
    pub(super) fn require_restartable(&self, context: &Context, pid: i32) -> anyhow::Result<()> {
        match self {
            Self::Foreground => refuse!(
                "the node, process {pid}, runs in the foreground of a terminal or under another program: restart it there, or \
                 move it to the background with `{}` and `{}`",
                context.command("node stop"),
                context.command("node start")
            ),
            Self::Service(unit) => {
                // Without D-Bus, only root gets an answer.
                let policy = unit.systemctl(&["show", "--value", "--property=Restart"]).ok();
                if policy.is_some_and(|policy| !["always", "on-failure"].contains(&policy.as_str())) {
                    let restart = unit.command("systemctl", "restart");
                    refuse!("{} has no Restart=on-failure: run `{restart}`", unit.name);
                }
                Ok(())
            }
            Self::Background(_) => Ok(()),
        }
    }
}

/// The command line of a process. Where there is no `/proc`, a word with a space counts as two.
fn arguments_of(pid: i32) -> Vec<String> {
    if let Ok(line) = fs::read(format!("/proc/{pid}/cmdline")) {
        return String::from_utf8_lossy(&line).split('\0').map(ToOwned::to_owned).collect();
    }
    let line = child::command("ps").args(["-ww", "-o", "args=", "-p", &pid.to_string()]).output();
    let line = line.map(|said| said.stdout).unwrap_or_default();
    String::from_utf8_lossy(&line).split_whitespace().map(ToOwned::to_owned).collect()
}

/// The flags of an earlier node, unless others are given.
fn inherit(earlier: &[String], node: &NodeArgs, passphrase: &PassphraseArgs) -> (NodeArgs, PassphraseArgs) {
    let value = |flag: &str| earlier.iter().skip_while(|word| *word != flag).nth(1).cloned();
    let log = value("--log").filter(|_| node.log == LOG_FILTER).unwrap_or_else(|| node.log.clone());
    let allow_root = node.allow_root || earlier.iter().any(|word| word == "--allow-root");
    let file = passphrase.passphrase_file.clone().or_else(|| value("--passphrase-file").map(PathBuf::from));
    (NodeArgs { log, allow_root }, PassphraseArgs { passphrase_file: file })
}

pub(super) async fn run(
    context: &Context,
    node: &NodeArgs,
    passphrase: &PassphraseArgs,
) -> anyhow::Result<()> {
    let before = background::running(&context.home);
    let started = restart(context, node, passphrase, None).await?;
    let data = json!({ "stopped": before, "pid": started.pid, "waits": started.waits });
    context.output.print(&data, |_| match before {
        None => started.describe(context),
        Some(_) => {
            let waits = started.waits.as_ref().map(|why| format!("; {why}")).unwrap_or_default();
            format!("the node has restarted (process {}){waits}", started.pid)
        }
    })
}

/// Restarts the home's node, or starts one. Whatever is known to keep the next one from starting is refused before the running
/// one is stopped. `typed` is the passphrase, if it was asked for.
pub(super) async fn restart(
    context: &Context,
    node: &NodeArgs,
    passphrase: &PassphraseArgs,
    typed: Option<Passphrase>,
) -> anyhow::Result<Background> {
    let config = Config::load(&context.home)?;
    let Some(pid) = background::running(&context.home) else {
        return background::start(context, node, passphrase, typed).await;
    };
    let launch = Launch::of(pid);
    launch.require_restartable(context, pid)?;
    let earlier = match launch {
        Launch::Service(unit) => {
            background::end(&context.home, pid, ask_to_restart).await?;
            return background::until_started(context, &unit.log_command()).await;
        }
        Launch::Background(arguments) => arguments,
        Launch::Foreground => Vec::new(),
    };
    let (node, passphrase) = inherit(&earlier, node, passphrase);
    precautions::refuse_root(node.allow_root)?;
    let typed = match typed {
        None => passphrase.typed(context, &config.wallet).await?,
        given => given,
    };
    if typed.is_none() {
        passphrase.unlock(context, &config.wallet).await?;
    }
    background::end(&context.home, pid, os::terminate).await?;
    background::start(context, &node, &passphrase, typed).await
}

#[cfg(target_os = "linux")]
fn ask_to_restart(pid: i32) -> io::Result<()> {
    use nix::{sys::signal, unistd::Pid};
    Ok(signal::kill(Pid::from_raw(pid), signal::Signal::SIGUSR1)?)
}

#[cfg(not(target_os = "linux"))]
fn ask_to_restart(_pid: i32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// In a node: cancels `stop` when a restart is asked for, and before it the token that this returns.
pub(super) fn listen(stop: &CancellationToken) -> io::Result<CancellationToken> {
    let asked = CancellationToken::new();
    #[cfg(target_os = "linux")]
    {
        use tokio::signal::unix::{SignalKind, signal};
        let mut signal = signal(SignalKind::user_defined1())?;
        let (asked, stop) = (asked.clone(), stop.clone());
        tokio::spawn(async move {
            signal.recv().await;
            tracing::info!("stopping for a restart");
            asked.cancel();
            stop.cancel();
        });
    }
    #[cfg(not(target_os = "linux"))]
    let _ = stop;
    Ok(asked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_found_under_both_versions_of_cgroups_and_a_session_is_none() {
        let users = "0::/user.slice/user-1000.slice/user@1000.service";
        for (text, expected) in [
            ("0::/system.slice/sublet.service/node".to_owned(), Some("sudo journalctl -u sublet.service")),
            ("1:name=systemd:/system.slice/a.service\n0::/".to_owned(), Some("sudo journalctl -u a.service")),
            (format!("{users}/app.slice/sublet.service"), Some("journalctl --user -u sublet.service")),
            (format!("{users}/app.slice/terminal.scope"), None),
            ("0::/user.slice/user-1000.slice/session-3.scope".to_owned(), None),
            (String::new(), None),
        ] {
            assert_eq!(Unit::of_cgroups(&text).map(|unit| unit.log_command()).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn a_node_keeps_its_flags_unless_others_are_given() {
        let earlier = "sublet node run --detached --log debug --allow-root --passphrase-file /p";
        let earlier: Vec<String> = earlier.split(' ').map(Into::into).collect();
        let given = |log: &str| NodeArgs { log: log.into(), allow_root: false };
        let (node, passphrase) = inherit(&earlier, &given(LOG_FILTER), &PassphraseArgs::default());
        assert_eq!((node.log.as_str(), node.allow_root), ("debug", true));
        assert_eq!(passphrase.passphrase_file, Some("/p".into()));
        assert_eq!(inherit(&earlier, &given("warn"), &passphrase).0.log, "warn");
    }
}
