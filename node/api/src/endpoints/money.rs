//! Endpoints for the wallet, usage records, bills and the budget.

use alloy_primitives::{Address, B256};
use sublet_market::{
    Usage,
    usage::{UsageChain, UsageProof},
};

use super::declare::endpoints;
use crate::{
    earnings::{Earnings, EarningsWanted},
    extras::{FocusOptions, FullBill, FullWallet},
    payments::FullTransaction,
    schema,
    types::{
        AnchorInfo, Bill, BudgetInfo, FaucetGift, MoveTokens, Operator, SendTokens, SetBudget, Transaction,
        Wallet,
    },
};

endpoints! {
    /// Balances
    /// - response: Wallet
    /// - command: `sublet wallet balance`
    wallet(): GET "/v1/wallet", needs Read => Json FullWallet as Wallet;

    /// Move tokens into the Market
    /// - request: `{"amount":"…"}`
    /// - response: list of Transaction: one `depositWithPermit`, which lets the Market take exactly that amount once, or
    ///   `approve` and `deposit` if the token has no permits, or one `relayDeposit` with `relayed` if the wallet has no gas
    /// - command: `sublet wallet deposit`
    deposit(): POST "/v1/wallet/deposit", needs Wallet, body MoveTokens => Json Vec<FullTransaction> as Vec<Transaction>;

    /// Get free tokens and gas on a development chain
    /// - request: `{"amount":"…"}`
    /// - response: `{"address":"0x…","tx":"0x…"}`: the node's key, and the transfer to it. An address gets at most 10,000 tokens
    /// - command: `sublet faucet`
    faucet(): POST "/v1/wallet/faucet", needs Wallet, body MoveTokens => Json FaucetGift;

    /// Take tokens out of the Market
    /// - request: `{"amount":"…"}`
    /// - response: list of Transaction
    /// - command: `sublet wallet withdraw`
    withdraw(): POST "/v1/wallet/withdraw", needs Wallet, body MoveTokens => Json Vec<FullTransaction> as Vec<Transaction>;

    /// Send tokens of the wallet to another account
    /// - request: `{"to":"0x…","amount":"…"}`
    /// - response: list of Transaction
    /// - command: `sublet wallet send`
    send_tokens(): POST "/v1/wallet/send", needs Wallet, body SendTokens => Json Vec<Transaction>;

    /// Approve or revoke a key that may act for the account
    /// - request: `{"key":"0x…","approved":true}`
    /// - response: list of Transaction; empty if nothing changes
    /// - command: `sublet wallet operator approve`, `revoke`
    set_operator(): POST "/v1/wallet/operators", needs Wallet, body Operator => Json Vec<Transaction>;

    /// Whether a key may act for the account
    /// - response: `{"key":"0x…","approved":false}`
    /// - command: `sublet wallet operator show`
    operator(key: Address): GET "/v1/wallet/operators/{key}", needs Read => Json Operator;

    /// What the machine has used: counted by its host on its provider's node, by itself on its buyer's
    /// - response: Usage
    /// - command: `sublet lease show --usage`
    usage(id: B256): GET "/v1/leases/{id}/usage", needs Read => Json Usage as schema::Usage;

    /// What the machine has used, five minutes by five minutes, signed by both sides
    /// - response: UsageChain: the records signed by both sides
    /// - command: `sublet usage show`, `export`
    usage_records(id: B256): GET "/v1/leases/{id}/usage/records", needs Read => Json UsageChain as schema::UsageChain;

    /// That a record was there when its root was anchored on the chain
    /// - response: the record with its Merkle path to an on-chain root: `{"domain", "buyer", "provider", "entry", "path": [],
    ///   "root", "ledger", "account", "tx"}`
    /// - command: `sublet usage prove`
    usage_proof(id: B256, number: u64): GET "/v1/leases/{id}/usage/records/{number}/proof",
        needs Read => Json UsageProof as schema::UsageProof;

    /// What leases have cost and brought in a month (`2026-11`, UTC), line by line
    /// - response: Bill for a month such as `2026-11`
    /// - command: `sublet bill`
    bill(month: &str): GET "/v1/bills/{month}", needs Read => Json FullBill as Bill;

    /// The same as comma-separated values, for spreadsheets
    /// - response: the same as CSV
    /// - command: `sublet bill --csv`
    bill_csv(month: &str): GET "/v1/bills/{month}/csv", needs Read => Csv String;

    /// The month's costs as FOCUS 1.2, which FinOps tools read
    /// - response: the month's costs as [FOCUS 1.2](../workloads/bills.md#finops-export);
    ///   `?currency=USD&rate=0.05&gas_rate=3000`
    /// - command: `sublet bill --focus`
    bill_focus(month: &str): GET "/v1/bills/{month}/focus", needs Read, query FocusOptions => Csv String;

    /// A provider's net earnings in a period, and the other lines that make up the change in its balance
    /// - response: [the statement](../providing/earnings.md) of the current month, of `?month=2026-11`, or of `?from=…&until=…`
    ///   in Unix seconds
    /// - command: `sublet provider earnings`
    earnings(): GET "/v1/provider/earnings", needs Read, query EarningsWanted => Json Earnings;

    /// The most that leases may cost on one day, and what today's cost
    /// - response: `{"per_day", "today"}`, amounts; `per_day` is null without a budget
    /// - command: `sublet budget show`
    budget(): GET "/v1/budget", needs Read => Json BudgetInfo;

    /// Set the budget, or remove it
    /// - request: `{"per_day": "20000000000000000000"}`, or null
    /// - response: the same
    /// - command: `sublet budget set`, `clear`
    set_budget(): POST "/v1/budget", needs Wallet, body SetBudget => Json BudgetInfo;

    /// Anchor all usage records since the last time, in one transaction
    /// - response: `{"records", "root", "tx"}`; 0 and nulls if there was nothing new
    /// - command: `sublet usage anchor`
    anchor_usage(): POST "/v1/usage/anchor", needs Trade => Json AnchorInfo;
}
