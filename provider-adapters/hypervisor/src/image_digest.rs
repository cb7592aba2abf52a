//! The checksums that identify an image.

use std::{
    collections::BTreeMap,
    io::{self, Read},
};

use ring::digest::{Context, SHA256};

/// The digest of an image: that of its files' sums, as `sha256sum FILE… | sha256sum` has it, with `sha256:` before it.
pub(crate) fn digest(sums: &BTreeMap<String, String>) -> String {
    let lines: String = sums.iter().map(|(file, sum)| format!("{sum}  {file}\n")).collect();
    format!("sha256:{}", hex::encode(ring::digest::digest(&SHA256, lines.as_bytes())))
}

/// In hexadecimal.
pub(crate) fn sha256(mut from: impl Read) -> io::Result<String> {
    let mut context = Context::new(&SHA256);
    let mut buffer = vec![0; 1 << 20];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(hex::encode(context.finish())),
            read => context.update(&buffer[..read]),
        }
    }
}
