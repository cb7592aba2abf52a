//! The launch measurement of an image: AMD's SEV-SNP firmware ABI (56860), `SNP_LAUNCH_UPDATE`, in the order of QEMU.

use std::path::Path;

use sev::{
    error::MeasurementError,
    measurement::{
        snp::{SnpMeasurementArgs, snp_calc_launch_digest},
        vcpu_types::CpuType,
        vmsa::{GuestFeatures, VMMType},
    },
};
use sublet_adapter::AdapterError;
use sublet_attestation::{ImageMeasurement, Images, emulated};

use super::firmware::{self, FirmwareError};
use crate::image::{FIRMWARE, INITRD, Image, KERNEL, ReadError};

/// Why an image cannot be measured.
#[derive(Debug, thiserror::Error)]
pub(super) enum MeasureError {
    #[error(transparent)]
    Image(#[from] ReadError),
    #[error("it is not confidential")]
    NotConfidential,
    #[error("its cmdline is empty, or begins or ends with a space")]
    UntrimmedCmdline,
    #[error("its cmdline has {}", emulated::CMDLINE)]
    EmulatedCmdline,
    #[error(transparent)]
    Firmware(#[from] FirmwareError),
    #[error(transparent)]
    Digest(#[from] MeasurementError),
    #[error(transparent)]
    Hex(#[from] hex::FromHexError),
}

/// Measures the confidential image in a folder, from its files and not from their recorded sums. `emulated` is always set.
/// It blocks while it reads the firmware, the kernel and the initrd.
///
/// # Errors
/// [`AdapterError::Configuration`] if the folder has no confidential image, or its firmware cannot launch one.
pub fn measure(image_dir: &Path) -> Result<Images, AdapterError> {
    let both = || {
        let image = Image::read(image_dir)?;
        if !image.is_confidential() {
            return Err(MeasureError::NotConfidential);
        }
        // QEMU hashes the command line as it is, and other tools trim it.
        if image.cmdline.trim() != image.cmdline || image.cmdline.is_empty() {
            return Err(MeasureError::UntrimmedCmdline);
        }
        // Such a guest would believe its host under a hardware root.
        if image.cmdline.contains(emulated::CMDLINE) {
            return Err(MeasureError::EmulatedCmdline);
        }
        Ok(Images {
            hardware: of_files(image_dir, &image.cmdline)?,
            emulated: Some(of_files(image_dir, &emulated_cmdline(&image))?),
        })
    };
    both().map_err(|why| {
        AdapterError::configuration(
            format!("the image in {} cannot be measured: {why}", image_dir.display()),
            "build one with `sublet image build confidential`",
        )
    })
}

/// The command line of an image's guest under the emulated attester.
pub(super) fn emulated_cmdline(image: &Image) -> String {
    format!("{} {}", image.cmdline, emulated::CMDLINE)
}

/// The measurement of the files in a folder with a command line.
pub(super) fn of_files(dir: &Path, cmdline: &str) -> Result<ImageMeasurement, MeasureError> {
    let reset_address = firmware::reset_address(&dir.join(FIRMWARE))?;
    let digest = snp_calc_launch_digest(SnpMeasurementArgs {
        // Without processors no VMSA page is measured, so their type and features do not count.
        vcpus: 0,
        vcpu_type: CpuType::EpycV4,
        guest_features: GuestFeatures(1),
        ovmf_file: dir.join(FIRMWARE),
        kernel_file: Some(dir.join(KERNEL)),
        initrd_file: Some(dir.join(INITRD)),
        append: Some(cmdline),
        ovmf_hash_str: None,
        vmm_type: Some(VMMType::QEMU),
    })?;
    Ok(ImageMeasurement { memory: digest.get_hex_ld().parse()?, reset_address })
}
