use super::*;
use crate::{UsageLog, WRITER_KEY};

fn log(lease: u8, until: u64) -> UsageLog {
    UsageLog { until, next: 1, ..UsageLog::new(B256::repeat_byte(lease)) }
}

fn archive(store: &Store, log: &UsageLog) {
    store.put(log).unwrap();
    store.archive::<UsageLog>(&log.key()).unwrap();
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
        assert_eq!(sorted(store.usage_logs_before(moment).unwrap()), sorted(scanned), "step {step}");
    }
}

#[test]
fn what_a_release_without_indexes_archived_is_found_beside_an_unreadable_record() {
    let (dir, store) = store();
    archive(&store, &log(1, 5));
    for log in [log(1, 50), log(2, 7)] {
        store.insert(UsageLog::PAST_TABLE, &log.key(), &log).unwrap();
    }
    store.insert(UsageLog::PAST_TABLE, b"bad", &"no log").unwrap();
    store.put_meta(WRITER_KEY, &"sublet 0.1.0").unwrap();
    drop(store);
    let store = Store::open(&dir.path().join("db")).unwrap();
    assert_eq!(store.usage_logs_before(10).unwrap(), [log(2, 7)]);

    store.copy_to(&dir.path().join("copy")).unwrap();
    let copy = Store::open(&dir.path().join("copy")).unwrap();
    assert_eq!(copy.usage_logs_before(10).unwrap(), [log(2, 7)]);
}

#[test]
fn a_log_that_grew_while_it_was_anchored_is_still_to_anchor() {
    let (_dir, store) = store();
    archive(&store, &log(1, 5));
    store.put(&log(2, 5)).unwrap();
    let anchored = store.usage_logs_to_anchor().unwrap();
    assert_eq!(anchored.len(), 2);
    let grown = UsageLog { next: 2, ..log(2, 9) };
    archive(&store, &grown);
    store.mark_anchored(&anchored).unwrap();
    assert_eq!(store.usage_logs_to_anchor().unwrap(), [grown]);
}
