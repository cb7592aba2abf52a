//! A launch on an emulated platform, and its key holders, for tests.

use std::{fs::File, ops::Range};

use sublet_attestation::{
    Attested, Digest, Endorsements, Holder, ImageMeasurement, Images, KeyHolder, Launch, MinimumTcb, Quorum,
    Release, Sealed, SecretKey, Trust,
    emulated::{self, Platform},
};

pub(crate) const LOGIN_KEY: &str = "ssh-ed25519 AAAA tenant";
/// Unix seconds.
pub(crate) const NOW: u64 = 1_800_000_000;

fn image(byte: u8) -> ImageMeasurement {
    ImageMeasurement { memory: [byte; 48].into(), reset_address: 0x0080_b004 }
}

/// Holders are known by a number.
pub(crate) fn quorum(threshold: u8, holders: Range<u8>) -> Quorum {
    let holder =
        |number| Holder { node: [number; 32].into(), key: SecretKey::derive(&[number; 32]).public() };
    Quorum { threshold, holders: holders.map(holder).collect() }
}

/// Three of the holders 0 to 4 open its disk.
pub(crate) fn launch() -> Launch {
    Launch {
        salt: [3; 32].into(),
        images: Images { hardware: image(1), emulated: Some(image(2)) },
        min_tcb: MinimumTcb::default(),
        login_keys: Launch::digest_of_keys([LOGIN_KEY]),
        quorum: Some(quorum(3, 0..5)),
        workload: None,
    }
}

pub(crate) fn platform(launch: &Launch) -> Platform {
    Platform::new(image(2).with_vcpus(1).unwrap(), launch.digest())
}

pub(crate) fn endorsements() -> Endorsements {
    emulated::endorsements(&platform(&launch()).report(&[0; 64].into()).unwrap().0).unwrap()
}

/// What a holder releases to the machine that answers `attest`.
pub(crate) fn release(
    holder: u8,
    launch: &Launch,
    envelope: Sealed,
    attest: impl FnOnce(Digest) -> Attested,
) -> Sealed {
    let (mut rng, trust) = (rand::rng(), Trust { emulated: true, ..Trust::default() });
    let mut holder = KeyHolder::new(SecretKey::derive(&[holder; 32]), &mut rng);
    let attested = attest(holder.challenge(NOW, &mut rng));
    holder.release(&Release { launch: launch.clone(), envelope, attested }, &trust, NOW, &mut rng).unwrap().0
}

pub(crate) fn blank_disk() -> File {
    let file = tempfile::tempfile().unwrap();
    file.set_len(4 << 20).unwrap();
    file
}
