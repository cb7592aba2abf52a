//! The key exchange of ssh, and no more of it: a validator's proof that a machine answers which has its host key.
//!
//! Before any key is agreed on, each side says its version and what it can do, and sends a fresh public key; the server signs
//! all of that with its host key (RFC 4253, 7 and 8; RFC 8731). A validator stops there. The provider's node lets no more than
//! that through its probe proxy, so that nobody can try to log in by it. A whole ssh client would be a large library for
//! three messages.

use std::{io, time::Duration};

use ring::{
    agreement::{self, EphemeralPrivateKey, X25519, agree_ephemeral},
    digest::{SHA256, digest},
    rand::SystemRandom,
    signature::{self, ED25519},
};
use sublet_adapter::Connection;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, copy, duplex, split},
    time::timeout,
};

/// How long a client may take.
pub const PROBE_LIMIT: Duration = Duration::from_secs(15);
/// What a machine may answer: its greeting, what it can do, its keys. Bytes.
const MAX_ANSWER: u64 = 8_192;
/// The longest message of either side, bytes: openssh's lists have some 1,500.
const MAX_MESSAGE: u32 = 4_096;
/// The longest line of a greeting, bytes (RFC 4253, 4.2).
const MAX_LINE: usize = 255;
/// Lines that a server may say before its version.
const MAX_LINES: usize = 8;
const VERSION: &str = "SSH-2.0-sublet";

const KEXINIT: u8 = 20;
const KEX_ECDH_INIT: u8 = 30;
const KEX_ECDH_REPLY: u8 = 31;
const HOST_KEY: &[u8] = b"ssh-ed25519";
/// What we can do; nothing behind the second is ever used. The lists: key exchange, host key, ciphers, MACs and compression each
/// way, languages each way.
const ABILITIES: [&str; 10] = [
    "curve25519-sha256,curve25519-sha256@libssh.org",
    "ssh-ed25519",
    "aes128-ctr,aes256-ctr",
    "aes128-ctr,aes256-ctr",
    "hmac-sha2-256,hmac-sha2-512",
    "hmac-sha2-256,hmac-sha2-512",
    "none",
    "none",
    "",
    "",
];

/// The probe proxy: leads to a machine's ssh server, as far as the end of its key exchange.
pub fn probe_proxy(machine: Connection) -> Connection {
    let (proxied, inside) = duplex(4_096);
    tokio::spawn(timeout(PROBE_LIMIT, async move {
        let (mut asked, mut answered) = split(inside);
        let (answers, mut asks) = split(machine);
        let ask = async {
            pass_line(&mut asked, &mut asks).await?;
            pass_message(&mut asked, &mut asks).await?;
            pass_message(&mut asked, &mut asks).await?;
            // Until the client leaves, or says what it should not.
            asked.read_u8().await
        };
        let answer = async {
            copy(&mut answers.take(MAX_ANSWER), &mut answered).await?;
            answered.shutdown().await
        };
        // How it ended, the client sees.
        tokio::select! {
            _ = ask => {}
            _ = answer => {}
        }
    }));
    Box::new(proxied)
}

async fn pass_line(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let line = read_line(from).await?;
    to.write_all(&[line.as_slice(), b"\r\n"].concat()).await?;
    to.flush().await
}

async fn pass_message(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let body = read_body(from).await?;
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
    to.write_all(&[length.to_be_bytes().as_slice(), body.as_slice()].concat()).await?;
    to.flush().await
}

/// Exchanges keys with an ssh server, and says which host key it has proved to have.
///
/// # Errors
/// It does not answer, or not as it should.
pub async fn exchange(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<Vec<u8>> {
    let random = SystemRandom::new();
    let secret = EphemeralPrivateKey::generate(&X25519, &random).map_err(|_| invalid("no random numbers"))?;
    let public = secret.compute_public_key().map_err(|_| invalid("no public key"))?;
    let abilities = abilities(&random)?;
    let hello = [VERSION.as_bytes(), b"\r\n", &packet(&abilities)].concat();
    stream.write_all(&hello).await?;
    stream.flush().await?;
    let mut version = read_line(stream).await?;
    for _ in 0..MAX_LINES {
        if version.starts_with(b"SSH-") {
            break;
        }
        version = read_line(stream).await?;
    }
    let theirs = read_message(stream, KEXINIT).await?;
    stream.write_all(&packet(&[[KEX_ECDH_INIT].as_slice(), &string(public.as_ref())].concat())).await?;
    stream.flush().await?;
    let reply = read_message(stream, KEX_ECDH_REPLY).await?;
    let mut rest = reply.get(1..).unwrap_or_default();
    let host_key = take(&mut rest)?;
    let their_public = take(&mut rest)?;
    let signed = take(&mut rest)?;
    let peer = agreement::UnparsedPublicKey::new(&X25519, their_public);
    let shared = agree_ephemeral(secret, &peer, mpint).map_err(|_| invalid("its public key is none"))?;
    let parts = [VERSION.as_bytes(), &version, &abilities, &theirs, host_key, public.as_ref(), their_public];
    let said = [parts.map(string).concat(), string(&shared)].concat();
    let hash = digest(&SHA256, &said);
    let mut key = host_key;
    let mut signature = signed;
    if take(&mut key)? != HOST_KEY || take(&mut signature)? != HOST_KEY {
        return Err(invalid("its host key is of another kind"));
    }
    let key = signature::UnparsedPublicKey::new(&ED25519, take(&mut key)?);
    key.verify(hash.as_ref(), take(&mut signature)?).map_err(|_| invalid("it does not have its host key"))?;
    Ok(host_key.to_vec())
}

fn abilities(random: &SystemRandom) -> io::Result<Vec<u8>> {
    let cookie: [u8; 16] = ring::rand::generate(random).map_err(|_| invalid("no random numbers"))?.expose();
    let lists = ABILITIES.map(|list| string(list.as_bytes())).concat();
    Ok([[KEXINIT].as_slice(), &cookie, &lists, &[0; 5]].concat())
}

/// A text of the protocol: its length, and itself.
fn string(bytes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    [length.to_be_bytes().as_slice(), bytes].concat()
}

/// A positive number, without its length: no zeros before it but where it would be taken for a negative one.
fn mpint(number: &[u8]) -> Vec<u8> {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    let digits = number.get(zeros..).unwrap_or_default();
    let sign: &[u8] = if digits.first().is_some_and(|first| *first >= 0x80) { &[0] } else { &[] };
    [sign, digits].concat()
}

fn take<'a>(rest: &mut &'a [u8]) -> io::Result<&'a [u8]> {
    let cut = || invalid("a message is cut");
    let (length, after) = rest.split_first_chunk::<4>().ok_or_else(cut)?;
    let length = usize::try_from(u32::from_be_bytes(*length)).map_err(|_| cut())?;
    let (text, after) = after.split_at_checked(length).ok_or_else(cut)?;
    *rest = after;
    Ok(text)
}

