//! A validator's part in the random numbers of `Validators2`: a chain of hashes, which it reveals from the end.

use alloy::sol_types::SolValue as _;
use alloy_primitives::{Address, B256, U256, keccak256};
use sublet_contracts::Validators2;
use sublet_keys::WalletSigner;

use super::{client::Chain, error::ChainError, version::Version};

/// Enough for two and a half years of a validator that is drawn in every epoch.
const LINKS: usize = 1 << 17;

/// Hashes of which each is the hash of the one before.
pub struct HashChain(Vec<B256>);

/// A reveal that is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Duty {
    /// The hash of the link to reveal.
    pub commitment: B256,
    /// Which of the account's stakes this is, from 1: each has its own chain.
    pub stake: u64,
}

impl HashChain {
    /// The chain that begins with a secret. Takes a fraction of a second.
    #[must_use]
    pub fn new(secret: B256) -> Self {
        Self(std::iter::successors(Some(secret), |link| Some(keccak256(link))).take(LINKS).collect())
    }

    /// What a validator joins with.
    #[must_use]
    pub fn commitment(&self) -> B256 {
        self.0.last().copied().unwrap_or_default()
    }

    /// The link whose hash this is; `None` once the chain is used up, and for a hash of another chain.
    #[must_use]
    pub fn before(&self, commitment: B256) -> Option<B256> {
        let place = self.0.iter().rposition(|link| *link == commitment)?;
        self.0.get(place.checked_sub(1)?).copied()
    }
}

impl std::fmt::Debug for HashChain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HashChain").finish_non_exhaustive()
    }
}

impl Chain {
    /// The secret of the chain for a wallet's `stake`-th stake. A key in a file gives the same one each time; a KMS does not.
    ///
    /// # Errors
    /// The market has no second version, or the wallet does not sign.
    pub async fn beacon_secret(&self, wallet: &WalletSigner, stake: u64) -> Result<B256, ChainError> {
        let contract = self.deployment().validators(Version::Second)?;
        let words = (keccak256("Sublet hash chain"), self.deployment().chain_id, contract, stake);
        let signed = wallet.sign_digest(keccak256(words.abi_encode())).await;
        Ok(keccak256(signed.map_err(|error| ChainError::Signing(error.to_string()))?.as_bytes()))
    }

    /// What is left of an account's stake after fines, in base units, and how many stakes it has made.
    ///
    /// # Errors
    /// The market has no second version, or the RPC does not answer.
    pub async fn stake_of(&self, validator: Address) -> Result<(u128, u64), ChainError> {
        let contract = self.deployment().validators(Version::Second)?;
        let found =
            self.rpc().view("Validators2.stakeOf", contract, Validators2::stakeOfCall { validator }).await?;
        Ok((self.deployment().unit().base_units(found.coins.saturating_to()), found.joins.saturating_to()))
    }

    /// The epoch of the newest block, and what an account still has to reveal in it.
    ///
    /// # Errors
    /// As [`Chain::stake_of`].
    pub async fn duty(&self, validator: Address) -> Result<(u64, Option<Duty>), ChainError> {
        let contract = self.deployment().validators(Version::Second)?;
        let found =
            self.rpc().view("Validators2.duty", contract, Validators2::dutyCall { validator }).await?;
        let epoch = found.epoch.saturating_to();
        if !found.isDue {
            return Ok((epoch, None));
        }
        let call = Validators2::commitmentsCall { validator };
        let commitment = self.rpc().view("Validators2.commitments", contract, call).await?;
        Ok((epoch, Some(Duty { commitment, stake: self.stake_of(validator).await?.1 })))
    }

    /// The validators whose votes the contracts of a version refuse.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn slashed(&self, version: Version) -> Result<Vec<Address>, ChainError> {
        if version == Version::First {
            return Ok(Vec::new());
        }
        let contract = self.deployment().validators(version)?;
        self.rpc().view("Validators2.slashed", contract, Validators2::slashedCall {}).await
    }

    /// The number of an epoch, once it cannot change any more.
    pub(crate) async fn revealed_seed(&self, epoch: u64) -> Result<Option<B256>, ChainError> {
        let contract = self.deployment().validators(Version::Second)?;
        let call = Validators2::seedsCall { epoch: U256::from(epoch) };
        let seed = self.rpc().view("Validators2.seeds", contract, call).await?;
        Ok((!seed.is_zero()).then_some(seed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_is_revealed_from_its_end_until_it_is_used_up() {
        let secret = B256::repeat_byte(7);
        let chain = HashChain::new(secret);
        assert_eq!(chain.before(chain.commitment()).map(keccak256), Some(chain.commitment()));
        assert_eq!(chain.before(keccak256(secret)), Some(secret));
        assert_eq!([chain.before(secret), chain.before(B256::ZERO)], [None, None]);
    }
}
