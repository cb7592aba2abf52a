//! A host's JSON-RPC endpoint.

use std::{borrow::Cow, sync::Arc, time::Duration};

use alloy::{
    eips::BlockNumberOrTag,
    primitives::{Address, B256, Bytes},
    rpc::{
        json_rpc::{RequestPacket, SerializedRequest},
        types::{Filter, TransactionRequest, state::StateOverride},
    },
    transports::{TransportErrorKind, TransportResult},
};
use async_trait::async_trait;
use axum::http::StatusCode;
use parking_lot::Mutex;
use revm::{
    context::TxEnv,
    context_interface::result::ExecutionResult,
    state::{AccountInfo, Bytecode},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sublet_chain::RpcTransport;

use super::{
    chain::{BASE_FEE, Block, FINALITY, FakeChain, GAS_LIMIT},
    evm::{self, CHAIN_ID, View},
};
use crate::{dice, host::Host};

#[derive(Debug)]
pub(crate) struct FakeRpc {
    pub(crate) host: Host,
    pub(crate) chain: Arc<Mutex<FakeChain>>,
}

#[async_trait]
impl RpcTransport for FakeRpc {
    async fn post(
        &self,
        _: &str,
        request: &RequestPacket,
    ) -> TransportResult<(StatusCode, Option<Duration>, String)> {
        self.host.delay(dice::between(1..=20)).await;
        for method in request.method_names() {
            *self.host.state().requests.entry(method.to_owned()).or_default() += 1;
        }
        let (faults, mut chain) = (self.host.state(), self.chain.lock());
        if faults.rpc_down {
            return Err(TransportErrorKind::custom_str("connection refused"));
        }
        let head = chain.head().saturating_sub(if dice::chance(50) { faults.rpc_lag } else { 0 });
        let mut server = Server { chain: &mut chain, head };
        let body = match request {
            RequestPacket::Single(request) => server.respond(request),
            RequestPacket::Batch(requests) => {
                requests.iter().map(|request| server.respond(request)).collect()
            }
        };
        if dice::chance(faults.rpc_loss_percent) {
            return Err(TransportErrorKind::custom_str("connection reset"));
        }
        Ok((StatusCode::OK, None, body.to_string()))
    }
}

/// A result, or a JSON-RPC error object.
type Answer<T = Value> = Result<T, Value>;

fn refusal(message: impl ToString) -> Value {
    json!({ "code": -32_000, "message": message.to_string() })
}

fn parse<T: DeserializeOwned>(value: &Value) -> Answer<T> {
    T::deserialize(value).map_err(refusal)
}

fn quantity(number: u64) -> Value {
    format!("{number:#x}").into()
}

/// Answers as a server that has the blocks up to `head`.
struct Server<'a> {
    chain: &'a mut FakeChain,
    head: u64,
}

