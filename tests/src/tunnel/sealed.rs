//! The least that a stream between two nodes costs where one host plays both: a proxy whose first end encrypts and whose second
//! decrypts, in place and with the cipher of noise, and that does nothing else.

use std::time::Instant;

use anyhow::anyhow;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use super::{BYTES, CHUNK, rate};

/// What a frame has beside its bytes.
const TAG: usize = 16;

/// MiB a second through it.
///
/// # Errors
/// Sockets fail.
pub async fn sealed() -> anyhow::Result<f64> {
    let sink = TcpListener::bind("127.0.0.1:0").await?;
    let second = TcpListener::bind("127.0.0.1:0").await?;
    let (to, machine) = (second.local_addr()?, sink.local_addr()?);
    let frames = BYTES / u64::try_from(CHUNK)?;
    let started = Instant::now();
    // Each on any core, as the parts of two nodes are.
    let gives = tokio::spawn(async move { seal(TcpStream::connect(to).await?, frames).await });
    let opens = tokio::spawn(async move {
        open(second.accept().await?.0, TcpStream::connect(machine).await?, frames).await
    });
    let takes = tokio::spawn(async move { drain(sink.accept().await?.0).await });
    for part in [gives, opens, takes] {
        part.await??;
    }
    Ok(rate(BYTES, started))
}

async fn seal(mut to: TcpStream, frames: u64) -> anyhow::Result<()> {
    let (key, mut frame) = (key()?, vec![7; CHUNK + TAG]);
    for nth in 0..frames {
        let (bytes, tag) = frame.split_at_mut(CHUNK);
        let sealed = key.seal_in_place_separate_tag(nonce(nth), Aad::empty(), bytes);
        tag.copy_from_slice(sealed.map_err(|_| anyhow!("a frame cannot be encrypted"))?.as_ref());
        to.write_all(&frame).await?;
    }
    Ok(())
}

async fn open(mut from: TcpStream, mut machine: TcpStream, frames: u64) -> anyhow::Result<()> {
    let (key, mut frame) = (key()?, vec![0; CHUNK + TAG]);
    for nth in 0..frames {
        from.read_exact(&mut frame).await?;
        let opened = key.open_in_place(nonce(nth), Aad::empty(), &mut frame);
        machine.write_all(opened.map_err(|_| anyhow!("a frame cannot be decrypted"))?).await?;
    }
    Ok(())
}

async fn drain(mut from: TcpStream) -> anyhow::Result<()> {
    let mut chunk = vec![0; CHUNK];
    while from.read(&mut chunk).await? > 0 {}
    Ok(())
}

fn key() -> anyhow::Result<LessSafeKey> {
    let key = UnboundKey::new(&CHACHA20_POLY1305, &[7; 32]).map_err(|_| anyhow!("no key has this length"))?;
    Ok(LessSafeKey::new(key))
}

fn nonce(nth: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&nth.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}
