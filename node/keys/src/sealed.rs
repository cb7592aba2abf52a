//! Streams under a passphrase or for an ssh key, in the [age] format: `age --decrypt` opens them, and what `age` wrote is
//! read here.
//!
//! [age]: https://github.com/C2SP/C2SP/blob/main/age.md

use std::{
    io::{self, BufRead, Chain, Cursor, ErrorKind, Read, Write},
    iter::once,
};

use age::{
    DecryptError, Decryptor, Encryptor, scrypt, ssh,
    stream::{StreamReader, StreamWriter},
};
use ssh_key::{LineEnding, PrivateKey, private::Ed25519Keypair};

use crate::passphrase::Passphrase;

/// The payload's chunks have so many bytes, and a tag each.
const CHUNK: usize = 64 * 1024;
const TAG: usize = 16;
/// Starts the header's last line.
const LAST_LINE: &[u8] = b"\n--- ";
/// From there to the first chunk: the MAC in base64, the line's end, and the nonce.
const MAC_AND_NONCE: usize = 43 + 1 + 16;
/// scrypt with 2^18 rounds, as the age program takes it: a second and 256 MiB for each try at the passphrase.
const WORK: u8 = 18;
/// What a file may ask of us: four times as much.
const MOST_WORK: u8 = WORK + 2;
/// The library reads a header of any length. One recipient takes about 150 bytes.
const MOST_HEADER: u64 = 4096;

/// Why a stream does not open.
#[derive(Debug, thiserror::Error)]
pub enum SealedError {
    /// It cannot be read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// It is something else, or for other keys than a passphrase.
    #[error("it is not encrypted with a passphrase in the age format")]
    Foreign,
    /// It would keep this machine busy.
    #[error("it asks for 2^{0} rounds of scrypt, more than 2^{MOST_WORK}")]
    Costly(u8),
    /// It is something else, or for somebody else.
    #[error("it is not encrypted for this home's ssh.key in the age format")]
    NotOurs,
    /// Wrong passphrase, or a changed header.
    #[error("it does not open with this passphrase")]
    Wrong,
}

impl From<DecryptError> for SealedError {
    fn from(error: DecryptError) -> Self {
        match error {
            DecryptError::Io(error) => Self::Io(error),
            DecryptError::ExcessiveWork { required, .. } => Self::Costly(required),
            DecryptError::DecryptionFailed | DecryptError::InvalidMac => Self::Wrong,
            _ => Self::Foreign,
        }
    }
}

/// An Ed25519 key that logs in over ssh. What is sealed for it opens with `age --decrypt --identity ssh.key`.
pub struct LoginKey(PrivateKey);

impl LoginKey {
    /// The key of a seed, which is what OpenSSH stores.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(Ed25519Keypair::from_seed(seed).into())
    }

    fn identity(&self) -> io::Result<ssh::Identity> {
        let text = self.0.to_openssh(LineEnding::LF).map_err(io::Error::other)?;
        ssh::Identity::from_buffer(text.as_bytes(), None)
    }
}

/// What closes a stream, and opens it.
#[derive(Clone, Copy)]
pub enum Lock<'a> {
    /// Whoever knows it.
    Passphrase(&'a Passphrase),
    /// Whoever has it.
    Key(&'a LoginKey),
}

impl<'a> From<&'a Passphrase> for Lock<'a> {
    fn from(passphrase: &'a Passphrase) -> Self {
        Self::Passphrase(passphrase)
    }
}

impl<'a> From<&'a LoginKey> for Lock<'a> {
    fn from(key: &'a LoginKey) -> Self {
        Self::Key(key)
    }
}

/// Encrypts what is written to it. Without [`Sealer::finish`] the result does not open.
pub struct Sealer<W>(StreamWriter<W>);

