//! What the chain charges for operations, in gas. Forks change these prices, so they are measured: `eth_estimateGas` runs a few
//! tiny programs, which needs no contract, no balance and no state override.
//!
//! A call that can be simulated is estimated as it is. This is for those that cannot be yet, such as a deposit that nobody has
//! signed: its [`Work`] is a fact of our contracts, and [`GasOracle::schedule`](crate::GasOracle::schedule) prices it.

use std::time::Duration;

use alloy::{network::TransactionBuilder as _, providers::Provider as _, rpc::types::TransactionRequest};
use alloy_primitives::{Address, Bytes, TxKind, keccak256};
use sublet_market::relay::Direction;

use crate::{error::ChainError, rpc::Rpc};

/// How often each probe repeats its operation: enough to dwarf the few percent by which endpoints round an estimate up.
const PROBED_BYTES: u16 = 1_024;
const PROBED_SLOTS: u8 = 8;
const PROBED_READS: u8 = 16;
/// One cold read of a slot and one of an account, with the code for them, under Prague's rules.
const READ_GAS: u64 = 4_853;

/// What some transactions do, in the operations whose prices differ between chains and forks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Work {
    /// How many transactions.
    pub transactions: u64,
    /// Their call data or creation code, in bytes.
    pub data_bytes: usize,
    /// The most storage slots that are new at one time.
    pub new_slots: u64,
    /// Contracts that are created, and addresses that get their first native currency.
    pub new_accounts: u64,
    /// The code that is deployed, in bytes.
    pub code_bytes: usize,
    /// All else, in gas under Prague's rules.
    pub execution: u64,
}

impl Work {
    /// One transaction that does nothing.
    pub const TRANSACTION: Self =
        Self { transactions: 1, data_bytes: 0, new_slots: 0, new_accounts: 0, code_bytes: 0, execution: 0 };

    /// All transactions of a short lease: its settlement, its activation, a claim and its end.
    pub const TRADE: Self =
        Self { transactions: 4, data_bytes: 1_000, new_slots: 3, execution: 60_000, ..Self::TRANSACTION };

    /// A market's first deposit, with 80,000 gas for a token behind a proxy and an owner that checks its signature (ERC-1271).
    pub(crate) const DEPOSIT: Self =
        Self { data_bytes: 500, new_slots: 5, execution: 180_000, ..Self::TRANSACTION };

    /// A withdrawal to two empty wallets, or a reject with its fee, with as much to spare.
    pub(crate) const WITHDRAWAL: Self =
        Self { data_bytes: 800, new_slots: 3, execution: 140_000, ..Self::TRANSACTION };

    /// A withdrawal through the wallet and the bridge's periphery into its pool, with as much to spare.
    pub(crate) const BRIDGE: Self =
        Self { data_bytes: 2_000, new_slots: 7, execution: 300_000, ..Self::TRANSACTION };

    /// What a relayer's fee is quoted for, and what it lets the order do at most. No owner has a part in that.
    pub(crate) const fn of_relay(direction: Direction) -> Self {
        match direction {
            Direction::Deposit => Self::DEPOSIT,
            Direction::Withdrawal => Self::WITHDRAWAL,
        }
    }
}

/// A chain's prices, in gas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct GasSchedule {
    /// A transaction that does nothing.
    pub transaction: u64,
    /// A byte of call data, at most.
    pub data_byte: u64,
    /// A storage slot that was zero.
    pub new_slot: u64,
    /// A new account.
    pub new_account: u64,
    /// A byte of deployed code.
    pub code_byte: u64,
    /// Reading state, in percent of its price under Prague's rules. It stands for all of [`Work::execution`].
    pub execution_percent: u64,
}

impl GasSchedule {
    /// Ethereum's since the Prague upgrade. It stands in for what an endpoint refuses to estimate.
    pub const PRAGUE: Self = Self {
        transaction: 21_000,
        data_byte: 40,
        new_slot: 22_185,
        new_account: 32_006,
        code_byte: 201,
        execution_percent: 100,
    };

    /// The gas that `work` takes.
    #[must_use]
    pub fn gas(&self, work: Work) -> u64 {
        [
            self.transaction.saturating_mul(work.transactions),
            self.data_byte.saturating_mul(work.data_bytes as u64),
            self.new_slot.saturating_mul(work.new_slots),
            self.new_account.saturating_mul(work.new_accounts),
            self.code_byte.saturating_mul(work.code_bytes as u64),
            self.execution_percent.saturating_mul(work.execution) / 100,
        ]
        .into_iter()
        .fold(0, u64::saturating_add)
    }

