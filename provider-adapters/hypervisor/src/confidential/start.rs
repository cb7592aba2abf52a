//! What is decided anew at each start of a confidential machine.

use std::{io, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use sublet_adapter::AdapterError;
use sublet_attestation::{Digest, GUEST_POLICY, Launch, emulated::Platform};

use super::{
    Confidential, check_image,
    host::Encryption,
    measure::{emulated_cmdline, of_files},
};
use crate::{
    folder::{LAUNCH, PLATFORM},
    image::Image,
    shared::Shared,
    state::{Record, StateDir, write_private},
};

/// The type of QEMU's object that makes a guest confidential.
pub(crate) const SEV_SNP_GUEST: &str = "sev-snp-guest";

/// How a confidential machine is launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// By the processor, which fixes the host data and measures the guest.
    SevSnp { host_data: Digest, encryption: Encryption },
    /// As an ordinary guest, which reads both from the file [`PLATFORM`].
    Emulated,
}

impl Start {
    /// The kernel's command line. It is measured, so on hardware nothing may be added to the image's.
    pub(crate) fn cmdline(self, image: &Image) -> String {
        if self == Self::Emulated { emulated_cmdline(image) } else { image.cmdline.clone() }
    }

    /// QEMU's object with this id, on hardware.
    pub(crate) fn object(self, id: &str) -> Option<String> {
        let Self::SevSnp { host_data, encryption: Encryption { c_bit, reduced_bits } } = self else {
            return None;
        };
        Some(format!(
            "{SEV_SNP_GUEST},id={id},policy={GUEST_POLICY:#x},cbitpos={c_bit},reduced-phys-bits={reduced_bits},\
             kernel-hashes=on,host-data={}",
            STANDARD.encode(host_data.0)
        ))
    }
}

impl Shared {
    /// How the machine of a record is launched now; `None` for an ordinary one.
    pub(crate) async fn confidential_start(
        &self,
        record: &Record,
        image: &Image,
    ) -> Result<Option<Start>, AdapterError> {
        // A kept disk brings its own image, which may be of another kind than today's of that name.
        check_image(record.confidential, image)?;
        if !record.confidential {
            return Ok(None);
        }
        self.require_namespaces().await?;
        let lease = record.lease;
        let read = move |state: &StateDir| {
            let bytes = std::fs::read(state.lease_dir(lease).join(LAUNCH))?;
            Launch::read(&bytes).map(|launch| launch.digest()).map_err(io::Error::other)
        };
        let host_data = self.blocking("read a machine's launch document", read).await?;
        match self.confidential {
            Confidential::Off => Err(AdapterError::configuration(
                format!("the machine of lease {lease} is confidential, but confidential is \"off\" now"),
                "set confidential in [provider.hypervisor] as it was, until the lease is over",
            )),
            Confidential::SevSnp => Ok(Some(Start::SevSnp { host_data, encryption: Encryption::here()? })),
            Confidential::Emulated => {
                let (cmdline, vcpus) = (Start::Emulated.cmdline(image), record.total().vcpus);
                let write = move |state: &StateDir| {
                    write_platform(&state.lease_dir(lease), &cmdline, vcpus, host_data)
                };
                self.blocking("measure a machine", write).await?;
                Ok(Some(Start::Emulated))
            }
        }
    }
}

/// Does the processor's part: measures what is about to boot.
pub(super) fn write_platform(dir: &Path, cmdline: &str, vcpus: u32, host_data: Digest) -> io::Result<()> {
    let measurement = of_files(dir, cmdline).map_err(io::Error::other)?.with_vcpus(vcpus);
    let measurement = measurement.ok_or_else(|| io::Error::other(format!("{vcpus} vcpus are too many")))?;
    write_private(&dir.join(PLATFORM), &serde_json::to_vec(&Platform::new(measurement, host_data))?)
}
