//! Reads a message in small pieces and encodes it again, for fuzz targets.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use futures::{AsyncRead, executor::block_on};
use libp2p::{StreamProtocol, request_response::Codec};

/// A stream that delivers at most `step` bytes at a time and then ends.
pub(crate) struct Trickle<'a> {
    rest: &'a [u8],
    step: usize,
}

impl<'a> Trickle<'a> {
    pub(crate) fn new(wire: &'a [u8], step: usize) -> Self {
        Self { rest: wire, step: step.max(1) }
    }
}

impl AsyncRead for Trickle<'_> {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let (now, later) = self.rest.split_at(self.step.min(buf.len()).min(self.rest.len()));
        buf[..now.len()].copy_from_slice(now);
        self.rest = later;
        Poll::Ready(Ok(now.len()))
    }
}

/// Reads a request as `codec` does and writes it again.
pub(crate) fn request_again<C>(codec: &mut C, wire: &[u8], step: usize) -> io::Result<Vec<u8>>
where
    C: Codec<Protocol = StreamProtocol>,
{
    let protocol = StreamProtocol::new("/fuzz");
    block_on(async {
        let request = codec.read_request(&protocol, &mut Trickle::new(wire, step)).await?;
        let mut again = Vec::new();
        codec.write_request(&protocol, &mut again, request).await?;
        Ok(again)
    })
}

/// Reads an answer as `codec` does and writes it again.
pub(crate) fn response_again<C>(codec: &mut C, wire: &[u8], step: usize) -> io::Result<Vec<u8>>
where
    C: Codec<Protocol = StreamProtocol>,
{
    let protocol = StreamProtocol::new("/fuzz");
    block_on(async {
        let response = codec.read_response(&protocol, &mut Trickle::new(wire, step)).await?;
        let mut again = Vec::new();
        codec.write_response(&protocol, &mut again, response).await?;
        Ok(again)
    })
}
