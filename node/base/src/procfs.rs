//! Reading another process's command line.

use std::{
    ffi::{OsStr, OsString},
    fs::{self, File},
    io,
    os::unix::{ffi::OsStrExt, fs::FileExt},
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// A change of program takes a millisecond, unless the host's disk hangs.
const EXEC_WITHIN: Duration = Duration::from_secs(10);
const EXEC_POLL: Duration = Duration::from_millis(1);

/// The arguments of the process whose folder is `proc`; none if it is ending or cannot be inspected.
///
/// The kernel shows no command line during an `exec`, so this waits for the new one. A machine's start has several of them: if
/// it counted as absent meanwhile, it would be started twice or survive its removal.
///
/// # Errors
/// When the process hangs in an `exec`.
pub fn arguments(proc: &Path) -> io::Result<Vec<OsString>> {
    let deadline = Instant::now() + EXEC_WITHIN;
    // An exiting process has no command line either, but it has no program.
    while fs::read_link(proc.join("exe")).is_ok() {
        let Ok(line) = command_line(proc) else { break };
        if !line.is_empty() {
            let words = line.strip_suffix(&[0]).unwrap_or(&line).split(|byte| *byte == 0);
            return Ok(words.map(|word| OsStr::from_bytes(word).to_owned()).collect());
        }
        if Instant::now() > deadline {
            return Err(io::Error::other(format!("{} hangs while it starts a program", proc.display())));
        }
        thread::sleep(EXEC_POLL);
    }
    Ok(Vec::new())
}

/// Reads in one call, because two calls could return parts of two programs' command lines.
fn command_line(proc: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(proc.join("cmdline"))?;
    let mut bytes = vec![0; 16 << 10];
    loop {
        let length = file.read_at(&mut bytes, 0)?;
        if length < bytes.len() {
            bytes.truncate(length);
            return Ok(bytes);
        }
        bytes.resize(2 * length, 0);
    }
}

#[cfg(test)]
mod tests {
    use std::{io::Read as _, process::Stdio};

    use super::*;

    #[test]
    fn a_long_command_line_is_read_whole_until_the_process_ends() {
        let words = ["-c", "echo; read line", &"x".repeat(70_000), "", "last"];
        let mut command = crate::child::command("sh");
        let mut child = command.args(words).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let proc = Path::new("/proc").join(child.id().to_string());
        assert_eq!(arguments(&proc).unwrap()[1..], words);
        child.wait().unwrap();
        assert!(arguments(&proc).unwrap().is_empty());
    }
}
