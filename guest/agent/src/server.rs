//! The agent's TCP port, which anybody can reach.
//!
//! Each connection has a thread. When all places are taken, the oldest connection is closed, so clients that hold connections open
//! cannot keep others out. Limits by source would not help: behind the host's forwarding, all clients have one address.

use std::{
    collections::VecDeque,
    io::{self, ErrorKind, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Weak},
    thread,
    time::{Duration, Instant},
};

use sublet_attestation::agent::{Answer, Request};

use crate::{error::Error, message};

/// Twice what sixteen holders need if each is served at once.
const MAX_CONNECTIONS: usize = 32;
/// The thread of a closed connection still finishes its computation.
const MAX_THREADS: usize = 2 * MAX_CONNECTIONS;
/// For a whole request, and again for a whole answer.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Keeps a lasting error, such as a lack of memory, from taking the processor.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn serve(
    listener: &TcpListener,
    answer: impl Fn(Request, &mut dyn Read) -> Answer + Send + Sync + 'static,
) -> ! {
    // Each thread holds a reference, which counts them.
    let answer = Arc::new(answer);
    let mut connections: VecDeque<Weak<TcpStream>> = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept() else {
            thread::sleep(ACCEPT_PAUSE);
            continue;
        };
        if Arc::strong_count(&answer) > MAX_THREADS {
            // The threads of closed connections may only be waiting for the processor.
            thread::sleep(ACCEPT_PAUSE);
            if Arc::strong_count(&answer) > MAX_THREADS {
                continue;
            }
        }
        connections.retain(|connection| connection.strong_count() > 0);
        if connections.len() >= MAX_CONNECTIONS
            && let Some(oldest) = connections.pop_front().and_then(|oldest| oldest.upgrade())
        {
            let _ = oldest.shutdown(Shutdown::Both);
        }
        let (stream, answer) = (Arc::new(stream), Arc::clone(&answer));
        connections.push_back(Arc::downgrade(&stream));
        // Without a thread, the connection is closed. Errors are not logged: anybody could fill the console with them.
        let _ = thread::Builder::new().spawn(move || exchange(&stream, &*answer));
    }
}

fn exchange(stream: &TcpStream, answer: impl Fn(Request, &mut dyn Read) -> Answer) -> io::Result<()> {
    let request = message::read(Deadline::new(stream, MESSAGE_TIMEOUT))?;
    let answer = match serde_json::from_slice(&request) {
        Ok(request) => answer(request, &mut Body { stream, part: VecDeque::new(), has_ended: false }),
        Err(error) => Answer::Failed(Error::Json(error).to_string()),
    };
    message::write(Deadline::new(stream, MESSAGE_TIMEOUT), &serde_json::to_vec(&answer)?)
}

/// The bytes of the messages that follow a request, up to an empty one.
struct Body<'a> {
    stream: &'a TcpStream,
    part: VecDeque<u8>,
    has_ended: bool,
}

impl Read for Body<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.is_empty() && !self.has_ended {
            self.part = message::read(Deadline::new(self.stream, MESSAGE_TIMEOUT))?.into();
            self.has_ended = self.part.is_empty();
        }
        self.part.read(buffer)
    }
}

/// A stream with one deadline for all calls. A socket's own timeout begins again with each byte.
struct Deadline<'a> {
    stream: &'a TcpStream,
    at: Instant,
}

impl<'a> Deadline<'a> {
    fn new(stream: &'a TcpStream, after: Duration) -> Self {
        Self { stream, at: Instant::now() + after }
    }

    fn remaining(&self) -> io::Result<Duration> {
        let remaining = self.at.saturating_duration_since(Instant::now());
        if remaining.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(remaining) }
    }
}

impl Read for Deadline<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(Some(self.remaining()?))?;
        self.stream.read(buffer)
    }
}

impl Write for Deadline<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(self.remaining()?))?;
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use sublet_attestation::{DiskState, agent::MAX_MESSAGE_BYTES};

    use super::*;

    fn fake_agent() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            serve(&listener, |_, _| Answer::Status { disk: DiskState::None, record: None })
        });
        address
    }

    fn connect(address: SocketAddr) -> TcpStream {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(MESSAGE_TIMEOUT / 2)).unwrap();
        stream
    }

    fn ask(address: SocketAddr, request: &str) -> Answer {
        let stream = connect(address);
        message::write(&stream, request.as_bytes()).unwrap();
        serde_json::from_slice(&message::read(&stream).unwrap()).unwrap()
    }

    #[test]
    fn silent_clients_lose_their_places_to_a_new_one() {
        let address = fake_agent();
        let mut silent: Vec<_> = (0..MAX_CONNECTIONS + 8).map(|_| connect(address)).collect();
        assert!(matches!(ask(address, r#""status""#), Answer::Status { .. }));
        assert_eq!(silent[0].read(&mut [0]).unwrap(), 0);
    }

    #[test]
    fn holders_cannot_be_replaced_through_the_port() {
        let answer = ask(fake_agent(), r#"{"reshare":{"threshold":1,"holders":[]}}"#);
        assert!(matches!(answer, Answer::Failed(_)), "{answer:?}");
    }

    #[test]
    fn an_oversized_request_is_not_read() {
        let mut stream = connect(fake_agent());
        stream.write_all(&(MAX_MESSAGE_BYTES + 1).to_be_bytes()).unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    }

    #[test]
    fn nothing_is_read_after_the_deadline() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        message::write(connect(listener.local_addr().unwrap()), b"late").unwrap();
        let (stream, _) = listener.accept().unwrap();
        assert_eq!(
            message::read(Deadline::new(&stream, Duration::ZERO)).unwrap_err().kind(),
            ErrorKind::TimedOut
        );
    }
}
