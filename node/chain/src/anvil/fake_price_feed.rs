//! A price feed for development chains, whose code is replaced to change its answer.

use alloy::sol_types::SolValue as _;
use alloy_primitives::Bytes;

/// Returns the five words behind it. Asked for a round, it changes their id, and their time by the sixth word for each round.
#[rustfmt::skip]
const PROGRAM: [u8; 39] = [
    // Copy the six words to memory.
    0x60, 0xc0, 0x60, 0x27, 0x60, 0x00, 0x39,
    // Without an argument, jump to the end.
    0x60, 0x04, 0x35, 0x80, 0x15, 0x60, 0x21, 0x57,
    // (8 - id) * heartbeat
    0x80, 0x60, 0x08, 0x03, 0x60, 0xa0, 0x51, 0x02,
    // Take that off the time, and store the id.
    0x60, 0x60, 0x51, 0x03, 0x60, 0x60, 0x52, 0x60, 0x00, 0x52,
    // Return five words.
    0x5b, 0x60, 0xa0, 0x60, 0x00, 0xf3,
];
/// As Chainlink's feeds for dollars have.
const DECIMALS: u64 = 8;

/// A feed with a fixed answer.
#[derive(Debug, Clone, Copy)]
pub struct FakePriceFeed {
    /// The price of one token, in 10^-8 of a dollar.
    pub answer: i128,
    /// Unix seconds.
    pub updated_at: u64,
}

impl FakePriceFeed {
    /// Runtime code of a feed whose earlier rounds show no heartbeat.
    #[must_use]
    pub fn code(self) -> Bytes {
        self.code_with_heartbeat(u64::MAX)
    }

    /// Runtime code of a feed with rounds that are `heartbeat` seconds apart. The newest one's id doubles as the answer to
    /// `decimals()`.
    #[must_use]
    pub fn code_with_heartbeat(self, heartbeat: u64) -> Bytes {
        let words =
            (DECIMALS, self.answer, self.updated_at, self.updated_at, DECIMALS, heartbeat).abi_encode();
        [PROGRAM.as_slice(), &words].concat().into()
    }
}
