//! Launch measurements.

use std::fmt;

use ring::digest::{Context, SHA384, digest};
use serde::{Deserialize, Serialize};
use sev::measurement::{
    vcpu_types::CpuType,
    vmsa::{GuestFeatures, VMMType, VMSA},
};

use crate::Hex;

/// QEMU's processor model for confidential machines. Its signature is measured, so it is the same on every host.
pub const CPU_MODEL: &str = "EPYC-v4";
/// A measurement is compared with that for each number of processors up to this one.
pub const MAX_VCPUS: u32 = 512;

/// `SEV_FEATURES` of each processor: SNP and nothing else.
const GUEST_FEATURES: u64 = 0x1;

/// The digest of a machine's first memory and processor states: SHA-384.
pub type Measurement = Hex<48>;

/// An image's measurement before its processors are added, from which that for any number of them follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImageMeasurement {
    /// After the firmware and the hashes of kernel, initrd and command line.
    pub memory: Measurement,
    /// Where the firmware has further processors start.
    pub reset_address: u32,
}

impl ImageMeasurement {
    /// The launch measurement under QEMU with processors of [`CPU_MODEL`].
    ///
    /// `None` unless there are 1 to [`MAX_VCPUS`], or for several if the firmware has no reset address.
    #[must_use]
    pub fn with_vcpus(&self, vcpus: u32) -> Option<Measurement> {
        self.by_vcpus().find(|&(count, _)| count == vcpus).map(|(_, measurement)| measurement)
    }

    /// The number of processors with which this image has that measurement.
    pub(crate) fn vcpus_of(&self, measurement: &Measurement) -> Option<u32> {
        self.by_vcpus().find(|(_, one)| one == measurement).map(|(count, _)| count)
    }

    /// Each processor's state (VMSA) extends the measurement of one fewer. All but the first have the same state.
    fn by_vcpus(&self) -> impl Iterator<Item = (u32, Measurement)> {
        let features = GuestFeatures(GUEST_FEATURES);
        let vmsa = VMSA::new(self.reset_address.into(), CpuType::EpycV4, VMMType::QEMU, None, features);
        let pages: Vec<_> =
            vmsa.pages(2).unwrap_or_default().iter().map(|page| digest(&SHA384, page)).collect();
        (1..=MAX_VCPUS).scan(self.memory, move |measurement, count| {
            *measurement = extend(measurement, pages.get(usize::from(count > 1))?.as_ref());
            Some((count, *measurement))
        })
    }
}

/// Hashes the `PAGE_INFO` of a VMSA page (AMD 56860, `SNP_LAUNCH_UPDATE`). The `sev` crate does not export its own.
fn extend(measurement: &Measurement, page_digest: &[u8]) -> Measurement {
    const LENGTH: u16 = 0x70;
    const VMSA_TYPE: u8 = 2;
    const VMSA_ADDRESS: u64 = 0xFFFF_FFFF_F000;
    let mut context = Context::new(&SHA384);
    context.update(&measurement.0);
    context.update(page_digest);
    context.update(&LENGTH.to_le_bytes());
    // The page is not of a migration image, and other privilege levels have no access.
    context.update(&[VMSA_TYPE, 0, 0, 0, 0, 0]);
    context.update(&VMSA_ADDRESS.to_le_bytes());
    let mut extended = Measurement::default();
    extended.0.copy_from_slice(context.finish().as_ref());
    extended
}

impl fmt::Display for ImageMeasurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:08x}", self.memory, self.reset_address)
    }
}
