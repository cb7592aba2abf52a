//! Transactions to the companions `Deposits`, `Vouchers` and `Reclaims`, and relayed withdrawals.

use alloy::sol_types::SolCall as _;
use alloy_primitives::{Address, B256, Bytes, U256, Uint};
use serde::{Deserialize, Serialize};
use sublet_contracts::{
    CloudToken, Deposits, IDeposits, IMarket, IReclaims, IVouchers, Market, Reclaims, VoucherCall, Vouchers,
};
use sublet_market::{
    MarketCall, OrderSignature, SignedCall, Token,
    bridge::SignedBridgeOrder,
    interruptible::{Consent, SignedConsent},
    relay::{Direction, EndCall, LeaseEnd, RelayOrder, RelayProof, SignedRelay},
    sponsor::VoucherTerms,
};

use crate::{
    across::Route,
    calldata::{call_for, multicall, signature_bytes, split},
    deployment::{DEPOSITS, Deployment, RECLAIMS, VOUCHERS},
    error::ChainError,
};

/// One such transaction. Amounts are base units.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentCall {
    /// Makes somebody's deposit or withdrawal, for its fee.
    Relay(SignedRelay),
    /// Makes a withdrawal to another chain: this key's own, or somebody else's for its fee.
    Bridge {
        /// The bridge's contracts.
        route: Box<Route>,
        /// What its owner has signed.
        signed: Box<SignedBridgeOrder>,
    },
    /// Lets `Vouchers` take tokens from the wallet.
    ApproveVouchers {
        /// How much.
        amount: u128,
    },
    /// Makes a voucher of tokens in the wallet.
    CreateVoucher {
        /// Its limits.
        terms: VoucherTerms,
        /// Its cap.
        amount: u128,
    },
    /// Moves tokens from the wallet into another's account in the Market, such as a voucher's.
    DepositFor {
        /// Who is credited.
        account: Address,
        /// How much.
        amount: u128,
    },
    /// Ends a voucher, and pays its free balance to its sponsor.
    RefundVoucher {
        /// The voucher.
        account: Address,
    },
    /// Gives notice that an interruptible lease will end.
    GiveNotice {
        /// The lease.
        lease: B256,
    },
    /// Closes a lease whose notice has run out.
    Reclaim(SignedConsent),
}

impl PaymentCall {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Relay(signed) => relay_name(signed.direction()),
            Self::Bridge { .. } => "bridgeWithdrawal",
            Self::ApproveVouchers { .. } => "approve",
            Self::CreateVoucher { .. } => "createVoucher",
            Self::DepositFor { .. } => "depositFor",
            Self::RefundVoucher { .. } => "refundVoucher",
            Self::GiveNotice { .. } => "giveNotice",
            Self::Reclaim(_) => "reclaim",
        }
    }

    /// The contract that is called, and the call data.
    pub(crate) fn encode(&self, deployment: &Deployment) -> Result<(Address, Bytes), ChainError> {
        let coins = |amount: &u128| U256::from(deployment.unit().coins(*amount));
        let (to, data) = match self {
            Self::Relay(signed) => relay(signed, deployment)?,
            Self::Bridge { route, signed } => route.withdrawal(signed, deployment)?,
            Self::ApproveVouchers { amount } => {
                let spender = deployment.companion(VOUCHERS)?;
                (deployment.token, CloudToken::approveCall { spender, value: coins(amount) }.abi_encode())
            }
            Self::CreateVoucher { terms, amount } => {
                let terms = IVouchers::Terms {
                    holder: terms.holder,
                    end: terms.end,
                    dailyLimit: Uint::saturating_from(terms.daily_limit),
                    providers: terms.providers.clone(),
                };
                (
                    deployment.companion(VOUCHERS)?,
                    Vouchers::createCall { terms, coins: coins(amount) }.abi_encode(),
                )
            }
            Self::DepositFor { account, amount } => {
                let call = Market::depositForCall { maker: *account, amount: coins(amount) };
                (deployment.market, call.abi_encode())
            }
            Self::RefundVoucher { account } => {
                (deployment.companion(VOUCHERS)?, Vouchers::refundCall { account: *account }.abi_encode())
            }
            Self::GiveNotice { lease } => {
                (deployment.companion(RECLAIMS)?, Reclaims::giveNoticeCall { lease: *lease }.abi_encode())
            }
            Self::Reclaim(SignedConsent { consent, signature }) => {
                let Consent { lease, signer, provider, max_rate, notice } = *consent;
                let consent = IReclaims::Consent { lease, signer, provider, maxRate: max_rate, notice };
                let call = Reclaims::reclaimCall { consent, signature: signature_bytes(signature) };
                (deployment.companion(RECLAIMS)?, call.abi_encode())
            }
        };
        Ok((to, data.into()))
    }
}