impl<W: Write> Sealer<W> {
    /// Writes the header for a passphrase or a key.
    ///
    /// # Errors
    /// Those of `to`.
    pub fn new<'a>(to: W, lock: impl Into<Lock<'a>>) -> io::Result<Self> {
        let recipient: Box<dyn age::Recipient> = match lock.into() {
            Lock::Passphrase(passphrase) => {
                let mut recipient = scrypt::Recipient::new(passphrase.text().into());
                recipient.set_work_factor(WORK);
                Box::new(recipient)
            }
            #[expect(
                deprecated,
                reason = "not post-quantum, but snapshots must open with the home's ssh key"
            )]
            Lock::Key(key) => Box::new(
                ssh::Recipient::try_from(key.identity()?)
                    .map_err(|_| io::Error::other("ssh.key is unusable"))?,
            ),
        };
        Encryptor::with_recipients(once(&*recipient)).map_err(io::Error::other)?.wrap_output(to).map(Self)
    }

    /// Writes the last chunk, and returns where it went.
    ///
    /// # Errors
    /// Those of the writer.
    pub fn finish(self) -> io::Result<W> {
        let mut to = self.0.finish()?;
        to.flush()?;
        Ok(to)
    }
}

impl<W: Write> Write for Sealer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Decrypts what it reads. An error of reading says that the data was changed or cut off.
pub struct Opener<R> {
    payload: StreamReader<Chain<Cursor<Vec<u8>>, R>>,
    /// Where the first chunk starts.
    before: u64,
}

impl<R: BufRead> Opener<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// See [`SealedError`].
    pub fn new<'a>(mut from: R, lock: impl Into<Lock<'a>>) -> Result<Self, SealedError> {
        let mut start = Vec::new();
        from.by_ref().take(MOST_HEADER).read_to_end(&mut start)?;
        let last_line = start
            .windows(LAST_LINE.len())
            .position(|bytes| bytes == LAST_LINE)
            .ok_or(SealedError::Foreign)?;
        let header = Decryptor::new_buffered(Cursor::new(start).chain(from))?;
        let payload = match lock.into() {
            Lock::Passphrase(passphrase) => {
                let mut identity = scrypt::Identity::new(passphrase.text().into());
                identity.set_max_work_factor(MOST_WORK);
                header.decrypt(once(&identity as _))?
            }
            Lock::Key(key) => {
                header.decrypt(once(&key.identity()? as _)).map_err(|_| SealedError::NotOurs)?
            }
        };
        Ok(Self { payload, before: (last_line + LAST_LINE.len() + MAC_AND_NONCE) as u64 })
    }

    /// How many bytes come out of a stream of so many.
    #[must_use]
    pub fn opened_length(&self, sealed: u64) -> u64 {
        let payload = sealed.saturating_sub(self.before);
        payload.saturating_sub(payload.div_ceil((CHUNK + TAG) as u64) * TAG as u64)
    }
}

