//! What a private market is founded with.

use alloy_primitives::{Address, B256, U256, keccak256};
use serde::{Deserialize, Serialize};

/// Chain ids are drawn from here: above those of registered chains, and within what browser wallets take.
const FIRST_CHAIN_ID: u64 = 1 << 48;
/// That of anvil and Hardhat too, by which nodes know that no money is real.
const DEVELOPMENT_CHAIN_ID: u64 = 31_337;
/// One gwei.
const DEVELOPMENT_GAS_PRICE: u64 = 1_000_000_000;

/// The facts from which block 0 follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Charter {
    /// What its members call the market.
    pub name: String,
    /// The key that signs blocks, admits members and holds the token's supply.
    pub founder: Address,
    /// The EVM chain id.
    pub chain_id: u64,
    /// The time of block 0, Unix seconds.
    pub created_at: u64,
    /// No file or peer can name one, so only a development chain has it.
    #[serde(skip)]
    gas_price: u64,
}

impl Charter {
    /// The charter of a new market. Its chain id follows from the founder's key.
    #[must_use]
    pub fn new(name: &str, founder: Address, created_at: u64) -> Self {
        let drawn = founder.iter().take(6).fold(0, |id, byte| id << 8 | u64::from(*byte));
        Self { name: name.to_owned(), founder, chain_id: FIRST_CHAIN_ID + drawn, created_at, gas_price: 0 }
    }

    /// The charter of a [`Development`](crate::Development) chain.
    pub(crate) fn for_development(founder: Address, created_at: u64) -> Self {
        Self {
            chain_id: DEVELOPMENT_CHAIN_ID,
            gas_price: DEVELOPMENT_GAS_PRICE,
            ..Self::new("devnet", founder, created_at)
        }
    }

    /// The wei that a unit of gas costs in every block. A private market has no native currency.
    pub(crate) fn gas_price(&self) -> u64 {
        self.gas_price
    }

    /// The wei that an address has in block 0.
    pub(crate) fn first_balance(&self, address: Address) -> U256 {
        if self.gas_price() > 0 && address == self.founder { U256::from(u128::MAX >> 8) } else { U256::ZERO }
    }

    /// What block 0 names as its parent.
    pub(crate) fn digest(&self) -> B256 {
        let Self { name, founder, chain_id, created_at, .. } = self;
        keccak256(format!("sublet chain 1\n{name}\n{founder:#x}\n{chain_id}\n{created_at}"))
    }
}
