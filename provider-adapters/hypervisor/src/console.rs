//! The guest's serial console: a file that QEMU appends to and that we read and keep short, and a socket for who wants to
//! type.
//!
//! The guest decides what is in it and how much, so it is bounded here (a tenant must not fill the provider's disk) and
//! stripped of control characters before it reaches a terminal.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind, Read, Seek, SeekFrom, Write},
    path::Path,
    time::Duration,
};

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, Connection, support::console_tail};
use tokio::{
    io::{copy_bidirectional, duplex},
    time::timeout,
};

use crate::{
    folder::{self, CONSOLE, CONSOLE_SOCKET},
    shared::Shared,
    socket::connect,
    state::StateDir,
};

/// What that client's node holds locked: QEMU lets a second one wait without a word.
const CONSOLE_LOCK: &str = "console.lock";
/// Earlier sessions that QEMU has not yet taken up may fill the socket's queue.
const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// What may be on its way in each direction, in bytes.
const ON_ITS_WAY: usize = 16 * 1024;

/// Above this size, the file is cut.
const MAX_BYTES: u64 = 1024 * 1024;
/// What stays when it is cut, and the most that is read at a time.
const KEEP_BYTES: u64 = 256 * 1024;

impl Shared {
    /// What the machine has printed last.
    pub(crate) async fn logs(&self, lease: B256, lines: usize) -> Result<Vec<String>, AdapterError> {
        let tail = move |state: &StateDir| {
            let dir = state.lease_dir(lease);
            if dir.is_dir() { tail(&dir.join(CONSOLE), lines).map(Some) } else { Ok(None) }
        };
        self.blocking("read the console", tail).await?.ok_or_else(|| {
            AdapterError::permanent(format!("there is no machine for lease {lease}"), "check the lease id")
        })
    }

    /// The way into a machine that runs: for one at a time, until it is dropped.
    pub(crate) async fn console(&self, lease: B256) -> Result<Connection, AdapterError> {
        self.known(lease).await?;
        if self.process(lease).await?.is_none() {
            let remedy = "start it with `sublet lease start`, or wait until it runs";
            return Err(AdapterError::retryable("the machine does not run now", remedy));
        }
        let dir = self.state.lease_dir(lease);
        let fault = |error: io::Error| match error.kind() {
            ErrorKind::NotFound => AdapterError::retryable(
                "the machine has no console that takes input: an earlier version of the node has started it",
                "reboot it with `sublet lease reboot`",
            ),
            _ => AdapterError::retryable(
                format!("the machine's console does not answer: {error}"),
                "try again, or reboot the machine with `sublet lease reboot`",
            ),
        };
        let lock = folder::lock(&dir, CONSOLE_LOCK).map_err(fault)?.ok_or_else(|| {
            AdapterError::retryable("somebody has this machine's console open", "end that session first")
        })?;
        let connected = timeout(CONNECT_WITHIN, connect(&dir, CONSOLE_SOCKET)).await;
        let mut machine = connected.unwrap_or_else(|late| Err(late.into())).map_err(fault)?;
        let (ours, mut theirs) = duplex(ON_ITS_WAY);
        tokio::spawn(async move {
            // How it ends is of no interest: both sides see that it has.
            let _ = copy_bidirectional(&mut theirs, &mut machine).await;
            drop(lock);
        });
        Ok(Box::new(ours))
    }
}

/// The last lines of a text file, cleaned, oldest first. None when there is no file.
pub(crate) fn tail(path: &Path, lines: usize) -> io::Result<Vec<String>> {
    let bytes = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        file => last_bytes(&mut file?)?,
    };
    Ok(console_tail(&bytes, lines))
}

/// Cuts the console to its end when it has grown too long. QEMU opened it for appending, so it goes on at the new end.
pub(crate) fn trim(path: &Path) -> io::Result<()> {
    let length = match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        file => file?.len(),
    };
    if length <= MAX_BYTES {
        return Ok(());
    }
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    let kept = last_bytes(&mut file)?;
    file.set_len(0)?;
    file.seek(SeekFrom::Start(0))?;
    file.write_all(&kept)
}

fn last_bytes(file: &mut File) -> io::Result<Vec<u8>> {
    let start = file.metadata()?.len().saturating_sub(KEEP_BYTES);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(KEEP_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tail_is_clean_and_short() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(CONSOLE);
        assert_eq!(tail(&path, 3).unwrap(), Vec::<String>::new());
        fs::write(&path, "one\r\n\x1b[31mtwo\x07\n\n\u{9b}th\tree\n").unwrap();
        assert_eq!(tail(&path, 2).unwrap(), ["[31mtwo", "th ree"]);
        assert_eq!(tail(&path, 0).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn a_flood_is_cut_and_the_writer_goes_on() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(CONSOLE);
        let mut writer = OpenOptions::new().create(true).append(true).open(&path).unwrap();
        let line = format!("{}\n", "y".repeat(99));
        for _ in 0..20_000 {
            writer.write_all(line.as_bytes()).unwrap();
        }
        trim(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().len(), KEEP_BYTES);
        writer.write_all(b"the end\n").unwrap();
        assert_eq!(tail(&path, 1).unwrap(), ["the end"]);
        trim(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().len(), KEEP_BYTES + 8);
    }
}
