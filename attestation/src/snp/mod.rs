//! AMD SEV-SNP: the stages of [`Evidence::verify`](crate::Evidence::verify). No stage proves anything by itself.
//!
//! Reports follow AMD's publication 56860, certificates 57230. The `sev` crate parses reports and has AMD's roots. Signatures are
//! checked with `ring` over the bytes as they came: `sev` checks what it encodes anew, which leaves out reserved bytes.

mod chain;
mod report;
mod service;

pub(crate) use self::{
    chain::TEST_PRODUCT,
    report::{SCALAR_BYTES, SCALAR_SLOT_BYTES, SIGNED_BYTES},
};
pub use self::{
    chain::{Chain, MAX_CERTIFICATE_BYTES, MAX_CRL_BYTES},
    report::{REPORT_BYTES, Report},
    service::{EndorsementPaths, endorsement_paths},
};
use crate::{Endorsements, Expected, Refusal, Tee, Verified};

/// The policy with which hosts launch: SMT is allowed, debugging and migration agents are not. Bit 17 is reserved and must be set.
pub const GUEST_POLICY: u64 = 0x3_0000;

pub(crate) fn verify(
    report: &[u8],
    endorsements: &Endorsements,
    expected: &Expected,
) -> Result<Verified, Refusal> {
    let report = Report::read(report)?;
    let chain = Chain::verify(&endorsements.leaf.0, &endorsements.intermediate.0)?;
    // The root selects the one image that may match, so neither kind of machine passes for the other.
    let image = chain.image(&expected.images)?;
    if let Some(now) = expected.now {
        chain.check_validity(now)?;
    }
    chain.check_revocation(&endorsements.crl.0, expected.now)?;
    report.check_signature(&chain)?;
    report.check_chip(&chain)?;
    report.check_tcb(chain.product(), &expected.min_tcb)?;
    report.check_policy()?;
    let vcpus = report.check_measurement(&image)?;
    report.check_data(expected.host_data, &expected.report_data)?;
    Ok(Verified {
        tee: Tee::SevSnp,
        emulated: chain.is_emulated(),
        product: chain.product(),
        tcb: report.tcb(),
        measurement: report.measurement(),
        vcpus,
    })
}
