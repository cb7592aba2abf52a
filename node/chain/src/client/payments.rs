//! Relayed orders, vouchers and interruptible leases: what their owners sign, what they cost, and their state.

use alloy::{sol, sol_types::SolStruct as _};
use alloy_primitives::{Address, B256, U256};
use sublet_contracts::{Deposits, IVouchers::VoucherView, Market, Reclaims, Vouchers};
use sublet_market::{
    interruptible::Consent,
    relay::{Direction, LeaseEnd, RelayOrder},
    sponsor::{VoucherState, VoucherTerms},
};

use super::{Chain, stake::WEI, token::token_digest};
use crate::{
    call::TxReport,
    deployment::{DEPOSITS, RECLAIMS, VOUCHERS},
    error::ChainError,
    event,
    gas::Work,
    payment_call::{closing, relay_name, withdrawal},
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

/// Reads `Deposits`, `Vouchers` and `Reclaims`. A query fails if the market lacks its contract, or the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct PaymentsClient<'a>(pub(super) &'a Chain);

impl PaymentsClient<'_> {
    /// What to sign for a deposit of this key; `None` if the token moves by no signature.
    pub async fn deposit_digests(self, order: &RelayOrder) -> Result<Option<DepositDigests>, ChainError> {
        let deposits = self.0.deployment().companion(DEPOSITS)?;
        let nonce = order.deposit_digest(&self.0.domain());
        let state = authorizationStateCall { authorizer: order.owner, nonce };
        let token = self.0.deployment().token;
        if self.0.rpc().optional_view("the token's authorizationState", token, state).await?.is_some() {
            let authorization = ReceiveWithAuthorization {
                from: order.owner,
                to: deposits,
                value: U256::from(order.total()),
                validAfter: U256::ZERO,
                validBefore: U256::from(order.valid_until).saturating_add(U256::ONE),
                nonce,
            };
            let digest = token_digest(self.0.rpc(), token, authorization.eip712_hash_struct()).await?;
            return Ok(Some(DepositDigests::Authorization(digest)));
        }
        let permit = self.0.token().permit_for(deposits, order.total(), order.valid_until).await?;
        Ok(permit.map(|permit| DepositDigests::Permit { order: nonce, permit }))
    }

    /// What to sign for a withdrawal, or for the `end` of a lease.
    #[must_use]
    pub fn withdrawal_digest(self, order: &RelayOrder, end: Option<LeaseEnd>) -> B256 {
        withdrawal(order, end, &self.0.deployment().unit()).digest(&self.0.domain())
    }

    /// The fee, in the token's coins, that covers the maximum cost of relaying an order now. `native_price` is base units for
    /// one unit of the native currency.
    ///
    /// # Errors
    /// Also if the market cannot take such an order, or gas costs more than this node may pay.
    pub async fn relay_fee(self, direction: Direction, native_price: u128) -> Result<u128, ChainError> {
        match direction {
            Direction::Deposit => self.0.deployment().companion(DEPOSITS).map(drop)?,
            Direction::Withdrawal => self.0.deployment().require_current()?,
        }
        self.fee_for(Work::of_relay(direction), native_price).await
    }

    /// The same for a withdrawal to another chain.
    pub async fn bridge_fee(self, native_price: u128) -> Result<u128, ChainError> {
        self.fee_for(Work::BRIDGE, native_price).await
    }

    /// Whether this key has the gas to send such a withdrawal itself.
    pub async fn can_send_bridge(self) -> Result<bool, ChainError> {
        let gas = self.0.gas();
        let balance = gas.balance().await?;
        Ok(gas.is_free().await? || (balance > 0 && balance >= gas.price_of_work(Work::BRIDGE).await?))
    }

    async fn fee_for(self, work: Work, native_price: u128) -> Result<u128, ChainError> {
        let wei = self.0.gas().price_of_work(work).await?;
        let cost: u128 = (U256::from(wei) * U256::from(native_price) / U256::from(WEI)).saturating_to();
        Ok(self.0.deployment().unit().coins(cost).saturating_add(1))
    }

    /// The transaction that has made an order in the blocks `first..=last`, whoever sent it.
    pub async fn find_relayed(
        self,
        direction: Direction,
        order: &RelayOrder,
        (first, last): (u64, u64),
    ) -> Result<Option<TxReport>, ChainError> {
        let deployment = self.0.deployment();
        let filter = match direction {
            Direction::Deposit => event::filter::<Deposits::Relayed>(deployment.companion(DEPOSITS)?)
                .topic1(order.deposit_digest(&self.0.domain())),
            Direction::Withdrawal => event::filter::<Market::Withdrawn>(deployment.market)
                .topic1(order.owner.into_word())
                .topic2(order.relayer.into_word()),
        };
        let logs = self.0.rpc().logs(&filter, first, last).await?;
        match logs.last().and_then(|log| log.transaction_hash) {
            Some(hash) => self.0.report_of(relay_name(direction), hash).await.map(Some),
            None => Ok(None),
        }
    }

    /// The voucher that has this account; `None` for other accounts, and on a market without `Vouchers`.
    pub async fn voucher(self, account: Address) -> Result<Option<VoucherState>, ChainError> {
        let Some(vouchers) = self.0.deployment().companions.get(VOUCHERS) else { return Ok(None) };
        let view =
            self.0.rpc().view("Vouchers.voucher", *vouchers, Vouchers::voucherCall { account }).await?;
        Ok((!view.account.is_zero()).then(|| state_of(view)))
    }

    /// A sponsor's vouchers, the oldest first.
    pub async fn vouchers_of(self, sponsor: Address) -> Result<Vec<VoucherState>, ChainError> {
        let vouchers = self.0.deployment().companion(VOUCHERS)?;
        let page = |skip, count| Vouchers::vouchersOfCall { sponsor, skip, count };
        let all = self.0.rpc().view_list("Vouchers.vouchersOf", vouchers, page).await?;
        Ok(all.into_iter().map(state_of).collect())
    }

    /// What a buyer signs to consent to an interruptible lease.
    pub fn consent_digest(self, consent: &Consent) -> Result<B256, ChainError> {
        Ok(closing(consent, self.0.deployment().companion(RECLAIMS)?).digest(&self.0.domain()))
    }

    /// When the last notice of each lease was given, in chain time; 0 for none.
    pub async fn notices_of(self, leases: Vec<B256>) -> Result<Vec<u64>, ChainError> {
        let reclaims = self.0.deployment().companion(RECLAIMS)?;
        self.0.rpc().view("Reclaims.noticesOf", reclaims, Reclaims::noticesOfCall { leases }).await
    }
}

fn state_of(view: VoucherView) -> VoucherState {
    let terms = view.terms;
    VoucherState {
        account: view.account,
        sponsor: view.sponsor,
        terms: VoucherTerms {
            holder: terms.holder,
            end: terms.end,
            daily_limit: terms.dailyLimit.to(),
            providers: terms.providers,
        },
        cap: view.cap.to(),
        free: view.free.to(),
        available: view.available.to(),
        refunded: view.refunded.to(),
    }
}
