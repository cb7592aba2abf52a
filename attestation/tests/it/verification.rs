//! Every check, on reports that the emulated chip signed and that are wrong in one thing.

use rand::RngExt as _;
use sublet_attestation::{
    Blob, Endorsement, Evidence, Expected, Hex, Images, MAX_VCPUS, MinimumTcb, Product, Refusal, Tcb, Tee,
    Verified,
    emulated::{self, CURRENT_TCB, DEBUG_POLICY, OLD_TCB, Platform},
    snp::{MAX_CERTIFICATE_BYTES, MAX_CRL_BYTES},
};

use crate::samples::{EMULATED, HARDWARE, IMAGES, NOW, at, evidence, flipped, rng, with};

const JANUARY_CRL: &[u8] = include_bytes!("../../emulated/emulated-crl-of-january-2026.der");
const VCEK_REVOKING_CRL: &[u8] = include_bytes!("../../emulated/emulated-crl-revoking-vcek.der");
const DAY: u64 = 86_400;

fn expected() -> Expected {
    let (host_data, report_data) = (Hex([8; 32]), Hex([9; 64]));
    Expected { images: IMAGES, min_tcb: MinimumTcb::default(), host_data, report_data, now: Some(NOW) }
}

fn platform() -> Platform {
    Platform::new(EMULATED.with_vcpus(2).unwrap(), expected().host_data)
}

fn of(platform: Platform) -> Evidence {
    evidence(platform.report(&expected().report_data).unwrap())
}

fn with_crl(crl: &[u8]) -> Evidence {
    let mut evidence = of(platform());
    evidence.endorsements.crl = crl.to_vec().into();
    evidence
}

/// The refusal of a report that the chip signed with other bytes at one place.
fn signed_with(at: usize, other: &[u8]) -> Refusal {
    let good = of(platform());
    let report = emulated::sign(with(&good.report.0, at, other).try_into().unwrap()).unwrap();
    Evidence { report, ..good }.verify(&expected()).unwrap_err()
}

#[track_caller]
fn refusal(evidence: &Evidence, expected: &Expected, word: &str) -> Refusal {
    let refusal = evidence.verify(expected).unwrap_err();
    assert!(refusal.to_string().contains(word), "{refusal}");
    refusal
}

#[test]
fn a_right_report_is_accepted_with_any_number_of_processors() {
    for vcpus in [1, 2, 7, MAX_VCPUS] {
        let measurement = EMULATED.with_vcpus(vcpus).unwrap();
        let (tee, product, tcb) = (Tee::SevSnp, Product::Genoa, CURRENT_TCB);
        assert_eq!(
            of(Platform { measurement, ..platform() }).verify(&expected()),
            Ok(Verified { tee, emulated: true, product, tcb, measurement, vcpus })
        );
    }
}

#[test]
fn the_test_root_counts_only_with_an_emulated_image_and_only_for_that() {
    let hardware = of(Platform { measurement: HARDWARE.with_vcpus(2).unwrap(), ..platform() });
    assert!(matches!(refusal(&hardware, &expected(), "measurement"), Refusal::Measurement(_)));
    let untrusting = Expected { images: Images { emulated: None, ..IMAGES }, ..expected() };
    for evidence in [hardware, of(platform())] {
        assert_eq!(refusal(&evidence, &untrusting, "emulated"), Refusal::Emulated);
    }
}

#[test]
fn other_software_host_data_or_report_data_is_refused() {
    for measurement in [EMULATED.memory, Hex([0; 48])] {
        let evidence = of(Platform { measurement, ..platform() });
        assert_eq!(refusal(&evidence, &expected(), "measurement"), Refusal::Measurement(measurement));
    }
    let (good, host_data, report_data) = (of(platform()), Hex([0; 32]), Hex([0; 64]));
    assert_eq!(
        refusal(&good, &Expected { host_data, ..expected() }, "host data"),
        Refusal::HostData { found: expected().host_data, expected: host_data }
    );
    assert_eq!(refusal(&good, &Expected { report_data, ..expected() }, "report data"), Refusal::ReportData);
}

