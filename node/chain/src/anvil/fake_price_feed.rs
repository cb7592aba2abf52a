//! A price feed for development chains, whose code is replaced to change its answer.

use alloy::sol_types::SolValue as _;
use alloy_primitives::Bytes;

/// Copies the five words behind it to memory, and returns them.
const RETURN_FIVE_WORDS: [u8; 12] = [0x60, 0xa0, 0x60, 0x0c, 0x60, 0x00, 0x39, 0x60, 0xa0, 0x60, 0x00, 0xf3];
/// As Chainlink's feeds for dollars have.
const DECIMALS: u64 = 8;

/// A feed with one fixed round.
#[derive(Debug, Clone, Copy)]
pub struct FakePriceFeed {
    /// The price of one token, in 10^-8 of a dollar.
    pub answer: i128,
    /// Unix seconds.
    pub updated_at: u64,
}

impl FakePriceFeed {
    /// Runtime code that answers every call alike. The round's id comes first, and doubles as the answer to `decimals()`.
    #[must_use]
    pub fn code(self) -> Bytes {
        let words = (DECIMALS, self.answer, self.updated_at, self.updated_at, DECIMALS).abi_encode();
        [RETURN_FIVE_WORDS.as_slice(), &words].concat().into()
    }
}
