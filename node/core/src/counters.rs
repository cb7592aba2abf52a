//! What the engines count as it happens, for the metrics page. Names and units are listed in `docs/reference/metrics.md`.
//!
//! Everything that can be counted starts at 0, counters end in `_total`, nothing is a rate, and every label
//! has values from a list of ours.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use prometheus::{Counter, IntCounter, IntCounterVec, IntGauge, Registry};
use sublet_chain::{ChainError, TxReport};
use sublet_market::{Decline, DeclineCode, EndReason, MarketEvent, amount::BASE_UNITS_PER_CTK};
use sublet_runtime::JobEnd;
use sublet_store::ChainLease;

use crate::{meters::MachineMeters, streams::TunnelCounters};

pub use crate::register::Register;

/// The calls that a node sends by itself or on its operator's word, by their names in the contract.
const CALLS: [&str; 12] = [
    "approve",
    "deposit",
    "depositWithPermit",
    "withdraw",
    "settle",
    "activate",
    "abort",
    "claim",
    "close",
    "reject",
    "providerClose",
    "finish",
];
/// What [`transaction_result`] may say.
const TRANSACTION_RESULTS: [&str; 8] =
    ["mined", "refused", "failed", "unconfirmed", "superseded", "gas_money", "gas_price", "error"];
/// What [`step_result`] may say.
const STEP_RESULTS: [&str; 3] = ["done", "later", "failed"];
/// How an ask ends that is not declined.
const ACCEPTED: &str = "accepted";

/// How a quote of ours ends.
const QUOTE_RESULTS: [&str; 3] = ["noted", "declined", "unreachable"];
/// A quote of somebody else that is not declined.
const NOTED: &str = "noted";

/// The sides of a lease.
const SELLS: &str = "provider";
const BUYS: &str = "buyer";

/// The engines' counters.
pub struct Counters {
    asks: IntCounterVec,
    quotes_sent: IntCounterVec,
    quotes_received: IntCounterVec,
    transactions: IntCounterVec,
    gas: IntCounterVec,
    steps: IntCounterVec,
    reorgs: IntCounter,
    chain_healthy: IntGauge,
    leases_ending: IntGauge,
    machines_in_trouble: IntGauge,
    leases_ended: IntCounterVec,
    sales: Sales,
    /// Streams to machines.
    pub tunnels: TunnelCounters,
    /// What machines use.
    pub machines: MachineMeters,
}

const TRANSACTIONS_HELP: &str = "Transaction outcomes, by the contract's function. `mined`: succeeded. `refused`: the contract would \
    have refused it, or it was for someone else and beyond the limits for that, so it was not made. `failed`: mined and failed, so the gas is spent. \
    `unconfirmed`: sent, and may still be mined. `superseded`: another program used the key. \
    `gas_money`: the wallet cannot pay the gas. `gas_price`: gas costs more than `chain.max_fee_gwei`, \
    or more than the lease holds at `chain.native_price`. `error`: anything else, mainly an unresponsive \
    RPC endpoint.";
const STEPS_HELP: &str = "Steps that the engines ran. `later` means that the step did not fail and will be retried, for \
    example when nobody has accepted a bid yet. Provider steps exist only on nodes that sell.";