    /// From the estimates of [`probes`], in their order.
    pub(crate) fn of(estimates: [Option<u64>; 6]) -> Self {
        let [call, data, creation, slots, code, reads] = estimates;
        let each = |with: Option<u64>, without: Option<u64>, count: u64| {
            Some(with?.checked_sub(without?)?.div_ceil(count)).filter(|gas| *gas > 0)
        };
        let usual = Self::PRAGUE;
        let read = each(reads, creation, PROBED_READS.into()).unwrap_or(READ_GAS);
        Self {
            transaction: call.unwrap_or(usual.transaction),
            data_byte: each(data, call, PROBED_BYTES.into()).unwrap_or(usual.data_byte),
            new_slot: each(slots, creation, PROBED_SLOTS.into()).unwrap_or(usual.new_slot),
            new_account: each(creation, call, 1).unwrap_or(usual.new_account),
            code_byte: each(code, creation, PROBED_BYTES.into()).unwrap_or(usual.code_byte),
            // Cheaper reads do not show that anything else is cheaper.
            execution_percent: (read.saturating_mul(100) / READ_GAS).max(100),
        }
    }

    /// Measures the prices, by six requests.
    pub(crate) async fn measure(rpc: &Rpc, from: Address) -> Result<Self, ChainError> {
        let mut estimates = [None; 6];
        let asked = probes().map(|(to, input)| estimate_probe(rpc, from, to, input.into()));
        for (estimate, answer) in estimates.iter_mut().zip(futures::future::join_all(asked).await) {
            *estimate = answer?;
        }
        Ok(Self::of(estimates))
    }
}

/// An empty call and one with data; an empty creation, and those that fill slots, deploy code and read state.
fn probes() -> [(TxKind, Vec<u8>); 6] {
    let nobody = TxKind::Call(Address::repeat_byte(0xde));
    // Hashes, because rollups compress call data.
    let data = (0..PROBED_BYTES / 32).flat_map(|n| keccak256(n.to_be_bytes()).0).collect();
    // PUSH1 1, PUSH1 n, SSTORE
    let slots = (0..PROBED_SLOTS).flat_map(|n| [0x60, 1, 0x60, n, 0x55]).collect();
    // PUSH2 size, PUSH1 0, RETURN
    let [high, low] = PROBED_BYTES.to_be_bytes();
    let code = vec![0x61, high, low, 0x60, 0, 0xf3];
    // PUSH1 n, SLOAD, POP, PUSH2 address, EXTCODESIZE, POP
    let reads = (0..PROBED_READS).flat_map(|n| [0x60, n, 0x54, 0x50, 0x61, 0xde, n, 0x3b, 0x50]).collect();
    [
        (nobody, Vec::new()),
        (nobody, data),
        (TxKind::Create, vec![0]),
        (TxKind::Create, slots),
        (TxKind::Create, code),
        (TxKind::Create, reads),
    ]
}

/// `None` if the endpoint refuses, as that of a chain does on which only some may create contracts.
async fn estimate_probe(
    rpc: &Rpc,
    from: Address,
    to: TxKind,
    input: Bytes,
) -> Result<Option<u64>, ChainError> {
    let mut request = TransactionRequest::default().with_from(from).with_input(input);
    request.set_kind(to);
    let asked = rpc.provider().estimate_gas(request);
    Ok(Box::pin(rpc.ask_plainly("eth_estimateGas", asked)).await?.ok())
}

/// What gas costs now in wei, and the prices of operations, for a command that has no connection to a market.
///
/// # Errors
/// The endpoint leaves a request unanswered for `timeout`.
pub async fn read_gas_prices(url: &str, timeout: Duration) -> Result<(u128, GasSchedule), ChainError> {
    let rpc = Rpc::new(url, timeout)?;
    tokio::try_join!(rpc.gas_price(), Box::pin(GasSchedule::measure(&rpc, Address::ZERO)))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// What the probes take on ethereumjs 10.1.3.
    pub(crate) fn amsterdam() -> GasSchedule {
        GasSchedule::of([15_000, 80_536, 207_606, 1_088_440, 1_774_690, 293_250].map(Some))
    }

    #[test]
    fn the_probes_tell_the_prices_of_each_fork() {
        let prague = [21_000, 61_960, 53_006, 230_480, 257_978, 130_650].map(Some);
        assert_eq!(GasSchedule::of(prague), GasSchedule::PRAGUE);
        let expected = GasSchedule {
            transaction: 15_000,
            data_byte: 64,
            new_slot: 110_105,
            new_account: 192_606,
            code_byte: 1_531,
            execution_percent: 110,
        };
        assert_eq!(amsterdam(), expected);
    }

    #[test]
    fn what_an_endpoint_refuses_or_gets_wrong_keeps_its_usual_price() {
        assert_eq!(GasSchedule::of([None; 6]), GasSchedule::PRAGUE);
        assert_eq!(GasSchedule::of([Some(21_000); 6]), GasSchedule::PRAGUE);
        let no_creations = GasSchedule::of([Some(15_000), Some(80_536), None, None, None, None]);
        assert_eq!(no_creations, GasSchedule { transaction: 15_000, data_byte: 64, ..GasSchedule::PRAGUE });
    }
}
