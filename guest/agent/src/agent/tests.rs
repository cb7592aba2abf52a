use std::{
    io::empty,
    os::unix::fs::FileExt as _,
    path::Path,
    time::{Duration, Instant},
};

use sublet_attestation::{Attested, Evidence, Launch, Workload};

use super::*;
use crate::{
    attester::Attester,
    layout::PAYLOAD_OFFSET_BYTES,
    samples::{LOGIN_KEY, blank_disk, endorsements, launch, platform, quorum, release},
};

const HOST_KEY: &str = "ssh-ed25519 HOST";

/// Its header is the hash of the key, so it opens with that key alone.
enum FakeVolume {
    Working,
    Failing,
}

impl Volume for FakeVolume {
    fn format(&self, key: &DiskKey) -> Result<Vec<u8>, Error> {
        match self {
            Self::Working => Ok(Digest::of(key.as_bytes()).0.to_vec()),
            Self::Failing => Err(Error::HostKey),
        }
    }

    fn open(&self, key: &DiskKey, header: &[u8], login_keys: &[String]) -> Result<String, Error> {
        let is_right = self.format(key)? == header && login_keys == [LOGIN_KEY];
        is_right.then(|| HOST_KEY.to_owned()).ok_or(Error::HostKey)
    }

    fn mount_point(&self) -> &Path {
        unreachable!("no launch here has a workload")
    }

    fn start(&self, _: &Workload) -> Result<(), Error> {
        unreachable!("no launch here has a workload")
    }
}

fn boot(launch: Launch) -> Boot {
    Boot {
        attester: Attester::Emulated(Box::new(platform(&launch))),
        launch,
        login_keys: vec![LOGIN_KEY.to_owned()],
        lease: [1; 32].into(),
        manifest: [2; 32].into(),
        hostname: None,
    }
}

fn start_with(boot: Boot, disk: &File, volume: FakeVolume) -> Arc<Agent> {
    Agent::start(boot, disk.try_clone().unwrap(), Box::new(volume))
}

fn start(disk: &File) -> Arc<Agent> {
    start_with(boot(launch()), disk, FakeVolume::Working)
}

/// The status, once the work in the background has finished.
fn settled(agent: &Arc<Agent>) -> (DiskState, Option<Box<SignedRecord>>) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while Arc::strong_count(agent) > 1 {
        assert!(Instant::now() < deadline, "the disk stays opening");
        thread::yield_now();
    }
    let Answer::Status { disk, record } = agent.answer(Request::Status, &mut empty()) else {
        panic!("no status")
    };
    (disk, record)
}

fn formatted() -> File {
    let disk = blank_disk();
    assert_eq!(settled(&start(&disk)).0, DiskState::Open);
    disk
}

fn attested(agent: &Arc<Agent>, nonce: Digest) -> Attested {
    let Answer::Report { claims, tee, report } = agent.answer(Request::Attest { nonce }, &mut empty()) else {
        panic!("no report")
    };
    Attested { claims, evidence: Evidence { tee, report, endorsements: endorsements() } }
}

/// The release of the sample holder `holder`, with its place in the record.
fn share(agent: &Arc<Agent>, place: u8, holder: u8) -> (u8, Sealed) {
    let envelope = settled(agent).1.unwrap().record.envelopes[usize::from(place)].clone();
    (place, release(holder, &agent.boot.launch, envelope, |nonce| attested(agent, nonce)))
}

fn shares(agent: &Arc<Agent>, places: &[u8]) -> Vec<(u8, Sealed)> {
    places.iter().map(|place| share(agent, *place, *place)).collect()
}

fn unlock(agent: &Arc<Agent>, shares: Vec<(u8, Sealed)>) -> Answer {
    agent.answer(Request::Unlock { endorsements: endorsements(), shares }, &mut empty())
}

fn reserved_area(disk: &File) -> Digest {
    let mut bytes = vec![0; PAYLOAD_OFFSET_BYTES];
    disk.read_exact_at(&mut bytes, 0).unwrap();
    Digest::of(&bytes)
}

#[test]
fn a_trial_machine_attests_and_has_no_disk() {
    let agent = Agent::trial(boot(Launch { quorum: None, ..launch() }));
    assert_eq!(settled(&agent), (DiskState::None, None));
    assert_eq!(attested(&agent, Digest::default()).claims.host_key, None);
    assert_eq!(unlock(&agent, Vec::new()), Answer::Shares { disk: DiskState::None, wrong: Vec::new() });
    assert!(matches!(agent.reshare(quorum(1, 0..1)), Err(Error::NotOpen)));
}

#[test]
fn a_blank_disk_opens_without_holders_and_its_host_key_is_attested() {
    let agent = start(&blank_disk());
    let (disk, record) = settled(&agent);
    assert_eq!(disk, DiskState::Open);
    record.unwrap().verify(&launch(), endorsements(), &agent.boot.trust()).unwrap();
    let attested = attested(&agent, [7; 32].into());
    attested.verify(&launch(), [7; 32].into(), &agent.boot.trust(), crate::samples::NOW).unwrap();
    assert_eq!(
        (attested.claims.disk, attested.claims.host_key.as_deref()),
        (DiskState::Open, Some(HOST_KEY))
    );
}

