//! The text form of an invitation: `sublet1_`, then these bytes in base 58, so that a double click selects all of it.
//!
//! | bytes | field |
//! | --- | --- |
//! | 32 each | the node's key, its market's domain separator, the seed of the one-time key |
//! | 1, then 1 and that many for each | the number of the node's addresses, and each as a binary multiaddress with its length |
//! | the same | the addresses of peers |
//! | 4 | the beginning of the Keccak-256 digest of the above |

use std::{fmt, str::FromStr};

use alloy_primitives::{B256, keccak256};
use zeroize::Zeroizing;

const PREFIX: &str = "sublet";
const VERSION: u32 = 1;
const CHECKSUM_BYTES: usize = 4;
/// Addresses in each list. The rest are left out.
const MAX_ADDRESSES: usize = 16;
/// More than the longest code has. Decoding base 58 takes quadratic time.
const MAX_CHARS: usize = 12_000;
/// What comes along when a code is copied from a chat, a document or a shell script.
const WRAPPING: [char; 13] = [
    '"', '\'', '`', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}', '<', '>', '\\', '.', '\u{200b}',
    '\u{feff}',
];

/// Why a text is not a code. No message repeats the text, which may be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CodeError {
    /// It is something else.
    #[error(
        "this is not an invitation's code, which begins with {PREFIX}{VERSION}_: get one with `sublet context invite` on \
         the node's host"
    )]
    NoCode,
    /// A later release has made it.
    #[error(
        "the code has version {0}, and this release reads version {VERSION}: upgrade Sublet on this computer"
    )]
    Version(u32),
    /// A part is missing or was changed.
    #[error("the code is incomplete or mistyped: copy all of it again")]
    Damaged,
}

/// What a client needs to find a node and redeem an invitation. Whoever has it can do so.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Code {
    /// The node's ed25519 key.
    pub node: B256,
    /// The domain separator of its market.
    pub market: B256,
    /// The secret of the one-time ed25519 key.
    pub seed: Zeroizing<[u8; 32]>,
    /// The node's binary multiaddresses.
    pub addresses: Vec<Vec<u8>>,
    /// Those of peers through which it can be looked up.
    pub peers: Vec<Vec<u8>>,
}

impl Code {
    /// A code without addresses.
    #[must_use]
    pub fn new(node: B256, market: B256, seed: Zeroizing<[u8; 32]>) -> Self {
        Self { node, market, seed, addresses: Vec::new(), peers: Vec::new() }
    }

    /// The text, which [`str::parse`] reads. It has the first 16 addresses of each list that are shorter than 256 bytes.
    #[must_use]
    pub fn encode(&self) -> String {
        let mut bytes =
            Zeroizing::new([self.node.as_slice(), self.market.as_slice(), self.seed.as_slice()].concat());
        write_list(&mut bytes, &self.addresses);
        write_list(&mut bytes, &self.peers);
        wrap(PREFIX, bytes)
    }

    fn read(body: &[u8]) -> Option<Self> {
        let (node, rest) = body.split_first_chunk::<32>()?;
        let (market, rest) = rest.split_first_chunk::<32>()?;
        let (seed, rest) = rest.split_first_chunk::<32>()?;
        let (addresses, rest) = read_list(rest)?;
        // A later release may add fields that this one can do without.
        let (peers, _) = read_list(rest)?;
        Some(Self {
            addresses,
            peers,
            ..Self::new(B256::new(*node), B256::new(*market), Zeroizing::new(*seed))
        })
    }
}

impl FromStr for Code {
    type Err = CodeError;

    /// Ignores whitespace, line breaks, quotes, and the sentence that `context invite` prints before the code.
    fn from_str(text: &str) -> Result<Self, CodeError> {
        Self::read(&unwrap(PREFIX, text)?).ok_or(CodeError::Damaged)
    }
}

/// The text of a kind of code that has these bytes.
pub(crate) fn wrap(prefix: &str, mut bytes: Zeroizing<Vec<u8>>) -> String {
    let digest = keccak256(bytes.as_slice());
    bytes.extend_from_slice(&digest[..CHECKSUM_BYTES]);
    format!("{prefix}{VERSION}_{}", bs58::encode(bytes.as_slice()).into_string())
}

/// The bytes of such a code in a pasted text.
pub(crate) fn unwrap(prefix: &str, text: &str) -> Result<Zeroizing<Vec<u8>>, CodeError> {
    let text: String = text.chars().filter(|c| !c.is_whitespace() && !WRAPPING.contains(c)).collect();
    let mut starts = text.match_indices(prefix).filter_map(|(at, _)| {
        let (version, digits) = text.get(at + prefix.len()..)?.split_once('_')?;
        Some((version.parse::<u32>().ok()?, digits))
    });
    let (version, digits) = starts.next().ok_or(CodeError::NoCode)?;
    if version != VERSION {
        return Err(CodeError::Version(version));
    }
    if digits.len() > MAX_CHARS {
        return Err(CodeError::Damaged);
    }
    let bytes = Zeroizing::new(bs58::decode(digits).into_vec().map_err(|_| CodeError::Damaged)?);
    match bytes.split_last_chunk::<CHECKSUM_BYTES>() {
        Some((body, checksum)) if keccak256(body).as_slice().starts_with(checksum) => {
            Ok(body.to_vec().into())
        }
        _ => Err(CodeError::Damaged),
    }
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Code").field("node", &self.node).finish_non_exhaustive()
    }
}

