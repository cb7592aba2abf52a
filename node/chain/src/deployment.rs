//! The deployment file: which contracts on which chain this market is.

use std::{collections::BTreeMap, io::Write as _, path::Path};

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_market::{
    Domain, Token,
    lease::Params,
    token::{BOOK_DECIMALS, is_symbol},
};

use crate::{
    error::{ChainError, clip},
    market_v1,
};

/// Names among the companions.
pub(crate) const DEPOSITS: &str = "deposits";
pub(crate) const VOUCHERS: &str = "vouchers";
pub(crate) const RECLAIMS: &str = "reclaims";
/// The feed's name among the companions, where releases that do not know it keep it.
const PRICE_FEED: &str = "price_feed";

/// The contracts of one market, as `deployment.json` names them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deployment {
    /// The EVM chain id.
    pub chain_id: u64,
    /// The token that leases are paid in: CloudToken, or another ERC-20.
    pub token: Address,
    /// What amounts of it are written in.
    #[serde(default = "ctk")]
    pub symbol: String,
    /// Its decimals.
    #[serde(default = "book_decimals")]
    pub decimals: u8,
    /// The Market.
    pub market: Address,
    /// The salt of the EIP-712 domain, a constructor argument of the Market.
    pub salt: B256,
    /// The block of the Market's deployment: the first that can have events.
    pub block: u64,
    /// The Market's constants. `reject_bps` is 0 for a version 1 Market, and absent from its file.
    #[serde(with = "market_v1::file_params")]
    pub params: Params,
    /// What the code at both addresses hashes to.
    pub code_hashes: CodeHashes,
    /// The contracts beside the Market, by name. Those that this binary does not know are kept.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub companions: BTreeMap<String, Address>,
}

/// Keccak-256 of the deployed code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CodeHashes {
    /// Of the token.
    pub token: B256,
    /// Of the Market.
    pub market: B256,
}

impl Deployment {
    /// The EIP-712 domain that orders are signed for.
    #[must_use]
    pub fn domain(&self) -> Domain {
        Domain { chain_id: self.chain_id, market: self.market, salt: self.salt }
    }

    /// The token's symbol and decimals.
    #[must_use]
    pub fn unit(&self) -> Token {
        Token { symbol: self.symbol.clone(), decimals: self.decimals }
    }

    /// Whether the token is the one whose code this binary has.
    pub(crate) fn is_cloud_token(&self) -> bool {
        self.unit() == Token::default()
    }

    /// Whether the Market is version 1 of the contract, on which existing leases run and no new one is opened.
    #[must_use]
    pub fn is_market_v1(&self) -> bool {
        market_v1::is_market_v1(&self.params)
    }

    /// Fails unless new trades can be made on the Market.
    ///
    /// # Errors
    /// [`ChainError::MarketV1`].
    pub fn require_current(&self) -> Result<(), ChainError> {
        if self.is_market_v1() {
            return Err(ChainError::MarketV1 { market: self.market, token: self.token });
        }
        Ok(())
    }

    /// The address of a contract beside the Market.
    pub fn companion(&self, name: &'static str) -> Result<Address, ChainError> {
        // `chain extend`, the remedy for a missing one, does not work on a version 1 Market.
        self.require_current()?;
        self.companions.get(name).copied().ok_or(ChainError::NoCompanion { name })
    }

    /// The address of the contract on which usage records are anchored.
    ///
    /// # Errors
    /// The network has none yet.
    pub fn ledger(&self) -> Result<Address, ChainError> {
        self.companion("ledger")
    }

    /// The contract that keeps issuers' status lists.
    ///
    /// # Errors
    /// The network has none yet.
    pub fn credentials(&self) -> Result<Address, ChainError> {
        self.companion("credentials")
    }

    /// The address of the contract for reserved capacity.
    ///
    /// # Errors
    /// The market has none yet.
    pub fn reservations(&self) -> Result<Address, ChainError> {
        self.companion("reservations")
    }

    pub(crate) fn access(&self) -> Result<Address, ChainError> {
        self.companion("access")
    }

    pub(crate) fn migrations(&self) -> Result<Address, ChainError> {
        self.companion("migrations")
    }

    /// Fails unless leases on this market can be interruptible.
    ///
    /// # Errors
    /// It has no `Reclaims`.
    pub fn require_reclaims(&self) -> Result<(), ChainError> {
        self.companion(RECLAIMS).map(drop)
    }

