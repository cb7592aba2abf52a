//! Reads the text files that users supply, in every encoding that [`decode`] takes.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use sublet_market::text_file::decode;

/// The bound for files that have none of their own, bytes: configuration, keys, descriptions.
pub const USUAL_LIMIT: usize = 16 << 20;

/// The text of a file, which has at most `limit` bytes as UTF-8.
///
/// # Errors
/// It cannot be read, is longer, or is no text; the error says which.
pub fn read(path: &Path, limit: usize) -> io::Result<String> {
    read_from(File::open(path)?, limit)
}

/// The same, where `-` means standard input.
///
/// # Errors
/// As [`read`].
pub fn read_or_stdin(path: &Path, limit: usize) -> io::Result<String> {
    if path == Path::new("-") { read_from(io::stdin().lock(), limit) } else { read(path, limit) }
}

fn read_from(from: impl Read, limit: usize) -> io::Result<String> {
    let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
    let too_long = || invalid(format!("it has more than {limit} bytes: shorten it"));
    // A line end of UTF-16 has four bytes, and so has room for the mark.
    let (most, mut bytes) = (limit.saturating_add(1).saturating_mul(4), Vec::new());
    if from.take(u64::try_from(most).unwrap_or(u64::MAX)).read_to_end(&mut bytes)? == most {
        return Err(too_long());
    }
    let text = decode(&bytes).map_err(|error| invalid(error.to_string()))?;
    if text.len() > limit { Err(too_long()) } else { Ok(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_of_the_text_and_an_endless_file_is_not_read_to_its_end() {
        assert_eq!(read_from(&b"\xff\xfe\r\0\n\0\r\0\n\0"[..], 2).unwrap(), "\n\n");
        for error in [read_from(&b"abc"[..], 2), read_from(io::repeat(b'a'), 2)] {
            assert!(error.unwrap_err().to_string().contains("more than 2 bytes"));
        }
    }
}
