//! Text files as editors save them: UTF-8 with or without a byte order mark, UTF-16 with one, and either kind of line end.

/// Why the bytes of a file are not taken as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodingError {
    /// Another encoding, or no text at all.
    #[error("line {0} is not text in UTF-8: save the file as UTF-8")]
    NotUtf8(usize),
    /// Zero bytes, as UTF-16 without a byte order mark and UTF-32 have them.
    #[error("it has zero bytes, as UTF-32 and UTF-16 without a byte order mark do: save the file as UTF-8")]
    ZeroBytes,
    /// It begins as UTF-16, and is none.
    #[error("it is damaged UTF-16: save the file as UTF-8")]
    DamagedUtf16,
}

/// The text of a file, without a byte order mark and with `\n` for `\r\n`.
///
/// # Errors
/// It is in no encoding that can be known from the file.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        _ if bytes.contains(&0) => return Err(EncodingError::ZeroBytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => {
            let line_of = |at: usize| rest.split_at(at).0.split(|byte| *byte == b'\n').count();
            std::str::from_utf8(rest)
                .map_err(|error| EncodingError::NotUtf8(line_of(error.valid_up_to())))?
                .to_owned()
        }
    };
    match text {
        text if text.contains('\0') => Err(EncodingError::ZeroBytes),
        text if text.contains("\r\n") => Ok(text.replace("\r\n", "\n")),
        text => Ok(text),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, EncodingError> {
    let (pairs, []) = bytes.as_chunks::<2>() else { return Err(EncodingError::DamagedUtf16) };
    char::decode_utf16(pairs.iter().copied().map(unit))
        .collect::<Result<_, _>>()
        .map_err(|_| EncodingError::DamagedUtf16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_of_saving_gives_the_same_text_or_the_cause() {
        let text = "a: grün 🚀\nb: 2\n";
        for saved in [text.to_owned(), text.replace('\n', "\r\n")] {
            let marked = format!("\u{feff}{saved}");
            let wide = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
            let little = wide(u16::to_le_bytes);
            for bytes in [saved.as_bytes(), marked.as_bytes(), &little, &wide(u16::to_be_bytes)] {
                assert_eq!(decode(bytes).as_deref(), Ok(text));
            }
            assert_eq!(decode(&little[2..]), Err(EncodingError::ZeroBytes));
            assert_eq!(decode(&little[..little.len() - 1]), Err(EncodingError::DamagedUtf16));
        }
        assert_eq!(decode(b"a\ngr\xfcn"), Err(EncodingError::NotUtf8(2)));
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(EncodingError::ZeroBytes));
    }
}