#[test]
fn right_shares_are_kept_until_there_are_enough_and_wrong_ones_are_named() {
    let agent = start(&formatted());
    assert_eq!(attested(&agent, Digest::default()).claims.host_key, None);
    let mut first = shares(&agent, &[0, 4, 4]);
    first.extend([(1, first[0].1.clone()), (200, first[0].1.clone())]);
    assert_eq!(unlock(&agent, first), Answer::Shares { disk: DiskState::Locked, wrong: vec![1, 200] });
    assert!(matches!(agent.reshare(quorum(1, 0..1)), Err(Error::NotOpen)));
    assert_eq!(
        unlock(&agent, shares(&agent, &[2])),
        Answer::Shares { disk: DiskState::Opening, wrong: Vec::new() }
    );
    assert_eq!(settled(&agent).0, DiskState::Open);
}

#[test]
fn shares_for_an_earlier_boot_are_wrong() {
    let disk = formatted();
    let earlier = shares(&start(&disk), &[0, 1, 2]);
    assert_eq!(
        unlock(&start(&disk), earlier),
        Answer::Shares { disk: DiskState::Locked, wrong: vec![0, 1, 2] }
    );
}

#[test]
fn bad_endorsements_fail_that_request_only() {
    let agent = start(&formatted());
    let shares = shares(&agent, &[0, 1, 2]);
    let answer = agent.answer(
        Request::Unlock { endorsements: Endorsements::default(), shares: shares.clone() },
        &mut empty(),
    );
    assert!(matches!(answer, Answer::Failed(_)), "{answer:?}");
    assert_eq!(settled(&agent).0, DiskState::Locked);
    unlock(&agent, shares);
    assert_eq!(settled(&agent).0, DiskState::Open);
}

#[test]
fn a_disk_whose_key_the_host_has_chosen_stays_locked() {
    let file = formatted();
    let (mut disk, Contents::Formatted { mut record, .. }) = Disk::read(file.try_clone().unwrap()).unwrap()
    else {
        panic!("blank")
    };
    let known = DiskKey::from_bytes(&[0; 32]).unwrap();
    let header = FakeVolume::Working.format(&known).unwrap();
    record.record =
        KeyRecord::split(&known, launch().digest(), Digest::of(&header), quorum(1, 0..1), &mut rand::rng())
            .unwrap();
    disk.finish_format(&header, &record).unwrap();
    let agent = start(&file);
    assert!(matches!(unlock(&agent, shares(&agent, &[0])), Answer::Failed(_)));
    assert_eq!(settled(&agent).0, DiskState::Locked);
}

#[test]
fn the_disk_of_another_launch_or_system_is_damaged_and_untouched() {
    let foreign = blank_disk();
    foreign.write_all_at(b"\x53\xef", 1_080).unwrap();
    for disk in [formatted(), foreign] {
        let before = reserved_area(&disk);
        let agent = start_with(boot(Launch { salt: [9; 32].into(), ..launch() }), &disk, FakeVolume::Working);
        assert_eq!(
            unlock(&agent, Vec::new()),
            Answer::Shares { disk: DiskState::Damaged, wrong: Vec::new() }
        );
        assert_eq!(settled(&agent), (DiskState::Damaged, None));
        assert_eq!(reserved_area(&disk), before);
    }
}

#[test]
fn a_failed_format_is_repeated_at_the_next_boot_and_a_failed_mount_formats_nothing() {
    let disk = blank_disk();
    assert_eq!(settled(&start_with(boot(launch()), &disk, FakeVolume::Failing)).0, DiskState::Damaged);
    let (_, record) = settled(&start(&disk));
    let agent = start_with(boot(launch()), &disk, FakeVolume::Failing);
    unlock(&agent, shares(&agent, &[0, 1, 2]));
    assert_eq!(settled(&agent).0, DiskState::Damaged);
    assert_eq!(settled(&start(&disk)), (DiskState::Locked, record));
}

#[test]
fn new_holders_open_the_disk_after_a_reshare() {
    let disk = blank_disk();
    let agent = start(&disk);
    let before = settled(&agent);
    assert!(agent.reshare(quorum(3, 10..12)).is_err());
    assert_eq!(settled(&agent), before);

    agent.reshare(quorum(2, 10..13)).unwrap();
    let (_, record) = settled(&agent);
    assert_eq!(record.as_ref().unwrap().record.quorum, quorum(2, 10..13));
    let agent = start(&disk);
    assert_eq!(settled(&agent), (DiskState::Locked, record));
    unlock(&agent, vec![share(&agent, 0, 10), share(&agent, 2, 12)]);
    assert_eq!(settled(&agent).0, DiskState::Open);
}
