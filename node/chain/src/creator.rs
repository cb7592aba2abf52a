//! Creates contracts, and records each in a progress file, so that a deployment that is cut short goes on where it stopped.

use std::{collections::BTreeMap, io::ErrorKind, path::PathBuf};

use alloy::{
    eips::BlockId, network::TransactionBuilder as _, providers::Provider as _, rpc::types::TransactionRequest,
};
use alloy_primitives::{Address, B256, Bytes, TxKind, keccak256};
use serde::{Deserialize, Serialize};
use sublet_base::home::write_atomic;
use sublet_contracts::Market;

use crate::{
    call::{TxReport, report},
    error::ChainError,
    gas::{GasSchedule, Work},
    rpc::Rpc,
    sender::{Sender, TxRequest},
    verify::{CheckResult, same_code},
};

/// No contract leaves more bytes of code (EIP-170). The rest of a longer creation code is its constructor.
const MAX_CODE_BYTES: u16 = 24_576;
/// No constructor fills more storage slots.
const CONSTRUCTOR_SLOTS: u8 = 4;

/// A contract on the chain.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Created {
    pub(crate) address: Address,
    pub(crate) block: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Progress {
    salt: Option<B256>,
    /// By the hash of the chain id, the deployer and the creation code with its arguments.
    created: BTreeMap<B256, Created>,
}

/// Sends the creations of one command.
pub(crate) struct Creator {
    rpc: Rpc,
    sender: Sender,
    chain_id: u64,
    file: Option<PathBuf>,
    progress: Progress,
    /// The sizes of the creation codes that are still to come, the next one first.
    planned: Vec<usize>,
    reports: Vec<TxReport>,
}

impl Creator {
    pub(crate) fn new(rpc: Rpc, sender: Sender, chain_id: u64, planned: Vec<usize>) -> Self {
        Self {
            rpc,
            sender,
            chain_id,
            file: None,
            progress: Progress::default(),
            planned,
            reports: Vec::new(),
        }
    }

    /// Reuses the contracts that `file` records, and records new ones there.
    pub(crate) fn resume(&mut self, file: PathBuf) -> Result<(), ChainError> {
        let wrong = |reason: String| ChainError::Progress { path: file.clone(), reason };
        self.progress = match std::fs::read(&file) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| wrong(error.to_string()))?,
            Err(error) if error.kind() == ErrorKind::NotFound => Progress::default(),
            Err(error) => return Err(wrong(error.to_string())),
        };
        self.file = Some(file);
        Ok(())
    }

    /// The random salt of the earlier run, or else `fresh`.
    pub(crate) fn salt(&mut self, fresh: B256) -> B256 {
        *self.progress.salt.get_or_insert(fresh)
    }

    /// The next of the planned contracts. Nothing is sent unless the chain takes, and the balance covers, all that are left.
    pub(crate) async fn create(&mut self, call: &'static str, code: Bytes) -> Result<Created, ChainError> {
        let key = keccak256([&self.chain_id.to_be_bytes(), self.sender.address().as_slice(), &code].concat());
        let created = match self.progress.created.get(&key).copied() {
            Some(earlier) if self.is_there(call, earlier.address, &code).await? => earlier,
            _ => Box::pin(self.send(call, code)).await?,
        };
        self.planned.drain(..self.planned.len().min(1));
        self.progress.created.insert(key, created);
        self.save()?;
        Ok(created)
    }

    /// The transactions of this run.
    pub(crate) fn into_reports(self) -> Vec<TxReport> {
        self.reports
    }

    async fn is_there(&self, call: &'static str, address: Address, code: &Bytes) -> Result<bool, ChainError> {
        Ok(self.rpc.has_code(address).await?
            && same_code(&self.rpc, call, address, code.clone()).await?.verdict != CheckResult::Differs)
    }

    async fn send(&mut self, call: &'static str, input: Bytes) -> Result<Created, ChainError> {
        if self.reports.is_empty() {
            self.check_total().await?;
            // A folder that takes no file shows before any gas is spent.
            self.save()?;
        }
        let order = TxRequest { call, to: TxKind::Create, input, value: 0, at_stake: None };
        let receipt = Box::pin(self.sender.send(&order, None)).await?;
        let address = receipt.contract_address.ok_or_else(|| ChainError::Decode {
            what: "the receipt of a deployment",
            reason: "it names no contract".into(),
        })?;
        let report = report(call, &receipt, address)?;
        let block = report.block;
        self.reports.push(report);
        Ok(Created { address, block })
    }

    async fn check_total(&self) -> Result<(), ChainError> {
        let (address, bytes) = (self.sender.address(), self.planned.iter().sum::<usize>());
        let largest = self.planned.iter().copied().max().unwrap_or_default();
        let schedule = Box::pin(GasSchedule::measure(&self.rpc, address)).await?;
        Box::pin(check_fits(&self.rpc, address, largest, schedule)).await?;
        let gas = self.planned.iter().map(|size| schedule.gas(creation(*size))).fold(0, u64::saturating_add);
        // The sender offers a quarter more than a transaction takes.
        let (need, have) = tokio::try_join!(
            self.sender.gas().price_of(gas.saturating_add(gas / 4), bytes),
            self.rpc.balance(address)
        )?;
        if have < need {
            return Err(ChainError::GasMoney { call: "deploying the contracts", address, have, need });
        }
        Ok(())
    }

    fn save(&self) -> Result<(), ChainError> {
        let Some(file) = &self.file else { return Ok(()) };
        let wrong = |reason: String| ChainError::Progress { path: file.clone(), reason };
        let text = serde_json::to_string_pretty(&self.progress).map_err(|error| wrong(error.to_string()))?;
        write_atomic(file, &text, 0o644).map_err(|error| wrong(error.to_string()))
    }
}