/// What a relayed order is called in reports.
pub(crate) fn relay_name(direction: Direction) -> &'static str {
    match direction {
        Direction::Deposit => "relayDeposit",
        Direction::Withdrawal => "relayWithdrawal",
    }
}

fn relay(signed: &SignedRelay, deployment: &Deployment) -> Result<(Address, Vec<u8>), ChainError> {
    let RelayOrder { owner, amount, relayer, fee, valid_until, salt } = signed.order;
    let (amount, fee) = (U256::from(amount), U256::from(fee));
    let order = IDeposits::Deposit { owner, amount, relayer, fee, validUntil: valid_until, salt };
    let for_token = |signature: &OrderSignature| {
        let (v, r, s) = split(signature);
        IDeposits::TokenSignature { v, r, s }
    };
    let to_market = |end, signature: &OrderSignature| {
        deployment.require_current()?;
        let call = withdrawal(&signed.order, end, &deployment.unit());
        Ok((deployment.market, call_for(&SignedCall { call, signature: *signature })))
    };
    let data = match &signed.proof {
        RelayProof::Withdrawal(signature) => return to_market(None, signature),
        RelayProof::End { end, signature } => return to_market(Some(*end), signature),
        RelayProof::Authorization(signature) => {
            Deposits::depositWithAuthorizationCall { order, authorization: for_token(signature) }.abi_encode()
        }
        RelayProof::Permit { order: signature, permit } => {
            let (signature, permit) = (signature_bytes(signature), for_token(permit));
            Deposits::depositWithPermitCall { order, signature, permit }.abi_encode()
        }
        _ => {
            return Err(ChainError::Decode { what: "a relayed order", reason: "its kind is unknown".into() });
        }
    };
    Ok((deployment.companion(DEPOSITS)?, data))
}

/// The Market's call that a relayed withdrawal or `end` is. It names both recipients, so its sender can redirect nothing.
pub(crate) fn withdrawal(order: &RelayOrder, end: Option<LeaseEnd>, token: &Token) -> MarketCall {
    let pay =
        |to, coins| Market::withdrawToCall { to, amount: U256::from(token.base_units(coins)) }.abi_encode();
    let first = match end {
        None => pay(order.owner, order.amount),
        Some(LeaseEnd { lease, call: EndCall::Close }) => Market::closeCall { id: lease }.abi_encode(),
        Some(LeaseEnd { lease, call: EndCall::Reject }) => Market::rejectCall { id: lease }.abi_encode(),
        Some(LeaseEnd { lease, call: EndCall::Abort }) => Market::abortCall { id: lease }.abi_encode(),
    };
    let data = multicall([first, pay(order.relayer, order.fee)].into_iter());
    MarketCall { from: order.owner, data, valid_until: order.valid_until, salt: order.salt }
}

/// The Market's call that `Reclaims.closing` makes of a consent.
pub(crate) fn closing(consent: &Consent, reclaims: Address) -> MarketCall {
    let accept = IMarket::Accept {
        bid: consent.lease,
        offer: B256::ZERO,
        provider: reclaims,
        arbiter: consent.provider,
        node: B256::ZERO,
        rate: consent.max_rate,
        bondSeconds: 0,
        activateWithin: consent.notice,
        maxDuration: 0,
        burn: false,
        settleBy: 0,
    };
    let calls = [
        Market::revokeAcceptCall { accept }.abi_encode(),
        Market::closeCall { id: consent.lease }.abi_encode(),
    ];
    MarketCall { from: consent.signer, data: multicall(calls.into_iter()), valid_until: u64::MAX, salt: 0 }
}

/// The call of `Vouchers` that makes a signed call for a voucher's account.
pub(crate) fn sponsored(account: Address, SignedCall { call, signature }: &SignedCall) -> Vec<u8> {
    let request = VoucherCall {
        from: call.from,
        data: call.data.clone().into(),
        validUntil: call.valid_until,
        salt: call.salt,
    };
    Vouchers::callForCall { account, request, signature: signature_bytes(signature) }.abi_encode()
}
