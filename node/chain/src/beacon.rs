//! A validator's part in the random numbers of `Validators2`: a chain of hashes, which it reveals from the end.

use alloy_primitives::{B256, keccak256};

/// Enough for two and a half years of a validator that is drawn in every epoch.
const LINKS: usize = 1 << 17;

/// Hashes of which each is the hash of the one before.
pub struct HashChain(Vec<B256>);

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
