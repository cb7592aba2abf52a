//! A report of a real Milan processor, and real certificates of Milan and Turin.
//!
//! The `sev` crate ships no revocation list of AMD's, and not the software behind the report's measurement. So the stages are
//! tested one by one, and those two only in what they refuse.

use sev::{
    certs::snp::{Certificate, Verifiable as _, builtin},
    firmware::guest::AttestationReport,
    parser::ByteParser as _,
};
use sublet_attestation::{
    Digest, Endorsement, Endorsements, Evidence, Expected, Hex, ImageMeasurement, Images, MinimumTcb,
    Product, Refusal, Tcb, Tee, emulated, endorsement_paths,
    snp::{Chain, REPORT_BYTES, Report},
};

use crate::{
    samples::{EMULATED, HARDWARE, IMAGES, NOW, at, flipped, with},
    shipped,
};

const MILAN_TCB: Tcb = Tcb { fmc: 0, bootloader: 3, tee: 0, snp: 8, microcode: 115 };
/// The period of Milan's VCEK: from 2023-04-03 to 2030-04-03, 19:23:43 UTC.
const MILAN_PERIOD: (u64, u64) = (1_680_549_823, 1_901_474_623);
const TURIN_CHIP: &str = "1e550a8ee5cf9f4d";

fn report() -> Vec<u8> {
    hex::decode(shipped::read("certs_data/report_milan.hex")).unwrap()
}

fn report_data() -> Hex<64> {
    Hex(report()[at::REPORT_DATA..][..64].try_into().unwrap())
}

/// With a revocation list of the test root, for lack of AMD's.
fn endorsements(product: &str) -> Endorsements {
    let leaf = shipped::read(&format!("certs_data/vcek_{product}.der"));
    let chain = shipped::read(&format!("certs_data/cert_chain_{product}"));
    Endorsements::from_service(leaf, &chain, emulated::REVOKING_CRL.to_vec()).unwrap()
}

fn chain(endorsements: &Endorsements) -> Chain<'_> {
    Chain::verify(&endorsements.leaf.0, &endorsements.intermediate.0).unwrap()
}

fn der(pem: &[u8]) -> Vec<u8> {
    Certificate::from_pem(pem).unwrap().to_der().unwrap()
}

/// The real report rewritten for the chip and the TCB of Turin's VCEK. Its signature no longer fits.
fn turin_report(version: u8) -> Vec<u8> {
    let report = with(&with(&report(), at::VERSION, &[version]), at::CHIP_ID, &[0; 64]);
    let report = with(&report, at::CHIP_ID, &hex::decode(TURIN_CHIP).unwrap());
    let report = with(&report, at::REPORTED_TCB, &[0, 0, 0, 0, 0, 0, 0, 9]);
    if version == 2 { report } else { with(&report, at::CPUID, &[0x1A, 2, 1]) }
}

#[test]
fn the_roots_are_the_pinned_ones() {
    let roots = [builtin::milan::ARK, builtin::genoa::ARK, builtin::turin::ARK];
    assert_eq!(
        roots.map(|pem| Digest::of(&der(pem)).to_string()),
        [
            "69d063b45344d26a2e94e1f4210de49ef555308287d4c174445c95639a540bcd",
            "4c6598d19c18719c5dfd4a7d335f674e5bfe1d8f800cea2cf270c10d103db2f1",
            "1f084161a44bb6d93778a904877d4819cafa5d05ef4193b2ded9dd9c73dd3f6a",
        ]
    );
}

#[test]
fn the_real_report_passes_every_stage_that_has_real_data() {
    let (bytes, endorsements) = (report(), endorsements("milan"));
    let (report, chain) = (Report::read(&bytes).unwrap(), chain(&endorsements));
    assert_eq!((chain.product(), chain.is_emulated(), report.tcb()), (Product::Milan, false, MILAN_TCB));
    chain.check_validity(NOW).unwrap();
    report.check_signature(&chain).unwrap();
    report.check_chip(&chain).unwrap();
    report.check_tcb(Product::Milan, &MinimumTcb { milan: MILAN_TCB, ..MinimumTcb::default() }).unwrap();
    report.check_policy().unwrap();
    report.check_data(Digest::default(), &report_data()).unwrap();
    assert_eq!(report.measurement().0, bytes[at::MEASUREMENT..][..48]);
}

#[test]
fn the_real_report_is_refused_with_any_byte_changed() {
    let (bytes, endorsements) = (report(), endorsements("milan"));
    let chain = chain(&endorsements);
    for at in 0..REPORT_BYTES {
        let changed = flipped(&bytes, at);
        assert!(Report::read(&changed).and_then(|one| one.check_signature(&chain)).is_err(), "byte {at:#x}");
    }
    for length in [0, 1, REPORT_BYTES - 1, REPORT_BYTES + 1] {
        let mut resized = bytes.clone();
        resized.resize(length, 0);
        assert!(matches!(Report::read(&resized), Err(Refusal::Unreadable(_))), "{length} bytes");
    }
}

