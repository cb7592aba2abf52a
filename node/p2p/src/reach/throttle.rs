//! How fast others may carry bytes through this node as a relay.
//!
//! The library copies the bytes of a circuit by itself, so they are slowed down below it, in the stream by which a peer asked
//! for the circuit. Which stream that is shows in the one protocol that this node agrees to on it: the answer is read as it
//! goes out, and no peer can disguise it.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use futures::{AsyncRead, AsyncWrite};
use libp2p::{
    core::muxing::{StreamMuxer, StreamMuxerEvent},
    relay::HOP_PROTOCOL_NAME,
};
use parking_lot::Mutex;
use tokio::time::Sleep;

/// What may pass at once after a silence: so many seconds' worth.
const BURST_SECONDS: f64 = 1.0;
/// Shorter pauses cost more than they regulate.
const SHORTEST_PAUSE: Duration = Duration::from_millis(2);
/// What multistream-select says before the protocol, and to those that it does not know.
const OTHER_ANSWERS: [&[u8]; 2] = [b"/multistream/1.0.0\n", b"na\n"];

/// What all circuits through this node share.
#[derive(Debug)]
pub(crate) struct Allowance {
    bytes_per_second: f64,
    /// Bytes that may pass, below 0 after more have passed, and when that was so.
    level: Mutex<(f64, Instant)>,
    carried: AtomicU64,
}

impl Allowance {
    pub(crate) fn new(bytes_per_second: u32) -> Arc<Self> {
        let bytes_per_second = f64::from(bytes_per_second.max(1));
        let level = Mutex::new((bytes_per_second * BURST_SECONDS, Instant::now()));
        Arc::new(Self { bytes_per_second, level, carried: AtomicU64::new(0) })
    }

    /// Bytes that have passed so far, both ways.
    pub(crate) fn carried(&self) -> u64 {
        self.carried.load(Ordering::Relaxed)
    }

    /// Takes what has passed, and says how long nothing more may.
    fn take(&self, bytes: usize, now: Instant) -> Option<Duration> {
        self.carried.fetch_add(u64::try_from(bytes).unwrap_or(u64::MAX), Ordering::Relaxed);
        let mut level = self.level.lock();
        let flown = now.saturating_duration_since(level.1).as_secs_f64() * self.bytes_per_second;
        let most = self.bytes_per_second * BURST_SECONDS;
        let bytes = f64::from(u32::try_from(bytes).unwrap_or(u32::MAX));
        *level = ((level.0 + flown).min(most) - bytes, now);
        let owed = -level.0 / self.bytes_per_second;
        (owed > 0.0).then(|| Duration::from_secs_f64(owed).max(SHORTEST_PAUSE))
    }
}

/// A connection on which the circuits that its peer asks for are slowed down.
pub(crate) struct Throttled<M> {
    muxer: M,
    allowance: Arc<Allowance>,
}

impl<M> Throttled<M> {
    pub(crate) fn new(muxer: M, allowance: &Arc<Allowance>) -> Self {
        Self { muxer, allowance: Arc::clone(allowance) }
    }
}

