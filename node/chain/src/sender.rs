//! Sends transactions: one at a time for one key, so that nonces never race.
//!
//! In goes a contract call. It is simulated first, so that what the contract would refuse
//! costs nothing. Then nonce, gas and fees are read afresh, the transaction is signed once, and from there on the
//! sender only ever broadcasts versions of *that* nonce: the same bytes again, or the same call with a higher fee
//! when it is stuck. Whatever the RPC says in between, at most one of them can be mined. Out comes the receipt, or
//! an error that says whether the call may still be carried out.
//!
//! Each is in the [`Journal`] before it is sent, until its nonce is used: one that an earlier call or process
//! has left in the pool would hold up everything behind it, so it comes first.

mod earlier;
mod fees;
mod flight;
mod land;
mod relayed;
mod sent;
mod simulate;

use std::{sync::Arc, time::Duration};

use alloy::{
    consensus::{Transaction as _, TxEnvelope},
    eips::{BlockId, BlockNumberOrTag, eip2718::Encodable2718 as _},
    network::{EthereumWallet, NetworkTransactionBuilder as _, TransactionBuilder as _},
    providers::Provider as _,
    rpc::types::TransactionRequest,
    transports::TransportError,
};
use alloy_primitives::{Address, Bytes, TxKind, U256};
use sublet_base::failpoint;
use sublet_keys::WalletSigner;
use tokio::sync::Mutex;
use tracing::{debug, warn};

use super::{error::ChainError, receipt::Receipt, rpc::Rpc};
use crate::{error::clip, gate::rules::Denial};

pub use self::fees::GasOracle;
pub use self::flight::{Fees, Flight, Journal};
pub use self::relayed::Relayed;
pub use self::sent::{Mined, Sent};
pub(crate) use self::{fees::l1_fee, flight::Unwritten, relayed::Pass};
use self::{
    relayed::Gate,
    simulate::{Simulation, Trial},
};

/// The name of a revert that carries no error of ours.
const UNKNOWN: &str = "unknown";
/// How often a transaction is set up at most, because somebody else took the nonce in between.
const NONCE_ATTEMPTS: usize = 3;
/// The highest gas limit of a transaction (EIP-7825). A chain without that rule shows it by a higher estimate.
const MAX_TRANSACTION_GAS: u64 = 1 << 24;

/// How transactions are sent.
#[derive(Debug, Clone)]
pub struct SendOptions {
    /// How long a transaction may take from the first broadcast to its receipt.
    pub confirm_timeout: Duration,
    /// How often the receipt is asked for.
    pub receipt_poll: Duration,
    /// After this long without a receipt the transaction is broadcast again, with a higher fee if the cap allows.
    pub resend_after: Duration,
    /// The most that is paid per gas, the tip included, in wei.
    pub max_fee_per_gas: u128,
    /// The most of it that is a tip, in wei. The base fee is the chain's, the tip an endpoint's suggestion: whoever
    /// runs one could name any, and get it as a validator.
    pub max_tip_per_gas: u128,
}

impl Default for SendOptions {
    fn default() -> Self {
        Self {
            confirm_timeout: Duration::from_secs(180),
            receipt_poll: Duration::from_millis(250),
            resend_after: Duration::from_secs(30),
            max_fee_per_gas: 500_000_000_000, // 500 gwei: several times what mainnet asks in a rush
            max_tip_per_gas: 50_000_000_000,  // 50 gwei: some chains take no less than 30
        }
    }
}

/// What is to be sent.
#[derive(Debug, Clone)]
pub(crate) struct TxRequest {
    /// The function, for messages.
    pub(crate) call: &'static str,
    /// The contract, or a creation.
    pub(crate) to: TxKind,
    /// Call data or creation code.
    pub(crate) input: Bytes,
    /// The native currency that it carries, in wei.
    pub(crate) value: u128,
    /// The most that it may cost, in wei, if that is known.
    pub(crate) at_stake: Option<u128>,
}

/// What a broadcast came to.
enum Broadcast {
    /// Taken, or already known.
    Sent,
    /// A transaction with this nonce is mined, and this one is not known. It may be this one all the same: endpoints
    /// of several nodes do not know everything at once.
    Mined,
    /// Another transaction waits with this nonce.
    Occupied,
    /// The RPC does not want it, and does not have it.
    Refused(ChainError),
    /// No answer: it may have been taken.
    Unclear(ChainError),
}

/// The owner of one key's nonces.
#[derive(Debug)]
pub(crate) struct Sender {
    rpc: Rpc,
    wallet: EthereumWallet,
    address: Address,
    chain_id: u64,
    options: SendOptions,
    journal: Arc<dyn Journal>,
    turn: Mutex<()>,
    gas: GasOracle,
    gate: Gate,
}

