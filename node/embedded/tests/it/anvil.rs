//! The transactions of a simulated market have the same results here as on anvil.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
    sync::Arc,
};

use alloy::{
    consensus::{Transaction as _, TxEnvelope},
    eips::Decodable2718 as _,
    sol_types::{SolCall as _, SolEvent as _},
};
use alloy_primitives::{Address, Bytes, keccak256};
use serde_json::{Value, json};
use sublet_chain::anvil::{Anvil, AnvilConfig};
use sublet_contracts::{CloudToken, Market};
use sublet_embedded::{Replica, Transaction, rpc::Rpc};

use crate::support::{HOST, ask, charter, founder, reader};

/// What depends on the chain's fees or on its blocks' hashes, or is not in every client's receipts.
const OWN_FIELDS: [&str; 5] =
    ["blockHash", "effectiveGasPrice", "blobGasPrice", "blobGasUsed", "blockTimestamp"];

/// Each block that has transactions, with its time.
fn simulate(seed: u64, settings: &str, dir: &Path) -> Vec<(u64, Vec<Bytes>)> {
    let me = std::env::current_exe().unwrap();
    let simulator = me.ancestors().map(|dir| dir.join("sublet-sim")).find(|path| path.is_file());
    let mut run = Command::new(simulator.expect("the simulator is not built: run `make build`"));
    let file = dir.join("blocks.json");
    let ran =
        run.arg(seed.to_string()).arg("--blocks").arg(&file).args(settings.split(' ')).output().unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()));
    serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap()
}

fn comparable(mut value: Value) -> Value {
    match &mut value {
        Value::Array(all) => all.iter_mut().for_each(|one| *one = comparable(one.take())),
        Value::Object(fields) => {
            fields.retain(|name, _| !OWN_FIELDS.contains(&name.as_str()));
            fields.values_mut().for_each(|one| *one = comparable(one.take()));
        }
        _ => {}
    }
    value
}

struct Pair {
    anvil: Anvil,
    rpc: Rpc,
}

impl Pair {
    async fn same(&self, method: &'static str, params: Value) -> Value {
        let theirs = comparable(self.anvil.ask(method, params.clone()).await.unwrap());
        assert_eq!(comparable(ask(&self.rpc, method, params.clone()).await), theirs, "{method} {params}");
        theirs
    }

    async fn same_call(&self, to: Address, input: Vec<u8>) -> Value {
        self.same("eth_call", json!([{ "to": to, "data": Bytes::from(input) }, "latest"])).await
    }
}

/// Returns how many leases were opened.
async fn compare(seed: u64, settings: &str) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let blocks = simulate(seed, settings, dir.path());
    let decode = |raw: &Bytes| TxEnvelope::decode_2718_exact(raw).unwrap();
    let mut charter = charter();
    charter.chain_id = decode(&blocks[0].1[0]).chain_id().unwrap();
    charter.created_at = blocks[0].0 - 1;
    let options =
        format!("--no-mining --order fifo --hardfork cancun --base-fee 0 --timestamp {}", charter.created_at);
    let extra = options.split(' ').map(Into::into).collect();
    let config =
        AnvilConfig { block_time: None, chain_id: Some(charter.chain_id), extra, ..AnvilConfig::default() };
    let replica = Arc::new(Replica::open(&dir.path().join("chain"), charter.clone()).unwrap());
    let pair = Pair { anvil: Anvil::start(config).await.unwrap(), rpc: reader(&replica) };

    let (mut accounts, mut receipts) = (BTreeSet::new(), Vec::new());
    for (time, raws) in &blocks {
        let mut ours = Vec::new();
        for raw in raws {
            let transaction = Transaction::decode(raw.clone(), charter.chain_id).unwrap();
            let sender = transaction.sender();
            if accounts.insert(sender) {
                pair.anvil.set_balance(sender, 1 << 100).await.unwrap();
            }
            pair.anvil.ask::<Value>("eth_sendRawTransaction", [raw]).await.unwrap();
            ours.push(transaction);
        }
        pair.anvil.order("evm_mine", [time]).await.unwrap();
        let included = replica.append((&founder(), HOST), *time, &ours).unwrap();
        assert!(included.iter().all(Result::is_ok), "{included:?}");
        for raw in raws {
            receipts.push(pair.same("eth_getTransactionReceipt", json!([keccak256(raw)])).await);
        }
    }

    let logs = pair.same("eth_getLogs", json!([{ "fromBlock": "0x0", "toBlock": "latest" }])).await;
    let mut emitters = BTreeMap::new();
    for log in logs.as_array().unwrap() {
        let address: Address = serde_json::from_value(log["address"].clone()).unwrap();
        emitters.entry(log["topics"][0].as_str().unwrap().to_owned()).or_insert(address);
        accounts.insert(address);
    }
    let market = emitters[&Market::LeaseOpened::SIGNATURE_HASH.to_string()];
    let token = emitters[&CloudToken::Transfer::SIGNATURE_HASH.to_string()];
    for account in accounts {
        pair.same_call(token, CloudToken::balanceOfCall { account }.abi_encode()).await;
        pair.same_call(market, Market::accountCall { maker: account }.abi_encode()).await;
        pair.same("eth_getTransactionCount", json!([account, "latest"])).await;
        pair.same("eth_getCode", json!([account, "latest"])).await;
    }
    let filter =
        json!([{ "fromBlock": "0x0", "address": market, "topics": [Market::LeaseOpened::SIGNATURE_HASH] }]);
    let leases = pair.same("eth_getLogs", filter).await.as_array().unwrap().len();
    let failed = receipts.iter().filter(|receipt| receipt["status"] != "0x1").count();
    println!(
        "seed {seed}: {} transactions, of which {failed} have reverted, and {leases} leases",
        receipts.len()
    );
    assert!(failed * 5 < receipts.len(), "the replay has left the simulated market's course");
    leases
}

#[tokio::test]
async fn a_small_market_has_the_same_receipts_logs_and_balances() {
    assert!(compare(1, "--minutes 8 --features --faults").await > 0);
}

mod private_suite {
    /// Without validators, who are drawn by the hashes of blocks, and without the simulator's stand-ins for other contracts.
    #[tokio::test]
    async fn markets_with_faults_have_the_same_receipts_logs_and_balances() {
        let mut leases = 0;
        for seed in [2, 3] {
            leases += super::compare(seed, "--minutes 10 --features storage,reservations,resale").await;
        }
        assert!(leases >= 10, "{leases}");
    }
}
