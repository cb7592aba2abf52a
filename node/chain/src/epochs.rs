//! Epochs of validators: among whom committees are drawn, and by which random numbers. The first version takes them from the
//! first block of each epoch, the second from validators' reveals.

use alloy::{providers::Provider as _, rpc::types::Block};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use sublet_contracts::Validators;
use sublet_market::sla::EPOCH;

use super::{client::Chain, consistency::outwait_lag, error::ChainError, version::Version};
use crate::{
    error::unreadable_log,
    trust_call::{EpochBlock, TrustCall},
};

/// The second version has no committee of fewer seats.
pub const LEAST_SEATS: usize = 3;

/// Among whom the committees of an epoch are drawn, and by what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committees {
    /// The random number.
    pub seed: B256,
    /// The validators, in their order; none where they are too few for a committee.
    pub row: Vec<Address>,
}

impl Chain {
    /// What the committees of an epoch follow from; `None` before it has begun.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn committees(&self, version: Version, epoch: u64) -> Result<Option<Committees>, ChainError> {
        if self.now() < epoch.saturating_mul(EPOCH) {
            return Ok(None);
        }
        let contract = self.deployment().validators(version)?;
        let Some(seed) = self.epoch_seed(version, epoch.saturating_sub(1)).await? else { return Ok(None) };
        let call = Validators::validatorsCall { epoch: U256::from(epoch) };
        let mut row = self.rpc().view("Validators.validators", contract, call).await?;
        if version == Version::Second && row.len() < LEAST_SEATS {
            row.clear();
        }
        Ok(Some(Committees { seed, row }))
    }

    /// The random number of an epoch, by which the committees of the next one are drawn, and which slots before it are paid; `None`
    /// before it is fixed.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn epoch_seed(&self, version: Version, epoch: u64) -> Result<Option<B256>, ChainError> {
        match version {
            Version::First => {
                Ok(self.first_block(epoch).await?.map(|first| keccak256(first.header.mix_hash)))
            }
            Version::Second => self.revealed_seed(epoch).await,
        }
    }

    /// What has to be shown to the first contract before it can check the committees of `epoch`; `None` if it was.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`], or the endpoint tells headers that are not those of its blocks.
    pub async fn undrawn(&self, epoch: u64) -> Result<Option<TrustCall>, ChainError> {
        let contract = self.deployment().validators(Version::First)?;
        let epoch = epoch.saturating_sub(1);
        let call = Validators::seedsCall { epoch: U256::from(epoch) };
        if !self.rpc().view("Validators.seeds", contract, call).await?.is_zero() {
            return Ok(None);
        }
        let first = self
            .first_block(epoch)
            .await?
            .ok_or_else(|| unreadable_log(format!("epoch {epoch} has no block")))?;
        let parent = self.full_block(first.header.number.saturating_sub(1)).await?;
        let (parent, header) = (encoded(&parent)?, encoded(&first)?);
        Ok(Some(TrustCall::Draw(EpochBlock { epoch, parent, header })))
    }

    /// The hash of the first block since a moment, if there is one: nobody knew it before.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn first_hash_since(&self, moment: u64) -> Result<Option<B256>, ChainError> {
        Ok(self.first_block_since(moment).await?.map(|first| first.header.hash))
    }

    async fn first_block(&self, epoch: u64) -> Result<Option<Block>, ChainError> {
        self.first_block_since(epoch.saturating_mul(EPOCH)).await
    }

    /// Found from the head backwards, as it is mostly young.
    pub(crate) async fn first_block_since(&self, begin: u64) -> Result<Option<Block>, ChainError> {
        let head = self.head().await?;
        if head.timestamp < begin {
            return Ok(None);
        }
        let (mut after, mut step) = (head.number, 1);
        let mut before = after.saturating_sub(step);
        while before > 0 && self.time_of(before).await? >= begin {
            after = before;
            step *= 2;
            before = after.saturating_sub(step);
        }
        while after - before > 1 {
            let middle = before + (after - before) / 2;
            if self.time_of(middle).await? >= begin { after = middle } else { before = middle }
        }
        // Without a block before it nobody can show that it is the first one.
        if before == 0 && self.time_of(0).await? >= begin {
            return Ok(None);
        }
        self.full_block(after).await.map(Some)
    }

    async fn time_of(&self, number: u64) -> Result<u64, ChainError> {
        Ok(self.rpc().known_block(number).await?.timestamp)
    }

    async fn full_block(&self, number: u64) -> Result<Block, ChainError> {
        let rpc = self.rpc();
        let ask = || rpc.ask("eth_getBlockByNumber", rpc.provider().get_block_by_number(number.into()));
        let found = outwait_lag(ask, Option::is_some).await?;
        found.ok_or_else(|| unreadable_log(format!("the endpoint does not have block {number}")))
    }
}

/// A header as its hash is made of it.
fn encoded(block: &Block) -> Result<Bytes, ChainError> {
    let bytes = alloy::rlp::encode(&block.header.inner);
    if keccak256(&bytes) == block.header.hash {
        return Ok(bytes.into());
    }
    Err(unreadable_log(format!(
        "the header of block {} has fields that this version does not know",
        block.header.number
    )))
}