impl Sender {
    pub(crate) fn new(
        rpc: Rpc,
        signer: WalletSigner,
        chain_id: u64,
        options: SendOptions,
        journal: Arc<dyn Journal>,
    ) -> Self {
        let address = signer.address();
        let wallet = EthereumWallet::new(signer);
        let gas = GasOracle::new(rpc.clone(), address, options.clone());
        Self {
            rpc,
            wallet,
            address,
            chain_id,
            options,
            journal,
            turn: Mutex::new(()),
            gas,
            gate: Gate::default(),
        }
    }

    pub(crate) fn address(&self) -> Address {
        self.address
    }

    pub(crate) fn gas(&self) -> &GasOracle {
        &self.gas
    }

    pub(crate) fn journal(&self) -> &dyn Journal {
        &*self.journal
    }

    /// Carries out one call and returns the receipt of its success. With a `pass`, it is for someone else.
    pub(crate) async fn send(
        &self,
        order: &TxRequest,
        pass: Option<&Pass<'_>>,
    ) -> Result<Receipt, ChainError> {
        let _sending = self.gas.fee_cap.sending(order.call);
        let _turn = self.turn.lock().await;
        if let Some(receipt) = Box::pin(self.clear_the_way(order, pass.is_some())).await? {
            return Ok(receipt);
        }
        for attempt in 1..=NONCE_ATTEMPTS {
            let mut flight = Box::pin(self.prepare(order, pass)).await?;
            self.journal.note(&flight).map_err(ChainError::Journal)?;
            failpoint::reach(&["sender", order.call, "signed"]);
            let mut gone = false;
            match self.broadcast(order.call, &flight).await {
                Broadcast::Sent => {}
                Broadcast::Unclear(e) => {
                    warn!(
                        call = order.call, error = %e,
                        "unknown whether the broadcast arrived; watching for the receipt"
                    )
                }
                // It stays in the journal, here and below: should it turn up after all, the next call waits for it.
                Broadcast::Refused(e) => return Err(e),
                Broadcast::Mined => gone = true,
                Broadcast::Occupied => {
                    tokio::time::sleep(self.options.receipt_poll).await;
                    // Of several nodes behind one address, one may have it that the other does not know yet.
                    if !self.is_known(&flight).await? {
                        if attempt == NONCE_ATTEMPTS {
                            return Err(self.superseded(order.call, flight.nonce));
                        }
                        continue;
                    }
                }
            }
            failpoint::reach(&["sender", order.call, "sent"]);
            let receipt = match self.finish(order.call, &mut flight).await {
                Err(ChainError::Superseded { .. }) if gone && attempt < NONCE_ATTEMPTS => continue,
                landed => landed?,
            };
            failpoint::reach(&["sender", order.call, "mined"]);
            return if receipt.status() {
                Ok(receipt)
            } else {
                Err(self.failure(order.call, &flight, &receipt).await)
            };
        }
        // The last attempt of the loop returns.
        Err(self.superseded(order.call, 0))
    }

    /// Waits for the receipt. While none is known the transaction stays in the journal.
    async fn finish(&self, call: &'static str, flight: &mut Flight) -> Result<Receipt, ChainError> {
        let landed = Box::pin(self.land(call, flight)).await;
        if let Ok(receipt) = &landed {
            self.note_mined(flight, receipt);
            Box::pin(self.book(flight, receipt)).await?;
        }
        if !matches!(landed, Err(ChainError::Unconfirmed { .. })) {
            self.forget(flight);
        }
        match landed {
            Ok(receipt) if self.is_cancelled(flight, &receipt) => Err(Denial::Expired.into()),
            landed => landed,
        }
    }

    /// A receipt that is not recorded now is read again for a statement.
    fn note_mined(&self, flight: &Flight, receipt: &Receipt) {
        let mined = Mined::of(receipt).map(|mined| (flight.nonce, mined));
        if let Err(error) = self.journal.note_mined(flight.from, mined.as_slice()) {
            debug!(call = flight.call, nonce = flight.nonce, %error, "cannot record a receipt");
        }
    }

    /// What stays in the journal by mistake is forgotten when its nonce is found used.
    fn forget(&self, flight: &Flight) {
        self.gas.fee_cap.clear();
        if let Err(error) = self.journal.forget(flight) {
            warn!(
                call = flight.call, nonce = flight.nonce, %error,
                "cannot remove a transaction from the journal"
            );
        }
    }

    fn superseded(&self, call: &'static str, nonce: u64) -> ChainError {
        ChainError::Superseded { call, address: self.address, nonce }
    }

