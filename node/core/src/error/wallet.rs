//! [`WalletError`]. Amounts are base units. The messages give them exactly, as they are limits for what the user types.

use alloy_primitives::Address;
use sublet_market::{
    Token,
    amount::{format_amount, format_at_least, parse_amount, plain},
    budget::OverBudget,
    sponsor::VoucherRefusal,
};

use super::kind::Kind;

/// Why tokens cannot be moved.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum WalletError {
    #[error("the key {address} has no gas: send some of the native currency of chain {chain_id} to it")]
    NoGas { address: Address, chain_id: u64 },
    #[error(
        "the wallet {wallet} holds {}, not {}: get more first",
        format_amount(*.there), format_amount(*.amount)
    )]
    DepositUnfunded { wallet: Address, there: u128, amount: u128 },
    #[error(
        "{} is free in the Market, not {}: wait until running leases end, which frees their escrow and bonds",
        format_amount(*.free), format_amount(*.amount)
    )]
    WithdrawalUnfunded { free: u128, amount: u128 },
    #[error(
        "{to} is not another wallet, and what is sent there may be lost: `sublet wallet deposit` moves tokens into the Market"
    )]
    NotAWallet { to: Address },
    #[error(
        "the wallet {wallet} holds {}, not {}: `sublet wallet withdraw` takes free tokens out of the Market first",
        format_amount(*.there), format_amount(*.amount)
    )]
    TransferUnfunded { wallet: Address, there: u128, amount: u128 },
    #[error(
        "{key} cannot be an operator: give the address that `sublet wallet address` prints in the operator's home"
    )]
    InvalidOperator { key: Address },
    #[error(
        "this node signs with the operator key {key}, which may not move the tokens of its maker {maker}: run `sublet wallet \
         {command}` in the home that has the maker's key"
    )]
    OperatorCannotPay { key: Address, maker: Address, command: String },
    #[error(
        "{} of the {} free in the Market is reserved for bids and accepts that are not settled yet, or for a lease that has \
         just ended: withdraw at most {}, cancel the bids (`sublet bid cancel`), or wait a little",
        format_amount(*.reserved), format_amount(*.free), format_amount(*.left)
    )]
    Reserved { reserved: u128, free: u128, left: u128 },
    #[error("nothing to {what}: give an amount, for example 10")]
    ZeroAmount { what: String },
    #[error(
        "cannot {what} {}: the token has {decimals} decimals; {what} {} instead",
        format_amount(*.amount), plain(*.nearest)
    )]
    TooPrecise { what: String, amount: u128, decimals: u8, nearest: u128 },
    #[error("{0}")]
    OverBudget(OverBudget),
    #[error(
        "{to} is a voucher, whose holder cannot use tokens that are sent there: make another one with `sublet voucher create`"
    )]
    ToVoucher { to: Address },
    #[error("{0}")]
    Voucher(VoucherRefusal),
    #[error(
        "this home spends a voucher, which pays only for leases: to use tokens of your own, make another home with --home"
    )]
    VoucherPaysOnlyLeases,
}

impl WalletError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::NoGas { .. } => Kind::Gas,
            Self::DepositUnfunded { .. }
            | Self::WithdrawalUnfunded { .. }
            | Self::TransferUnfunded { .. }
            | Self::Reserved { .. }
            | Self::Voucher(_)
            | Self::OverBudget(_) => Kind::Funds,
            Self::NotAWallet { .. }
            | Self::InvalidOperator { .. }
            | Self::OperatorCannotPay { .. }
            | Self::ToVoucher { .. }
            | Self::VoucherPaysOnlyLeases
            | Self::ZeroAmount { .. }
            | Self::TooPrecise { .. } => Kind::Invalid,
        }
    }
}

/// What is missing, rounded up to a short amount that the token can pay.
pub(super) fn rounded_up(missing: u128) -> u128 {
    let payable = Token::adopted().payable(missing);
    parse_amount(&format_at_least(payable)).unwrap_or(payable)
}

/// What is missing as `sublet wallet deposit` takes it.
pub fn to_deposit(missing: u128) -> String {
    plain(rounded_up(missing))
}