pub(crate) fn write_list(bytes: &mut Vec<u8>, addresses: &[Vec<u8>]) {
    let count_at = bytes.len();
    bytes.push(0);
    let short = addresses.iter().filter_map(|address| Some((u8::try_from(address.len()).ok()?, address)));
    for (length, address) in short.take(MAX_ADDRESSES) {
        bytes[count_at] += 1;
        bytes.push(length);
        bytes.extend_from_slice(address);
    }
}

/// A list, and what follows it.
pub(crate) fn read_list(bytes: &[u8]) -> Option<(Vec<Vec<u8>>, &[u8])> {
    let (count, mut rest) = bytes.split_first()?;
    let mut addresses = Vec::new();
    for _ in 0..*count {
        let (length, tail) = rest.split_first()?;
        let (address, tail) = tail.split_at_checked(usize::from(*length))?;
        addresses.push(address.to_vec());
        rest = tail;
    }
    Some((addresses, rest))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// With `/ip4/192.0.2.7/tcp/4001`.
    fn sample() -> Code {
        let mut code = Code::new(B256::repeat_byte(1), B256::repeat_byte(2), Zeroizing::new([3; 32]));
        code.addresses.push(vec![4, 192, 0, 2, 7, 6, 15, 161]);
        code
    }

    #[test]
    fn the_sentence_before_a_code_may_be_pasted_too() {
        let pasted =
            format!("on the other computer, run `sublet context add NAME` with:\n{}\n", sample().encode());
        assert_eq!(pasted.parse(), Ok(sample()));
    }

    fn codes() -> impl Strategy<Value = Code> {
        let list = || vec(vec(any::<u8>(), 0..60), 0..5);
        (any::<[[u8; 32]; 3]>(), list(), list()).prop_map(|([node, market, seed], addresses, peers)| Code {
            addresses,
            peers,
            ..Code::new(B256::new(node), B256::new(market), Zeroizing::new(seed))
        })
    }

    proptest! {
        #[test]
        fn a_code_survives_being_wrapped_and_quoted(code in codes(), width in 1_usize..100) {
            let text = code.encode();
            let lines: Vec<_> = text.as_bytes().chunks(width).map(String::from_utf8_lossy).collect();
            let pasted = format!(" \u{201c}{}\u{201d}.\n", lines.join(" \\\r\n> "));
            prop_assert_eq!(pasted.parse::<Code>(), Ok(code));
        }

        #[test]
        fn a_code_that_is_cut_off_or_mistyped_is_refused(code in codes(), at in any::<prop::sample::Index>()) {
            let mut text = code.encode();
            let head = "sublet1_".len();
            let at = head + at.index(text.len() - head);
            prop_assert_eq!(text[..at].parse::<Code>(), Err(CodeError::Damaged));
            let other = if text[at..].starts_with('x') { "y" } else { "x" };
            text.replace_range(at..=at, other);
            prop_assert_eq!(text.parse::<Code>(), Err(CodeError::Damaged));
        }

        #[test]
        fn any_bytes_with_a_right_checksum_are_read_or_refused(mut bytes in vec(any::<u8>(), 0..400)) {
            let digest = keccak256(&bytes);
            bytes.extend_from_slice(&digest[..CHECKSUM_BYTES]);
            prop_assert!(Code::read(&bytes).is_none_or(|code| code.node.as_slice() == &bytes[..32]));
        }
    }

    #[test]
    fn other_texts_are_told_from_damaged_codes_and_from_later_versions() {
        for text in ["", "home", "sublet_", "subletx_abc", "0x0101"] {
            assert_eq!(text.parse::<Code>(), Err(CodeError::NoCode), "{text}");
        }
        assert_eq!("sublet2_abc".parse::<Code>(), Err(CodeError::Version(2)));
        assert_eq!("sublet1_0Ol\u{e4}".parse::<Code>(), Err(CodeError::Damaged));
    }

    #[test]
    fn a_code_with_one_address_fits_two_lines_and_is_not_logged() {
        assert!(sample().encode().len() <= 160);
        assert!(!format!("{:?}", sample()).contains("seed"));
    }

    #[test]
    fn the_longest_code_is_read() {
        let mut code = sample();
        code.addresses = vec![vec![0xff; 255]; MAX_ADDRESSES + 1];
        code.peers = [vec![vec![0xff; 256]], code.addresses.clone()].concat();
        let read: Code = code.encode().parse().unwrap();
        assert_eq!(read.addresses, vec![vec![0xff_u8; 255]; MAX_ADDRESSES]);
        assert_eq!(read.peers, read.addresses);
    }
}
