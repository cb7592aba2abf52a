//! An emulated machine with its key holders.

use rand::{SeedableRng as _, rngs::StdRng};
use sublet_attestation::{
    Attested, Blob, Claims, Digest, DiskKey, DiskState, Evidence, Hex, Holder, ImageMeasurement, Images,
    KeyHolder, KeyRecord, Launch, MinimumTcb, Quorum, Release, Sealed, SecretKey, Tee, Trust,
    emulated::{self, Platform},
};

/// 2026-01-15, 00:00 UTC.
pub(crate) const NOW: u64 = 1_768_435_200;
pub(crate) const HARDWARE: ImageMeasurement =
    ImageMeasurement { memory: Hex([2; 48]), reset_address: 0x80_B004 };
pub(crate) const EMULATED: ImageMeasurement =
    ImageMeasurement { memory: Hex([3; 48]), reset_address: 0x80_B004 };
pub(crate) const IMAGES: Images = Images { hardware: HARDWARE, emulated: Some(EMULATED) };

/// Where the fields of a report are (AMD 56860).
pub(crate) mod at {
    pub(crate) const VERSION: usize = 0;
    pub(crate) const POLICY: usize = 0x08;
    pub(crate) const VMPL: usize = 0x30;
    pub(crate) const SIGNATURE_ALGORITHM: usize = 0x34;
    pub(crate) const KEY_INFO: usize = 0x48;
    pub(crate) const REPORT_DATA: usize = 0x50;
    pub(crate) const MEASUREMENT: usize = 0x90;
    pub(crate) const REPORTED_TCB: usize = 0x180;
    pub(crate) const CPUID: usize = 0x188;
    pub(crate) const CHIP_ID: usize = 0x1A0;
    pub(crate) const COMMITTED_TCB: usize = 0x1E0;
    pub(crate) const LAUNCH_TCB: usize = 0x1F0;
}

/// A copy with other bytes at one place.
pub(crate) fn with(bytes: &[u8], at: usize, other: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at..at + other.len()].copy_from_slice(other);
    bytes
}

/// A copy with one bit of one byte inverted.
pub(crate) fn flipped(bytes: &[u8], at: usize) -> Vec<u8> {
    with(bytes, at, &[bytes[at] ^ 1 << (at % 8)])
}

pub(crate) fn rng() -> StdRng {
    StdRng::seed_from_u64(46)
}

pub(crate) fn trust() -> Trust {
    Trust { emulated: true, min_tcb: MinimumTcb::default() }
}

pub(crate) fn evidence(report: Blob) -> Evidence {
    Evidence { tee: Tee::SevSnp, endorsements: emulated::endorsements(&report.0).unwrap(), report }
}

pub(crate) fn holder_key(number: u8) -> SecretKey {
    SecretKey::derive(&[number; 32])
}

pub(crate) fn quorum(threshold: u8, count: u8) -> Quorum {
    let holder = |number| Holder { node: [number; 32].into(), key: holder_key(number).public() };
    Quorum { threshold, holders: (0..count).map(holder).collect() }
}

pub(crate) fn launch(threshold: u8, count: u8) -> Launch {
    Launch {
        salt: [1; 32].into(),
        images: IMAGES,
        min_tcb: MinimumTcb::default(),
        login_keys: Launch::digest_of_keys(["ssh-ed25519 AAAA buyer"]),
        quorum: Some(quorum(threshold, count)),
        workload: None,
    }
}

/// A machine that has split its key, and has booted again.
pub(crate) struct Machine {
    pub(crate) launch: Launch,
    pub(crate) platform: Platform,
    pub(crate) disk_key: DiskKey,
    pub(crate) record: KeyRecord,
    pub(crate) share_key: SecretKey,
    pub(crate) holders: Vec<KeyHolder>,
    pub(crate) rng: StdRng,
}

impl Machine {
    pub(crate) fn new(threshold: u8, count: u8) -> Self {
        let (launch, mut rng) = (launch(threshold, count), rng());
        let disk_key = DiskKey::generate(&mut rng);
        let (digest, quorum) = (launch.digest(), quorum(threshold, count));
        Self {
            platform: Platform::new(EMULATED.with_vcpus(2).unwrap(), digest),
            record: KeyRecord::split(&disk_key, digest, [5; 32].into(), quorum, &mut rng).unwrap(),
            share_key: SecretKey::generate(&mut rng),
            holders: (0..count).map(|number| KeyHolder::new(holder_key(number), &mut rng)).collect(),
            launch,
            disk_key,
            rng,
        }
    }

    pub(crate) fn attest(&self, nonce: Digest) -> Attested {
        let claims = Claims {
            nonce,
            lease: [6; 32].into(),
            manifest: [7; 32].into(),
            share_key: self.share_key.public(),
            disk: DiskState::Locked,
            host_key: None,
            started: None,
        };
        self.attest_claims(claims)
    }

    pub(crate) fn attest_claims(&self, claims: Claims) -> Attested {
        Attested { evidence: evidence(self.platform.report(&claims.report_data()).unwrap()), claims }
    }

    /// What the holder at that place is asked, with a nonce that it made [`NOW`].
    pub(crate) fn request(&mut self, at: usize) -> Release {
        let nonce = self.holders[at].challenge(NOW, &mut self.rng);
        let envelope = self.record.envelopes[at].clone();
        Release { launch: self.launch.clone(), envelope, attested: self.attest(nonce) }
    }

    pub(crate) fn release(&mut self, at: usize) -> Sealed {
        let request = self.request(at);
        self.holders[at].release(&request, &trust(), NOW, &mut self.rng).unwrap().0
    }
}
