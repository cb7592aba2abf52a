//! What the endpoint refuses.

use std::sync::Arc;

use alloy_primitives::{Address, Bytes, hex};
use axum::{
    body::Body,
    http::{Request, StatusCode},
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::{Value, json};
use sublet_embedded::{
    Sequencer, Transaction,
    rpc::{Rpc, routes},
};
use tower::ServiceExt as _;

use crate::support::{
    HOST, append, ask, charter, founder, key, open, reader, recorder, respond, transaction,
};

#[tokio::test]
async fn no_method_moves_the_clock_signs_or_impersonates() {
    let dir = tempfile::tempdir().unwrap();
    let rpc = reader(&open(&dir.path().join("chain")));
    let methods = "evm_mine evm_increaseTime evm_setNextBlockTimestamp evm_revert anvil_setBalance anvil_setCode \
        anvil_impersonateAccount hardhat_impersonateAccount eth_sendTransaction eth_sign personal_sign debug_setHead \
        sublet_giveGas sublet_giveTokens";
    for method in methods.split_whitespace() {
        assert_eq!(respond(&rpc, method, json!([])).await["error"]["code"], -32_601, "{method}");
    }
}

#[tokio::test]
async fn an_oversized_request_is_refused_before_its_end_has_come() {
    let dir = tempfile::tempdir().unwrap();
    let routes = routes(reader(&open(&dir.path().join("chain"))));
    let endless = futures::stream::repeat_with(|| Ok::<_, std::io::Error>(vec![b' '; 65_536]));
    let response =
        routes.oneshot(Request::post("/").body(Body::from_stream(endless)).unwrap()).await.unwrap();
    assert_eq!(response.status(), StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test]
async fn malformed_requests_and_transactions_get_a_short_error_and_make_no_block() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(&dir.path().join("chain"));
    let (sequencer, task) = Sequencer::new(Arc::clone(&replica), founder(), HOST);
    tokio::spawn(task);
    let rpc = Rpc::new(Arc::clone(&replica), Arc::new(sequencer));
    ask(&rpc, "eth_sendRawTransaction", json!([transaction(0, 0).raw()])).await;
    let last_work = replica.tip().head.last_work;

    let batch = Value::from(vec![json!({ "method": "eth_chainId" }); 101]).to_string();
    for body in ["", "{", "[]", "null", "7", r#"{"method":5}"#, &"[".repeat(100_000), &batch] {
        let response = rpc.respond(body.as_bytes()).await.unwrap();
        assert!(response["error"]["code"].is_i64() && response.to_string().len() < 400, "{response}");
    }
    let sign = |chain_id, nonce, gas| {
        Transaction::sign(&key(2), chain_id, nonce, (Address::ZERO.into(), Bytes::new()), gas)
            .unwrap()
            .raw()
            .to_vec()
    };
    let own = charter().chain_id;
    for (raw, expected) in [
        (vec![0; 200_000], "oversized"),
        (Vec::new(), "invalid transaction"),
        ([sign(own, 1, 21_000), vec![0]].concat(), "invalid transaction"),
        (sign(1, 1, 21_000), "invalid chain id"),
        (sign(own, 0, 21_000), "nonce too low"),
        (sign(own, 2, 21_000), "nonce too high"),
        (sign(own, 1, 20_999), "intrinsic gas too low"),
    ] {
        let response = respond(&rpc, "eth_sendRawTransaction", json!([hex::encode_prefixed(raw)])).await;
        assert!(
            response["error"]["message"].as_str().is_some_and(|said| said.contains(expected)),
            "{response}"
        );
    }
    assert_eq!(replica.tip().head.last_work, last_work);
}

#[tokio::test]
async fn any_parameters_get_a_result_or_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(&dir.path().join("chain"));
    append(&replica, &[transaction(0, 0), transaction(1, 5)]).unwrap();
    let rpc = reader(&replica);
    let methods: Vec<&str> = "getBlockByNumber getBlockByHash getBlockTransactionCountByNumber getBlockReceipts \
        getTransactionByHash getTransactionReceipt feeHistory getBalance getTransactionCount getCode getStorageAt call \
        estimateGas getLogs sendRawTransaction"
        .split_whitespace()
        .collect();
    let most = "0xffffffffffffffff";
    // The creation loops until its gas is used up.
    let values = json!([
        null, true, -1, 1e300, "", "0x", "0x0", "0x1", most, "latest", "pending", [], [50, 101], {}, recorder(),
        replica.tip().head.hash, { "to": recorder(), "gas": most }, { "to": recorder(), "value": most },
        { "data": "0x5b5f56", "gas": "0x20000" }, { "fromBlock": most, "toBlock": "0x0" }, { "fromBlock": "0x0", "toBlock": most },
    ]);
    let values = values.as_array().unwrap();
    let mut random = StdRng::seed_from_u64(1);
    let mut results = 0;
    for _ in 0..3_000 {
        let method = format!("eth_{}", methods[random.random_range(0..methods.len())]);
        let count = random.random_range(0..4);
        let params: Value =
            (0..count).map(|_| values[random.random_range(0..values.len())].clone()).collect();
        let response = respond(&rpc, &method, params).await;
        assert_ne!(response.get("result").is_some(), response.get("error").is_some(), "{response}");
        results += usize::from(response.get("result").is_some());
    }
    assert!(results > 50, "only {results} requests have reached a method");
}
