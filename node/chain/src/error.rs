//! Errors of the chain client, each with its remedy.

use std::{error::Error, path::PathBuf, sync::Arc};

use alloy_primitives::{Address, B256};
use sublet_market::text;

use crate::gate::rules::Denial;

/// The most of a server's error text that goes into a message of ours, in characters.
pub(crate) const MAX_REASON: usize = 300;
/// What errors call that endpoint.
pub(crate) const EMBEDDED_LABEL: &str = "this home's node";

/// An error of the chain module. Messages are one line and end with the remedy.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ChainError {
    /// The RPC URL is not one.
    #[error(
        "`{url}` is not an RPC URL ({reason}): set `chain.rpc_url`, for example \"http://127.0.0.1:8545\""
    )]
    Url {
        /// What was given.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
    /// No answer, or none that is JSON-RPC.
    #[error("cannot reach the RPC at {url}: {reason}; is the chain running? set `chain.rpc_url`")]
    Unreachable {
        /// The RPC, without anything that may be a secret.
        url: String,
        /// What the transport said.
        reason: String,
    },
    /// The chain of a private market does not answer, and why.
    #[error("the market's chain is not available: {0}")]
    Embedded(String),
    /// The RPC answered with an error that is not a revert.
    #[error("{}", refusal(url, method, reason))]
    Rpc {
        /// The RPC, without anything that may be a secret.
        url: String,
        /// The JSON-RPC method.
        method: &'static str,
        /// What the RPC said.
        reason: String,
    },
    /// The RPC serves another chain than the deployment file names.
    #[error(
        "the deployment is for chain {expected} but the RPC at {url} answers chain {actual}: \
         set `chain.rpc_url` or `chain.deployment` so that they agree"
    )]
    WrongChain {
        /// The chain id of the deployment.
        expected: u64,
        /// The chain id of the RPC.
        actual: u64,
        /// The RPC, without anything that may be a secret.
        url: String,
    },
    /// There is no contract where the deployment says that one is.
    #[error(
        "there is no {what} contract at {address} on chain {chain_id}: was the development chain started afresh? \
         deploy again with `sublet chain deploy`, or set `chain.deployment`"
    )]
    NoContract {
        /// `token` or `market`.
        what: &'static str,
        /// Where it should be.
        address: Address,
        /// The chain that was asked.
        chain_id: u64,
    },
    /// The factory of applications has made none at this address.
    #[error("there is no application at {0}: see `sublet infra status`")]
    NoApplication(Address),
    /// The network has been deployed before this contract existed.
    #[error("this network has no {name} contract yet: its operator adds it with `sublet chain extend`")]
    NoCompanion {
        /// Its name in the deployment file.
        name: &'static str,
    },
    /// The Market is version 1 of the contract, which does not take the current orders.
    #[error(
        "the Market at {market} is version 1 of the contract, on which no new trades are made; its leases go on, and \
         `sublet lease close` and `sublet wallet withdraw` work. To trade, get the deployment file of a current Market \
         from the operator, or deploy one for the same token with `sublet chain deploy --token {token}`; then make a \
         home for it with `sublet --home NEW_DIR init --deployment FILE` (docs/operating/updates.md)"
    )]
    MarketV1 {
        /// The Market.
        market: Address,
        /// Its token, which a current Market can trade in too.
        token: Address,
    },
    /// A contract is there and is not the one that the deployment describes.
    #[error(
        "the deployment says {what} is {expected} but the Market at {market} says {actual}: \
         take the deployment file from whoever deployed this Market, or deploy again with `sublet chain deploy`"
    )]
    Mismatch {
        /// The fact that differs.
        what: &'static str,
        /// What the deployment says.
        expected: String,
        /// What the contract says.
        actual: String,
        /// The Market that was asked.
        market: Address,
    },
    /// The deployment file cannot be read or written.
    #[error(
        "cannot {what} {path}: {reason}; write one with `sublet chain deploy`, or set `chain.deployment`"
    )]
    File {
        /// `read` or `write`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// What the system or the parser said.
        reason: String,
    },
    /// The progress file of a deployment cannot be read or written.
    #[error(
        "cannot keep the deployment's progress in {path}: {reason}; choose a folder that you can write to, or remove a \
         damaged file to start anew"
    )]
    Progress {
        /// The file.
        path: PathBuf,
        /// What the system or the parser said.
        reason: String,
    },
    /// A contract refused a call before anything was sent: no gas was spent.
    #[error("the contract refused {call}: {text} ({name})")]
    Reverted {
        /// The call.
        call: &'static str,
        /// The name of the contract's error.
        name: String,
        /// The error in plain words.
        text: String,
    },
    /// A transaction was mined and failed: the gas is spent, nothing else has changed.
    #[error("{call} failed on chain in transaction {hash}: {text} ({name}); check the state, then try again")]
    Failed {
        /// The call.
        call: &'static str,
        /// The transaction.
        hash: B256,
        /// The name of the contract's error.
        name: String,
        /// The error in plain words.
        text: String,
    },
    /// The sender's native balance does not cover the gas.
    #[error(
        "{address} has {have} wei and {call} may cost {need} wei of gas: \
         send some of the chain's native currency to {address}"
    )]
    GasMoney {
        /// The call.
        call: &'static str,
        /// The sender.
        address: Address,
        /// Its native balance in wei.
        have: u128,
        /// The most that the transaction may cost in wei.
        need: u128,
    },
    /// The same, and nobody else has sent the call in its place.
    #[error(
        "{address} has no gas for {call}, and the provider's node has not sent it in its place ({why}): send some of \
         the chain's native currency to {address}"
    )]
    NotSentFor {
        /// The call.
        call: &'static str,
        /// Who has signed it.
        address: Address,
        /// What the other node said, or that it did not answer.
        why: String,
        /// It may be sent all the same.
        may_come: bool,
    },
    /// A transaction for someone else is not sent.
    #[error(transparent)]
    Denied(#[from] Denial),
    /// A wallet without gas asks for less time than a provider sends a transaction for.
    #[error("this wallet has no gas, and its provider sends only {rule}: ask for more time")]
    ShortTopUp {
        /// The top-ups that it sends.
        rule: String,
    },
    /// The chain asks for more per gas than the node may pay.
    #[error(
        "gas costs {base_fee} wei now, more than the cap of {cap} wei: \
         wait for a quieter time, or raise `chain.max_fee_gwei`"
    )]
    FeeTooHigh {
        /// The base fee of the newest block in wei per gas.
        base_fee: u128,
        /// The cap in wei per gas.
        cap: u128,
    },
    /// A transaction about a lease would cost more than the lease holds.
    #[error(
        "{call} may cost {fee} wei of gas now, and the lease holds no more than {at_stake} wei by `chain.native_price`: wait \
         for a quieter time, or correct that price"
    )]
    FeeAboveStake {
        /// The call.
        call: &'static str,
        /// What it would cost, in wei.
        fee: u128,
        /// What the lease holds, in wei.
        at_stake: u128,
    },
    /// A transaction was sent and is not known to be mined. It may still be: check the state before trying
    /// again.
    #[error(
        "{call} was sent as {hash} (nonce {nonce}) and is not mined after {seconds} s: check the state \
         before trying again, it may still be mined"
    )]
    Unconfirmed {
        /// The call.
        call: &'static str,
        /// The newest version of the transaction.
        hash: B256,
        /// Its nonce.
        nonce: u64,
        /// How long the node has waited.
        seconds: u64,
    },
    /// An earlier transaction of the same key is not mined, so nothing was sent: it would only wait behind that one.
    #[error(
        "{call} waits for an earlier transaction: {earlier}, sent as {hash} (nonce {nonce}), is not mined, although its fee \
         was raised; nothing was sent; raise `chain.max_fee_gwei` or wait for a quieter time"
    )]
    Blocked {
        /// The call.
        call: &'static str,
        /// The call of the earlier transaction.
        earlier: String,
        /// Its newest version.
        hash: B256,
        /// Its nonce.
        nonce: u64,
    },
    /// An earlier call of the same function was mined meanwhile, so nothing was sent: it may have been the same wish.
    #[error(
        "an earlier {call} was mined meanwhile, in {hash}, so this one was not sent: check the state, and \
         try again if it is still wanted"
    )]
    Overtaken {
        /// The call.
        call: &'static str,
        /// The earlier transaction.
        hash: B256,
    },
    /// What is to be sent cannot be written down first.
    #[error("nothing was sent, because the transaction cannot be recorded first: {0}")]
    Journal(JournalError),
    /// Another transaction of the same key took the nonce: this one will never be mined.
    #[error(
        "another transaction took nonce {nonce} of {address}, so {call} was not carried out: \
         is the same key used by another program? give the node a key of its own and try again"
    )]
    Superseded {
        /// The call.
        call: &'static str,
        /// The sender.
        address: Address,
        /// The nonce that was taken.
        nonce: u64,
    },
    /// The chain moved while a range of it was read.
    #[error("the chain changed while block {block} was read; the read is retried")]
    Moved {
        /// The block that changed, or is gone.
        block: u64,
    },
    /// The RPC knows less of the chain than was read before.
    #[error(
        "the RPC at {url} is at block {head}, below block {read} that was seen before: \
         wait until it has caught up, or name another in `chain.rpc_url` or `chain.fallback_rpc_urls`"
    )]
    Behind {
        /// The RPC, without anything that may be a secret.
        url: String,
        /// Its newest block.
        head: u64,
        /// The newest block that was seen.
        read: u64,
    },
    /// The endpoint has dropped old logs.
    #[error(
        "the RPC at {url} has pruned the logs of block {block}: set `chain.rpc_url` to one that keeps all logs"
    )]
    LogsPruned {
        /// The RPC, without anything that may be a secret.
        url: String,
        /// A block whose logs were asked for.
        block: u64,
    },
    /// Older logs are needed than were read.
    #[error(
        "the history from the RPC at {url} reaches back to block {since} only: repeat the command to read further, or set \
         `chain.rpc_url` to an endpoint that keeps all logs and serves wide ranges"
    )]
    HistoryCut {
        /// The RPC, without anything that may be a secret.
        url: String,
        /// The oldest block that was read.
        since: u64,
    },
    /// An endpoint tells a time that cannot be true, and no other one bears it out.
    #[error(
        "the RPC at {url} says that it is {ahead} s later than it can be, and no other endpoint says so: take it out of \
         `chain.rpc_url` or `chain.fallback_rpc_urls`, or set the clock of this host if that is wrong"
    )]
    TimeDisputed {
        /// The RPC, without anything that may be a secret.
        url: String,
        /// Seconds between its newest block and the time that is expected.
        ahead: u64,
    },
    /// Endpoints contradict each other about a lease, so nothing final is done about it.
    #[error(
        "the RPC at {url} and another endpoint say different things of the lease {lease}: nothing final is done about it \
         until they agree; if that lasts, take the wrong one out of `chain.fallback_rpc_urls`, or add a third"
    )]
    LeaseDisputed {
        /// The RPC in use, without anything that may be a secret.
        url: String,
        /// The lease.
        lease: B256,
    },
    /// No other endpoint can bear out what the one in use says of a lease.
    #[error(
        "no second endpoint can confirm now what the RPC at {url} says of the lease {lease}: trying again; after {patience} s \
         without one the first is believed"
    )]
    Unconfirmable {
        /// The RPC in use, without anything that may be a secret.
        url: String,
        /// The lease.
        lease: B256,
        /// How long a second endpoint is waited for in all.
        patience: u64,
    },
    /// The faucet was asked for on a chain where money is not free.
    #[error(
        "the chain at {url} is not a development chain ({version}) and has no faucet: get tokens and gas \
         from whoever runs the market"
    )]
    NotADevnet {
        /// The RPC, without anything that may be a secret.
        url: String,
        /// What the RPC says it is.
        version: String,
    },
    /// The faucet was asked for a token that the development chain's own key has not deployed.
    #[error(
        "this market has no faucet: its tokens are with {holder}, who can give some by `sublet wallet send`"
    )]
    NoFaucet {
        /// Whom the supply was minted to.
        holder: Address,
    },
    /// An address would get more from the faucet than it may.
    #[error(
        "the faucet gives an address at most {limit}, of which {address} can still get {left}: ask for less"
    )]
    FaucetLimit {
        /// Who has asked.
        address: Address,
        /// The limit, with the token's symbol.
        limit: String,
        /// What is left of it.
        left: String,
    },
    /// An answer or a log does not decode.
    #[error(
        "cannot decode {what} ({reason}): check that `chain.rpc_url` is the right chain and that this binary \
         is as new as the contracts"
    )]
    Decode {
        /// What was read.
        what: &'static str,
        /// What the decoder said.
        reason: String,
    },
    /// What is at the address does not answer as a price feed.
    #[error(
        "there is no price feed at {address}: give a contract with Chainlink's `AggregatorV3Interface` on this chain"
    )]
    NoPriceFeed {
        /// Where it was expected.
        address: Address,
    },
    /// A contract needs more gas than the chain or its endpoint allows a transaction.
    #[error(
        "cannot deploy the contracts, and no gas was spent: the largest ({bytes} bytes) needs about {gas} gas, this chain's \
         blocks hold {block_limit}, and {reason}; use a chain with higher gas limits, or an endpoint that estimates so much gas"
    )]
    ContractTooLarge {
        /// The size of its creation code.
        bytes: usize,
        /// What creating it takes.
        gas: u64,
        /// The gas limit of the newest block.
        block_limit: u64,
        /// How it showed.
        reason: String,
    },
    /// Signing failed, or the system gave no randomness.
    #[error("cannot sign: {0}; check the wallet's key")]
    Signing(String),
}

