//! The user's own Docker programs.

use std::{
    ffi::OsStr,
    io::Write as _,
    process::{Command, Stdio},
};

use anyhow::{Context as _, ensure};
use sublet_base::child;

/// A program with the user's environment, which Compose interpolates and credential helpers read, but without Sublet's secrets.
pub(super) fn program(name: impl AsRef<OsStr>) -> Command {
    let mut command = child::command(name);
    command.envs(std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"SUBLET_")));
    command
}

/// What a command prints for a short input. Its error output is the error.
pub(super) fn output(command: &mut Command, input: &str) -> anyhow::Result<Vec<u8>> {
    let name = command.get_program().display().to_string();
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.with_context(|| format!("cannot run {name}: install it"))?;
    if let Some(mut stdin) = child.stdin.take() {
        // A program that ends before it has read says why.
        let _ = stdin.write_all(input.as_bytes());
    }
    let done = child.wait_with_output()?;
    let errors = if done.stderr.is_empty() { &done.stdout } else { &done.stderr };
    ensure!(done.status.success(), "{name}: {}", String::from_utf8_lossy(errors).trim());
    Ok(done.stdout)
}