#[test]
fn a_policy_that_exposes_memory_is_refused() {
    assert_eq!(
        refusal(&of(Platform { policy: DEBUG_POLICY, ..platform() }), &expected(), "debug"),
        Refusal::Debug
    );
    let migrating = of(Platform { policy: platform().policy | 1 << 18, ..platform() });
    assert_eq!(refusal(&migrating, &expected(), "migration agent"), Refusal::MigrationAgent);
    // Forbidding SMT is only stricter.
    of(Platform { policy: 0x2_0000, ..platform() }).verify(&expected()).unwrap();
}

#[test]
fn a_report_that_the_host_or_less_privileged_code_requested_is_refused() {
    for vmpl in [1, 3, u32::MAX] {
        assert_eq!(signed_with(at::VMPL, &vmpl.to_le_bytes()), Refusal::Vmpl(vmpl));
    }
}

#[test]
fn old_firmware_fails_the_minimum_and_nothing_else() {
    let old = of(Platform { tcb: OLD_TCB, ..platform() });
    assert!(matches!(refusal(&old, &expected(), "TCB"), Refusal::OldTcb { found: OLD_TCB, .. }));
    assert_eq!(old.verify(&Expected { min_tcb: MinimumTcb::NONE, ..expected() }).unwrap().tcb, OLD_TCB);
}

#[test]
fn each_level_of_the_chains_product_has_its_own_minimum() {
    let good = of(platform());
    let highest = Tcb { fmc: 255, bootloader: 255, tee: 255, snp: 255, microcode: 255 };
    let verify = |genoa| {
        good.verify(&Expected { min_tcb: MinimumTcb { milan: highest, genoa, turin: highest }, ..expected() })
    };
    verify(CURRENT_TCB).unwrap();
    let none = Tcb::default();
    for minimum in [
        Tcb { bootloader: CURRENT_TCB.bootloader + 1, ..none },
        Tcb { tee: CURRENT_TCB.tee + 1, ..none },
        Tcb { snp: CURRENT_TCB.snp + 1, ..none },
        Tcb { microcode: CURRENT_TCB.microcode + 1, ..none },
    ] {
        assert_eq!(
            verify(minimum),
            Err(Refusal::OldTcb { product: Product::Genoa, found: CURRENT_TCB, minimum })
        );
    }
}

#[test]
fn firmware_that_can_be_rolled_back_or_was_old_at_launch_is_refused() {
    for tcb in [at::COMMITTED_TCB, at::LAUNCH_TCB] {
        assert!(matches!(signed_with(tcb + 6, &[1]), Refusal::OldTcb { found: Tcb { snp: 1, .. }, .. }));
    }
}

#[test]
fn the_key_of_old_firmware_cannot_sign_for_new() {
    let old = of(Platform { tcb: OLD_TCB, ..platform() });
    let evidence = Evidence { report: of(platform()).report, ..old };
    assert_eq!(
        refusal(&evidence, &expected(), "TCB"),
        Refusal::CertifiedTcb { certified: OLD_TCB, reported: CURRENT_TCB }
    );
}

#[test]
fn a_report_of_another_chip_or_product_than_the_certificates_is_refused() {
    assert_eq!(signed_with(at::CHIP_ID + 60, &[0; 4]), Refusal::Chip);
    assert_eq!(signed_with(at::CHIP_ID, &[0; 64]), Refusal::MaskedChip);
    for milan_or_turin in [[0x19, 1], [0x1A, 2]] {
        assert_eq!(signed_with(at::CPUID, &milan_or_turin), Refusal::Chip);
    }
    assert_eq!(emulated::endorsements(&flipped(&of(platform()).report.0, at::CHIP_ID)), None);
}

#[test]
fn only_a_vceks_ecdsa_signature_counts() {
    assert_eq!(signed_with(at::KEY_INFO, &[1 << 2]), Refusal::Vlek);
    assert!(Refusal::Vlek.to_string().contains("VLEK"));
    for masked_or_unsigned in [1 << 1, 7 << 2] {
        assert_eq!(signed_with(at::KEY_INFO, &[masked_or_unsigned]), Refusal::SigningKey);
    }
    assert_eq!(signed_with(at::SIGNATURE_ALGORITHM, &[2]), Refusal::Signature);
    let good = of(platform());
    let changed = Evidence { report: flipped(&good.report.0, at::REPORT_DATA).into(), ..good };
    assert_eq!(refusal(&changed, &expected(), "signature"), Refusal::Signature);
}

