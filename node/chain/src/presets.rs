//! Settings for well-known chains.

use serde::Serialize;

use super::watcher::Finality;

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
    /// `chain.confirmations`.
    pub confirmations: u64,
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
    finality: Finality::Depth,
    note: "gas can exceed the rent of a small machine",
};
const BASE: Preset = Preset {
    name: "base",
    chain_id: Some(8_453),
    block_ms: 2_000,
    poll_seconds: 1,
    note: "trusts the sequencer; an L1 fee is added to the gas",
    ..ETHEREUM
};
const ARBITRUM: Preset = Preset {
    name: "arbitrum",
    chain_id: Some(42_161),
    block_ms: 250,
    confirmations: 8,
    note: "trusts the sequencer; needs wide log ranges",
    ..BASE
};
const POLYGON: Preset = Preset {
    name: "polygon",
    chain_id: Some(137),
    poll_seconds: 2,
    confirmations: 24,
    finality: Finality::Finalized,
    note: "has a minimum tip; raise chain.max_tip_gwei if it is refused",
    ..BASE
};
const GNOSIS: Preset = Preset {
    name: "gnosis",
    chain_id: Some(100),
    block_ms: 5_000,
    poll_seconds: 2,
    note: "gas is paid in xDAI",
    ..ETHEREUM
};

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

    const fn also(self, name: &'static str, chain_id: u64) -> Self {
        Self { name, chain_id: Some(chain_id), ..self }
    }
}
