//! Encrypted artifacts: age files whose passphrase is a random key and the artifact's name.

use std::{
    io::{self, BufReader, Read, Write},
    iter::once,
};

use age::{Decryptor, Encryptor, scrypt, secrecy::SecretString};
use ring::digest::{Context, SHA256};
use sublet_attestation::{Digest, DiskKey};

/// The passphrase has 256 random bits, so a costly scrypt would add nothing.
const WORK_FACTOR: u8 = 2;

/// With the name, no artifact decrypts as another.
fn passphrase(key: &DiskKey, name: &str) -> SecretString {
    format!("{} {name}", hex::encode(key.as_bytes())).into()
}

/// Encrypts an artifact for the agent, and returns the SHA-256 of what it wrote.
///
/// # Errors
/// Those of `plain` and `to`.
pub fn encrypt_artifact(
    key: &DiskKey,
    name: &str,
    mut plain: impl Read,
    to: impl Write,
) -> io::Result<Digest> {
    let mut recipient = scrypt::Recipient::new(passphrase(key, name));
    recipient.set_work_factor(WORK_FACTOR);
    let encryptor = Encryptor::with_recipients(once(&recipient as _)).map_err(io::Error::other)?;
    let mut stream = encryptor.wrap_output(Hashed::new(to))?;
    io::copy(&mut plain, &mut stream)?;
    let mut hashed = stream.finish()?;
    hashed.flush()?;
    Ok(hashed.sum())
}

/// Reads `encrypted` to its end. Only authenticated chunks are written.
pub(crate) fn decrypt(
    key: &DiskKey,
    name: &str,
    sum: Digest,
    encrypted: impl Read,
    mut to: impl Write,
) -> io::Result<()> {
    let mut identity = scrypt::Identity::new(passphrase(key, name));
    identity.set_max_work_factor(WORK_FACTOR);
    let mut hashed = Hashed::new(encrypted);
    let copied = Decryptor::new_buffered(BufReader::new(&mut hashed))
        .and_then(|header| header.decrypt(once(&identity as _)))
        .map_err(|_| io::Error::other("the key does not open it"))
        .and_then(|mut plain| io::copy(&mut plain, &mut to));
    io::copy(&mut hashed, &mut io::sink())?;
    match hashed.sum() {
        found if found == sum => copied.and_then(|_| to.flush()),
        found => {
            Err(io::Error::other(format!("the file has the SHA-256 {found}, not the document's checksum")))
        }
    }
}

/// Hashes what passes through it.
struct Hashed<T>(T, Context);

impl<T> Hashed<T> {
    fn new(inner: T) -> Self {
        Self(inner, Context::new(&SHA256))
    }

    fn sum(self) -> Digest {
        let mut sum = Digest::default();
        sum.0.copy_from_slice(self.1.finish().as_ref());
        sum
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.update(&buffer[..*count]))
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).inspect(|count| self.1.update(&bytes[..*count]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
