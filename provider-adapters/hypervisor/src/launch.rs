//! From the node's program to a machine: what happens between `spawn` and QEMU, in one process that changes its program.
//!
//! ```text
//!   node ─ spawn ─▶ start: session, limits ─▶ unshare: user and network namespace ─▶ inside: rules ─▶ bwrap ─▶ qemu
//!                                                     ▲ uplink.rs gives it a network
//! ```
//!
//! The node's own program does this, by [`KEEPER_COMMAND`], as it needs what only a process can do to itself. It knows
//! nothing of the node. Each step that fails ends the process with the reason in QEMU's log: there is no machine without
//! its limits and rules. Where the host allows no namespaces, `start` becomes QEMU at once.

use std::{
    env,
    ffi::OsString,
    fs::{self, File},
    io::{self, Write, pipe},
    os::{
        fd::AsRawFd,
        unix::{net::UnixListener, process::CommandExt},
    },
    path::Path,
    process::{Command, Stdio},
};

use rustix::io::{FdFlags, fcntl_setfd};
use serde::{Deserialize, Serialize};

use crate::{
    KEEPER_COMMAND,
    bridge::Place,
    egress::Egress,
    folder::{CONSOLE, DISK},
    limits::Limits,
    process::LAUNCHER_FILE,
    programs, router_sockets,
    sandbox::{self, Writes},
    state::remove_file,
    tap::{self, Tap},
    tun, uplink,
};

/// The steps, as arguments after [`KEEPER_COMMAND`].
pub(crate) const START: &str = "--start";
pub(crate) const INSIDE: &str = "--inside";

/// The files of its folder that QEMU writes: the disk, what the machine prints, and the memory of its firmware, if it has one.
const WRITABLE: [&str; 3] = [DISK, CONSOLE, "uefi-vars.fd"];

/// The kernel's packet filter.
pub(crate) const NFT: &str = "nft";

/// How a machine is held, beside its command line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) limits: Limits,
    /// `None` where the host allows no namespaces.
    pub(crate) egress: Option<Egress>,
    /// Where the machine is on a bridge of the host, if it is.
    pub(crate) place: Option<Place>,
    /// It is no machine, and only shows what the host allows.
    pub(crate) is_trial: bool,
}

/// The command that becomes a machine, to be started in the machine's folder.
pub(crate) fn command(watchdog: &Path, plan: &Plan, program: &[OsString]) -> io::Result<Command> {
    let mut command = Command::new(watchdog);
    command.args([KEEPER_COMMAND, START]).arg(serde_json::to_string(plan)?).args(program);
    command.env_clear().envs(programs::path()).stdin(Stdio::null());
    Ok(command)
}

/// First step: becomes a process that outlives its parent and has its limits.
pub(crate) fn start(arguments: &[OsString]) -> io::Result<()> {
    let (plan, program) = read(arguments)?;
    // It fails where this is the leader of a session already.
    let _ = rustix::process::setsid();
    // A hint that spares a search; on a full disk there is none.
    let _ = fs::write(LAUNCHER_FILE, std::process::id().to_string());
    plan.limits.take()?;
    if plan.egress.is_none() {
        let (sockets, program) = with_sockets(program)?;
        let error = Command::new(&program[0]).args(&program[1..]).exec();
        drop(sockets);
        return Err(failed("qemu", &error));
    }
    let mut unshare = Command::new("unshare");
    unshare.args(["--user", "--map-root-user", "--net", "--"]);
    Err(failed("unshare", &again(&mut unshare, INSIDE, arguments)?))
}

