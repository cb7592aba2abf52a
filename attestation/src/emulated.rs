//! An attester in software, for tests: reports in the real format under a test root.
//!
//! Its signing key is public, so its reports prove nothing. `emulated/generate` in this crate made the certificates.

use p384::ecdsa::{Signature, SigningKey, signature::hazmat::PrehashSigner as _};
use ring::digest::{SHA384, SHA512, digest};
use serde::{Deserialize, Serialize};
use sev::{
    firmware::{guest::AttestationReport, host::TcbVersion},
    parser::ByteParser as _,
};

use crate::{
    Blob, Digest, Endorsements, GUEST_POLICY, Hex, Measurement, Product, Refusal, Tcb,
    snp::{REPORT_BYTES, Report, SCALAR_BYTES, SCALAR_SLOT_BYTES, SIGNED_BYTES, TEST_PRODUCT},
};

/// The word on the kernel's command line that makes a guest use this attester. It changes the guest's measurement.
pub const CMDLINE: &str = "sublet.attester=emulated";
/// The generation that the emulated chip claims.
pub const PRODUCT: Product = TEST_PRODUCT;
/// Firmware above the default minimum.
pub const CURRENT_TCB: Tcb = Tcb { fmc: 0, bootloader: 12, tee: 0, snp: 40, microcode: 130 };
/// Firmware below the default minimum. It has a VCEK of its own, so only that check fails.
pub const OLD_TCB: Tcb = Tcb { fmc: 0, bootloader: 7, tee: 0, snp: 14, microcode: 72 };
/// A policy that lets the host read the guest's memory.
pub const DEBUG_POLICY: u64 = GUEST_POLICY | 1 << 19;
/// A revocation list of the test root that names its intermediate certificate, in DER.
pub const REVOKING_CRL: &[u8] = include_bytes!("../emulated/emulated-crl-revoking-ask.der");

const ASK: &[u8] = include_bytes!("../emulated/emulated-ask.der");
const VCEK: &[u8] = include_bytes!("../emulated/emulated-vcek.der");
const OLD_VCEK: &[u8] = include_bytes!("../emulated/emulated-vcek-old-tcb.der");
const CRL: &[u8] = include_bytes!("../emulated/emulated-crl.der");

/// Its SHA-384 is the private key of both VCEKs.
const KEY_SEED: &[u8] = b"sublet emulated vcek";
/// Its SHA-512 is the chip's id.
const CHIP_SEED: &[u8] = b"sublet emulated chip";

/// What a real processor would know of a guest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Platform {
    /// The launch measurement.
    pub measurement: Measurement,
    /// What the host gave at launch.
    pub host_data: Digest,
    /// The guest policy.
    pub policy: u64,
    /// The firmware. Only [`CURRENT_TCB`] and [`OLD_TCB`] have certificates.
    pub tcb: Tcb,
}

impl Platform {
    /// An honest host with current firmware.
    #[must_use]
    pub fn new(measurement: Measurement, host_data: Digest) -> Self {
        Self { measurement, host_data, policy: GUEST_POLICY, tcb: CURRENT_TCB }
    }

    /// A signed report. The same data always gives the same bytes (RFC 6979).
    ///
    /// # Errors
    /// [`Refusal::Unreadable`], if a library cannot write or sign it.
    pub fn report(&self, report_data: &Hex<64>) -> Result<Blob, Refusal> {
        let Tcb { bootloader, tee, snp, microcode, .. } = self.tcb;
        let tcb =
            TcbVersion { fmc: None, bootloader: Some(bootloader), tee, snp, microcode: Some(microcode) };
        let fields = AttestationReport {
            version: 5,
            policy: self.policy.into(),
            sig_algo: 1,
            report_data: report_data.0,
            measurement: self.measurement.0,
            host_data: self.host_data.0,
            // No migration agent.
            report_id_ma: [0xFF; 32],
            // Genoa B1.
            cpuid_fam_id: Some(0x19),
            cpuid_mod_id: Some(0x11),
            cpuid_step: Some(1),
            chip_id: chip_id(),
            current_tcb: tcb,
            reported_tcb: tcb,
            committed_tcb: tcb,
            launch_tcb: tcb,
            ..AttestationReport::default()
        };
        sign(fields.to_bytes().map_err(|e| Refusal::Unreadable(e.to_string()))?)
    }
}

/// Signs a report as the emulated chip, whatever its fields say.
///
/// # Errors
/// [`Refusal::Unreadable`], if the library cannot sign it.
pub fn sign(mut report: [u8; REPORT_BYTES]) -> Result<Blob, Refusal> {
    let (signed, slots) = report.split_at_mut(SIGNED_BYTES);
    let signature: Signature = SigningKey::from_slice(digest(&SHA384, KEY_SEED).as_ref())
        .and_then(|key| key.sign_prehash(digest(&SHA384, signed).as_ref()))
        .map_err(|e| Refusal::Unreadable(e.to_string()))?;
    for (slot, scalar) in slots.chunks_mut(SCALAR_SLOT_BYTES).zip(signature.to_bytes().chunks(SCALAR_BYTES)) {
        slot[..SCALAR_BYTES].copy_from_slice(scalar);
        slot[..SCALAR_BYTES].reverse();
    }
    Ok(report.to_vec().into())
}

/// The certificates for a report. `None` if it is not of the emulated chip.
#[must_use]
pub fn endorsements(report: &[u8]) -> Option<Endorsements> {
    let report = Report::read(report).ok()?;
    let leaf = if report.tcb() == OLD_TCB { OLD_VCEK } else { VCEK };
    (report.chip_id(PRODUCT).ok()? == chip_id()).then(|| Endorsements {
        leaf: leaf.to_vec().into(),
        intermediate: ASK.to_vec().into(),
        crl: CRL.to_vec().into(),
    })
}

fn chip_id() -> [u8; 64] {
    let mut id = [0; 64];
    id.copy_from_slice(digest(&SHA512, CHIP_SEED).as_ref());
    id
}
