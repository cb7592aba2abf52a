//! Reads the companion `Vouchers`.

use alloy_primitives::{Address, U256};
use sublet_contracts::{IVouchers::VoucherView, Vouchers};
use sublet_market::sponsor::{VoucherState, VoucherTerms};

use crate::{client::Chain, deployment::Deployment, error::ChainError, payment_call::VOUCHERS};

/// Vouchers that one request reads.
const PAGE: usize = 100;
/// Vouchers of one sponsor that are read at all, so that an endpoint cannot keep a list going.
const MAX_LISTED: usize = 100_000;

impl Deployment {
    /// The contract whose `isOperator` says which keys sign for an account. `Vouchers` adds holders to the Market's answer.
    pub(crate) fn signers(&self) -> Address {
        self.companions.get(VOUCHERS).copied().unwrap_or(self.market)
    }
}

impl Chain {
    /// The voucher whose account this is, if it is one's.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn voucher(&self, account: Address) -> Result<Option<VoucherState>, ChainError> {
        let Some(vouchers) = self.deployment().companions.get(VOUCHERS) else { return Ok(None) };
        let view = self.rpc().view("Vouchers.voucher", *vouchers, Vouchers::voucherCall { account }).await?;
        Ok((!view.account.is_zero()).then(|| state_of(view)))
    }

    /// A sponsor's vouchers, the oldest first.
    ///
    /// # Errors
    /// The market has no `Vouchers`, or the RPC does not answer.
    pub async fn vouchers_of(&self, sponsor: Address) -> Result<Vec<VoucherState>, ChainError> {
        let (vouchers, mut all) = (self.deployment().companion(VOUCHERS)?, Vec::new());
        loop {
            let call =
                Vouchers::vouchersOfCall { sponsor, skip: U256::from(all.len()), count: U256::from(PAGE) };
            let page = self.rpc().view("Vouchers.vouchersOf", vouchers, call).await?;
            let is_last = page.len() < PAGE;
            all.extend(page.into_iter().map(state_of));
            if is_last || all.len() >= MAX_LISTED {
                return Ok(all);
            }
        }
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