/// Second step, as root of namespaces that have nothing in them yet: the rules first, then the machine.
pub(crate) fn inside(arguments: &[OsString]) -> io::Result<()> {
    let (plan, program) = read(arguments)?;
    let Some(egress) = plan.egress else { return Err(io::Error::other("a machine without rules")) };
    uplink::wait()?;
    if plan.place.is_some() {
        Place::wait()?;
    }
    apply(&mut Command::new(NFT), &egress.rules())?;
    plan.place.map_or(Ok(()), Place::take)?;
    if let Some(tap) = egress.tap {
        Tap::create()?;
        apply(&mut Command::new(NFT), tap::LINK_RULES)?;
        tap.route()?;
        if plan.is_trial {
            router_sockets::open(tap)?;
        }
    }
    let (sockets, program) = with_sockets(program)?;
    let (reader, mut writer) = pipe()?;
    writeln!(writer, "nameserver {}", uplink::DNS)?;
    drop(writer);
    fcntl_setfd(&reader, FdFlags::empty())?;
    let mut shown =
        ["--ro-bind-data", &reader.as_raw_fd().to_string(), "/etc/resolv.conf"].map(OsString::from).to_vec();
    if egress.tap.is_some() {
        shown.extend(["--dev-bind", tun::DEVICE, tun::DEVICE].map(OsString::from));
    }
    if !Path::new(CONSOLE).exists() {
        File::create(CONSOLE)?;
    }
    let dir = env::current_dir()?;
    // The node that starts a machine may end: bubblewrap's own way would end the machine with it.
    let program: Vec<OsString> =
        sandbox::WITH_SANDBOX.map(OsString::from).into_iter().chain(program).collect();
    let mut command = sandbox::command(&dir, Writes::Only(&WRITABLE), &shown, &program)?;
    let error = command.stdin(Stdio::null()).exec();
    drop((sockets, reader));
    Err(failed(sandbox::BWRAP, &error))
}

/// Becomes `command`, which runs this program again with another step. The program's file may have been replaced, or lie
/// where only we see it: it is handed on as the standard input.
pub(crate) fn again(command: &mut Command, step: &str, arguments: &[OsString]) -> io::Result<io::Error> {
    let program = File::open("/proc/self/exe")?;
    command.args(["/proc/self/fd/0", KEEPER_COMMAND, step]).args(arguments).stdin(program);
    Ok(command.exec())
}

/// Hands rules to `nft`, which `command` runs, and waits until they are in force.
pub(crate) fn apply(command: &mut Command, rules: &str) -> io::Result<()> {
    let mut nft = command.args(["-f", "-"]).stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
    let nft = nft.as_mut().map_err(|error| failed(NFT, error))?;
    if let Some(mut stdin) = nft.stdin.take() {
        stdin.write_all(rules.as_bytes())?;
    }
    let status = nft.wait()?;
    if status.success() { Ok(()) } else { Err(io::Error::other(format!("{NFT} ended with {status}"))) }
}

fn read(arguments: &[OsString]) -> io::Result<(Plan, &[OsString])> {
    match arguments.split_first() {
        Some((plan, program)) if !program.is_empty() => {
            Ok((serde_json::from_slice(plan.as_encoded_bytes())?, program))
        }
        _ => Err(io::Error::other("there is nothing to start")),
    }
}

fn failed(program: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{program} cannot be started: {error}"))
}

/// Listens on each socket that QEMU is to serve, and puts the open socket into its arguments in place of the path: in the
/// sandbox it could make none that others see.
fn with_sockets(program: &[OsString]) -> io::Result<(Vec<UnixListener>, Vec<OsString>)> {
    let mut sockets = Vec::new();
    let mut changed = Vec::with_capacity(program.len());
    for argument in program {
        let Some((before, path, after)) = argument.to_str().and_then(socket_in) else {
            changed.push(argument.clone());
            continue;
        };
        remove_file(Path::new(path))?;
        let socket = UnixListener::bind(path)?;
        fcntl_setfd(&socket, FdFlags::empty())?;
        changed.push(format!("{before}fd={}{after}", socket.as_raw_fd()).into());
        sockets.push(socket);
    }
    Ok((sockets, changed))
}

/// `socket,id=…,path=PATH,server=on,…`, around the path.
fn socket_in(argument: &str) -> Option<(&str, &str, &str)> {
    if !argument.starts_with("socket,") || !argument.contains(",server=on") {
        return None;
    }
    let start = argument.find("path=")?;
    let (before, rest) = argument.split_at(start);
    let rest = rest.strip_prefix("path=")?;
    let (path, after) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
    Some((before, path, after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_found_in_arguments() {
        let argument = "socket,id=qmp,path=qmp.sock,server=on,wait=off";
        assert_eq!(socket_in(argument), Some(("socket,id=qmp,", "qmp.sock", ",server=on,wait=off")));
        for other in ["file,id=console,path=console.log", "socket,id=x,path=other.sock", "-chardev"] {
            assert_eq!(socket_in(other), None);
        }
    }
}
