//! A reader's shell, beside a running `sublet devnet` unless the page founds a market.
//!
//! The shell starts in the devnet's funded home, `buyer`, in a folder that has a copy of `network.json`. The
//! placeholders of all pages are `https://example.org/network.json`, `PEERID` and `https://rpc.example.org`: the
//! devnet's network file, its publisher and its chain. Placeholders are replaced in commands and in saved files.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs,
    io::BufRead as _,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use portable_pty::CommandBuilder;
use serde_json::Value;
use sublet_tests::{
    images,
    leftovers::{assert_gone, processes_naming},
    sublet_binary,
};
use tempfile::TempDir;

use super::{
    markdown::{Action, Setting, repository},
    output, terminal,
};
use crate::{containers::market::FAST_UNDER_EMULATION, support::copy_image};

const POLL: Duration = Duration::from_millis(500);
/// For what never happens. An emulated machine with Docker takes minutes to start.
const PATIENCE: Duration = Duration::from_secs(480);
/// The beginnings of the names of the suite's variables that a page's commands get.
const PASSED_ON: [&str; 5] = ["MODEL_", "PYTHONPATH", "SANDBOX_", "SUBLET_CONTAINER_FIXTURES", "LXD_DIR"];
/// Precedes the name of an image in this host's Docker that stands in for one of a registry.
const STAND_IN: &str = "sublet-stand-in/";
/// Lines of each node's log that a failure shows.
const LOG_LINES: usize = 15;

pub(super) struct Session {
    /// Holds `bin`, the shell's folder `work`, and the devnet's `net`, in which the page's own homes are too.
    root: TempDir,
    devnet: Option<Child>,
    /// What `sublet devnet` has printed.
    facts: Value,
    home: String,
    /// Homes that the page has made, with their ports for peers. Their nodes are stopped at the end.
    own_homes: BTreeMap<String, u16>,
    placeholders: BTreeMap<String, String>,
    /// The output of the last command of the page.
    previous: String,
    /// Whether commands in the page's own homes run as `nobody`.
    drops_root: bool,
    /// Whether the buyer types in a home that has only a context.
    has_context: bool,
}

impl Session {
    pub(super) fn start() -> Self {
        Self::start_in(&Setting::default())
    }

    pub(super) fn start_in(setting: &Setting) -> Self {
        let mut session = Self::without_market(&setting.images);
        if setting.has_devnet {
            session.start_devnet(Command::new("env"));
        } else {
            fs::create_dir(session.dir()).unwrap();
        }
        session
    }

    fn without_market(image_names: &[String]) -> Self {
        let root = tempfile::tempdir().unwrap();
        let bin = root.path().join("bin");
        fs::create_dir(&bin).and_then(|()| fs::create_dir(root.path().join("work"))).unwrap();
        std::os::unix::fs::symlink(sublet_binary().unwrap(), bin.join("sublet")).unwrap();
        // Whether a Debian has been built must not decide what `sublet rent` boots.
        for name in image_names {
            let folder = root.path().join("images").join(name);
            copy_image(name, &folder, |text| {
                if name == "tiny" { text } else { text.replace("quiet", FAST_UNDER_EMULATION) }
            });
        }
        Self {
            root,
            devnet: None,
            facts: Value::Null,
            home: "buyer".into(),
            own_homes: BTreeMap::new(),
            placeholders: BTreeMap::new(),
            previous: String::new(),
            drops_root: false,
            has_context: false,
        }
    }

    /// `launcher` replaces itself by the command that is appended to it.
    fn start_devnet(&mut self, mut launcher: Command) {
        let begun = Instant::now();
        launcher.arg(self.root.path().join("bin/sublet"));
        launcher.args(["devnet", "--output", "jsonl", "--images"]).arg(self.root.path().join("images"));
        launcher.arg("--dir").arg(self.dir()).stdin(Stdio::null()).stdout(Stdio::piped());
        let devnet = self.devnet.insert(launcher.spawn().unwrap());
        let line = std::io::BufReader::new(devnet.stdout.take().unwrap()).lines().next();
        self.facts = serde_json::from_str(&line.expect("the devnet did not start").unwrap()).unwrap();
        fs::copy(self.fact("network"), self.work().join("network.json")).unwrap();
        for (word, fact) in [
            ("https://example.org/network.json", "network"),
            ("PEERID", "publisher"),
            ("https://rpc.example.org", "rpc_url"),
        ] {
            self.placeholders.insert(word.into(), self.fact(fact).into());
        }
        println!("the devnet is up after {:.1?}", begun.elapsed());
    }

