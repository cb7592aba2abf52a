use sublet_base::phase::BuyerPhase;
use sublet_market::samples;

use super::*;
use crate::{Purchase, UsageLog, WRITER_KEY};

fn log(lease: u8, until: u64) -> UsageLog {
    UsageLog { until, next: 1, ..UsageLog::new(B256::repeat_byte(lease)) }
}

fn archive(store: &Store, log: &UsageLog) {
    store.put(log).unwrap();
    store.archive::<UsageLog>(&log.key()).unwrap();
}

/// Writes as a release without indexes does.
fn insert(store: &Store, table: &'static str, key: &[u8], value: &impl serde::Serialize) {
    let bytes = encode(table, value).unwrap();
    store.0.transact(|tx| Ok(tx.open_table(definition(table))?.insert(key, &*bytes).map(drop)?)).unwrap();
}

fn store() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(&dir.path().join("db")).unwrap();
    (dir, store)
}

#[test]
fn a_lookup_equals_a_scan_after_any_sequence_of_changes() {
    let (_dir, store) = store();
    let sorted = |mut logs: Vec<UsageLog>| {
        logs.sort_by_key(|log| (log.lease, log.until));
        logs
    };
    for step in 0_u32..300 {
        let [action, lease, until, moment, ..] = alloy_primitives::keccak256(step.to_be_bytes()).0;
        let (log, moment) = (log(lease % 6, u64::from(until % 8) * 100), u64::from(moment % 9) * 100);
        match action % 4 {
            0 => store.put(&log).unwrap(),
            1 => archive(&store, &log),
            2 => store.remove::<UsageLog>(&log.key()).unwrap(),
            _ => drop(store.restore::<UsageLog>(&log.key(), |old| old.until = log.until).unwrap()),
        }
        let mut scanned = store.all_and_past::<UsageLog>().unwrap();
        scanned.retain(|log| log.until < moment);
        assert_eq!(sorted(store.usage().logs_before(moment).unwrap()), sorted(scanned), "step {step}");
    }
}

/// One of six purchases, whose indexed fields follow the bits of `shape`.
fn purchase(id: u8, shape: u8) -> Purchase {
    let bid =
        samples::key(2).sign(samples::bid_of(&samples::key(2), &samples::spec(), 1), &samples::domain());
    let mut one = Purchase::new(B256::repeat_byte(id % 6), bid, samples::spec(), samples::manifest());
    let has = |bit: u8| shape >> bit & 1 == 1;
    one.phase = [BuyerPhase::Seeking, BuyerPhase::Leased, BuyerPhase::Leased, BuyerPhase::Done]
        [usize::from(shape % 4)];
    (one.pooled, one.policy.top_up_budget) = (has(2), has(3).into());
    one.manifest.hostname = Some(if has(4) { "web" } else { "db" }.into());
    (one.continues, one.manifest.disk_of) = (has(5).then_some(B256::ZERO), has(6).then_some(B256::ZERO));
    one
}

fn assert_lookups_equal_scans(store: &Store) {
    let ids = |all: Vec<Purchase>| all.iter().map(|one| one.id).collect::<Vec<_>>();
    let scan = |is_wanted: fn(&Purchase) -> bool| ids(store.all_where(is_wanted).unwrap());
    assert_eq!(
        ids(store.purchases_called("web").unwrap()),
        scan(|one| one.is_open() && one.called() == "web")
    );
    assert_eq!(
        ids(store.reserving_purchases().unwrap()),
        scan(|one| one.is_open() && !(one.pooled && one.phase == BuyerPhase::Leased))
    );
    assert_eq!(
        ids(store.renewable_purchases().unwrap()),
        scan(|one| !one.pooled || one.policy.top_up_budget > 0)
    );
    let open = scan(|one| one.continues.or(one.manifest.disk_of).is_some());
    let past = ids(store.past_successors(B256::ZERO).unwrap());
    assert_eq!(ids(store.successors(B256::ZERO).unwrap()), [open, past].concat());
}

#[test]
fn a_lookup_of_open_purchases_equals_a_scan_after_any_sequence_of_changes() {
    let (_dir, store) = store();
    for step in 0_u32..400 {
        let [action, id, shape, ..] = alloy_primitives::keccak256(step.to_be_bytes()).0;
        let new = purchase(id, shape);
        let key = new.key();
        match action % 6 {
            0 | 1 => store.put(&new).unwrap(),
            2 => drop(store.update(&key, |old| *old = new).unwrap()),
            3 => store.archive::<Purchase>(&key).unwrap(),
            4 => store.remove::<Purchase>(&key).unwrap(),
            _ => drop(store.restore(&key, |old| *old = new).unwrap()),
        }
        assert_lookups_equal_scans(&store);
    }
}

#[test]
fn open_purchases_that_a_release_without_indexes_wrote_are_found() {
    let (dir, store) = store();
    store.put(&purchase(1, 0)).unwrap();
    for one in [purchase(1, 3), purchase(2, 16)] {
        insert(&store, Purchase::TABLE, &one.key(), &one);
    }
    store.put_meta(WRITER_KEY, &"sublet 0.1.0").unwrap();
    drop(store);
    let store = Store::open(&dir.path().join("db")).unwrap();
    assert_eq!(store.reserving_purchases().unwrap().len(), 1);
    assert_lookups_equal_scans(&store);
}

#[test]
fn what_a_release_without_indexes_archived_is_found_beside_an_unreadable_record() {
    let (dir, store) = store();
    archive(&store, &log(1, 5));
    for log in [log(1, 50), log(2, 7)] {
        insert(&store, UsageLog::PAST_TABLE, &log.key(), &log);
    }
    insert(&store, UsageLog::PAST_TABLE, b"bad", &"no log");
    store.put_meta(WRITER_KEY, &"sublet 0.1.0").unwrap();
    drop(store);
    let store = Store::open(&dir.path().join("db")).unwrap();
    assert_eq!(store.usage().logs_before(10).unwrap(), [log(2, 7)]);

    store.copy_to(&dir.path().join("copy")).unwrap();
    let copy = Store::open(&dir.path().join("copy")).unwrap();
    assert_eq!(copy.usage().logs_before(10).unwrap(), [log(2, 7)]);
}

#[test]
fn a_log_that_grew_while_it_was_anchored_is_still_to_anchor() {
    let (_dir, store) = store();
    archive(&store, &log(1, 5));
    store.put(&log(2, 5)).unwrap();
    let anchored = store.usage().logs_to_anchor().unwrap();
    assert_eq!(anchored.len(), 2);
    let grown = UsageLog { next: 2, ..log(2, 9) };
    archive(&store, &grown);
    store.usage().mark_anchored(&anchored).unwrap();
    assert_eq!(store.usage().logs_to_anchor().unwrap(), [grown]);
}
