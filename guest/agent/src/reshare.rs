//! Replacing the holders of the disk's key. The request goes over a Unix socket that only root can reach.

use std::{
    io::{self, Read},
    os::unix::net::{UnixListener, UnixStream},
    path::Path,
    thread,
    time::Duration,
};

use sublet_attestation::{Quorum, agent::MAX_MESSAGE_BYTES};

use crate::{
    error::{Context as _, Error},
    message,
    server::ACCEPT_PAUSE,
};

/// The client has its request ready before it connects.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Sends the running agent the quorum in `json`, and waits until the new record is on the disk.
pub(crate) fn request(socket: &Path, json: impl Read) -> Result<(), Error> {
    let quorum: Quorum = serde_json::from_reader(json.take(MAX_MESSAGE_BYTES.into()))?;
    let stream =
        UnixStream::connect(socket).context("connecting to the agent as root of a confidential machine")?;
    message::write(&stream, &serde_json::to_vec(&quorum)?).context("sending the quorum")?;
    let answer = message::read(&stream).context("reading the agent's answer")?;
    serde_json::from_slice::<Result<(), String>>(&answer)?.map_err(Error::Reshare)
}

/// Serves one request at a time.
pub(crate) fn serve(listener: &UnixListener, reshare: impl Fn(Quorum) -> Result<(), Error>) {
    for stream in listener.incoming() {
        if stream.and_then(|stream| exchange(&stream, &reshare)).is_err() {
            thread::sleep(ACCEPT_PAUSE);
        }
    }
}

fn exchange(stream: &UnixStream, reshare: impl Fn(Quorum) -> Result<(), Error>) -> io::Result<()> {
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    let quorum = serde_json::from_slice(&message::read(stream)?).map_err(Error::Json);
    let result = quorum.and_then(reshare).map_err(|error| error.to_string());
    message::write(stream, &serde_json::to_vec(&result)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::quorum;

    #[test]
    fn the_command_reports_the_agents_result() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("socket");
        let listener = UnixListener::bind(&socket).unwrap();
        thread::spawn(move || serve(&listener, |quorum| Ok(quorum.check()?)));
        let ask = |threshold| request(&socket, &serde_json::to_vec(&quorum(threshold, 0..3)).unwrap()[..]);
        ask(2).unwrap();
        assert!(ask(4).unwrap_err().to_string().starts_with("a threshold of 4"));
        assert!(matches!(request(&socket, &b"{}"[..]), Err(Error::Json(_))));
    }
}
