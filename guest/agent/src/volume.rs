//! The encrypted file system and the ssh server on it, through the image's script `guest/confidential/disk`.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    net::{Ipv4Addr, TcpStream},
    path::Path,
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use sublet_attestation::{DiskKey, Workload};

use crate::{
    error::{Context as _, Error},
    layout::PAYLOAD_OFFSET_BYTES,
};

const SCRIPT: &str = "/usr/lib/sublet/disk";
const MOUNT_POINT: &str = "/mnt/disk";
/// These are in memory, where the script expects them.
const HEADER: &str = "/run/sublet/header";
const LOGIN_KEYS: &str = "/run/sublet/authorized_keys";
const VARIABLES: &str = "/run/sublet/variables";
const WORKLOAD: &str = "/run/sublet/workload";
const SECTOR_BYTES: usize = 512;
const SSH_PORT: u16 = 22;
/// Together a minute, which an emulated machine on a busy host can need.
const SSH_ATTEMPTS: u32 = 600;
const SSH_PAUSE: Duration = Duration::from_millis(100);

/// The part of the disk after the reserved area.
pub(crate) trait Volume: Send + Sync {
    /// Makes an empty file system with an ssh host key, and leaves it closed. Returns the LUKS2 header.
    fn format(&self, key: &DiskKey) -> Result<Vec<u8>, Error>;

    /// Mounts it with this header. Returns the host key as `ssh-ed25519 AAAA…`, once the ssh server accepts connections.
    fn open(&self, key: &DiskKey, header: &[u8], login_keys: &[String]) -> Result<String, Error>;

    /// Where it is once it is open.
    fn mount_point(&self) -> &Path;

    /// Starts a worker's script in the background, in the root that logins see.
    fn start(&self, workload: &Workload) -> Result<(), Error>;
}

pub(crate) struct LuksVolume;

impl Volume for LuksVolume {
    fn format(&self, key: &DiskKey) -> Result<Vec<u8>, Error> {
        run("format", key.as_bytes())?;
        run("mkfs", key.as_bytes())?;
        fs::read(HEADER).context("reading the new header")
    }

    fn open(&self, key: &DiskKey, header: &[u8], login_keys: &[String]) -> Result<String, Error> {
        fs::write(HEADER, header).context("copying the header")?;
        let lines: String = login_keys.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(LOGIN_KEYS, lines).context("writing the login keys")?;
        let host_key = host_key(&run("open", key.as_bytes())?).ok_or(Error::HostKey)?;
        run("login", &[])?;
        for _ in 0..SSH_ATTEMPTS {
            if ssh_greeting().is_ok_and(|greeting| greeting == *b"SSH-") {
                return Ok(host_key);
            }
            thread::sleep(SSH_PAUSE);
        }
        Err(Error::SshServer)
    }

    fn mount_point(&self) -> &Path {
        Path::new(MOUNT_POINT)
    }

    fn start(&self, workload: &Workload) -> Result<(), Error> {
        let line =
            |(name, value): (&String, &String)| format!("export {name}='{}'\n", value.replace('\'', r"'\''"));
        fs::write(VARIABLES, workload.env.iter().map(line).collect::<String>())
            .context("writing the variables")?;
        fs::write(WORKLOAD, &workload.script).context("writing the script")?;
        run("start", &[]).map(drop)
    }
}

/// Runs one step of the script, and returns its standard output.
fn run(step: &'static str, input: &[u8]) -> Result<String, Error> {
    // The key fits into the pipe, so it is written before the script starts.
    let (reader, mut writer) = io::pipe().context("making a pipe")?;
    writer.write_all(input).context("writing to a pipe")?;
    drop(writer);
    let output = Command::new(SCRIPT)
        .args([step, &(PAYLOAD_OFFSET_BYTES / SECTOR_BYTES).to_string()])
        .stdin(reader)
        .stderr(Stdio::inherit())
        .output()
        .context("running the disk script")?;
    if !output.status.success() {
        return Err(Error::Step { step, status: output.status });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The key in the output of `dropbearkey -y`, without its comment.
fn host_key(output: &str) -> Option<String> {
    let key = output.lines().find_map(|line| line.strip_prefix("ssh-ed25519 "))?.split_whitespace().next()?;
    Some(format!("ssh-ed25519 {key}"))
}

fn ssh_greeting() -> io::Result<[u8; 4]> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, SSH_PORT))?;
    stream.set_read_timeout(Some(SSH_PAUSE * SSH_ATTEMPTS))?;
    let mut greeting = [0; 4];
    stream.read_exact(&mut greeting)?;
    Ok(greeting)
}
