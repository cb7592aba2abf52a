//! What the API says of bills and budgets.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{bill::Charge, labels::Labels};

use super::{Amount, Change, Role};
use crate::schema;

/// `GET /v1/bills/{month}`: all that leases have moved in a month.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Bill {
    /// The month, `2026-11`, in UTC.
    pub month: String,
    /// Its first second, Unix time.
    pub from: u64,
    /// The first second after it.
    pub until: u64,
    /// What amounts of the token are written in.
    pub symbol: String,
    /// All movements, the oldest first.
    pub lines: Vec<BillLine>,
    /// Their sums.
    pub total: BillTotal,
}

/// A movement in the account's free balance in the Market.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct BillLine {
    /// Unix seconds of chain time.
    pub at: u64,
    /// What for.
    #[schemars(with = "schema::Charge")]
    pub charge: Charge,
    /// The change in the account's balance, with a `-` for a decrease.
    pub amount: Change,
    /// The lease.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// What the machine is called.
    pub name: Option<String>,
    /// Our side of the lease.
    pub role: Role,
    /// Who provides the machine.
    #[schemars(with = "schema::Address")]
    pub provider: Address,
    /// Where its offer says that it is.
    pub region: Option<String>,
    /// By what its buyer sorts its costs.
    pub labels: Labels,
    /// Base units a second, of the whole lease.
    #[serde(with = "sublet_market::text_number")]
    #[schemars(with = "Amount")]
    pub rate: u64,
    /// The transaction.
    #[schemars(with = "schema::B256")]
    pub tx: B256,
    /// What this account has paid for the transaction, in wei of the chain's native currency; once for each transaction.
    pub gas_wei: Amount,
}

/// Sums over lines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BillTotal {
    /// What is more, or less, in the account by all of them.
    pub balance: Change,
    /// By what they are for.
    #[schemars(with = "BTreeMap<String, Change>")]
    pub charges: BTreeMap<Charge, Change>,
    /// Of what machines have earned, what was burned as the market's fee.
    pub fees: Amount,
    /// What was burned or lost besides: pay of rejected machines, and bonds.
    pub forfeited: Amount,
    /// Gas of transactions that this account has paid, in wei of the chain's native currency.
    pub gas_wei: Amount,
}

/// `GET /v1/budget`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct BudgetInfo {
    /// The most that leases may cost on one day (UTC); nothing where there is no budget.
    pub per_day: Option<Amount>,
    /// What leases and bids cost today, if all of them run as long as they are paid for.
    pub today: Amount,
}

/// `POST /v1/budget`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetBudget {
    /// The most that leases may cost on one day; null for no budget.
    pub per_day: Option<Amount>,
}
