//! Settings for well-known chains.

use serde::Serialize;

use crate::finality::Finality;

/// The chain of anvil and Hardhat, whose blocks and clock follow no rule.
const DEVELOPMENT_CHAIN: u64 = 31_337;

/// What suits one chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Preset {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its EVM chain id; none for a kind of private chain.
    pub chain_id: Option<u64>,
    /// The usual time between two blocks, milliseconds.
    pub block_ms: u64,
    /// `chain.poll`, seconds.
    pub poll_seconds: u64,
    /// `chain.confirmations`: the blocks of `confirmation_seconds` at the usual block time.
    pub confirmations: u64,
    /// `chain.confirmation_time`, seconds.
    pub confirmation_seconds: u64,
    /// `chain.max_fee_gwei`.
    pub max_fee_gwei: u64,
    /// `chain.max_tip_gwei`.
    pub max_tip_gwei: u64,
    /// `chain.finality`. Where a tag trails the head by minutes, a lease would have to start before it.
    pub finality: Finality,
    /// What is different there.
    pub note: &'static str,
}

const ETHEREUM: Preset = Preset {
    name: "ethereum",
    chain_id: Some(1),
    block_ms: 12_000,
    poll_seconds: 3,
    confirmations: 2,
    confirmation_seconds: 24,
    // Several times what it asks in a rush.
    max_fee_gwei: 500,
    max_tip_gwei: 50,
    finality: Finality::Depth,
    note: "gas can exceed the rent of a small machine",
};
const BASE: Preset = Preset {
    name: "base",
    chain_id: Some(8_453),
    block_ms: 2_000,
    poll_seconds: 1,
    confirmation_seconds: 4,
    note: "trusts the sequencer; an L1 fee is added to the gas",
    ..ETHEREUM
};
const ARBITRUM: Preset = Preset {
    name: "arbitrum",
    chain_id: Some(42_161),
    block_ms: 250,
    confirmations: 8,
    confirmation_seconds: 2,
    note: "trusts the sequencer; needs wide log ranges",
    ..BASE
};
const POLYGON: Preset = Preset {
    name: "polygon",
    chain_id: Some(137),
    poll_seconds: 2,
    confirmations: 24,
    confirmation_seconds: 48,
    // Its currency is cheap, and its base fee has been in the thousands.
    max_fee_gwei: 10_000,
    max_tip_gwei: 1_000,
    finality: Finality::Finalized,
    note: "has a minimum tip; raise chain.max_tip_gwei if it is refused",
    ..BASE
};
const GNOSIS: Preset = Preset {
    name: "gnosis",
    chain_id: Some(100),
    block_ms: 5_000,
    poll_seconds: 2,
    confirmation_seconds: 10,
    note: "gas is paid in xDAI",
    ..ETHEREUM
};
/// For a chain that has no preset.
const OTHER: Preset = Preset { name: "other", chain_id: None, note: "", ..BASE };

/// All presets, each chain before its testnets.
pub const PRESETS: [Preset; 14] = [
    ETHEREUM,
    ETHEREUM.also("sepolia", 11_155_111),
    ETHEREUM.also("hoodi", 560_048),
    BASE,
    BASE.also("base-sepolia", 84_532),
    BASE.also("optimism", 10),
    BASE.also("optimism-sepolia", 11_155_420),
    ARBITRUM,
    ARBITRUM.also("arbitrum-sepolia", 421_614),
    POLYGON,
    POLYGON.also("polygon-amoy", 80_002),
    GNOSIS,
    GNOSIS.also("chiado", 10_200),
    Preset {
        name: "besu",
        chain_id: None,
        confirmations: 0,
        confirmation_seconds: 0,
        note: "QBFT blocks are final at once; gas may be free",
        ..BASE
    },
];

impl Preset {
    /// The preset of a public chain.
    #[must_use]
    pub fn of_chain(chain_id: u64) -> Option<Self> {
        PRESETS.into_iter().find(|preset| preset.chain_id == Some(chain_id))
    }

    /// The preset of a chain, or the defaults if it has none.
    #[must_use]
    pub fn or_default(chain_id: u64) -> Self {
        match Self::of_chain(chain_id) {
            Some(preset) => preset,
            None if chain_id == DEVELOPMENT_CHAIN => Self { confirmation_seconds: 0, ..OTHER },
            None => OTHER,
        }
    }

    const fn also(self, name: &'static str, chain_id: u64) -> Self {
        Self { name, chain_id: Some(chain_id), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_confirmations_of_a_preset_take_its_time() {
        for Preset { name, block_ms, confirmations, confirmation_seconds, .. } in PRESETS {
            assert_eq!(confirmations * block_ms, confirmation_seconds * 1_000, "{name}");
        }
    }
}
