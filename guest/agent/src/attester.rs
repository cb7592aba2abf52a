//! Where reports come from.

use std::{
    ops::Range,
    sync::{Mutex, PoisonError},
};

use sev::firmware::guest::Firmware;
use sublet_attestation::{Blob, Digest, Hex, emulated::Platform};

use crate::error::{Context as _, Error};

/// The most privileged level, at which the guest's kernel runs. Verifiers accept no other.
const VMPL: u32 = 0;
/// `HOST_DATA` in `ATTESTATION_REPORT` (SEV-SNP Firmware ABI Specification). It is the same in every version of the report.
const HOST_DATA: Range<usize> = 0xc0..0xe0;

pub(crate) enum Attester {
    /// AMD's security processor, through `/dev/sev-guest`.
    Hardware(Mutex<Firmware>),
    /// Signs whatever the host has described, under the test root.
    Emulated(Box<Platform>),
}

impl Attester {
    pub(crate) fn hardware() -> Result<Self, Error> {
        let firmware =
            Firmware::open().context("opening /dev/sev-guest, which only an SEV-SNP guest has,")?;
        Ok(Self::Hardware(Mutex::new(firmware)))
    }

    pub(crate) const fn is_emulated(&self) -> bool {
        matches!(self, Self::Emulated(_))
    }

    pub(crate) fn report(&self, data: &Hex<64>) -> Result<Blob, Error> {
        match self {
            Self::Hardware(firmware) => {
                let mut firmware = firmware.lock().unwrap_or_else(PoisonError::into_inner);
                firmware.get_report(None, Some(data.0), Some(VMPL)).map(Blob).map_err(|e| e.to_string())
            }
            Self::Emulated(platform) => platform.report(data).map_err(|e| e.to_string()),
        }
        .map_err(Error::Report)
    }

    /// What the host fixed at launch. The report needs no verification: it comes over a channel that only the processor can write.
    pub(crate) fn host_data(&self) -> Result<Digest, Error> {
        let report = self.report(&Hex::default())?;
        let bytes = report.0.get(HOST_DATA).and_then(|bytes| bytes.try_into().ok());
        bytes.map(Hex).ok_or_else(|| Error::Report("it is too short".to_owned()))
    }
}