    /// Whether a transaction of this key waits in the endpoint's pool.
    pub(crate) async fn has_pending(&self) -> Result<bool, ChainError> {
        let mined = self.rpc.nonce(self.address, BlockId::latest()).await?;
        Ok(self.rpc.nonce(self.address, BlockId::pending()).await? > mined)
    }

    /// The next nonce: never one that is used at `block`.
    async fn next_nonce(&self, block: Option<u64>) -> Result<u64, ChainError> {
        let pending = self.rpc.nonce(self.address, BlockId::pending());
        let Some(block) = block else { return pending.await };
        let (pending, mined) = tokio::try_join!(pending, self.rpc.nonce(self.address, block.into()))?;
        Ok(pending.max(mined))
    }

    /// Simulates, reads nonce and fees, checks the money and signs.
    async fn prepare(&self, order: &TxRequest, pass: Option<&Pass<'_>>) -> Result<Flight, ChainError> {
        if let Some(pass) = pass {
            self.admit(pass)?;
        }
        let max_gas = pass.map(|pass| pass.max_gas);
        let block = self.rpc.write_block().await?;
        let poll = self.options.receipt_poll;
        let simulation = Simulation { rpc: &self.rpc, from: self.address, order, block, poll };
        let estimate = Box::pin(simulation.run(Trial::Estimate { max_gas })).await?;
        let (nonce, have, fees, l1_fee, block_gas) = tokio::try_join!(
            self.next_nonce(block),
            self.rpc.balance(self.address),
            self.gas.fees(),
            l1_fee(&self.rpc, order.input.len()),
            Box::pin(self.rpc.block_gas_limit()),
        )?;
        let gas = estimate.map_or(max_gas.unwrap_or(self.gas.min_gas()), |gas| gas_limit(gas, block_gas));
        let gas = gas.min(max_gas.unwrap_or(u64::MAX));
        let need =
            fees.max.saturating_mul(u128::from(gas)).saturating_add(l1_fee).saturating_add(order.value);
        if have < need || (estimate.is_none() && pass.is_none()) {
            return Err(ChainError::GasMoney { call: order.call, address: self.address, have, need });
        }
        let worth = worth(order, fees, gas, l1_fee)?;
        let fees = Fees { max: fees.max.min(worth), ..fees };
        if let Some(max_gas) = max_gas {
            let fits = estimate.is_some_and(|estimate| estimate <= gas)
                && Box::pin(simulation.run(Trial::AsInBlock { gas, fees })).await?.is_some();
            if !fits {
                return Err(Denial::TooMuchGas { max_gas }.into());
            }
        }
        // Once more: a simulation may wait for a block.
        let relayed = pass.map(|pass| self.admit(pass)).transpose()?;
        let mut flight = Flight {
            chain_id: self.chain_id,
            from: self.address,
            nonce,
            call: order.call.to_owned(),
            to: order.to,
            input: order.input.clone(),
            value: order.value,
            gas,
            worth,
            fees,
            raw: Bytes::new(),
            hashes: Vec::new(),
            relayed,
        };
        self.sign(&mut flight).await?;
        Ok(flight)
    }

    async fn sign(&self, flight: &mut Flight) -> Result<(), ChainError> {
        let request = request(self.address, flight.to, &flight.input, flight.value)
            .with_chain_id(self.chain_id)
            .with_nonce(flight.nonce)
            .with_gas_limit(flight.gas)
            .with_max_fee_per_gas(flight.fees.max)
            .with_max_priority_fee_per_gas(flight.fees.priority);
        let signed: TxEnvelope =
            request.build(&self.wallet).await.map_err(|e| ChainError::Signing(e.to_string()))?;
        debug!(call = flight.call, hash = %signed.tx_hash(), nonce = signed.nonce(), "signed");
        flight.hashes.push(*signed.tx_hash());
        flight.raw = signed.encoded_2718().into();
        Ok(())
    }

    async fn broadcast(&self, call: &'static str, flight: &Flight) -> Broadcast {
        let sending = self.rpc.provider().send_raw_transaction(&flight.raw);
        let error = match self.rpc.ask_raw(sending).await {
            Ok(Ok(_)) => return Broadcast::Sent,
            Ok(Err(e)) => e,
            Err(timeout) => return Broadcast::Unclear(timeout),
        };
        let ours = self.rpc.error("eth_sendRawTransaction", &error);
        if error.as_error_resp().is_none() {
            return Broadcast::Unclear(ours);
        }
        self.whereabouts(call, flight, ours).await
    }