    /// The contract whose `isOperator` says which keys sign for an account. `Vouchers` adds holders to the Market's answer.
    pub(crate) fn signers(&self) -> Address {
        self.companions.get(VOUCHERS).copied().unwrap_or(self.market)
    }

    /// The price feed that the market names, if any.
    #[must_use]
    pub fn price_feed(&self) -> Option<Address> {
        self.companions.get(PRICE_FEED).copied()
    }

    /// Names a price feed, in place of an earlier one.
    pub fn set_price_feed(&mut self, feed: Address) {
        self.companions.insert(PRICE_FEED.to_owned(), feed);
    }

    /// Reads the file.
    pub fn read(path: &Path) -> Result<Self, ChainError> {
        let wrong = |reason: String| ChainError::File { what: "read", path: path.into(), reason };
        let bytes = std::fs::read(path).map_err(|e| wrong(e.to_string()))?;
        let text = sublet_market::text_file::decode(&bytes).map_err(|e| wrong(e.to_string()))?;
        let deployment: Self = serde_json::from_str(&text).map_err(|e| wrong(clip(&e.to_string())))?;
        if !is_symbol(&deployment.symbol) || deployment.decimals > BOOK_DECIMALS {
            let problem = format!(
                "no amounts can be written in {:?} with {} decimals: `symbol` is a word of at most 16 letters, `decimals` \
                 at most {BOOK_DECIMALS}",
                deployment.symbol, deployment.decimals
            );
            return Err(wrong(clip(&problem)));
        }
        Ok(deployment)
    }

    /// Writes the file whole or not at all.
    pub fn write(&self, path: &Path) -> Result<(), ChainError> {
        let wrong = |reason: String| ChainError::File { what: "write", path: path.into(), reason };
        let mut text = serde_json::to_string_pretty(self).map_err(|e| wrong(e.to_string()))?;
        text.push('\n');
        let part = path.with_extension("json.part");
        let written = std::fs::File::create(&part).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
        written.and_then(|()| std::fs::rename(&part, path)).map_err(|e| wrong(e.to_string()))
    }
}

fn ctk() -> String {
    Token::default().symbol
}

fn book_decimals() -> u8 {
    BOOK_DECIMALS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Deployment {
        Deployment {
            chain_id: 31337,
            token: Address::repeat_byte(1),
            symbol: "CTK".into(),
            decimals: 18,
            market: Address::repeat_byte(2),
            salt: B256::repeat_byte(3),
            block: 2,
            params: Params { fee_bps: 100, hold: 600, notice: 60, half_life_days: 90, reject_bps: 2_500 },
            code_hashes: CodeHashes { token: B256::repeat_byte(4), market: B256::repeat_byte(5) },
            companions: [("ledger".to_owned(), Address::repeat_byte(6))].into(),
        }
    }

    #[test]
    fn a_deployment_survives_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deployment.json");
        example().write(&path).unwrap();
        assert_eq!(Deployment::read(&path).unwrap(), example());
    }

    #[test]
    fn a_file_without_reject_bps_is_a_version_1_market_and_is_written_without_it() {
        let mut json = serde_json::to_value(example()).unwrap();
        json["params"].as_object_mut().unwrap().remove("reject_bps").unwrap();
        let read: Deployment = serde_json::from_value(json.clone()).unwrap();
        assert!(matches!(read.require_current(), Err(ChainError::MarketV1 { .. })));
        assert_eq!(serde_json::to_value(read).unwrap(), json);
        example().require_current().unwrap();
    }

    #[test]
    fn errors_name_the_file_the_field_and_the_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deployment.json");
        let said = Deployment::read(&path).unwrap_err().to_string();
        assert!(said.contains("deployment.json") && said.contains("sublet chain deploy"), "{said}");
        let mut json = serde_json::to_value(example()).unwrap();
        json["chainid"] = 1.into();
        std::fs::write(&path, json.to_string()).unwrap();
        let said = Deployment::read(&path).unwrap_err().to_string();
        assert!(said.contains("chainid"), "{said}");
        Deployment { symbol: "A B".into(), ..example() }.write(&path).unwrap();
        let said = Deployment::read(&path).unwrap_err().to_string();
        assert!(said.contains("`symbol`"), "{said}");
    }
}
