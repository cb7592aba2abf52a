//! Finds and runs the host's programs.

use std::{
    ffi::OsString,
    io,
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use sublet_adapter::AdapterError;
use sublet_base::child;
use tokio::{process::Command, time::timeout};

use crate::arch::Arch;

/// Starts new sessions; part of Debian's essential util-linux.
pub(crate) const SETSID: &str = "setsid";
/// Programs tell their version within milliseconds, on a thrashing host within seconds.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);

/// The environment of what belongs to machines: where programs are, for ordinary users those of administrators too.
pub(crate) fn path() -> [(&'static str, OsString); 1] {
    let mut path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    path.push(":/usr/sbin:/sbin");
    [("PATH", path)]
}

/// The first line of `qemu --version`.
pub(crate) async fn version(qemu: &Path) -> Result<String, AdapterError> {
    let output =
        run(qemu).await.map_err(|error| missing(qemu, Arch::here().package(), "qemu_binary", &error))?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned())
}

/// A program's word about its version.
pub(crate) async fn run(program: &Path) -> io::Result<Output> {
    run_with(program, &["--version"]).await
}

/// Runs a program that only prints something about itself.
pub(crate) async fn run_with(program: &Path, arguments: &[&str]) -> io::Result<Output> {
    let mut command = Command::from(child::command(program));
    let output = command.args(arguments).envs(path()).stdin(Stdio::null()).kill_on_drop(true).output();
    let output = timeout(ANSWER_WITHIN, output).await??;
    if output.status.success() {
        return Ok(output);
    }
    Err(io::Error::other(format!("{} ended with {}", arguments.join(" "), output.status)))
}

pub(crate) fn missing(program: &Path, package: &str, key: &str, error: &io::Error) -> AdapterError {
    AdapterError::configuration(
        format!("{} cannot be started: {error}", program.display()),
        format!("as root: apt-get install -y --no-install-recommends {package}   (or correct {key})"),
    )
}