impl Server<'_> {
    fn respond(&mut self, request: &SerializedRequest) -> Value {
        let params =
            request.params().and_then(|raw| serde_json::from_str(raw.get()).ok()).unwrap_or_default();
        let mut response = json!({ "jsonrpc": "2.0", "id": request.id() });
        match self.answer(request.method(), &params) {
            Ok(result) => response["result"] = result,
            Err(error) => response["error"] = error,
        }
        response
    }

    fn answer(&mut self, method: &str, params: &Value) -> Answer {
        let first = &params[0];
        let account = || Answer::Ok(evm::account(&self.block(&params[1])?.state, parse(first)?));
        Ok(match method {
            "eth_chainId" => quantity(CHAIN_ID),
            "eth_blockNumber" => quantity(self.head),
            "eth_gasPrice" => quantity(2 * BASE_FEE),
            "eth_maxPriorityFeePerGas" => quantity(BASE_FEE),
            "eth_getBlockByNumber" => self.block(first).map_or(Value::Null, block_json),
            "eth_getBalance" => json!(account()?.balance),
            "eth_getCode" => json!(account()?.code.unwrap_or_default().original_bytes()),
            "eth_getTransactionCount" => {
                let (from, mut nonce): (Address, _) = (parse(first)?, account()?.nonce);
                while params[1] == "pending" && self.chain.pool.contains_key(&(nonce, from)) {
                    nonce += 1;
                }
                quantity(nonce)
            }
            "eth_call" => json!(self.call(params, GAS_LIMIT)?.into_output()),
            "eth_estimateGas" => {
                let mut gas = self.call(params, GAS_LIMIT)?.tx_gas_used();
                while gas < GAS_LIMIT && self.call(params, gas).is_err() {
                    gas += gas / 8;
                }
                quantity(gas)
            }
            "eth_getLogs" => self.logs(first)?,
            "eth_sendRawTransaction" => json!(self.chain.submit(&parse::<Bytes>(first)?).map_err(refusal)?),
            "eth_getTransactionReceipt" => {
                let mined =
                    self.chain.mined.get(&parse::<B256>(first)?).filter(|mined| mined.block <= self.head);
                mined.map_or(Value::Null, |mined| mined.receipt.clone())
            }
            "eth_getTransactionByHash" => self.transaction(parse(first)?).unwrap_or_default(),
            _ => {
                return Err(
                    json!({ "code": -32_601, "message": format!("the method {method} does not exist") }),
                );
            }
        })
    }

    fn block(&self, tag: &Value) -> Answer<&Block> {
        let number = match parse(tag)? {
            Some(BlockNumberOrTag::Number(number)) => number,
            Some(BlockNumberOrTag::Earliest) => 0,
            Some(BlockNumberOrTag::Safe | BlockNumberOrTag::Finalized) => self.head.saturating_sub(FINALITY),
            _ => self.head,
        };
        self.chain
            .blocks
            .get(&number)
            .filter(|_| number <= self.head)
            .ok_or_else(|| refusal("header not found"))
    }

    fn call(&self, params: &Value, gas_limit: u64) -> Answer<ExecutionResult> {
        let (request, block) = (parse::<TransactionRequest>(&params[0])?, self.block(&params[1])?);
        let mut state = Cow::Borrowed(&*block.state);
        for (address, account) in parse::<Option<StateOverride>>(&params[2])?.into_iter().flatten() {
            let code = Bytecode::new_raw(account.code.ok_or_else(|| refusal("only code can be overridden"))?);
            state.to_mut().insert_account_info(address, AccountInfo::default().with_code(code));
        }
        let caller = request.from.unwrap_or_default();
        let tx = TxEnv {
            caller,
            nonce: evm::account(&state, caller).nonce,
            gas_price: request.max_fee_per_gas.unwrap_or_default(),
            kind: request.to.unwrap_or_default(),
            value: request.value.unwrap_or_default(),
            data: request.input.into_input().unwrap_or_default(),
            gas_limit: request.gas.map_or(gas_limit, |allowed| allowed.min(gas_limit)),
            ..TxEnv::default()
        };
        let view =
            View { state: &state, header: &block.header, hash_of: &|number| self.chain.hash_of(number) };
        match view.execute(tx).map_err(refusal)?.result {
            ExecutionResult::Revert { output, .. } => {
                Err(json!({ "code": 3, "message": "execution reverted", "data": output }))
            }
            ExecutionResult::Halt { reason, .. } => Err(refusal(format!("{reason:?}"))),
            success => Ok(success),
        }
    }

    fn logs(&self, query: &Value) -> Answer {
        let filter: Filter = parse(query)?;
        let (from, to) = match filter.get_block_hash() {
            Some(hash) => {
                let found = self.chain.blocks.range(..=self.head).rfind(|(_, block)| block.hash == hash);
                found.map(|(number, _)| (*number, *number)).ok_or_else(|| refusal("unknown block"))?
            }
            None => {
                (self.block(&query["fromBlock"])?.header.number, self.block(&query["toBlock"])?.header.number)
            }
        };
        let logs = (from..=to).flat_map(|number| &self.chain.blocks[&number].logs);
        Ok(logs.filter(|log| filter.matches(&log.inner)).map(|log| json!(log)).collect())
    }

    fn transaction(&self, hash: B256) -> Option<Value> {
        let mined = self.chain.mined.get(&hash);
        let pooled =
            self.chain.pool.iter().find(|(_, tx)| *tx.tx_hash() == hash).map(|((_, from), tx)| (*from, tx));
        let (from, tx) = mined.map(|mined| (mined.from, &mined.tx)).or(pooled)?;
        let mut tx = json!(tx);
        tx["from"] = json!(from);
        for field in ["blockHash", "blockNumber", "transactionIndex"] {
            tx[field] =
                json!(mined.filter(|mined| mined.block <= self.head).map(|mined| &mined.receipt[field]));
        }
        Some(tx)
    }
}

fn block_json(block: &Block) -> Value {
    let mut value = json!(block.header);
    (value["hash"], value["transactions"], value["uncles"]) =
        (json!(block.hash), json!(block.transactions), json!([]));
    value
}
