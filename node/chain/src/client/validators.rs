//! Validators: their stakes, among whom committees are drawn, and by which random numbers. The first version takes those from
//! the first block of each epoch, the second from validators' reveals.

use alloy::{
    rpc::types::Block,
    sol_types::{SolCall, SolValue as _},
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use sublet_contracts::{Validators, Validators2};
use sublet_keys::WalletSigner;
use sublet_market::sla::EPOCH;

use crate::{
    client::Chain,
    error::{ChainError, unreadable_log},
    trust_call::{EpochBlock, TrustCall},
    version::Version,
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

/// A reveal that is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Duty {
    /// The hash of the link to reveal.
    pub commitment: B256,
    /// Which of the account's stakes this is, from 1: each has its own chain.
    pub stake: u64,
}

/// Reads both versions of `Validators`. Its queries fail if the market lacks the version, or the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct ValidatorsClient<'a>(pub(super) &'a Chain);

impl ValidatorsClient<'_> {
    /// What the committees of an epoch follow from; `None` before it has begun.
    pub async fn committees(self, version: Version, epoch: u64) -> Result<Option<Committees>, ChainError> {
        if self.0.now() < epoch.saturating_mul(EPOCH) {
            return Ok(None);
        }
        let contract = self.0.deployment().validators(version)?;
        let Some(seed) = self.epoch_seed(version, epoch.saturating_sub(1)).await? else { return Ok(None) };
        let call = Validators::validatorsCall { epoch: U256::from(epoch) };
        let mut row = self.0.rpc().view("Validators.validators", contract, call).await?;
        if version == Version::Second && row.len() < LEAST_SEATS {
            row.clear();
        }
        Ok(Some(Committees { seed, row }))
    }

    /// The random number of an epoch, by which the committees of the next one are drawn, and which slots before it are paid; `None`
    /// before it is fixed.
    pub async fn epoch_seed(self, version: Version, epoch: u64) -> Result<Option<B256>, ChainError> {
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
    /// Also if the endpoint returns headers that are not those of its blocks.
    pub async fn undrawn(self, epoch: u64) -> Result<Option<TrustCall>, ChainError> {
        let epoch = epoch.saturating_sub(1);
        let call = Validators::seedsCall { epoch: U256::from(epoch) };
        if !self.view("Validators.seeds", Version::First, call).await?.is_zero() {
            return Ok(None);
        }
        let first = self
            .first_block(epoch)
            .await?
            .ok_or_else(|| unreadable_log(format!("epoch {epoch} has no block")))?;
        let parent = self.0.rpc().known_full_block(first.header.number.saturating_sub(1)).await?;
        let parent = encoded(&parent)?;
        let header = encoded(&first)?;
        Ok(Some(TrustCall::Draw(EpochBlock { epoch, parent, header })))
    }

    async fn first_block(self, epoch: u64) -> Result<Option<Block>, ChainError> {
        self.0.history().first_block_since(epoch.saturating_mul(EPOCH)).await
    }

    /// Whether an account is a validator, when its stake is free if it has left (0 if not), and the stake in coins.
    pub async fn validator(
        self,
        version: Version,
        account: Address,
    ) -> Result<(bool, u64, U256), ChainError> {
        let call = Validators::statusCall { validator: account };
        let status = self.view("Validators.status", version, call).await?;
        let stake = self.view("Validators.stake", version, Validators::stakeCall {}).await?;
        Ok((status.isSeated, status.freeAt.saturating_to(), stake))
    }

    /// The secret of the hash chain for a wallet's `stake`-th stake. A key in a file gives the same one each time; a KMS does not.
    ///
    /// # Errors
    /// Also if the wallet does not sign.
    pub async fn beacon_secret(self, wallet: &WalletSigner, stake: u64) -> Result<B256, ChainError> {
        let contract = self.0.deployment().validators(Version::Second)?;
        let words = (keccak256("Sublet hash chain"), self.0.deployment().chain_id, contract, stake);
        let signed = wallet.sign_digest(keccak256(words.abi_encode())).await;
        Ok(keccak256(signed.map_err(|error| ChainError::Signing(error.to_string()))?.as_bytes()))
    }

    /// What is left of an account's stake after fines, in base units, and how many stakes it has made.
    pub async fn stake_of(self, validator: Address) -> Result<(u128, u64), ChainError> {
        let found =
            self.view("Validators2.stakeOf", Version::Second, Validators2::stakeOfCall { validator }).await?;
        Ok((self.0.deployment().unit().base_units(found.coins.saturating_to()), found.joins.saturating_to()))
    }

    /// The epoch of the newest block, and what an account still has to reveal in it.
    pub async fn duty(self, validator: Address) -> Result<(u64, Option<Duty>), ChainError> {
        let found =
            self.view("Validators2.duty", Version::Second, Validators2::dutyCall { validator }).await?;
        let epoch = found.epoch.saturating_to();
        if !found.isDue {
            return Ok((epoch, None));
        }
        let call = Validators2::commitmentsCall { validator };
        let commitment = self.view("Validators2.commitments", Version::Second, call).await?;
        Ok((epoch, Some(Duty { commitment, stake: self.stake_of(validator).await?.1 })))
    }

    /// The validators whose votes the contracts of a version refuse.
    pub async fn slashed(self, version: Version) -> Result<Vec<Address>, ChainError> {
        if version == Version::First {
            return Ok(Vec::new());
        }
        self.view("Validators2.slashed", version, Validators2::slashedCall {}).await
    }

    /// The number of an epoch, once it cannot change any more.
    pub(super) async fn revealed_seed(self, epoch: u64) -> Result<Option<B256>, ChainError> {
        let call = Validators2::seedsCall { epoch: U256::from(epoch) };
        let seed = self.view("Validators2.seeds", Version::Second, call).await?;
        Ok((!seed.is_zero()).then_some(seed))
    }

    async fn view<C: SolCall>(
        self,
        what: &'static str,
        version: Version,
        call: C,
    ) -> Result<C::Return, ChainError> {
        self.0.rpc().view(what, self.0.deployment().validators(version)?, call).await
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
