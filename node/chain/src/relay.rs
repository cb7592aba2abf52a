//! What the owner of a relayed order signs, what relaying costs, and whether an order was made.

use alloy::{
    rpc::types::Filter,
    sol,
    sol_types::{SolEvent as _, SolStruct as _},
};
use alloy_primitives::{B256, U256};
use sublet_contracts::{Deposits, Market};
use sublet_market::relay::{Direction, LeaseEnd, RelayOrder};

use crate::{
    call::TxReport,
    client::Chain,
    error::ChainError,
    gate::work_of_relay,
    payment_call::{DEPOSITS, relay_name, withdrawal},
    stake::WEI,
};

sol! {
    /// ERC-3009.
    struct ReceiveWithAuthorization {
        address from;
        address to;
        uint256 value;
        uint256 validAfter;
        uint256 validBefore;
        bytes32 nonce;
    }

    function authorizationState(address authorizer, bytes32 nonce) external view returns (bool);
}

/// The digests that the owner signs for a deposit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DepositDigests {
    /// The token has ERC-3009.
    Authorization(B256),
    /// It has ERC-2612 only.
    Permit {
        /// The order's.
        order: B256,
        /// The permit's.
        permit: B256,
    },
}

impl Chain {
    /// What to sign for a deposit of this key; `None` if the token moves by no signature.
    ///
    /// # Errors
    /// The market has no `Deposits`, or the RPC does not answer.
    pub async fn deposit_digests(&self, order: &RelayOrder) -> Result<Option<DepositDigests>, ChainError> {
        let (deposits, nonce) =
            (self.deployment().companion(DEPOSITS)?, order.deposit_digest(&self.domain()));
        let state = authorizationStateCall { authorizer: order.owner, nonce };
        if self.optional_of_token("the token's authorizationState", state).await?.is_some() {
            let authorization = ReceiveWithAuthorization {
                from: order.owner,
                to: deposits,
                value: U256::from(order.total()),
                validAfter: U256::ZERO,
                validBefore: U256::from(order.valid_until).saturating_add(U256::ONE),
                nonce,
            };
            let digest = self.token_digest(authorization.eip712_hash_struct()).await?;
            return Ok(Some(DepositDigests::Authorization(digest)));
        }
        let permit = self.permit_for(deposits, order.total(), order.valid_until).await?;
        Ok(permit.map(|permit| DepositDigests::Permit { order: nonce, permit }))
    }

    /// What to sign for a withdrawal, or for the `end` of a lease.
    #[must_use]
    pub fn withdrawal_digest(&self, order: &RelayOrder, end: Option<LeaseEnd>) -> B256 {
        withdrawal(order, end, &self.deployment().unit()).digest(&self.domain())
    }

    /// The fee, in the token's coins, that covers the most which relaying an order can cost now. `native_price` is base units for
    /// one unit of the native currency.
    ///
    /// # Errors
    /// The market cannot take such an order, the RPC does not answer, or gas costs more than this node may pay.
    pub async fn relay_fee(&self, direction: Direction, native_price: u128) -> Result<u128, ChainError> {
        match direction {
            Direction::Deposit => self.deployment().companion(DEPOSITS).map(drop)?,
            Direction::Withdrawal => self.deployment().require_current()?,
        }
        let wei = self.price_of_work(work_of_relay(direction)).await?;
        let cost: u128 = (U256::from(wei) * U256::from(native_price) / U256::from(WEI)).saturating_to();
        Ok(self.deployment().unit().coins(cost).saturating_add(1))
    }

    /// The transaction that has made an order in the blocks `first..=last`, whoever sent it.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn find_relayed(
        &self,
        direction: Direction,
        order: &RelayOrder,
        (first, last): (u64, u64),
    ) -> Result<Option<TxReport>, ChainError> {
        let deployment = self.deployment();
        let filter = match direction {
            Direction::Deposit => Filter::new()
                .address(deployment.companion(DEPOSITS)?)
                .event_signature(Deposits::Relayed::SIGNATURE_HASH)
                .topic1(order.deposit_digest(&self.domain())),
            Direction::Withdrawal => Filter::new()
                .address(deployment.market)
                .event_signature(Market::Withdrawn::SIGNATURE_HASH)
                .topic1(order.owner.into_word())
                .topic2(order.relayer.into_word()),
        };
        let logs = self.rpc().logs(&filter, first, last).await?;
        match logs.last().and_then(|log| log.transaction_hash) {
            Some(hash) => self.report_of(relay_name(direction), hash).await.map(Some),
            None => Ok(None),
        }
    }
}
