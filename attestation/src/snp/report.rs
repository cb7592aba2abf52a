//! An attestation report, and the checks of its fields.

use std::ops::Range;

use ring::signature::{ECDSA_P384_SHA384_FIXED, UnparsedPublicKey};
use sev::{
    Generation,
    firmware::{
        guest::{AttestationReport, KeyInfo},
        host::TcbVersion,
    },
    parser::ByteParser as _,
};

use super::Chain;
use crate::{Digest, Hex, ImageMeasurement, Measurement, MinimumTcb, Product, Refusal, Tcb};

/// The size of every report.
pub const REPORT_BYTES: usize = 0x4A0;
/// The signature covers these first bytes, and follows them.
pub(crate) const SIGNED_BYTES: usize = 0x2A0;
/// Each of a signature's two numbers has this many bytes, little-endian.
pub(crate) const SCALAR_BYTES: usize = 48;
/// Each is padded with zeros to this many.
pub(crate) const SCALAR_SLOT_BYTES: usize = 72;

const KEY_INFO_AT: usize = 0x48;
const CHIP_ID: Range<usize> = 0x1A0..0x1E0;
/// From Turin on, a chip's id has this many bytes, and zeros follow.
const SHORT_CHIP_ID_BYTES: usize = 8;
/// The value of `SIGNATURE_ALGO` for ECDSA P-384 with SHA-384.
const ECDSA_P384: u32 = 1;

/// A report that is well-formed, and not yet verified.
#[derive(Clone, Debug)]
pub struct Report<'a> {
    bytes: &'a [u8; REPORT_BYTES],
    fields: AttestationReport,
}

impl<'a> Report<'a> {
    /// Parses a report that claims a VCEK's signature.
    ///
    /// # Errors
    /// [`Refusal::Unreadable`], [`Refusal::Vlek`], [`Refusal::SigningKey`], [`Refusal::MaskedChip`].
    pub fn read(bytes: &'a [u8]) -> Result<Self, Refusal> {
        let bytes: &[u8; REPORT_BYTES] = bytes
            .try_into()
            .map_err(|_| Refusal::Unreadable(format!("it has {} bytes, not {REPORT_BYTES}", bytes.len())))?;
        // Before the parser, which cannot read a cloud's old report for lack of a chip id, and would not say why.
        let key = KeyInfo::from(u32::from(bytes[KEY_INFO_AT]));
        match (key.signing_key(), key.mask_chip_key()) {
            (0, false) => {}
            (1, _) => return Err(Refusal::Vlek),
            _ => return Err(Refusal::SigningKey),
        }
        if is_zero(&bytes[CHIP_ID]) {
            return Err(Refusal::MaskedChip);
        }
        let fields = AttestationReport::from_bytes(bytes).map_err(|e| Refusal::Unreadable(e.to_string()))?;
        Ok(Self { bytes, fields })
    }

    /// The reported TCB, from which the signing key is derived.
    #[must_use]
    pub fn tcb(&self) -> Tcb {
        levels(self.fields.reported_tcb)
    }

    /// The launch measurement.
    #[must_use]
    pub fn measurement(&self) -> Measurement {
        Hex(self.fields.measurement)
    }

    /// The generation that the report names, from version 3 on.
    pub(super) fn product(&self) -> Result<Option<Product>, Refusal> {
        let Some((family, model)) = self.fields.cpuid_fam_id.zip(self.fields.cpuid_mod_id) else {
            return Ok(None);
        };
        match Generation::identify_cpu(family, model) {
            Ok(Generation::Milan) => Ok(Some(Product::Milan)),
            Ok(Generation::Genoa) => Ok(Some(Product::Genoa)),
            Ok(Generation::Turin) => Ok(Some(Product::Turin)),
            _ => Err(Refusal::Unreadable(format!(
                "processors of family {family:#x}, model {model:#x} are unknown"
            ))),
        }
    }

    /// The chip's id as a VCEK has it, if the report can be of that product.
    pub(crate) fn chip_id(&self, product: Product) -> Result<&[u8], Refusal> {
        // The parser chooses the layout of TCBs by the report alone. With another product's, levels would be misread.
        let is_turin = product == Product::Turin;
        if self.product()?.is_some_and(|named| named != product)
            || self.fields.reported_tcb.fmc.is_some() != is_turin
        {
            return Err(Refusal::Chip);
        }
        let id = &self.fields.chip_id;
        Ok(if is_turin { &id[..SHORT_CHIP_ID_BYTES] } else { id })
    }

