//! What a provider asks of AMD's key distribution service, and how it reads the answers.

use x509_parser::pem::parse_x509_pem;

use super::{
    Report,
    chain::{read_certificate, read_crl},
};
use crate::{Endorsement, Endorsements, Product, Refusal, Tcb, Tee};

/// Paths with their queries at the vendor's service. Each begins with a slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndorsementPaths {
    /// Of the chip's certificate for the report's TCB, in DER.
    pub leaf: String,
    /// Of the intermediate and the root certificate, in PEM.
    pub chain: String,
    /// Of the revocation list, in DER.
    pub crl: String,
}

/// Where the certificates for a report are. `product` counts only for a report of version 2, which does not name its own.
///
/// # Errors
/// The report is [unreadable or not a VCEK's](Report::read), or the product is unknown or not the report's.
pub fn endorsement_paths(
    tee: Tee,
    report: &[u8],
    product: Option<Product>,
) -> Result<EndorsementPaths, Refusal> {
    let Tee::SevSnp = tee;
    let report = Report::read(report)?;
    let product = report.product()?.or(product).ok_or(Refusal::UnknownProduct)?;
    let chip = hex::encode(report.chip_id(product)?);
    let Tcb { fmc, bootloader, tee, snp, microcode } = report.tcb();
    let fmc = if product == Product::Turin { format!("fmcSPL={fmc}&") } else { String::new() };
    let base = format!("/vcek/v1/{product}");
    Ok(EndorsementPaths {
        leaf: format!("{base}/{chip}?{fmc}blSPL={bootloader}&teeSPL={tee}&snpSPL={snp}&ucodeSPL={microcode}"),
        chain: format!("{base}/cert_chain"),
        crl: format!("{base}/crl"),
    })
}

impl Endorsements {
    /// From the answers at [`EndorsementPaths`]. They are parsed, so that no error page is kept, but not verified.
    ///
    /// # Errors
    /// [`Refusal::UnreadableEndorsement`].
    pub fn from_service(leaf_der: Vec<u8>, chain_pem: &[u8], crl_der: Vec<u8>) -> Result<Self, Refusal> {
        // The ASK comes first. The root after it is of no use: verifiers have their own.
        let (_, intermediate) = parse_x509_pem(chain_pem)
            .map_err(|_| Refusal::UnreadableEndorsement(Endorsement::Intermediate))?;
        read_certificate(&leaf_der, Endorsement::Leaf)?;
        read_certificate(&intermediate.contents, Endorsement::Intermediate)?;
        read_crl(&crl_der)?;
        Ok(Self { leaf: leaf_der.into(), intermediate: intermediate.contents.into(), crl: crl_der.into() })
    }
}