    /// The page's own homes belong to an ordinary user, also if the tests run as root. `given` commands keep the tests' rights.
    pub(super) fn of_ordinary_user() -> Self {
        let mut session = Self::start();
        session.drops_root = nix::unistd::geteuid().is_root();
        // The build may be in a folder that the user cannot enter.
        let program = session.root.path().join("bin/sublet");
        fs::remove_file(&program).and_then(|()| fs::copy(sublet_binary().unwrap(), &program)).unwrap();
        for (dir, mode) in [(session.root.path().to_owned(), 0o755), (session.work(), 0o700)] {
            fs::set_permissions(dir, fs::Permissions::from_mode(mode)).unwrap();
        }
        session
    }

    /// The buyer types in a home whose context leads to the node `buyer`. Neither sees the other's files.
    pub(super) fn through_context(setting: &Setting) -> Self {
        let mut session = Self::without_market(&setting.images);
        session.start_devnet(without_clients_files(session.root.path()));
        let node = session.home_of("buyer");
        session.has_context = true;
        let add = format!("sublet --home {node:?} context invite --scope wallet | sublet context add home");
        session.run(&Action::Given(add)).unwrap();
        let hide = r#"mount -t tmpfs none "$0" && exec "$@""#;
        let launcher = session.launcher("buyer");
        fs::write(&launcher, format!("#!/bin/sh\nexec unshare --mount sh -c '{hide}' {node:?} \"$@\"\n"))
            .unwrap();
        fs::set_permissions(launcher, fs::Permissions::from_mode(0o755)).unwrap();
        session
    }

    fn is_client(&self, home: &str) -> bool {
        self.has_context && home == "buyer"
    }

    /// From now on, this word of the page stands for `value`.
    pub(super) fn define(&mut self, word: &str, value: &str) {
        self.placeholders.insert(word.into(), value.into());
    }

    pub(super) fn home_of(&self, name: &str) -> PathBuf {
        if self.is_client(name) {
            return self.root.path().join("client");
        }
        if self.is_nobodys(name) { self.work() } else { self.dir() }.join(name)
    }

    fn is_nobodys(&self, home: &str) -> bool {
        self.drops_root && self.own_homes.contains_key(home)
    }

    /// The program that starts the shell for a home.
    fn launcher(&self, home: &str) -> PathBuf {
        if self.is_client(home) {
            return self.root.path().join("bin/as-client");
        }
        if self.is_nobodys(home) { repository().join("scripts/as-nobody") } else { "env".into() }
    }

    /// Gives the user the files that the test has prepared in its folder.
    fn hand_over(&self) -> anyhow::Result<()> {
        let mut find = Command::new("find");
        find.arg(self.work()).args(["-ignore_readdir_race", "-maxdepth", "3", "-user", "root"]);
        find.args(["-exec", "chown", "-h", "nobody:", "{}", "+"]);
        ensure!(!self.drops_root || find.status()?.success(), "cannot give the files to the user");
        Ok(())
    }

    /// A text field of the devnet's JSON.
    pub(super) fn fact(&self, name: &str) -> &str {
        self.facts[name].as_str().unwrap()
    }

    /// The screen of the last command.
    pub(super) fn previous(&self) -> &str {
        &self.previous
    }

