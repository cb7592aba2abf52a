//! A member's copy executes the host's blocks again, and keeps only what the founder has signed.

use serde_json::json;
use sublet_embedded::{Charter, Error, Replica};

use crate::support::{
    BEGINNING, HOST, append, ask, charter, founder, key, number, open, reader, recorder, transaction,
};

/// A block with two transactions, one without, and one with a third.
fn fill(replica: &Replica, last_value: u64) {
    append(replica, &[transaction(0, 0), transaction(1, 5)]).unwrap();
    append(replica, &[]).unwrap();
    append(replica, &[transaction(2, last_value)]).unwrap();
}

#[tokio::test]
async fn a_copy_comes_to_the_hosts_state_at_every_block() {
    let dir = tempfile::tempdir().unwrap();
    let [host, copy] = ["host", "copy"].map(|name| open(&dir.path().join(name)));
    fill(&host, 7);
    for _ in 0..2 {
        copy.import(&host.blocks(1).unwrap(), false).unwrap();
        assert_eq!(copy.tip().head, host.tip().head);
    }
    let rpc = reader(&copy);
    let mut stored = Vec::new();
    for block in ["0x2", "0x3"] {
        stored.push(number(&ask(&rpc, "eth_getStorageAt", json!([recorder(), "0x7", block])).await));
    }
    assert_eq!(stored, [0, 7]);
}

#[test]
fn a_block_that_was_changed_or_is_of_another_key_is_refused_with_all_that_came_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let [host, copy, forger] = ["host", "copy", "forger"].map(|name| open(&dir.path().join(name)));
    fill(&host, 7);
    let changed = |change: fn(&mut sublet_embedded::Block)| {
        let mut blocks = host.blocks(1).unwrap();
        change(&mut blocks[2]);
        blocks
    };
    forger.append((&key(3), HOST), BEGINNING, &[]).unwrap();
    for blocks in [
        changed(|block| block.timestamp += 1),
        changed(|block| block.number += 1),
        changed(|block| block.transactions.clear()),
        changed(|block| block.transactions[0] = transaction(2, 8).raw().clone()),
        changed(|block| block.transactions.push(vec![1, 2, 3].into())),
        forger.blocks(1).unwrap(),
    ] {
        assert!(matches!(copy.import(&blocks, true), Err(Error::BadBlock { .. })));
        assert_eq!(copy.tip().head.number, 0);
    }
}

#[test]
fn a_rewritten_history_replaces_only_blocks_without_transactions() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second, idle] = ["first", "second", "idle"].map(|name| open(&dir.path().join(name)));
    fill(&first, 7);
    fill(&second, 8);
    let before = first.tip().head;
    assert!(matches!(first.import(&second.blocks(1).unwrap(), true), Err(Error::Fork(3))));
    assert_eq!(first.tip().head, before);

    idle.import(&first.blocks(1).unwrap()[..2], false).unwrap();
    append(&idle, &[]).unwrap();
    assert!(matches!(idle.import(&second.blocks(1).unwrap(), false), Err(Error::Fork(3))));
    idle.import(&second.blocks(1).unwrap(), true).unwrap();
    assert_eq!(idle.tip().head, second.tip().head);
}

#[test]
fn a_transaction_counts_once_and_the_clock_never_goes_back() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(&dir.path().join("host"));
    fill(&host, 7);
    let before = host.tip().head;
    let again = host.append((&founder(), HOST), BEGINNING, &[transaction(1, 5), transaction(1, 6)]).unwrap();
    assert!(
        again[0] == Ok(1) && again[1].as_ref().is_err_and(|why| why.starts_with("nonce too low")),
        "{again:?}"
    );
    assert_eq!(host.tip().head, before);
    host.append((&founder(), HOST), BEGINNING - 100, &[]).unwrap();
    assert_eq!(host.tip().head.timestamp, before.timestamp);
}

#[test]
fn the_file_of_another_market_or_a_damaged_one_is_refused_with_the_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("chain");
    fill(&open(&path), 7);
    let other = Charter::new("other", founder().address(), BEGINNING);
    assert!(matches!(Replica::open(&path, other), Err(Error::OtherChain(_))));
    std::fs::write(&path, vec![0xa5; 100_000]).unwrap();
    let said = Replica::open(&path, charter()).unwrap_err().to_string();
    assert!(said.contains("sublet market reset"), "{said}");
}