/// A message before there are ciphers: at least four bytes of padding, eight bytes make a block.
fn packet(payload: &[u8]) -> Vec<u8> {
    let padding = 4 + (8 - (payload.len() + 9) % 8) % 8;
    let length = u32::try_from(1 + payload.len() + padding).unwrap_or(u32::MAX);
    let zeros = vec![0; padding];
    [length.to_be_bytes().as_slice(), &[u8::try_from(padding).unwrap_or(u8::MAX)], payload, &zeros].concat()
}

async fn read_line(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    while line.len() <= MAX_LINE {
        match from.read_u8().await? {
            b'\n' => {
                line.pop_if(|last| *last == b'\r');
                return Ok(line);
            }
            byte => line.push(byte),
        }
    }
    Err(invalid("its greeting is too long"))
}

async fn read_body(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    if !(2..=MAX_MESSAGE).contains(&length) {
        return Err(invalid("a message is too long"));
    }
    let mut body = vec![0; usize::try_from(length).unwrap_or_default()];
    from.read_exact(&mut body).await?;
    Ok(body)
}

/// The next message of this kind, without its padding. What may come at any time is skipped (RFC 4253, 11).
async fn read_message(from: &mut (impl AsyncRead + Unpin), kind: u8) -> io::Result<Vec<u8>> {
    for _ in 0..MAX_LINES {
        let body = read_body(from).await?;
        let padding = usize::from(body.first().copied().unwrap_or_default());
        let payload = body.get(1..body.len().saturating_sub(padding)).unwrap_or_default();
        match payload.first() {
            Some(found) if *found == kind => return Ok(payload.to_vec()),
            Some(2..=4) => {}
            _ => break,
        }
    }
    Err(invalid("it says something else than an ssh server"))
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use ring::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;

    /// A server that has `key` and says that it has `claimed`.
    async fn serve(
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        key: &Ed25519KeyPair,
        claimed: &[u8],
    ) -> io::Result<u8> {
        let random = SystemRandom::new();
        let client = read_line(&mut stream).await?;
        stream.write_all(b"good day\r\nSSH-2.0-test\r\n").await?;
        let ours = abilities(&random)?;
        stream.write_all(&packet(&ours)).await?;
        let theirs = read_message(&mut stream, KEXINIT).await?;
        let begin = read_message(&mut stream, KEX_ECDH_INIT).await?;
        let their_public = take(&mut &begin[1..])?;
        let secret = EphemeralPrivateKey::generate(&X25519, &random).unwrap();
        let public = secret.compute_public_key().unwrap();
        let peer = agreement::UnparsedPublicKey::new(&X25519, their_public);
        let shared = agree_ephemeral(secret, &peer, mpint).unwrap();
        let host_key = [string(HOST_KEY), string(claimed)].concat();
        let parts =
            [client.as_slice(), b"SSH-2.0-test", &theirs, &ours, &host_key, their_public, public.as_ref()];
        let hash = digest(&SHA256, &[parts.map(string).concat(), string(&shared)].concat());
        let signed = [string(HOST_KEY), string(key.sign(hash.as_ref()).as_ref())].concat();
        let reply = [host_key.as_slice(), public.as_ref(), &signed].map(string).concat();
        stream.write_all(&packet(&[[KEX_ECDH_REPLY].as_slice(), &reply].concat())).await?;
        stream.read_u8().await
    }

    #[tokio::test]
    async fn only_who_has_the_host_key_passes_and_nothing_behind_the_key_exchange_gets_in() {
        let keys = [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
        for claimed in &keys {
            let claimed = claimed.public_key().as_ref();
            let (machine, server) = duplex(4_096);
            let mut proxied = probe_proxy(Box::new(machine));
            let visit = async {
                let found = exchange(&mut proxied).await;
                // A request to log in would be the next.
                let _ = proxied.write_all(&[7; 64]).await;
                drop(proxied);
                found
            };
            let (found, said) = tokio::join!(visit, serve(server, &keys[0], claimed));
            assert_eq!(said.unwrap_err().kind(), io::ErrorKind::UnexpectedEof, "the machine hears no more");
            if claimed == keys[0].public_key().as_ref() {
                assert_eq!(found.unwrap(), [string(HOST_KEY), string(claimed)].concat());
            } else {
                assert!(found.unwrap_err().to_string().contains("host key"));
            }
        }
    }
}