    /// Checks that the chain's VCEK signed the report, and that all bytes beside the signature's two numbers are signed or zero.
    ///
    /// Anybody can negate an ECDSA signature's second number, so a report's hash does not identify it.
    ///
    /// # Errors
    /// [`Refusal::Signature`].
    pub fn check_signature(&self, chain: &Chain<'_>) -> Result<(), Refusal> {
        let (signed, rest) = self.bytes.split_at(SIGNED_BYTES);
        let (r, rest) = rest.split_at(SCALAR_SLOT_BYTES);
        let ((r, after_r), (s, after_s)) = (r.split_at(SCALAR_BYTES), rest.split_at(SCALAR_BYTES));
        if self.fields.sig_algo != ECDSA_P384 || !is_zero(after_r) || !is_zero(after_s) {
            return Err(Refusal::Signature);
        }
        let signature: Vec<u8> = r.iter().rev().chain(s.iter().rev()).copied().collect();
        UnparsedPublicKey::new(&ECDSA_P384_SHA384_FIXED, chain.key())
            .verify(signed, &signature)
            .map_err(|_| Refusal::Signature)
    }

    /// Checks that the VCEK is for the report's chip and TCB. Otherwise a key that leaked from old firmware could sign for new.
    ///
    /// # Errors
    /// [`Refusal::Chip`], [`Refusal::CertifiedTcb`].
    pub fn check_chip(&self, chain: &Chain<'_>) -> Result<(), Refusal> {
        if chain.chip_id() != Some(self.chip_id(chain.product())?) {
            return Err(Refusal::Chip);
        }
        let (certified, reported) = (chain.tcb().ok_or(Refusal::Chip)?, self.tcb());
        if certified == reported { Ok(()) } else { Err(Refusal::CertifiedTcb { certified, reported }) }
    }

    /// Checks the firmware that is reported, that the host can roll back to, and that launched the machine.
    ///
    /// # Errors
    /// [`Refusal::OldTcb`].
    pub fn check_tcb(&self, product: Product, minimum: &MinimumTcb) -> Result<(), Refusal> {
        let minimum = minimum.of(product);
        let all = [self.fields.reported_tcb, self.fields.committed_tcb, self.fields.launch_tcb].map(levels);
        let old = all.into_iter().find(|one| !one.meets(minimum));
        old.map_or(Ok(()), |found| Err(Refusal::OldTcb { product, found, minimum }))
    }

    /// Checks that nobody else can read the guest's memory, and that the guest's most privileged code asked for the report.
    ///
    /// # Errors
    /// [`Refusal::Debug`], [`Refusal::MigrationAgent`], [`Refusal::Vmpl`].
    pub fn check_policy(&self) -> Result<(), Refusal> {
        if self.fields.policy.debug_allowed() {
            return Err(Refusal::Debug);
        }
        if self.fields.policy.migrate_ma_allowed() {
            return Err(Refusal::MigrationAgent);
        }
        if self.fields.vmpl == 0 { Ok(()) } else { Err(Refusal::Vmpl(self.fields.vmpl)) }
    }

    /// The number of processors with which the image gives the report's measurement.
    ///
    /// # Errors
    /// [`Refusal::Measurement`].
    pub fn check_measurement(&self, image: &ImageMeasurement) -> Result<u32, Refusal> {
        image.vcpus_of(&self.measurement()).ok_or(Refusal::Measurement(self.measurement()))
    }

    /// Checks what the host gave at launch, and the guest for this report.
    ///
    /// # Errors
    /// [`Refusal::HostData`], [`Refusal::ReportData`].
    pub fn check_data(&self, host_data: Digest, report_data: &Hex<64>) -> Result<(), Refusal> {
        if self.fields.host_data != host_data.0 {
            return Err(Refusal::HostData { found: Hex(self.fields.host_data), expected: host_data });
        }
        if self.fields.report_data == report_data.0 { Ok(()) } else { Err(Refusal::ReportData) }
    }
}

fn levels(version: TcbVersion) -> Tcb {
    Tcb {
        fmc: version.fmc.unwrap_or(0),
        bootloader: version.bootloader.unwrap_or(0),
        tee: version.tee,
        snp: version.snp,
        microcode: version.microcode.unwrap_or(0),
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|&byte| byte == 0)
}
