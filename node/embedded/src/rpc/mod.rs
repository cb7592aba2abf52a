//! Ethereum's JSON-RPC over a copy of the chain. No method moves the clock, signs, or acts for another account.

mod blocks;
mod calls;
mod http;
mod logs;
mod request;

use std::{fmt::Debug, sync::Arc};

use alloy_primitives::{B256, Bytes};
use async_trait::async_trait;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

pub use self::http::routes;
use self::request::{Failure, Params, Reader, quantity};
use crate::{Error, Replica, Sequencer, Transaction, error::blocking, faucet::Faucet};

/// Requests in one batch.
const MAX_BATCH: usize = 100;
/// Reads that run at once. A call takes at most a second or so.
const MAX_READS: usize = 4;

/// Where an endpoint's transactions go.
#[async_trait]
pub trait Submit: Debug + Send + Sync {
    /// Returns once the transaction is in a block of the endpoint's copy.
    ///
    /// # Errors
    /// After [`Error::Refused`] and [`Error::Unreachable`] it is in no block, and otherwise it may be.
    async fn submit(&self, transaction: Transaction) -> Result<(), Error>;

    /// Why the copy must not be read yet, if it may be behind the market.
    fn waits_for(&self) -> Option<String> {
        None
    }
}

#[async_trait]
impl Submit for Sequencer {
    async fn submit(&self, transaction: Transaction) -> Result<(), Error> {
        Self::submit(self, vec![transaction]).await.map(drop)
    }
}

/// An endpoint. Clones share it.
#[derive(Debug, Clone)]
pub struct Rpc {
    replica: Arc<Replica>,
    submit: Arc<dyn Submit>,
    reads: Arc<Semaphore>,
    faucet: Option<Arc<Faucet>>,
}

impl Rpc {
    /// An endpoint that reads `replica`.
    #[must_use]
    pub fn new(replica: Arc<Replica>, submit: Arc<dyn Submit>) -> Self {
        Self { replica, submit, reads: Arc::new(Semaphore::new(MAX_READS)), faucet: None }
    }

    /// The endpoint of a development chain.
    pub(crate) fn with_faucet(self, faucet: Arc<Faucet>) -> Self {
        Self { faucet: Some(faucet), ..self }
    }

    /// The response to a request or a batch.
    ///
    /// # Errors
    /// Why there is none for now. A transaction in the request may be in a block all the same.
    pub async fn respond(&self, body: &[u8]) -> Result<Value, String> {
        self.submit.waits_for().map_or(Ok(()), Err)?;
        match serde_json::from_slice(body) {
            Err(error) => Failure::unreadable(&error).response(Value::Null),
            Ok(Value::Array(batch)) if (1..=MAX_BATCH).contains(&batch.len()) => {
                let mut responses = Vec::new();
                for request in batch {
                    responses.push(self.respond_to(request).await?);
                }
                Ok(responses.into())
            }
            Ok(Value::Array(_)) => {
                Failure::invalid(format!("a batch has 1 to {MAX_BATCH} requests")).response(Value::Null)
            }
            Ok(request) => self.respond_to(request).await,
        }
    }

    async fn respond_to(&self, mut request: Value) -> Result<Value, String> {
        let mut take = |field: &str| request.get_mut(field).map(Value::take).unwrap_or_default();
        let id = take("id");
        let answer = match (take("method"), take("params")) {
            (Value::String(method), Value::Array(params)) => self.answer(method, Params(params)).await,
            (Value::String(method), Value::Null) => self.answer(method, Params(Vec::new())).await,
            _ => Err(Failure::invalid("a request is an object with a method, and a list of params")),
        };
        match answer {
            Ok(result) => Ok(json!({ "jsonrpc": "2.0", "id": id, "result": result })),
            Err(failure) => failure.response(id),
        }
    }

    async fn answer(&self, method: String, params: Params) -> Result<Value, Failure> {
        let chain_id = self.replica.charter().chain_id;
        let faucet = || self.faucet.as_ref().ok_or_else(|| Failure::no_method(&method));
        Ok(match method.as_str() {
            "web3_clientVersion" if self.faucet.is_some() => {
                concat!("sublet-devnet/", env!("CARGO_PKG_VERSION")).into()
            }
            "web3_clientVersion" => concat!("sublet/", env!("CARGO_PKG_VERSION")).into(),
            "net_version" => chain_id.to_string().into(),
            "net_listening" => true.into(),
            "eth_chainId" => quantity(chain_id),
            "eth_syncing" => false.into(),
            "eth_accounts" => json!([]),
            "eth_blockNumber" => quantity(self.replica.tip().head.number),
            "eth_gasPrice" => quantity(self.replica.charter().gas_price()),
            "eth_maxPriorityFeePerGas" => quantity(0),
            "sublet_giveGas" => json!(faucet()?.give_gas(params.at(0)?, params.at(1)?).await?),
            "sublet_giveTokens" => {
                json!(faucet()?.give_tokens(params.at(0)?, params.at(1)?, params.at(2)?).await?)
            }
            "eth_sendRawTransaction" => json!(self.send(params.at(0)?).await?),
            _ => {
                let _turn = self.reads.acquire().await.map_err(|_| Error::Stopping)?;
                let replica = Arc::clone(&self.replica);
                blocking(move || {
                    replica.read(|history| Ok(read(&Reader::new(&replica, history)?, &method, &params)))
                })
                .await??
            }
        })
    }

    async fn send(&self, raw: Bytes) -> Result<B256, Error> {
        let transaction = Transaction::decode(raw, self.replica.charter().chain_id)?;
        let hash = transaction.hash();
        self.submit.submit(transaction).await.map(|()| hash)
    }
}

fn read(reader: &Reader<'_>, method: &str, params: &Params) -> Result<Value, Failure> {
    match method {
        "eth_getBlockByNumber" | "eth_getBlockByHash" => blocks::block(reader, params),
        "eth_getBlockTransactionCountByNumber" | "eth_getBlockTransactionCountByHash" => {
            blocks::count(reader, params)
        }
        "eth_getBlockReceipts" => blocks::receipts(reader, params),
        "eth_getTransactionByHash" => blocks::transaction(reader, params),
        "eth_getTransactionReceipt" => blocks::receipt(reader, params),
        "eth_feeHistory" => blocks::fee_history(reader, params),
        "eth_getBalance" => Ok(json!(calls::account(reader, params)?.balance)),
        "eth_getTransactionCount" => Ok(quantity(calls::account(reader, params)?.nonce)),
        "eth_getCode" => calls::code(reader, params),
        "eth_getStorageAt" => calls::storage(reader, params),
        "eth_call" => calls::call(reader, params),
        "eth_estimateGas" => calls::estimate(reader, params),
        "eth_getLogs" => logs::query(reader, params),
        _ => Err(Failure::no_method(method)),
    }
}
