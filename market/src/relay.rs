//! Deposits, withdrawals and ends of leases that their owner signs and a relayer sends, for a fee in the token.

use std::{fmt, sync::LazyLock};

use alloy_primitives::{Address, B256, keccak256};
use serde::{Deserialize, Serialize};

use crate::{
    eip712::{Domain, StructHasher},
    signature::OrderSignature,
    text_number,
};

/// The EIP-712 type string of a deposit.
pub const DEPOSIT_TYPE: &str =
    "Deposit(address owner,uint256 amount,address relayer,uint256 fee,uint64 validUntil,uint64 salt)";

static TYPE_HASH: LazyLock<B256> = LazyLock::new(|| keccak256(DEPOSIT_TYPE));

/// Which way tokens move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// From the wallet into the Market.
    Deposit,
    /// From the Market to the wallet.
    Withdrawal,
}

impl fmt::Display for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deposit => "deposit",
            Self::Withdrawal => "withdrawal",
        })
    }
}

/// What a relayer asks for. It binds nobody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RelayQuote {
    /// Who is to be paid.
    pub relayer: Address,
    /// In the token's smallest coins.
    #[serde(with = "text_number")]
    pub fee: u128,
}

/// What the owner of the tokens signs. Amounts are the token's smallest coins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RelayOrder {
    /// Whose wallet and account the tokens move between.
    pub owner: Address,
    /// What arrives.
    #[serde(with = "text_number")]
    pub amount: u128,
    /// Who gets the fee, whoever sends the order.
    pub relayer: Address,
    /// What the owner pays beside the amount.
    #[serde(with = "text_number")]
    pub fee: u128,
    /// Last second in which it may be made, chain time.
    pub valid_until: u64,
    /// Tells equal orders apart.
    #[serde(with = "text_number")]
    pub salt: u64,
}

impl RelayOrder {
    /// The digest of the order as a deposit.
    pub fn deposit_digest(&self, domain: &Domain) -> B256 {
        let hashed = StructHasher::new(*TYPE_HASH)
            .address(self.owner)
            .wide(self.amount)
            .address(self.relayer)
            .wide(self.fee)
            .uint(self.valid_until)
            .uint(self.salt)
            .finish();
        domain.signing_hash(hashed)
    }

    /// What leaves the owner's wallet or account.
    pub fn total(&self) -> u128 {
        self.amount.saturating_add(self.fee)
    }
}

/// The end of a lease that its provider does not send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseEnd {
    /// The lease.
    pub lease: B256,
    /// How it ends.
    pub call: EndCall,
}

/// The Market's functions by which a buyer ends a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EndCall {
    /// The ordinary end of an active lease.
    Close,
    /// For a machine that has failed.
    Reject,
    /// For a lease that was not activated in time.
    Abort,
}

/// The owner's signatures, which also say what the order is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum RelayProof {
    /// A deposit by ERC-3009, whose nonce is the order's digest.
    Authorization(OrderSignature),
    /// A deposit by ERC-2612.
    Permit {
        /// Over the order's digest.
        order: OrderSignature,
        /// Over the token's permit for the order's total.
        permit: OrderSignature,
    },
    /// A signed call of the Market that withdraws the amount to the owner and the fee to the relayer.
    Withdrawal(OrderSignature),
    /// A signed call of the Market that ends a lease, and withdraws the fee to the relayer. The order's amount is zero.
    End {
        /// Which, and how.
        end: LeaseEnd,
        /// Over that call.
        signature: OrderSignature,
    },
}

/// An order that anyone can send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRelay {
    /// What is to happen.
    pub order: RelayOrder,
    /// That its owner wants it.
    pub proof: RelayProof,
}

impl SignedRelay {
    /// Which way its tokens move.
    pub fn direction(&self) -> Direction {
        match self.proof {
            RelayProof::Authorization(_) | RelayProof::Permit { .. } => Direction::Deposit,
            RelayProof::Withdrawal(_) | RelayProof::End { .. } => Direction::Withdrawal,
        }
    }
}

/// How much arrives when `wanted` is moved for `fee`, out of `available`. A deposit pays its fee beside the amount as far as the
/// wallet can; a withdrawal pays it out of the amount. `None` if nothing would be left.
pub fn arriving(direction: Direction, wanted: u128, fee: u128, available: u128) -> Option<u128> {
    let spendable = if direction == Direction::Deposit { available } else { wanted.min(available) };
    spendable.checked_sub(fee).map(|rest| rest.min(wanted)).filter(|amount| *amount > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_leaves_than_there_is_and_a_withdrawal_takes_no_more_than_was_asked() {
        assert_eq!(arriving(Direction::Deposit, 10, 1, 100), Some(10));
        assert_eq!(arriving(Direction::Deposit, 10, 3, 11), Some(8));
        assert_eq!(arriving(Direction::Withdrawal, 10, 1, 100), Some(9));
        assert_eq!(arriving(Direction::Withdrawal, 10, 10, 100), None);
        assert_eq!(arriving(Direction::Deposit, 1, 5, 4), None);
    }
}
