//! Reads a message in small pieces and encodes it again, for fuzz targets.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use futures::{AsyncRead, executor::block_on};
use libp2p::{StreamProtocol, request_response::Codec};

/// Reads one frame from the wire, so many bytes at a time, and writes its message again. It fails on what breaks the protocol.
pub type Reader = fn(&[u8], usize) -> io::Result<Vec<u8>>;

/// The readers of a protocol's requests and answers.
pub(crate) const fn readers<C: Codec<Protocol = StreamProtocol> + Default>() -> [Reader; 2] {
    [request_again::<C>, response_again::<C>]
}

/// A stream that delivers at most `step` bytes at a time and then ends.
struct Trickle<'a> {
    rest: &'a [u8],
    step: usize,
}

impl AsyncRead for Trickle<'_> {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let (now, later) = self.rest.split_at(self.step.max(1).min(buf.len()).min(self.rest.len()));
        buf[..now.len()].copy_from_slice(now);
        self.rest = later;
        Poll::Ready(Ok(now.len()))
    }
}

/// Reads a request as `C` does and writes it again.
fn request_again<C: Codec<Protocol = StreamProtocol> + Default>(
    wire: &[u8],
    step: usize,
) -> io::Result<Vec<u8>> {
    let mut codec = C::default();
    let protocol = StreamProtocol::new("/fuzz");
    block_on(async {
        let request = codec.read_request(&protocol, &mut Trickle { rest: wire, step }).await?;
        let mut again = Vec::new();
        codec.write_request(&protocol, &mut again, request).await?;
        Ok(again)
    })
}

/// Reads an answer as `C` does and writes it again.
fn response_again<C: Codec<Protocol = StreamProtocol> + Default>(
    wire: &[u8],
    step: usize,
) -> io::Result<Vec<u8>> {
    let mut codec = C::default();
    let protocol = StreamProtocol::new("/fuzz");
    block_on(async {
        let response = codec.read_response(&protocol, &mut Trickle { rest: wire, step }).await?;
        let mut again = Vec::new();
        codec.write_response(&protocol, &mut again, response).await?;
        Ok(again)
    })
}