#[test]
fn a_revoked_certificate_is_refused_with_or_without_a_clock() {
    for now in [Some(NOW), None] {
        for (crl, which) in
            [(emulated::REVOKING_CRL, Endorsement::Intermediate), (VCEK_REVOKING_CRL, Endorsement::Leaf)]
        {
            assert_eq!(
                refusal(&with_crl(crl), &Expected { now, ..expected() }, "revoked"),
                Refusal::Revoked(which)
            );
        }
    }
}

#[test]
fn a_revocation_list_cannot_be_left_out_or_edited() {
    let serial = emulated::REVOKING_CRL.windows(3).position(|bytes| bytes == [0x0E, 0, 2]).unwrap();
    let (edited, missing) = (with_crl(&with(emulated::REVOKING_CRL, serial + 2, &[9])), with_crl(&[]));
    for now in [Some(NOW), None] {
        let expected = Expected { now, ..expected() };
        assert_eq!(edited.verify(&expected), Err(Refusal::Chain(Endorsement::Crl)));
        assert_eq!(missing.verify(&expected), Err(Refusal::UnreadableEndorsement(Endorsement::Crl)));
    }
}

#[test]
fn periods_are_checked_if_there_is_a_clock() {
    let january = with_crl(JANUARY_CRL);
    let outside = |now| match january.verify(&Expected { now, ..expected() }) {
        Ok(_) => None,
        Err(Refusal::Validity { of, .. }) => Some(of),
        Err(other) => panic!("{other}"),
    };
    assert_eq!([None, Some(NOW - 14 * DAY), Some(NOW + 17 * DAY)].map(outside), [None; 3]);
    assert_eq!([Some(NOW - 15 * DAY), Some(NOW + 17 * DAY + 1)].map(outside), [Some(Endorsement::Crl); 2]);
    assert_eq!([Some(0), Some(NOW + 36_500 * DAY)].map(outside), [Some(Endorsement::Leaf); 2]);
    of(platform()).verify(&Expected { now: Some(NOW + 33_000 * DAY), ..expected() }).unwrap();
}

#[test]
fn a_chain_needs_its_signatures_and_a_known_root() {
    let good = of(platform());
    let refusal = |leaf: &[u8], intermediate: &[u8]| {
        let mut evidence = good.clone();
        evidence.endorsements.leaf = leaf.to_vec().into();
        evidence.endorsements.intermediate = intermediate.to_vec().into();
        evidence.verify(&expected()).unwrap_err()
    };
    let (leaf, intermediate) = (&good.endorsements.leaf.0, &good.endorsements.intermediate.0);
    let forged = |der: &[u8]| flipped(der, der.len() - 1);
    assert_eq!(refusal(&forged(leaf), intermediate), Refusal::Chain(Endorsement::Leaf));
    assert_eq!(refusal(leaf, &forged(intermediate)), Refusal::Chain(Endorsement::Intermediate));
    assert_eq!(refusal(intermediate, leaf), Refusal::UnknownRoot);
    for unreadable in [Vec::new(), [leaf, &[0][..]].concat(), vec![0x30; MAX_CERTIFICATE_BYTES + 1]] {
        assert_eq!(refusal(&unreadable, intermediate), Refusal::UnreadableEndorsement(Endorsement::Leaf));
    }
    assert!(with_crl(&vec![0x30; MAX_CRL_BYTES + 1]).verify(&expected()).is_err());
}

#[test]
fn damaged_evidence_is_refused_in_one_line_or_says_the_same() {
    let (good, mut rng) = (of(platform()), rng());
    let verified = good.verify(&expected()).unwrap();
    for round in 0..2_000 {
        let mut evidence = good.clone();
        let Evidence { report, endorsements, .. } = &mut evidence;
        let parts = [report, &mut endorsements.leaf, &mut endorsements.intermediate, &mut endorsements.crl];
        let Blob(part) = parts.into_iter().nth(round % 4).unwrap();
        let at = rng.random_range(0..part.len());
        match rng.random_range(0..4) {
            0 => part.truncate(at),
            1 => part.insert(at, rng.random()),
            _ => part[at] = rng.random(),
        }
        match evidence.verify(&expected()) {
            Ok(same) => assert_eq!((&same, &evidence.report), (&verified, &good.report)),
            Err(refusal) => assert!(!refusal.to_string().contains(char::is_control), "{refusal:?}"),
        }
    }
}