#[test]
fn each_stage_notices_its_own_field_of_the_real_report() {
    let (bytes, endorsements) = (report(), endorsements("milan"));
    let (chain, minimum) = (chain(&endorsements), MinimumTcb { milan: MILAN_TCB, ..MinimumTcb::NONE });
    let refusal = |at, other: &[u8]| {
        let changed = with(&bytes, at, other);
        let checked = Report::read(&changed).and_then(|report| {
            report.check_chip(&chain)?;
            report.check_tcb(Product::Milan, &minimum)?;
            report.check_policy()?;
            report.check_data(Digest::default(), &report_data())
        });
        checked.unwrap_err()
    };
    assert_eq!(refusal(at::KEY_INFO, &[1 << 2]), Refusal::Vlek);
    assert_eq!(refusal(at::CHIP_ID + 63, &[0]), Refusal::Chip);
    assert_eq!(refusal(at::CHIP_ID, &[0; 64]), Refusal::MaskedChip);
    for level in [0, 1, 6, 7] {
        assert!(matches!(refusal(at::REPORTED_TCB + level, &[200]), Refusal::CertifiedTcb { .. }));
    }
    assert!(matches!(refusal(at::COMMITTED_TCB + 6, &[7]), Refusal::OldTcb { .. }));
    assert!(matches!(refusal(at::LAUNCH_TCB + 7, &[114]), Refusal::OldTcb { .. }));
    assert_eq!(refusal(at::POLICY + 2, &[0x0B]), Refusal::Debug);
    assert_eq!(refusal(at::POLICY + 2, &[0x07]), Refusal::MigrationAgent);
    assert_eq!(refusal(at::VMPL, &[1]), Refusal::Vmpl(1));
    assert!(matches!(refusal(at::MEASUREMENT + 48, &[1]), Refusal::HostData { .. }));
    assert_eq!(refusal(at::REPORT_DATA + 63, &[0]), Refusal::ReportData);
}

#[test]
fn the_real_report_has_firmware_below_the_default_and_other_software() {
    let bytes = report();
    let (report, minimum) = (Report::read(&bytes).unwrap(), MinimumTcb::default());
    assert_eq!(
        report.check_tcb(Product::Milan, &minimum),
        Err(Refusal::OldTcb { product: Product::Milan, found: MILAN_TCB, minimum: minimum.milan })
    );
    assert_eq!(report.check_measurement(&HARDWARE), Err(Refusal::Measurement(report.measurement())));
}

#[test]
fn real_certificates_count_only_within_their_period() {
    let (endorsements, (from, until)) = (endorsements("milan"), MILAN_PERIOD);
    let chain = chain(&endorsements);
    for now in [from - 300, from, until] {
        chain.check_validity(now).unwrap();
    }
    for now in [0, from - 301, until + 1, u64::MAX] {
        assert!(matches!(chain.check_validity(now), Err(Refusal::Validity { of: Endorsement::Leaf, .. })));
    }
}

#[test]
fn real_certificates_are_refused_with_a_signed_byte_or_the_signature_changed() {
    for product in ["milan", "turin"] {
        let Endorsements { leaf, intermediate, .. } = endorsements(product);
        // Between both lies the name of the algorithm, which is not signed and not consulted.
        let places = |der: &[u8]| {
            let signed = 8 + usize::from(u16::from_be_bytes([der[6], der[7]]));
            (4..signed).chain(der.len() - 512..der.len()).step_by(3)
        };
        for at in places(&leaf.0) {
            assert!(Chain::verify(&flipped(&leaf.0, at), &intermediate.0).is_err(), "{product} VCEK, {at}");
        }
        for at in places(&intermediate.0) {
            assert!(Chain::verify(&leaf.0, &flipped(&intermediate.0, at)).is_err(), "{product} ASK, {at}");
        }
    }
}

#[test]
fn certificates_of_two_products_make_no_chain() {
    let (milan, turin) = (endorsements("milan"), endorsements("turin"));
    // That the leaf is blamed shows that each of these leads to its root.
    for intermediate in [turin.intermediate.0.clone(), der(builtin::genoa::ASK), der(builtin::milan::ARK)] {
        assert_eq!(
            Chain::verify(&milan.leaf.0, &intermediate).unwrap_err(),
            Refusal::Chain(Endorsement::Leaf)
        );
    }
    let bytes = report();
    let report = Report::read(&bytes).unwrap();
    assert_eq!(report.check_signature(&chain(&turin)), Err(Refusal::Signature));
    assert_eq!(report.check_chip(&chain(&turin)), Err(Refusal::Chip));
}

#[test]
fn the_intermediate_certificate_cannot_stand_in_for_a_chips() {
    let (ask, ark, bytes) = (der(builtin::milan::ASK), der(builtin::milan::ARK), report());
    let (chain, report) = (Chain::verify(&ask, &ark).unwrap(), Report::read(&bytes).unwrap());
    assert_eq!(report.check_signature(&chain), Err(Refusal::Signature));
    assert_eq!(report.check_chip(&chain), Err(Refusal::Chip));
}

