//! A report with its certificates, and what a verifier expects of it.

use serde::{Deserialize, Serialize};

use crate::{Blob, Digest, Hex, ImageMeasurement, Measurement, MinimumTcb, Product, Refusal, Tcb};

/// A technology of confidential machines. Each has its own verifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Tee {
    /// AMD SEV-SNP.
    SevSnp,
}

impl Tee {
    /// The trait of offers and bids.
    #[must_use]
    pub const fn as_trait(self) -> &'static str {
        match self {
            Self::SevSnp => "tee=sev-snp",
        }
    }
}

/// What leads from a report to a pinned root, in DER.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Endorsements {
    /// The certificate of the key that signed the report: the chip's VCEK.
    pub leaf: Blob,
    /// The certificate that signed that one: AMD's ASK.
    pub intermediate: Blob,
    /// The root's revocation list.
    pub crl: Blob,
}

/// A report with its certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Evidence {
    /// The technology.
    pub tee: Tee,
    /// As the processor wrote it.
    pub report: Blob,
    /// Its certificates.
    pub endorsements: Endorsements,
}

/// The measurements of one image.
///
/// An emulated guest believes its host, so its command line says that it is emulated. Its measurement must never pass under a
/// hardware root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Images {
    /// Under a hardware root.
    pub hardware: ImageMeasurement,
    /// Under the test root. Without it, that root is not trusted.
    pub emulated: Option<ImageMeasurement>,
}

/// What a report must say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The software, with any number of processors.
    pub images: Images,
    /// The oldest firmware.
    pub min_tcb: MinimumTcb,
    /// What the host gave at launch.
    pub host_data: Digest,
    /// What the guest gave for this report.
    pub report_data: Hex<64>,
    /// Unix seconds. Without a time, neither validity periods nor the revocation list's age are checked.
    pub now: Option<u64>,
}

/// What a verified report says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verified {
    /// The technology.
    pub tee: Tee,
    /// Whether the test root signed it, so that it proves nothing.
    pub emulated: bool,
    /// The processor's generation.
    pub product: Product,
    /// The firmware's versions.
    pub tcb: Tcb,
    /// The launch measurement.
    pub measurement: Measurement,
    /// The processors with which the machine was launched.
    pub vcpus: u32,
}

impl Evidence {
    /// Verifies the signature, the chain, revocation, the TCB, the policy, the measurement, host data and report data.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, expected: &Expected) -> Result<Verified, Refusal> {
        match self.tee {
            Tee::SevSnp => crate::snp::verify(&self.report.0, &self.endorsements, expected),
        }
    }
}
