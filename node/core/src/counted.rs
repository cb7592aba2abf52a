//! A stream whose bytes are counted.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
};

use sublet_adapter::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Which way bytes go, as its user sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    Read,
    Written,
}

/// The same stream, with its bytes added up, both ways together.
pub(super) fn metered(stream: Connection, moved: Arc<AtomicU64>) -> Connection {
    Box::new(Counted::new(stream, move |_, bytes| {
        moved.fetch_add(bytes, Ordering::Relaxed);
    }))
}

/// Tells `count` of all bytes that go through a stream.
pub(super) struct Counted<S, C> {
    stream: S,
    count: C,
}

impl<S, C: Fn(Way, u64)> Counted<S, C> {
    pub(super) const fn new(stream: S, count: C) -> Self {
        Self { stream, count }
    }

    fn tell(&self, way: Way, bytes: usize) {
        (self.count)(way, u64::try_from(bytes).unwrap_or(u64::MAX));
    }
}

impl<S: AsyncRead + Unpin, C: Fn(Way, u64) + Unpin> AsyncRead for Counted<S, C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        self.tell(Way::Read, buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin, C: Fn(Way, u64) + Unpin> AsyncWrite for Counted<S, C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, buf))?;
        self.tell(Way::Written, written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