#[test]
fn turins_certificate_names_a_short_chip_id_and_five_levels() {
    let endorsements = endorsements("turin");
    let chain = chain(&endorsements);
    assert_eq!((chain.product(), chain.is_emulated()), (Product::Turin, false));
    chain.check_validity(NOW).unwrap();
    for report in [turin_report(2), turin_report(3), turin_report(5)] {
        Report::read(&report).unwrap().check_chip(&chain).unwrap();
        assert_eq!(
            Report::read(&flipped(&report, at::CHIP_ID + 7)).unwrap().check_chip(&chain),
            Err(Refusal::Chip)
        );
        for level in [0, 1, 2, 3, 7] {
            let changed = flipped(&report, at::REPORTED_TCB + level);
            let checked = Report::read(&changed).unwrap().check_chip(&chain);
            assert!(matches!(checked, Err(Refusal::CertifiedTcb { .. })), "level {level}");
        }
    }
}

#[test]
fn a_list_of_the_test_root_does_not_vouch_for_real_certificates() {
    let evidence =
        Evidence { tee: Tee::SevSnp, report: report().into(), endorsements: endorsements("milan") };
    for now in [Some(NOW), None] {
        let (min_tcb, host_data) = (MinimumTcb::NONE, Digest::default());
        let expected = Expected { images: IMAGES, min_tcb, host_data, report_data: report_data(), now };
        assert_eq!(evidence.verify(&expected), Err(Refusal::Chain(Endorsement::Crl)));
    }
}

#[test]
fn an_emulated_measurement_never_passes_under_amds_root() {
    let endorsements = endorsements("milan");
    let image = chain(&endorsements).image(&IMAGES).unwrap();
    assert_eq!(chain(&endorsements).image(&Images { emulated: None, ..IMAGES }), Ok(image));
    let check = |of: ImageMeasurement| {
        let bytes = with(&report(), at::MEASUREMENT, &of.with_vcpus(2).unwrap().0);
        Report::read(&bytes).unwrap().check_measurement(&image)
    };
    assert_eq!(check(HARDWARE), Ok(2));
    assert!(matches!(check(EMULATED), Err(Refusal::Measurement(_))));
    assert_eq!(emulated::endorsements(&report()), None);
}

#[test]
fn the_sev_crate_accepts_the_emulated_report_and_chain_as_it_does_real_ones() {
    let platform = emulated::Platform::new(Hex([1; 48]), Hex([2; 32]));
    let emulated = platform.report(&Hex([3; 64])).unwrap().0;
    for (report, endorsements) in
        [(report(), endorsements("milan")), (emulated.clone(), emulated::endorsements(&emulated).unwrap())]
    {
        let [leaf, intermediate] =
            [endorsements.leaf, endorsements.intermediate].map(|one| Certificate::from_der(&one.0).unwrap());
        (&intermediate, &leaf).verify().unwrap();
        (&leaf, &AttestationReport::from_bytes(&report).unwrap()).verify().unwrap();
    }
}

#[test]
fn the_paths_at_amds_service_name_product_chip_and_firmware() {
    let paths = |report: &[u8], product| endorsement_paths(Tee::SevSnp, report, product);
    let milan = paths(&report(), Some(Product::Milan)).unwrap();
    let chip = hex::encode(&report()[at::CHIP_ID..][..64]);
    assert_eq!(milan.leaf, format!("/vcek/v1/Milan/{chip}?blSPL=3&teeSPL=0&snpSPL=8&ucodeSPL=115"));
    assert_eq!([milan.chain, milan.crl], ["/vcek/v1/Milan/cert_chain", "/vcek/v1/Milan/crl"]);
    assert_eq!(paths(&report(), None), Err(Refusal::UnknownProduct));
    assert_eq!(paths(&report(), Some(Product::Turin)), Err(Refusal::Chip));

    let turin = with(&turin_report(3), at::REPORTED_TCB, &[1, 2, 3, 4]);
    assert_eq!(
        paths(&turin, Some(Product::Milan)).unwrap().leaf,
        format!("/vcek/v1/Turin/{TURIN_CHIP}?fmcSPL=1&blSPL=2&teeSPL=3&snpSPL=4&ucodeSPL=9")
    );
    let venice = with(&turin, at::CPUID, &[0x1A, 0x50]);
    assert!(matches!(paths(&venice, Some(Product::Turin)), Err(Refusal::Unreadable(_))));
}

#[test]
fn an_error_page_of_the_service_is_not_taken_for_an_answer() {
    let (leaf, chain) =
        (shipped::read("certs_data/vcek_milan.der"), shipped::read("certs_data/cert_chain_milan"));
    let (crl, page) = (emulated::REVOKING_CRL, b"<html>Too many requests</html>".as_slice());
    assert_eq!(endorsements("milan").intermediate.0, der(builtin::milan::ASK));
    for (leaf, chain, crl, which) in [
        (page, &chain[..], crl, Endorsement::Leaf),
        (&leaf, page, crl, Endorsement::Intermediate),
        (&leaf, &chain, page, Endorsement::Crl),
    ] {
        let read = Endorsements::from_service(leaf.to_vec(), chain, crl.to_vec());
        assert_eq!(read, Err(Refusal::UnreadableEndorsement(which)));
    }
}