    /// The screen of the last command as a reader would see it, whose files are in `/home/ada`.
    pub(super) fn as_read(&self) -> String {
        let mut screen = output::plain(&self.previous).replace(STAND_IN, "");
        if let Some(network) = self.facts["network"].as_str() {
            screen = screen.replace(network, "https://example.org/network.json");
        }
        let homes =
            self.own_homes.keys().chain([&self.home]).map(|name| (self.home_of(name), "/home/ada/.sublet"));
        let folders = [
            (self.work(), "/home/ada"),
            (self.dir(), "/tmp/sublet-devnet"),
            (self.images(), "/home/ada/.cache/sublet/images"),
        ];
        homes
            .chain(folders)
            .fold(screen, |screen, (folder, read)| screen.replace(&*folder.to_string_lossy(), read))
    }

    /// The images of the page's own providers, which offer all of them.
    fn images(&self) -> PathBuf {
        if self.devnet.is_some() { images().unwrap() } else { self.root.path().join("images") }
    }

    /// The devnet's folder.
    pub(super) fn dir(&self) -> PathBuf {
        self.root.path().join("net")
    }

    pub(super) fn work(&self) -> PathBuf {
        self.root.path().join("work")
    }

    pub(super) fn run(&mut self, action: &Action) -> anyhow::Result<()> {
        match action {
            Action::Type { home, command } => {
                let home = home.as_ref().unwrap_or(&self.home).clone();
                self.adopt(&home)?;
                self.hand_over()?;
                self.previous = self.type_in(self.launcher(&home), &home, command)?;
            }
            Action::Skip { command, reason } => println!("not run: {command}\n  because: {reason}"),
            Action::Save { file, text } => {
                let path = self.work().join(file);
                fs::create_dir_all(path.parent().context("the file has no name")?)?;
                fs::write(path, text.lines().map(|line| self.replaced(line) + "\n").collect::<String>())?;
            }
            Action::As(name) => {
                self.adopt(name)?;
                self.home.clone_from(name);
            }
            Action::Given(command) => {
                self.adopt(&self.home.clone())?;
                self.type_in("env".into(), &self.home, command)?;
            }
            Action::Until(command) => self.wait_until(command)?,
            Action::Let { word, command } => {
                // The command may name the word that it defines anew.
                self.placeholders.remove(word);
                let output = self.capture(&self.home, command)?;
                let value = String::from_utf8_lossy(&output.stdout).trim().to_owned();
                let is_line = output.status.success() && value.lines().count() == 1;
                ensure!(is_line, "`{command}` did not print one line: {output:?}");
                self.placeholders.insert(word.clone(), value);
            }
        }
        Ok(())
    }

    /// Notes a home that the devnet does not have.
    fn adopt(&mut self, name: &str) -> anyhow::Result<()> {
        if !self.is_client(name) && !self.dir().join(name).exists() && !self.own_homes.contains_key(name) {
            self.own_homes.insert(name.into(), sublet_base::port::free_port()?);
        }
        Ok(())
    }

    fn type_in(&self, launcher: PathBuf, home: &str, command: &str) -> anyhow::Result<String> {
        let (command, begun) = (self.fill_in(command)?, Instant::now());
        let mut shell = CommandBuilder::new(launcher);
        shell.args(["bash", "-o", "pipefail", "-c", &command]);
        shell.cwd(self.work());
        shell.env_clear();
        for (name, value) in self.environment(home) {
            shell.env(name, value);
        }
        let screen = terminal::run(shell, &command)?;
        println!("{home}$ {command}\n{screen}[{:.1?}]", begun.elapsed());
        Ok(screen)
    }

    /// Runs a command without a terminal.
    fn capture(&self, home: &str, command: &str) -> anyhow::Result<Output> {
        let mut shell = Command::new(self.launcher(home));
        shell.args(["bash", "-c", &self.fill_in(command)?]).current_dir(self.work());
        shell.env_clear().envs(self.environment(home)).output().context("cannot start bash")
    }

