//! Measurements for each number of processors, against the `sev` crate's whole computation.

use sev::measurement::{
    ovmf::OVMF,
    snp::{SnpMeasurementArgs, snp_calc_launch_digest},
    vmsa::GuestFeatures,
};
use sublet_attestation::{CPU_MODEL, ImageMeasurement, MAX_VCPUS, Measurement};

use crate::{samples::HARDWARE, shipped};

#[test]
fn adding_processors_gives_what_measuring_the_whole_machine_does() {
    let firmware = shipped::path("measurement/ovmf_AmdSev_suffix.bin");
    let whole = |vcpus| -> Measurement {
        let digest = snp_calc_launch_digest(SnpMeasurementArgs {
            vcpus,
            vcpu_type: CPU_MODEL.try_into().unwrap(),
            ovmf_file: firmware.clone(),
            guest_features: GuestFeatures(0x1),
            kernel_file: Some("/dev/null".into()),
            initrd_file: Some("/dev/null".into()),
            append: None,
            ovmf_hash_str: None,
            vmm_type: None,
        });
        digest.unwrap().get_hex_ld().parse().unwrap()
    };
    let reset_address = OVMF::new(firmware.clone()).unwrap().sev_es_reset_eip().unwrap();
    let image = ImageMeasurement { memory: whole(0), reset_address };
    for vcpus in [1, 2, 3, 4, 64, MAX_VCPUS] {
        assert_eq!(image.with_vcpus(vcpus), Some(whole(vcpus)), "{vcpus} processors");
    }
    // A newer `sev` that computes otherwise would lock every existing disk.
    assert_eq!(
        image.with_vcpus(4).unwrap().to_string(),
        "5061fffb019493a903613d56d54b94912a1a2f9e4502385f5c194616753720a92441310ba6c4933de877c36e23046ad5"
    );
}

#[test]
fn impossible_numbers_of_processors_have_no_measurement() {
    for vcpus in [0, MAX_VCPUS + 1, u32::MAX] {
        assert_eq!(HARDWARE.with_vcpus(vcpus), None);
    }
    let without_reset = ImageMeasurement { reset_address: 0, ..HARDWARE };
    assert_eq!((without_reset.with_vcpus(1), without_reset.with_vcpus(2)), (HARDWARE.with_vcpus(1), None));
}