impl<R: BufRead> Read for Opener<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.payload.read(into).map_err(|error| match error.kind() {
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
                io::Error::new(ErrorKind::InvalidData, "the encrypted data is damaged or cut off")
            }
            _ => error,
        })
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD as BASE64};

    use super::*;

    /// Written by the program age 1.1.1: `age --passphrase`.
    const BY_AGE: &str = "YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNjcnlwdCB4aFhkSFZKSHFqRTlhSVhSbGNmL2N3IDE4ClBXV3kxckFJUn\
                          VBQmc2T1k4d0pGYitpUlVLY0t1dE1oTUNCL3ZmeDk2MmMKLS0tIDFZUzU5ZkIwNmZTRHZEL0ZKZlRBaHZFR3Q0UlJ3\
                          cHp3bHZMcWxhZXlZTW8K+bFm+nGNqOZwKsCG9QPlh8Kfxs1u0IMe71nv3h248EyIx/j2l8S3v/hwqAY";

    fn passphrase(text: &str) -> Passphrase {
        Passphrase::new(text.to_owned().into()).unwrap()
    }

    fn open(sealed: &[u8]) -> io::Result<Vec<u8>> {
        let mut plain = Vec::new();
        Opener::new(sealed, &passphrase("correct horse")).unwrap().read_to_end(&mut plain)?;
        Ok(plain)
    }

    #[test]
    fn a_file_of_the_age_program_opens_with_its_passphrase_only() {
        let sealed = BASE64.decode(BY_AGE).unwrap();
        assert_eq!(open(&sealed).unwrap(), b"made by age\n");
        let wrong = Opener::new(sealed.as_slice(), &passphrase("wrong")).err().unwrap();
        assert!(matches!(wrong, SealedError::Wrong), "{wrong}");
        let foreign = Opener::new(&b"PK\x03\x04"[..], &passphrase("x")).err().unwrap();
        assert!(matches!(foreign, SealedError::Foreign), "{foreign}");
        let text = String::from_utf8_lossy(&sealed[..64]).replace(" 18\n", " 30\n");
        let costly = [text.as_bytes(), &sealed[64..]].concat();
        let costly = Opener::new(costly.as_slice(), &passphrase("x")).err().unwrap();
        assert!(matches!(costly, SealedError::Costly(30)), "{costly}");
    }

    /// Written by age 1.1.1 for the key of [`SEED`]: `age -R ssh.key.pub`.
    const FOR_KEY: &str = "YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IHovZlN2dyBMOVlWdkgrK0NtYTVNeGJBdk0yMzhCSl\
                           NrUW45V1BUMzJJZXhHRkdrUmlnCkpmY0RwUU9qYmhwSEdHc1U1eVhDL1RJVW5hN3ZQQi9ZSVJFY0hBVEpPSUEKLS0t\
                           IHcyTmxVbXErY2hiYStpckFaRjRqajFFc0hHSkxaNDVUZ1BmMzZSZzV4ZE0KDAT0+lViZYTLjHEgFfnpTOaylOYNDy\
                           ZqyUfgyaXExa2gyXI2Tx9VXg4WPjQ";
    const SEED: [u8; 32] = [7; 32];

    #[test]
    fn what_is_for_a_login_key_opens_with_that_one_only() {
        let (ours, other) = (LoginKey::from_seed(&SEED), LoginKey::from_seed(&[8; 32]));
        let by_age = BASE64.decode(FOR_KEY).unwrap();
        let mut sealer = Sealer::new(Vec::new(), &ours).unwrap();
        sealer.write_all(b"made by age\n").unwrap();
        for sealed in [by_age, sealer.finish().unwrap()] {
            let mut opener = Opener::new(sealed.as_slice(), &ours).unwrap();
            let mut plain = Vec::new();
            assert_eq!(opener.opened_length(sealed.len().try_into().unwrap()), 12);
            opener.read_to_end(&mut plain).unwrap();
            assert_eq!(plain, b"made by age\n");
            let refused = Opener::new(sealed.as_slice(), &other).err().unwrap();
            assert!(matches!(refused, SealedError::NotOurs), "{refused}");
            let refused = Opener::new(sealed.as_slice(), &passphrase("x")).err().unwrap();
            assert!(matches!(refused, SealedError::Foreign), "{refused}");
        }
    }

    #[test]
    fn no_chunk_can_be_changed_or_left_out() {
        let plain: Vec<u8> = (0..2 * CHUNK + 5).map(|at| u8::try_from(at % 251).unwrap()).collect();
        let mut sealer = Sealer::new(Vec::new(), &passphrase("correct horse")).unwrap();
        sealer.write_all(&plain).unwrap();
        let sealed = sealer.finish().unwrap();
        assert_eq!(open(&sealed).unwrap(), plain);
        let last = 5 + TAG;
        assert!(open(&sealed[..sealed.len() - last]).is_err(), "cut between two chunks");
        let mut changed = sealed;
        let at = changed.len() - last - 1;
        changed[at] ^= 1;
        assert!(open(&changed).is_err());
    }
}
