//! Relayed transfers, vouchers and interruptible leases.

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{amount::format_duration, sponsor::VoucherState};

use crate::{amount::Amount, extras::Extended, schema, types::Transaction};

/// A transaction of `POST /v1/wallet/deposit` or `/v1/wallet/withdraw`.
pub type FullTransaction = Extended<Transaction, TransactionExtras>;

/// Of a [`Transaction`].
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct TransactionExtras {
    /// Set if a peer has sent it for a wallet without gas. The wallet has then paid this fee, and no gas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relayed: Option<RelayFee>,
}

/// What a relayer takes, in the token.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct RelayFee {
    /// Who gets it.
    #[schemars(with = "schema::Address")]
    pub relayer: Address,
    /// How much.
    pub fee: Amount,
}

/// The body of `POST /v1/vouchers`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewVoucher {
    /// The address of the key that may spend it.
    #[schemars(with = "schema::Address")]
    pub holder: Address,
    /// Its cap, which leaves the wallet now.
    pub amount: Amount,
    /// Seconds until it ends; at least an hour.
    pub valid_for: u32,
    /// The most by which its balance may fall in a day.
    #[serde(default)]
    pub daily_limit: Option<Amount>,
    /// The only providers that it pays, at most 16; empty for any.
    #[serde(default)]
    #[schemars(with = "Vec<schema::Address>")]
    pub providers: Vec<Address>,
}

/// A sponsor's money that its holder can spend only on leases.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct VoucherInfo {
    /// Its account in the Market.
    #[schemars(with = "schema::Address")]
    pub account: Address,
    /// Who has paid for it.
    #[schemars(with = "schema::Address")]
    pub sponsor: Address,
    /// The key that may spend it.
    #[schemars(with = "schema::Address")]
    pub holder: Address,
    /// What the sponsor has put in.
    pub cap: Amount,
    /// What no lease has taken.
    pub free: Amount,
    /// How much of that can be spent now.
    pub available: Amount,
    /// What has gone back to the sponsor.
    pub refunded: Amount,
    /// No lease is funded beyond this second.
    pub end: u64,
    /// Whether that has passed.
    pub ended: bool,
    /// The most by which its balance may fall in a day.
    pub daily_limit: Option<Amount>,
    /// The only providers that it pays; empty for any.
    #[schemars(with = "Vec<schema::Address>")]
    pub providers: Vec<Address>,
}

impl VoucherInfo {
    /// A voucher at `now`, chain time.
    #[must_use]
    pub fn new(state: VoucherState, now: u64) -> Self {
        let terms = state.terms;
        Self {
            account: state.account,
            sponsor: state.sponsor,
            holder: terms.holder,
            cap: Amount(state.cap),
            free: Amount(state.free),
            available: Amount(state.available),
            refunded: Amount(state.refunded),
            end: terms.end,
            ended: now >= terms.end,
            daily_limit: (terms.daily_limit > 0).then_some(Amount(terms.daily_limit)),
            providers: terms.providers,
        }
    }
}

/// The answer of `GET /v1/wallet/voucher`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct HeldVoucher {
    /// The voucher that this node spends; null if it spends an account's own money.
    pub voucher: Option<VoucherInfo>,
}

/// The body of `POST /v1/provider/reclaims`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reclaim {
    /// The lease to take back. Without it, all interruptible leases are.
    #[serde(default)]
    #[schemars(with = "Option<schema::B256>")]
    pub lease: Option<B256>,
}

/// An interruptible lease that this node provides.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct InterruptibleInfo {
    /// Its id.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// Its notice, in seconds.
    pub notice: u32,
    /// Whether it is being taken back.
    pub reclaiming: bool,
    /// When its notice ends, once that is on chain.
    pub ends_at: Option<u64>,
}

/// What a buyer is told of a notice that ends at `end`. Both times are Unix seconds of chain time.
#[must_use]
pub fn notice_text(end: u64, now: u64) -> String {
    let when = match end.saturating_sub(now) {
        0 => "at any moment".to_owned(),
        left => format!("in {}", format_duration(left)),
    };
    format!("its provider has given notice, and may take it back {when}")
}