impl Counters {
    /// All at 0, in `registry`.
    ///
    /// # Errors
    /// Two metrics have the same name, which is a bug.
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let new = Register(registry);
        let counters = Self {
            asks: new.counters(
                "sublet_asks_total",
                "This node's answers to buyers' asks: `accepted`, or a decline code as in `sublet bid explain`.",
                &["result"],
            )?,
            quotes_sent: new.counters(
                "sublet_quotes_sent_total",
                "Outcomes of this node's quotes for bids in its book.",
                &["result"],
            )?,
            quotes_received: new.counters(
                "sublet_quotes_received_total",
                "This node's answers to providers' quotes for its bids: `noted`, or a decline code.",
                &["result"],
            )?,
            transactions: new.counters(
                "sublet_transactions_total",
                TRANSACTIONS_HELP,
                &["call", "result"],
            )?,
            gas: new.counters(
                "sublet_transactions_gas_total",
                "Gas used by transactions that succeeded, by the contract's function.",
                &["call"],
            )?,
            steps: new.counters(
                "sublet_engine_steps_total",
                STEPS_HELP,
                &["engine", "step", "result"],
            )?,
            reorgs: new
                .counter("sublet_chain_reorgs_total", "Reorganisations of the chain that reverted events.")?,
            chain_healthy: new
                .gauge("sublet_chain_healthy", "1 while the RPC endpoint responds, otherwise 0.")?,
            leases_ending: new.gauge(
                "sublet_leases_ending",
                "Leases that this node pays for with at most a tenth of their time, or one minute, left. The log \
                 names them at both thresholds.",
            )?,
            machines_in_trouble: new.gauge(
                "sublet_machines_in_trouble",
                "Machines that this node pays for and that are unreachable or not what was paid for. The log and \
                 `sublet lease show` name them and suggest a remedy.",
            )?,
            leases_ended: new.counters(
                "sublet_leases_ended_total",
                "This node's leases that have ended, by its role and the reason.",
                &["role", "reason"],
            )?,
            sales: Sales::new(new)?,
            tunnels: TunnelCounters::new(registry)?,
            machines: MachineMeters::new(registry)?,
        };
        counters.start_at_zero();
        Ok(counters)
    }

    fn start_at_zero(&self) {
        // The node does not start before the RPC has answered.
        self.chain_healthy.set(1);
        self.asks.with_label_values(&[ACCEPTED]);
        self.quotes_received.with_label_values(&[NOTED]);
        for code in DeclineCode::all() {
            self.asks.with_label_values(&[code.as_str()]);
            self.quotes_received.with_label_values(&[code.as_str()]);
        }
        for reason in EndReason::ALL {
            for role in [SELLS, BUYS] {
                self.leases_ended.with_label_values(&[role, reason.as_str()]);
            }
        }
        for result in QUOTE_RESULTS {
            self.quotes_sent.with_label_values(&[result]);
        }
        for call in CALLS {
            self.gas.with_label_values(&[call]);
            for result in TRANSACTION_RESULTS {
                self.transactions.with_label_values(&[call, result]);
            }
        }
    }

    /// Names the steps that an engine may take.
    pub fn expect_steps(&self, engine: &str, steps: impl IntoIterator<Item = &'static str>) {
        for step in steps {
            for result in STEP_RESULTS {
                self.steps.with_label_values(&[engine, step, result]);
            }
        }
    }

    /// Counts a step of an engine that has ended.
    pub fn step(&self, engine: &str, step: &'static str, end: JobEnd) {
        self.steps.with_label_values(&[engine, step, step_result(end)]).inc();
    }

    /// Counts the answer to an ask.
    pub fn ask<T>(&self, answer: &Result<T, Decline>) {
        let result = answer.as_ref().map_or_else(|decline| decline.code.as_str(), |_| ACCEPTED);
        self.asks.with_label_values(&[result]).inc();
    }

    /// How buyers were answered since the start: how often each answer was given that was given at all.
    #[must_use]
    pub fn asks(&self) -> BTreeMap<String, u64> {
        let answers = DeclineCode::all().map(DeclineCode::as_str).chain([ACCEPTED]);
        let counted = answers.map(|answer| (answer.to_owned(), self.asks.with_label_values(&[answer]).get()));
        counted.filter(|(_, times)| *times > 0).collect()
    }

    /// Counts a quote of ours by one of `noted`, `declined` and `unreachable`.
    pub fn quote_sent(&self, result: &'static str) {
        self.quotes_sent.with_label_values(&[result]).inc();
    }

    /// Counts what a provider that quotes was told.
    pub fn quote_received(&self, taken: &Result<(), Decline>) {
        let result = taken.as_ref().map_or_else(|decline| decline.code.as_str(), |()| NOTED);
        self.quotes_received.with_label_values(&[result]).inc();
    }

    /// Counts a transaction and its gas.
    pub fn transaction(&self, call: &'static str, sent: &Result<TxReport, ChainError>) {
        self.transactions.with_label_values(&[call, transaction_result(sent)]).inc();
        if let Ok(report) = sent {
            self.gas.with_label_values(&[call]).inc_by(report.gas_used);
        }
    }

    /// Notes whether the RPC answers.
    pub fn chain_health(&self, answers: bool) {
        self.chain_healthy.set(answers.into());
    }

    /// Notes how many leases that this node pays for run out of funds soon.
    pub fn leases_ending(&self, count: usize) {
        self.leases_ending.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// Notes how many machines that this node pays for are not as they should be.
    pub fn machines_in_trouble(&self, count: usize) {
        self.machines_in_trouble.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// Counts what an event of one of our leases, seen for the first time, brought to `us` or ended. What a
    /// reorganisation reverts and the chain repeats counts twice.
    pub fn lease_event(&self, us: Address, lease: &ChainLease, event: &MarketEvent) {
        let sells = lease.view.provider == us;
        let earned = match event {
            MarketEvent::LeaseClaimed { net, .. } => *net,
            MarketEvent::LeaseEnded { reason, paid_to_provider, .. } => {
                let role = if sells { SELLS } else { BUYS };
                self.leases_ended.with_label_values(&[role, reason.as_str()]).inc();
                *paid_to_provider
            }
            _ => 0,
        };
        if sells && !lease.view.burn {
            self.sales.earned.inc_by(to_ctk(earned));
        }
        if let MarketEvent::LeaseEnded { bond_to_provider, .. } = *event
            && let Some(&MarketEvent::LeaseOpened { rate, bond_seconds, .. }) =
                lease.opening().map(|logged| &logged.event)
            && sells
        {
            let bond = u128::from(rate).saturating_mul(bond_seconds.into());
            self.sales.forfeited.inc_by(to_ctk(bond.saturating_sub(bond_to_provider)));
        }
    }

    /// Counts a reorganisation.
    pub fn reorg(&self) {
        self.reorgs.inc();
    }
}

/// What sold leases have brought and lost, in tokens.
#[derive(Debug, Clone)]
struct Sales {
    earned: Counter,
    forfeited: Counter,
}

impl Sales {
    fn new(new: Register<'_>) -> prometheus::Result<Self> {
        Ok(Self {
            earned: new.register(Counter::new(
                "sublet_wallet_earned_ctk_total",
                "Lease earnings after fees, in tokens (10^18 base units). Pay that an offer burns is not counted.",
            )?)?,
            forfeited: new.register(Counter::new(
                "sublet_wallet_forfeited_ctk_total",
                "What the bonds of sold leases have lost to forfeits and uptime credits, counted when a lease ends.",
            )?)?,
        })
    }
}

/// Base units as CTK, for Prometheus: it knows floats only, and 15 digits of an amount are plenty.
#[allow(clippy::cast_precision_loss)]
#[must_use]
pub fn to_ctk(base_units: u128) -> f64 {
    base_units as f64 / BASE_UNITS_PER_CTK as f64
}

fn step_result(end: JobEnd) -> &'static str {
    match end {
        JobEnd::Done => "done",
        JobEnd::Later(_) => "later",
        JobEnd::Failed => "failed",
    }
}

fn transaction_result(sent: &Result<TxReport, ChainError>) -> &'static str {
    match sent {
        Ok(_) => "mined",
        Err(ChainError::Reverted { .. } | ChainError::Denied(_)) => "refused",
        Err(ChainError::Failed { .. }) => "failed",
        Err(ChainError::Unconfirmed { .. }) => "unconfirmed",
        Err(ChainError::Superseded { .. }) => "superseded",
        Err(ChainError::GasMoney { .. }) => "gas_money",
        Err(ChainError::FeeTooHigh { .. } | ChainError::FeeAboveStake { .. }) => "gas_price",
        Err(_) => "error",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_a_transaction_may_end_has_its_name() {
        let gas = ChainError::FeeTooHigh { base_fee: 2, cap: 1 };
        let signing = ChainError::Signing("no".into());
        for error in [gas, signing] {
            assert!(TRANSACTION_RESULTS.contains(&transaction_result(&Err(error))));
        }
    }
}
