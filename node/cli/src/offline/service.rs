//! Runs a home's node under systemd: as the package's service if root asks, and otherwise as a service of the user's own.

use std::{
    ffi::CString,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use nix::unistd::{self, Gid, Uid, User};
use sublet_base::{
    child,
    home::{Home, write_atomic},
    os,
};
use sublet_daemon::config::Config;
use sublet_keys::Stored;

use super::{
    background::{self, Background},
    restart::{Launch, Unit, is_service},
};
use crate::{
    context::{Context, default_home},
    errors::refuse,
    output::note,
};

/// The home of the package's service.
pub(super) const PACKAGE_HOME: &str = "/var/lib/sublet/home";
const PACKAGE_USER: &str = "sublet";
const NAME: &str = "sublet.service";
const PACKAGE_UNIT: &str = include_str!("../../../../packaging/sublet.service");
/// What a user's unit takes from the package's. The rest needs root.
const SHARED_SETTINGS: [&str; 7] = [
    "KillMode=",
    "TimeoutStopSec=",
    "Restart",
    "SuccessExitStatus=",
    "LimitNOFILE=",
    "Delegate=",
    "ExecStopPost=",
];
/// Subordinate ids, as `useradd` hands them out.
const FIRST_SUBID: u64 = 100_000;
const SUBIDS: u64 = 65_536;

/// The package's service, as root sees it.
pub(super) struct Package {
    user: User,
    /// For the service's home.
    pub(super) context: Context,
}

impl Package {
    /// Refuses a host without the package or without systemd, and another home than the service's.
    pub(super) fn find(context: &Context) -> anyhow::Result<Self> {
        let home = context.home.path();
        if home != default_home() && home != Path::new(PACKAGE_HOME) {
            refuse!("the host's service has its home in {PACKAGE_HOME}: leave out --home and SUBLET_HOME");
        }
        if !Path::new("/run/systemd/system").exists() {
            refuse!(
                "systemd does not run here: leave out --service, and run the command as an ordinary user"
            );
        }
        let is_installed = unit(false).systemctl(&["cat"]).is_ok();
        let Some(user) = User::from_name(PACKAGE_USER)?.filter(|_| is_installed) else {
            refuse!(
                "this host has no {NAME}: install the Debian package, or run the command as an ordinary user, who gets a \
                 service of their own"
            );
        };
        let context = Context::new(Home::new(PACKAGE_HOME), context.output, context.wide, context.sdk);
        Ok(Self { user, context })
    }

    /// Does `work` with the rights of the service's user. Root writes nothing into a folder that this user controls.
    pub(super) async fn as_user<T>(
        &self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        unistd::initgroups(&CString::new(PACKAGE_USER)?, self.user.gid)?;
        unistd::setegid(self.user.gid)?;
        unistd::seteuid(self.user.uid)?;
        let done = work.await;
        unistd::seteuid(Uid::from_raw(0))?;
        unistd::setegid(Gid::from_raw(0))?;
        done
    }

    /// Starts the service, now and at each boot. From then on this process is the service's user.
    pub(super) async fn enter(self) -> anyhow::Result<Context> {
        if let Err(error) = add_subids() {
            note!(
                "warning: only the image tiny can be built, as {PACKAGE_USER} got no subordinate ids: {error:#}"
            );
        }
        self.as_user(stop_other_node(&self.context)).await?;
        unit(false).systemctl(&["enable", "--now"])?;
        unistd::setgid(self.user.gid)?;
        unistd::setuid(self.user.uid)?;
        // The user may not be able to enter root's folder.
        if fs::metadata(".").is_err() {
            std::env::set_current_dir(&self.user.dir)?;
        }
        background::until_started(&self.context, &unit(false).log_command()).await?;
        Ok(self.context)
    }
}

fn unit(is_users: bool) -> Unit {
    Unit { name: NAME.to_owned(), is_users }
}

/// Debian images are built in a user namespace, and a system user has no ids for one.
fn add_subids() -> anyhow::Result<()> {
    for (file, flag) in [("/etc/subuid", "--add-subuids"), ("/etc/subgid", "--add-subgids")] {
        if let Some(range) = new_range(&fs::read_to_string(file).unwrap_or_default()) {
            let added = child::command("/usr/sbin/usermod").args([flag, &range, PACKAGE_USER]).output()?;
            ensure!(added.status.success(), "{}", String::from_utf8_lossy(&added.stderr).trim());
        }
    }
    Ok(())
}

/// The next free range in the text of `/etc/subuid`, unless the service's user has one.
fn new_range(table: &str) -> Option<String> {
    let mut first = FIRST_SUBID;
    for line in table.lines() {
        let mut fields = line.split(':');
        if fields.next() == Some(PACKAGE_USER) {
            return None;
        }
        first = first.max(fields.filter_map(|field| field.parse().ok()).fold(0, u64::saturating_add));
    }
    Some(format!("{first}-{}", first.saturating_add(SUBIDS - 1)))
}

/// Makes way for the service, unless that runs the node already.
async fn stop_other_node(context: &Context) -> anyhow::Result<()> {
    let Some(pid) = background::running(&context.home) else { return Ok(()) };
    let launch = Launch::of(pid);
    if matches!(launch, Launch::Service(_)) {
        return Ok(());
    }
    launch.require_restartable(context, pid)?;
    background::end(&context.home, pid, os::terminate).await
}

/// A service of the user's own systemd.
pub(super) struct UserService {
    path: PathBuf,
    text: String,
}

impl UserService {
    /// The service that a home is to get; `None` if one runs its node already. Refuses one that could not start.
    pub(super) fn plan(context: &Context) -> anyhow::Result<Option<Self>> {
        let home = &context.home;
        if is_service(context) {
            return Ok(None);
        }
        if home.path() == Path::new(PACKAGE_HOME) {
            refuse!("only root starts the host's service: run `sudo sublet provide --service`");
        }
        if let Err(error) = unit(true).systemctl(&["show", "--property=Id"]) {
            refuse!(
                "this user has no systemd of its own ({error}): log in as the user, or leave out --service"
            );
        }
        let wallet = Config::load(home)?.wallet;
        if Stored::find(home, &wallet)?.needs_passphrase() && wallet.passphrase_file.is_none() {
            refuse!(
                "a service cannot ask for the wallet's passphrase: set wallet.passphrase_file in node.toml"
            );
        }
        let folder = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
        let folder = folder.or_else(|| Some(os::user_home()?.join(".config"))).context("HOME is not set")?;
        let path = folder.join("systemd/user").join(NAME);
        let of_home = format!("--home {}\n", quoted(&std::path::absolute(home.path())?)?);
        if fs::read_to_string(&path).is_ok_and(|text| !text.contains(&of_home)) {
            refuse!("{} runs another home: remove it, or leave out --service", path.display());
        }
        let start = format!("{} node run {of_home}", quoted(&std::env::current_exe()?)?);
        Ok(Some(Self { path, text: user_unit(&start) }))
    }

    /// Writes the unit, and moves the node into it.
    pub(super) async fn install(&self, context: &Context) -> anyhow::Result<Background> {
        self.path.parent().map(fs::create_dir_all).transpose()?;
        write_atomic(&self.path, &self.text, 0o644)?;
        // This reloads systemd's units too.
        unit(true).systemctl(&["enable"])?;
        let lingers = child::command("loginctl").args(["--no-ask-password", "enable-linger"]).output();
        let user = User::from_uid(Uid::current())?.map(|user| user.name).unwrap_or_default();
        let is_enabled = Path::new("/var/lib/systemd/linger").join(user).is_file();
        if !is_enabled && !lingers.is_ok_and(|said| said.status.success()) {
            note(
                "warning: the service runs only while you are logged in, until you run `sudo loginctl enable-linger $USER`",
            );
        }
        stop_other_node(context).await?;
        unit(true).systemctl(&["start"])?;
        background::until_started(context, &unit(true).log_command()).await
    }
}

/// A path as one word of `ExecStart=`.
fn quoted(path: &Path) -> anyhow::Result<String> {
    let text = path.to_str().filter(|text| !text.contains(|c: char| c.is_control() || "\"\\$".contains(c)));
    let text = text.with_context(|| format!("a unit of systemd cannot name {path:?}: use a plainer path"))?;
    Ok(format!("\"{}\"", text.replace('%', "%%")))
}

/// `start` is the command, with its newline.
fn user_unit(start: &str) -> String {
    let is_shared = |line: &&str| SHARED_SETTINGS.iter().any(|setting| line.starts_with(setting));
    let shared: Vec<&str> = PACKAGE_UNIT.lines().filter(is_shared).collect();
    format!(
        "# Written by `sublet provide --service`.\n[Unit]\nDescription=Sublet node\n\n[Service]\nExecStart={start}{}\n\n\
         [Install]\nWantedBy=default.target\n",
        shared.join("\n")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_services_user_gets_ids_that_nobody_has_and_only_once() {
        assert_eq!(new_range("").as_deref(), Some("100000-165535"));
        assert_eq!(new_range("b:231072:65536\na:100000:65536\n").as_deref(), Some("296608-362143"));
        assert_eq!(new_range("a:100000:65536\nsublet:165536:65536\n"), None);
    }

    #[test]
    fn a_users_service_keeps_its_machines_and_restarts_as_the_packages_does() {
        let text = user_unit(&format!("{} node run\n", quoted(Path::new("/opt/100% a/sublet")).unwrap()));
        for line in ["ExecStart=\"/opt/100%% a/sublet\" node run", "KillMode=process", "Restart=on-failure"] {
            assert!(text.lines().any(|one| one == line), "{line} in {text}");
        }
        assert!(text.contains(&format!("RestartForceExitStatus={}", super::super::restart::EXIT_CODE)));
        assert!(!text.contains("User=") && quoted(Path::new("/a\nb")).is_err());
    }
}