/// A private market's endpoint is the home's own node, which says the remedy itself.
fn refusal(url: &str, method: &str, reason: &str) -> String {
    if url == EMBEDDED_LABEL {
        return format!("the market's chain refused {method}: {reason}");
    }
    format!(
        "the RPC at {url} refused {method}: {reason}; check that `chain.rpc_url` is a full Ethereum JSON-RPC"
    )
}

impl ChainError {
    /// Whether the same call may succeed later without anybody's doing.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. }
                | Self::Embedded(_)
                | Self::Rpc { .. }
                | Self::FeeTooHigh { .. }
                | Self::FeeAboveStake { .. }
                | Self::Superseded { .. }
                | Self::Blocked { .. }
                | Self::Overtaken { .. }
                | Self::Journal(_)
                | Self::Moved { .. }
                | Self::Behind { .. }
                | Self::TimeDisputed { .. }
                | Self::LeaseDisputed { .. }
                | Self::Unconfirmable { .. }
        )
    }

    /// Whether the call may have been carried out in spite of the error: read the state before a second try.
    #[must_use]
    pub fn is_unclear(&self) -> bool {
        matches!(self, Self::Unconfirmed { .. } | Self::NotSentFor { may_come: true, .. })
    }

    /// The name of the contract's error, when a contract refused.
    #[must_use]
    pub fn revert_name(&self) -> Option<&str> {
        match self {
            Self::Reverted { name, .. } | Self::Failed { name, .. } => Some(name),
            _ => None,
        }
    }
}

/// The error of the storage behind a [`Journal`](crate::Journal), which is defined above this crate.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct JournalError(Arc<dyn Error + Send + Sync>);

impl JournalError {
    /// Wraps the storage's own error.
    pub fn new(error: impl Error + Send + Sync + 'static) -> Self {
        Self(Arc::new(error))
    }
}

pub(crate) fn unreadable_log(reason: impl ToString) -> ChainError {
    ChainError::Decode { what: "a log", reason: reason.to_string() }
}

/// The first line of a foreign text, cut to a bearable length and fit for a terminal.
pub(crate) fn clip(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default().chars();
    text::clean(&line.take(MAX_REASON).collect::<String>())
}
