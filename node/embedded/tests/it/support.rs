//! A chain in a temporary folder.

use std::{path::Path, sync::Arc};

use alloy_primitives::{Address, B256, Bytes, TxKind, bytes};
use async_trait::async_trait;
use serde_json::{Value, json};
use sublet_embedded::{
    Charter, Error, Replica, Transaction,
    rpc::{Rpc, Submit},
};
use sublet_market::OrderKey;

pub(crate) const HOST: B256 = B256::repeat_byte(9);
pub(crate) const BEGINNING: u64 = 1_800_000_000;
/// Creates a contract that stores the first word of its input in the slot of that number, and logs it.
const RECORDER: Bytes = bytes!("6a5f358080555f5260205fa05f52600b6015f3");

pub(crate) fn key(byte: u8) -> OrderKey {
    OrderKey::from_bytes(&[byte; 32]).unwrap()
}

pub(crate) fn founder() -> OrderKey {
    key(1)
}

pub(crate) fn charter() -> Charter {
    Charter::new("lab", founder().address(), BEGINNING)
}

pub(crate) fn open(path: &Path) -> Arc<Replica> {
    Arc::new(Replica::open(path, charter()).unwrap())
}

pub(crate) fn recorder() -> Address {
    key(2).address().create(0)
}

/// A user's transaction. The first creates the recorder, and each later one records `value`.
pub(crate) fn transaction(nonce: u64, value: u64) -> Transaction {
    let call = match nonce {
        0 => (TxKind::Create, RECORDER),
        _ => (recorder().into(), B256::left_padding_from(&value.to_be_bytes()).into()),
    };
    Transaction::sign(&key(2), charter().chain_id, nonce, call, 200_000).unwrap()
}

/// Makes a block a second after the newest.
pub(crate) fn append(replica: &Replica, transactions: &[Transaction]) -> Result<(), Error> {
    let results = replica.append((&founder(), HOST), replica.tip().head.timestamp + 1, transactions)?;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    Ok(())
}

/// In place of a sequencer, for endpoints that only read.
#[derive(Debug)]
struct FakeSequencer;

#[async_trait]
impl Submit for FakeSequencer {
    async fn submit(&self, _: Transaction) -> Result<(), Error> {
        Err(Error::Refused("this endpoint only reads".to_owned()))
    }
}

pub(crate) fn reader(replica: &Arc<Replica>) -> Rpc {
    Rpc::new(Arc::clone(replica), Arc::new(FakeSequencer))
}

pub(crate) async fn respond(rpc: &Rpc, method: &str, params: Value) -> Value {
    let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
    rpc.respond(request.to_string().as_bytes()).await.unwrap()
}

pub(crate) async fn ask(rpc: &Rpc, method: &str, params: Value) -> Value {
    let mut response = respond(rpc, method, params).await;
    assert!(response["error"].is_null(), "{method}: {response}");
    response["result"].take()
}

pub(crate) fn number(quantity: &Value) -> u64 {
    u64::from_str_radix(quantity.as_str().unwrap().trim_start_matches("0x"), 16).unwrap()
}
