//! Connects to the Unix sockets in a machine's folder.

use std::{fs::File, io, os::fd::AsRawFd as _, path::Path, time::Duration};

use tokio::{net::UnixStream, time::sleep};

/// How often a place in a full queue is asked for.
const POLL: Duration = Duration::from_millis(2);

/// Connects to the socket `name` in `dir`, and waits while its queue is full. The caller sets the time limit.
///
/// QEMU and slirp4netns serve one client at a time and queue one or two. The kernel turns further clients away at once.
pub(crate) async fn connect(dir: &Path, name: &str) -> io::Result<UnixStream> {
    let folder = File::open(dir)?;
    loop {
        match UnixStream::connect(short_path(&folder, name)).await {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => sleep(POLL).await,
            connected => return connected,
        }
    }
}

/// The path of a Unix socket may have 107 bytes, which a state folder alone can exceed; through an open folder it is always
/// short, for as long as that is open.
pub(crate) fn short_path(folder: &File, socket: &str) -> String {
    format!("/proc/self/fd/{}/{socket}", folder.as_raw_fd())
}
