use super::*;

const NOW: u64 = 1_800_000_000;
const WEEK: u64 = 7 * 86_400;

fn address(n: u64) -> Address {
    Address::left_padding_from(&n.to_be_bytes())
}

fn node(n: u64) -> B256 {
    B256::left_padding_from(&n.to_be_bytes())
}

/// With the folder of its store.
fn partners() -> (tempfile::TempDir, Partners) {
    let memory = std::path::Path::new("/dev/shm");
    let dir = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() }.unwrap();
    let partners = Partners::open(&Store::open(&dir.path().join("db")).unwrap());
    (dir, partners)
}

impl Partners {
    fn sold(&self, n: u64, outcome: Outcome, at: u64) {
        self.note(Role::Provider, address(n), node(n), outcome, at);
    }

    fn doubt(&self, n: u64, now: u64) -> Doubt {
        self.doubts(now).about(&address(n), &node(n))
    }
}

#[test]
fn silence_counts_for_a_while_and_ends_with_an_answer() {
    let (_dir, partners) = partners();
    partners.sold(1, Outcome::Unanswered, NOW);
    assert_eq!((partners.doubt(1, NOW), partners.doubt(2, NOW)), (Doubt::Silent, Doubt::None));
    assert_eq!(partners.doubt(1, NOW + FIRST_SILENCE), Doubt::None);
    assert_eq!(partners.silent(NOW), [(address(1), node(1))]);
    partners.note_answer(address(1), node(1), NOW);
    assert_eq!(partners.doubt(1, NOW), Doubt::None);
    assert!(partners.history(NOW).is_empty());

    // Who answers probes and no asks stays behind the others.
    for n in 0..u64::from(STRIKES) {
        partners.sold(1, Outcome::Unanswered, NOW + n);
    }
    partners.note_answer(address(1), node(1), NOW + 3);
    assert_eq!(partners.doubt(1, NOW + 2 * FIRST_SILENCE), Doubt::Silent);
    assert!(partners.silent(NOW + 3).is_empty(), "an answer would change nothing");
    partners.sold(1, Outcome::Worked, NOW + 4);
    assert_eq!(partners.doubt(1, NOW + 4), Doubt::None);
}

#[test]
fn neither_a_new_account_nor_a_new_node_key_makes_anybody_new() {
    let (dir, partners) = partners();
    partners.sold(1, Outcome::NeverCame, NOW);
    let about =
        |partners: &Partners, account, key, now| partners.doubts(now).about(&address(account), &node(key));
    for (account, key) in [(1, 1), (1, 9), (9, 1)] {
        assert_eq!(about(&partners, account, key, NOW), Doubt::Failed, "{account} {key}");
    }
    assert_eq!(about(&partners, 9, 9, NOW), Doubt::None);

    // Nor does a restart of this node; time does.
    drop(partners);
    let partners = Partners::open(&Store::open(&dir.path().join("db")).unwrap());
    assert_eq!(about(&partners, 9, 1, NOW), Doubt::Failed);
    assert_eq!(about(&partners, 1, 1, NOW + WEEK), Doubt::None);
}

#[test]
fn one_failure_of_many_leases_is_no_reason_for_a_doubt() {
    let (_dir, partners) = partners();
    partners.sold(1, Outcome::Closed, NOW);
    for n in 1..=u64::from(LEASES_FOR_A_FAILURE) {
        assert_eq!(partners.doubt(1, NOW + n), Doubt::Failed);
        assert!(partners.proven(NOW + n).is_empty());
        partners.sold(1, Outcome::Worked, NOW + n);
    }
    assert_eq!(partners.doubt(1, NOW + 10), Doubt::None);
    partners.sold(2, Outcome::Worked, NOW + 20);
    assert_eq!(partners.proven(NOW + 20), [address(2), address(1)], "the latest first");
}

#[test]
fn a_buyer_that_does_not_settle_waits_longer_each_time_whatever_its_name() {
    let (_dir, partners) = partners();
    let until = |account, key, now| partners.backs_off_until(&address(account), &node(key), 300, now) - now;
    let lapse = |at| partners.note(Role::Buyer, address(1), node(1), Outcome::NotSettled, at);
    assert_eq!(partners.backs_off_until(&address(1), &node(1), 300, NOW), 0);
    for (n, seconds) in (0..).zip([300, 600, 1_200, 2_400, LONGEST_BACKOFF, LONGEST_BACKOFF]) {
        lapse(NOW + n);
        for (account, key) in [(1, 1), (1, 9), (9, 1)] {
            assert_eq!(until(account, key, NOW + n), seconds, "{account} {key}");
        }
    }
    assert!(!partners.has_paid(&address(1), NOW));
    partners.note(Role::Buyer, address(1), node(1), Outcome::Worked, NOW + 10);
    assert_eq!(partners.backs_off_until(&address(1), &node(1), 300, NOW + 10), 0);
    assert!(partners.has_paid(&address(1), NOW + 10));
    assert!(!partners.has_paid(&address(9), NOW + 10), "a node's key has no money at stake");
    assert_eq!(partners.doubt(1, NOW), Doubt::None, "as a provider it has done nothing");
}

#[test]
fn what_is_remembered_is_bounded_and_good_partners_are_forgotten_last() {
    let (dir, partners) = partners();
    partners.sold(1, Outcome::Worked, NOW - 1);
    {
        // As many as fit, without a write for each.
        let mut known = partners.known.lock();
        for n in 2..=MOST as u64 {
            let mut partner = Partner::new(Role::Provider, address(n), node(n));
            partner.note(Outcome::Unanswered, NOW + n);
            known.insert(key(&partner), partner);
        }
    }
    partners.sold(9_999, Outcome::Unanswered, NOW + 9_999);
    let known = partners.history(NOW + 9_999);
    assert_eq!((known.len(), known[0].account), (MOST, address(9_999)));
    assert!(known.iter().any(|partner| partner.account == address(1)));
    assert!(!known.iter().any(|partner| partner.account == address(2)), "the oldest of the others");
    drop(partners);
    let stored = Store::open(&dir.path().join("db")).unwrap().all::<Partner>().unwrap();
    assert_eq!(stored.len(), 2, "those that were noted one by one");
}