    /// What became of a transaction that the endpoint answered with an error. An answer that got lost has the same
    /// bytes sent again, and each kind of node has its own words for "I have that already": so hash and nonce tell.
    async fn whereabouts(&self, call: &'static str, flight: &Flight, refusal: ChainError) -> Broadcast {
        let seen = tokio::try_join!(
            self.is_known(flight),
            self.rpc.nonce(self.address, BlockId::latest()),
            self.rpc.nonce(self.address, BlockId::pending()),
            self.rpc.balance(self.address),
        );
        let need = flight.fees.max.saturating_mul(u128::from(flight.gas));
        match seen {
            Err(error) => Broadcast::Unclear(error),
            Ok((true, ..)) => Broadcast::Sent,
            Ok((_, mined, ..)) if mined > flight.nonce => Broadcast::Mined,
            Ok((_, _, pending, _)) if pending > flight.nonce => Broadcast::Occupied,
            Ok((.., have)) if have < need => {
                Broadcast::Refused(ChainError::GasMoney { call, address: self.address, have, need })
            }
            Ok(_) => Broadcast::Refused(refusal),
        }
    }

    async fn failure(&self, call: &'static str, flight: &Flight, receipt: &Receipt) -> ChainError {
        let why = self.reason_of(flight, receipt).await;
        let (name, text) =
            why.unwrap_or_else(|| (UNKNOWN.into(), "the reason cannot be reproduced now".into()));
        ChainError::Failed { call, hash: receipt.transaction_hash, name, text }
    }

    /// Why a mined transaction failed: the call is run again on its block.
    async fn reason_of(&self, flight: &Flight, receipt: &Receipt) -> Option<(String, String)> {
        let block = receipt.block_number.map_or(BlockNumberOrTag::Latest, BlockNumberOrTag::Number);
        let request = request(self.address, flight.to, &flight.input, flight.value);
        match self.rpc.ask_raw(self.rpc.provider().call(request).block(block.into())).await {
            Ok(Err(e)) => revert(&e),
            _ => None,
        }
    }
}

fn request(from: Address, to: TxKind, input: &Bytes, value: u128) -> TransactionRequest {
    let mut request = TransactionRequest::default().with_from(from).with_input(input.clone());
    request.set_kind(to);
    request.with_value(U256::from(value))
}

/// A quarter more than the estimate, as far as the chain allows: the state may change until the transaction is mined.
fn gas_limit(estimate: u64, block_gas: u64) -> u64 {
    let cap = if estimate <= MAX_TRANSACTION_GAS { block_gas.min(MAX_TRANSACTION_GAS) } else { block_gas };
    estimate.saturating_add(estimate / 4).min(cap).max(estimate)
}

/// What a unit of gas is worth at most for a transaction, in wei, unless it costs more now.
fn worth(order: &TxRequest, fees: Fees, gas: u64, l1_fee: u128) -> Result<u128, ChainError> {
    let Some(at_stake) = order.at_stake else { return Ok(u128::MAX) };
    let worth = at_stake.saturating_sub(l1_fee) / u128::from(gas.max(1));
    // Half of what is allowed beyond the tip is the base fee as it is now.
    let now = fees.priority.saturating_add((fees.max - fees.priority) / 2);
    if now > worth {
        let fee = now.saturating_mul(u128::from(gas)).saturating_add(l1_fee);
        return Err(ChainError::FeeAboveStake { call: order.call, fee, at_stake });
    }
    Ok(worth)
}

/// The contract's error in an RPC error, by name and in words.
pub(super) fn revert(error: &TransportError) -> Option<(String, String)> {
    let payload = error.as_error_resp()?;
    match payload.as_revert_data() {
        Some(data) => {
            let decoded = sublet_contracts::decode_revert(&data);
            Some(
                decoded.map_or_else(
                    || (UNKNOWN.into(), clip(&payload.message)),
                    |d| (d.name.to_owned(), d.text),
                ),
            )
        }
        None => payload.message.contains("revert").then(|| (UNKNOWN.into(), clip(&payload.message))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_margin_never_lifts_an_estimate_that_fits_above_the_chains_cap() {
        assert_eq!(gas_limit(100_000, 60_000_000), 125_000);
        assert_eq!(gas_limit(16_507_759, 60_000_000), MAX_TRANSACTION_GAS);
        assert_eq!(gas_limit(MAX_TRANSACTION_GAS, 60_000_000), MAX_TRANSACTION_GAS);
        assert_eq!(gas_limit(7_000_000, 8_000_000), 8_000_000);
        assert_eq!(gas_limit(38_000_000, 60_000_000), 47_500_000, "this chain has no cap of 2^24");
        assert_eq!(gas_limit(38_000_000, 45_000_000), 45_000_000);
        assert_eq!(gas_limit(38_000_000, 30_000_000), 38_000_000, "the endpoint says why it refuses");
    }
}
