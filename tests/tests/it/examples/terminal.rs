//! Runs one command in bash on a pseudo-terminal, and answers it as a reader of the manual would.

use std::{
    io::{Read, Write as _},
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    time::{Duration, Instant},
};

use anyhow::{bail, ensure};
use portable_pty::{CommandBuilder, PtySize, native_pty_system};

/// For what hangs. The longest commands build a Debian image, or send a container's image to an emulated machine.
const LIMIT: Duration = Duration::from_secs(900);
const CTRL_C: &str = "\x03";
/// What any command may ask, and the answer.
const QUESTIONS: [(&str, &str); 2] =
    [("continue? [y/N] ", "y\n"), ("(empty: keep it in a plain file): ", "\n")];

/// For a command that goes on until its user ends it: what it must show, and what is typed then, in order.
fn dialogue(command: &str) -> &'static [(&'static str, &'static str)] {
    let words: Vec<&str> = command.split_whitespace().take_while(|word| *word != "#").collect();
    match words[..] {
        ["sublet", "ssh", _] => &[("# ", "uname -s\n"), ("Linux", "exit\n")],
        ["sublet", "node", "run", ..] => &[("is up;", CTRL_C)],
        ["sublet", "top"] => &[("free in the Market", "q")],
        ["sublet", "lease", "console", _] => &[("connected;", "\x1d")],
        ["sublet", "forward", ..] | ["sublet", "lease", "forward", ..] => &[("until Ctrl-C", CTRL_C)],
        _ => &[],
    }
}

/// Runs `shell`, which has `command` as its script, and returns what the terminal showed. It must succeed.
pub(super) fn run(shell: CommandBuilder, command: &str) -> anyhow::Result<String> {
    let terminal = native_pty_system().openpty(PtySize { rows: 40, cols: 120, ..PtySize::default() })?;
    let mut child = terminal.slave.spawn_command(shell)?;
    drop(terminal.slave);
    let (output, mut keyboard) =
        (chunks(terminal.master.try_clone_reader()?), terminal.master.take_writer()?);
    let (mut screen, mut answered) = (String::new(), 0_usize);
    let (mut remaining, mut last_typed) = (dialogue(command), "");
    let deadline = Instant::now() + LIMIT;
    loop {
        match output.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(chunk) => screen.push_str(&String::from_utf8_lossy(&chunk).replace('\r', "")),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {
                child.kill()?;
                bail!("`{command}` did not end within {} s:\n{}", LIMIT.as_secs(), without_spinners(&screen));
            }
        }
        let is_shown = |(text, _): &&(&str, &str)| screen[answered..].contains(text);
        let answer = match remaining.first().filter(is_shown) {
            Some(answer) => {
                remaining = &remaining[1..];
                Some(answer)
            }
            None => QUESTIONS.iter().find(is_shown),
        };
        if let Some((_, keys)) = answer {
            keyboard.write_all(keys.as_bytes())?;
            (answered, last_typed) = (screen.len(), *keys);
        }
    }
    let (status, screen) = (child.wait()?, without_spinners(&screen));
    let is_interrupted = last_typed == CTRL_C && (status.signal().is_some() || status.exit_code() == 130);
    ensure!(status.success() || is_interrupted, "`{command}` failed ({status}):\n{screen}");
    ensure!(remaining.is_empty(), "`{command}` ended before {remaining:?}:\n{screen}");
    Ok(screen)
}

/// Leaves out what the command has erased from its lines.
fn without_spinners(screen: &str) -> String {
    screen.split_inclusive('\n').filter_map(|line| line.rsplit("\x1b[2K").next()).collect()
}

/// What is read from the terminal, until its last user has closed it.
fn chunks(mut reader: Box<dyn Read + Send>) -> Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::sync_channel(16);
    std::thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = reader.read(&mut buffer) {
            if sender.send(buffer[..count].to_vec()).is_err() {
                break;
            }
        }
    });
    receiver
}
