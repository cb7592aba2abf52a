//! Which blocks the chain itself calls confirmed.

use alloy::{eips::BlockNumberOrTag, providers::Provider as _};
use serde::{Deserialize, Serialize};

use crate::{
    error::ChainError,
    rpc::{Head, Rpc},
};

/// Which blocks count as confirmed on the chain's word, before `confirmations` others lie on top of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Finality {
    /// None: only the depth counts.
    #[default]
    Depth,
    /// Those up to the tag `safe`.
    Safe,
    /// Those up to the tag `finalized`.
    Finalized,
}

impl Finality {
    /// Its name in `node.toml`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Depth => "depth",
            Self::Safe => "safe",
            Self::Finalized => "finalized",
        }
    }

    /// The block that has this tag, if the endpoint knows the tag.
    pub(crate) async fn block(self, rpc: &Rpc) -> Result<Option<Head>, ChainError> {
        let tag = match self {
            Self::Depth => return Ok(None),
            Self::Safe => BlockNumberOrTag::Safe,
            Self::Finalized => BlockNumberOrTag::Finalized,
        };
        let found = rpc.ask_optional("eth_getBlockByNumber", rpc.provider().get_block_by_number(tag)).await?;
        Ok(found.ok().flatten().map(|block| Head::from(&block.header)))
    }
}
