//! The text form of an invitation to a private market: `market1_`, then these bytes in base 58.
//!
//! | bytes | field |
//! | --- | --- |
//! | 32 | the key of the host's node |
//! | 16 | the secret |
//! | 1, then 1 and that many for each | the number of the host's addresses, and each as a binary multiaddress with its length |
//! | 4 | the beginning of the Keccak-256 digest of the above |

use std::{fmt, str::FromStr};

use alloy_primitives::B256;
use zeroize::Zeroizing;

use crate::contexts::{
    CodeError,
    code::{read_list, unwrap, wrap, write_list},
};

const PREFIX: &str = "market";

/// Why a text is not such a code. No message repeats the text, which may be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MarketCodeError {
    /// It is something else.
    #[error(
        "this is not an invitation to a market, which begins with {PREFIX}1_: its founder makes one with `sublet market \
         invite`"
    )]
    NoCode,
    /// It is damaged, or of a later release.
    #[error(transparent)]
    Unreadable(CodeError),
}

/// What a node needs to find a market's host and join. Whoever has it can do so, once.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MarketCode {
    /// The ed25519 key of the host's node.
    pub host: B256,
    /// What the one-time key follows from.
    pub secret: Zeroizing<[u8; 16]>,
    /// The host's binary multiaddresses.
    pub addresses: Vec<Vec<u8>>,
}

impl MarketCode {
    /// A code with these parts.
    #[must_use]
    pub fn new(host: B256, secret: [u8; 16], addresses: Vec<Vec<u8>>) -> Self {
        Self { host, secret: secret.into(), addresses }
    }

    /// The text, which [`str::parse`] reads.
    #[must_use]
    pub fn encode(&self) -> String {
        let mut bytes = Zeroizing::new([self.host.as_slice(), self.secret.as_slice()].concat());
        write_list(&mut bytes, &self.addresses);
        wrap(PREFIX, bytes)
    }

    fn read(body: &[u8]) -> Option<Self> {
        let (host, rest) = body.split_first_chunk::<32>()?;
        let (secret, rest) = rest.split_first_chunk::<16>()?;
        let (addresses, rest) = read_list(rest)?;
        rest.is_empty().then(|| Self::new(host.into(), *secret, addresses))
    }
}

impl FromStr for MarketCode {
    type Err = MarketCodeError;

    /// Ignores whitespace, line breaks, quotes, and what stands before the code.
    fn from_str(text: &str) -> Result<Self, MarketCodeError> {
        match unwrap(PREFIX, text).and_then(|body| Self::read(&body).ok_or(CodeError::Damaged)) {
            Err(CodeError::NoCode) => Err(MarketCodeError::NoCode),
            read => read.map_err(MarketCodeError::Unreadable),
        }
    }
}

impl fmt::Debug for MarketCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("MarketCode").field("host", &self.host).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_survives_a_chat_and_no_part_of_it_is_one() {
        let code = MarketCode::new(B256::repeat_byte(7), [9; 16], vec![vec![4, 10, 0, 0, 1, 6, 15, 161]]);
        let text = code.encode();
        assert!(text.len() < 100, "{text}");
        let (first, second) = text.split_at(40);
        assert_eq!(format!("sublet up --invite \u{201c}{first}\r\n {second}\u{201d}.").parse(), Ok(code));
        for end in 0..text.len() {
            assert!(text[..end].parse::<MarketCode>().is_err(), "{end}");
        }
        assert_eq!(text.replace(PREFIX, "sublet").parse::<MarketCode>(), Err(MarketCodeError::NoCode));
    }
}
