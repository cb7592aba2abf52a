//! Messages: a length in four bytes, big-endian, and that many bytes.

use std::io::{self, ErrorKind, Read, Write};

use sublet_attestation::agent::MAX_MESSAGE_BYTES;

pub(crate) fn read(mut from: impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length) as usize;
    checked(length)?;
    let mut message = vec![0; length];
    from.read_exact(&mut message)?;
    Ok(message)
}

pub(crate) fn write(mut to: impl Write, message: &[u8]) -> io::Result<()> {
    to.write_all(&[&checked(message.len())?.to_be_bytes(), message].concat())
}

fn checked(length: usize) -> io::Result<u32> {
    u32::try_from(length).ok().filter(|length| *length <= MAX_MESSAGE_BYTES).ok_or_else(|| {
        io::Error::new(ErrorKind::InvalidData, format!("a message has more than {MAX_MESSAGE_BYTES} bytes"))
    })
}