impl<M: StreamMuxer + Unpin> StreamMuxer for Throttled<M>
where
    M::Substream: Unpin,
{
    type Substream = ThrottledStream<M::Substream>;
    type Error = M::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Self::Substream, M::Error>> {
        let stream = ready!(Pin::new(&mut self.muxer).poll_inbound(cx))?;
        let kind = Kind::Unknown { answers: Vec::new(), allowance: Arc::clone(&self.allowance) };
        Poll::Ready(Ok(ThrottledStream { stream, kind }))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Self::Substream, M::Error>> {
        let stream = ready!(Pin::new(&mut self.muxer).poll_outbound(cx))?;
        Poll::Ready(Ok(ThrottledStream { stream, kind: Kind::Free }))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), M::Error>> {
        Pin::new(&mut self.muxer).poll_close(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, M::Error>> {
        Pin::new(&mut self.muxer).poll(cx)
    }
}

/// One stream.
pub(crate) struct ThrottledStream<S> {
    stream: S,
    kind: Kind,
}

enum Kind {
    /// Nothing is agreed on yet; this node's answers so far.
    Unknown { answers: Vec<u8>, allowance: Arc<Allowance> },
    /// Of any other protocol.
    Free,
    /// A circuit, or a reservation.
    Circuit { allowance: Arc<Allowance>, pause: Option<Pin<Box<Sleep>>> },
}

/// Whether this node has agreed to serve as a relay on a stream, by its answers so far; nothing if it has agreed to nothing.
fn is_circuit(answers: &mut Vec<u8>) -> Option<bool> {
    loop {
        // No protocol of ours has a name of 127 bytes, so one byte is the length.
        let length = usize::from(*answers.first()?);
        let answer = answers.get(1..=length)?;
        if !OTHER_ANSWERS.contains(&answer) {
            return Some(answer.strip_suffix(b"\n") == Some(HOP_PROTOCOL_NAME.as_ref().as_bytes()));
        }
        answers.drain(..=length);
    }
}

impl Kind {
    /// Waits until more may pass.
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Self::Circuit { pause, .. } = self
            && let Some(sleep) = pause
        {
            ready!(Future::poll(sleep.as_mut(), cx));
            *pause = None;
        }
        Poll::Ready(())
    }

    fn passed(&mut self, bytes: usize) {
        if let Self::Circuit { allowance, pause } = self {
            *pause = allowance.take(bytes, Instant::now()).map(|pause| Box::pin(tokio::time::sleep(pause)));
        }
    }

    fn answered(&mut self, said: &[u8]) {
        let Self::Unknown { answers, allowance } = self else { return };
        answers.extend_from_slice(said);
        match is_circuit(answers) {
            None => {}
            Some(false) => *self = Self::Free,
            Some(true) => *self = Self::Circuit { allowance: Arc::clone(allowance), pause: None },
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ThrottledStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        ready!(self.kind.poll_turn(cx));
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        self.kind.passed(read);
        Poll::Ready(Ok(read))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ThrottledStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.kind.poll_turn(cx));
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, buf))?;
        self.kind.passed(written);
        self.kind.answered(buf.get(..written).unwrap_or(buf));
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn says(answers: &[&[u8]]) -> Option<bool> {
        let framed =
            answers.iter().map(|answer| [&[u8::try_from(answer.len()).unwrap()][..], answer].concat());
        is_circuit(&mut framed.collect::<Vec<_>>().concat())
    }

    #[test]
    fn a_circuit_is_known_by_what_this_node_agrees_to() {
        const HOP: &[u8] = b"/libp2p/circuit/relay/0.2.0/hop\n";
        let [header, unknown] = OTHER_ANSWERS;
        assert_eq!(says(&[]), None);
        assert_eq!(says(&[header]), None);
        assert_eq!(says(&[header, HOP]), Some(true));
        // However many protocols a peer invents first.
        let many: Vec<&[u8]> = std::iter::once(header).chain([unknown; 500]).collect();
        assert_eq!(says(&many), None);
        assert_eq!(says(&[&many[..], &[HOP]].concat()), Some(true));
        assert_eq!(says(&[header, b"/sublet/tunnel/1\n"]), Some(false));
    }

    #[test]
    fn what_is_carried_at_once_has_to_be_waited_for() {
        let allowance = Allowance::new(1_000);
        let now = Instant::now();
        assert_eq!(allowance.take(1_000, now), None);
        assert_eq!(allowance.take(2_000, now), Some(Duration::from_secs(2)));
        let later = now + Duration::from_secs(2);
        assert_eq!(allowance.take(500, later), Some(Duration::from_millis(500)));
        assert_eq!(allowance.take(500, later + Duration::from_secs(60)), None);
        assert_eq!(allowance.carried(), 4_000);
    }
}