    fn wait_until(&self, command: &str) -> anyhow::Result<()> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let output = self.capture(&self.home, command)?;
            if output.status.success() {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "`{command}` did not succeed within {PATIENCE:?}: {output:?}");
            std::thread::sleep(POLL);
        }
    }

    fn replaced(&self, line: &str) -> String {
        let words = line.split(' ').map(|word| self.placeholders.get(word).map_or(word, String::as_str));
        words.collect::<Vec<_>>().join(" ")
    }

    /// Replaces placeholders. An address of another host that is left is an error: examples stay on loopback.
    fn fill_in(&self, command: &str) -> anyhow::Result<String> {
        let filled = self.replaced(command);
        let outside = filled.split("://").skip(1).find(|rest| {
            let host = rest.split([':', '/', ' ', '\'', '"']).next().unwrap_or_default();
            !["127.0.0.1", "localhost"].contains(&host) && !host.ends_with(".localhost")
        });
        ensure!(outside.is_none(), "`{command}` names another host: define {outside:?} as a placeholder");
        Ok(filled)
    }

    fn environment(&self, home: &str) -> Vec<(OsString, OsString)> {
        let port = self.own_homes.get(home).unwrap_or(&0);
        let mut path = self.root.path().join("bin:").into_os_string();
        path.push(std::env::var_os("PATH").unwrap());
        let own = [
            ("PATH", path),
            ("HOME", self.work().into()),
            ("TERM", "xterm".into()),
            ("SUBLET_HOME", self.home_of(home).into()),
            ("SUBLET_IMAGES", self.images().into()),
            // CI runs as root.
            ("SUBLET_ALLOW_ROOT", "1".into()),
            // New homes would listen on every interface and look for a router.
            ("SUBLET__P2P__LISTEN", format!(r#"["/ip4/127.0.0.1/tcp/{port}"]"#).into()),
            ("SUBLET__P2P__UPNP", "false".into()),
            ("DEVNET", self.dir().into()),
            ("REPOSITORY", repository().into()),
            ("PREVIOUS", self.previous.clone().into()),
        ];
        let is_passed_on =
            |name: &OsString| PASSED_ON.iter().any(|start| name.to_string_lossy().starts_with(start));
        let inherited = std::env::vars_os().filter(|(name, _)| is_passed_on(name));
        own.into_iter().map(|(name, value)| (name.into(), value)).chain(inherited).collect()
    }

    /// The end of every node's log.
    pub(super) fn logs(&self) -> String {
        let homes = [self.dir(), self.work()].into_iter().flat_map(fs::read_dir).flatten().flatten();
        let tails = homes.filter_map(|home| {
            let log = fs::read_to_string(home.path().join("node.log")).ok()?;
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
            Some(format!("--- {}\n{tail}\n", home.file_name().display()))
        });
        tails.collect()
    }

    /// Stops the nodes, and ends the devnet with Ctrl-C. No process may be left.
    pub(super) fn finish(mut self) {
        self.stop().unwrap();
        assert_gone(&self.dir()).unwrap();
    }

    fn stop(&mut self) -> anyhow::Result<()> {
        for home in self.own_homes.keys() {
            // The devnet is stopped in any case; `finish` finds a node that is left.
            let _ = self.capture(home, "sublet node stop");
        }
        self.own_homes.clear();
        let Some(devnet) = &mut self.devnet else { return Ok(fs::remove_dir_all(self.dir())?) };
        if devnet.try_wait()?.is_none() {
            kill(Pid::from_raw(devnet.id().cast_signed()), Signal::SIGINT)?;
        }
        ensure!(devnet.wait()?.success(), "the devnet ended with an error");
        Ok(())
    }
}

/// Hides the client's home and the shell's folder from a command, and from all that it starts.
fn without_clients_files(root: &Path) -> Command {
    let home = root.join("client");
    fs::create_dir(&home).unwrap();
    fs::set_permissions(&home, fs::Permissions::from_mode(0o700)).unwrap();
    let hide = r#"mount -t tmpfs none "$0" && mount -t tmpfs none "$1" && shift && exec "$@""#;
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-c", hide]).arg(home).arg(root.join("work"));
    unshare
}

impl Drop for Session {
    fn drop(&mut self) {
        // After a failure, whose message matters more.
        let _ = self.stop();
        // Machines outlive their node.
        for process in processes_naming(self.root.path()).unwrap_or_default() {
            if let Some(pid) = process.split(' ').next().and_then(|pid| pid.parse().ok()) {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            }
        }
    }
}