/// The maximum work of a creation code of so many bytes. Nearly all of the gas pays for sending and storing the code.
fn creation(bytes: usize) -> Work {
    Work {
        data_bytes: bytes,
        new_slots: CONSTRUCTOR_SLOTS.into(),
        new_accounts: 1,
        code_bytes: bytes.min(MAX_CODE_BYTES.into()),
        ..Work::TRANSACTION
    }
}

/// Checks that `from` can send a creation code of so many bytes.
///
/// # Errors
/// [`ChainError::ContractTooLarge`] if it exceeds the block's gas limit, or a limit that shows only in an estimate.
async fn check_fits(rpc: &Rpc, from: Address, bytes: usize, schedule: GasSchedule) -> Result<(), ChainError> {
    let block_limit = rpc.block_gas_limit().await?;
    let request = TransactionRequest::default().with_from(from).with_deploy_code(stand_in(bytes));
    let estimate = rpc.provider().estimate_gas(request).block(BlockId::latest());
    let (gas, reason) = match Box::pin(rpc.ask_optional("eth_estimateGas", estimate)).await? {
        Ok(gas) if gas <= block_limit => return Ok(()),
        Ok(gas) => (gas, "it does not fit into a block".to_owned()),
        Err(refusal) => (schedule.gas(creation(bytes)), format!("the endpoint says: {refusal}")),
    };
    Err(ChainError::ContractTooLarge { bytes, gas, block_limit, reason })
}

/// A creation code that does the work of [`creation`]. Most constructors call the Market, so they cannot be estimated until it
/// exists. A stand-in of the same size can.
fn stand_in(bytes: usize) -> Bytes {
    // PUSH1 1, PUSH1 slot, SSTORE
    let stores = (0..CONSTRUCTOR_SLOTS).flat_map(|slot| [0x60, 1, 0x60, slot, 0x55]);
    let [high, low] = u16::try_from(bytes).unwrap_or(u16::MAX).min(MAX_CODE_BYTES).to_be_bytes();
    // PUSH2 size, PUSH1 0, RETURN
    let returns = [0x61, high, low, 0x60, 0, 0xf3];
    // Real code, because a rollup charges by how well a transaction compresses.
    let filler = Market::BYTECODE.iter().copied().cycle().take(bytes);
    stores.chain(returns).chain(filler).collect()
}
