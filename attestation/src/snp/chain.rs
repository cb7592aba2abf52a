//! The certificates from a chip's key to a pinned root: VCEK, ASK, ARK.

use std::sync::LazyLock;

use ring::signature::{RSA_PSS_2048_8192_SHA384, UnparsedPublicKey};
use sev::certs::snp::builtin;
use x509_parser::{
    certificate::X509Certificate, pem::parse_x509_pem, prelude::FromDer as _,
    revocation_list::CertificateRevocationList, time::ASN1Time,
};

use crate::{Endorsement, ImageMeasurement, Images, Product, Refusal, Tcb};

/// AMD's certificates have less than half of this.
pub const MAX_CERTIFICATE_BYTES: usize = 4_096;
/// Room for hundreds of revoked certificates. A root issues only a few.
pub const MAX_CRL_BYTES: usize = 16_384;
/// Seconds by which a period may start after the verifier's time: AMD issues a VCEK when it is asked for, by its own clock.
const CLOCK_SKEW: i64 = 300;

/// The arc of a VCEK's extensions.
const AMD: &str = "1.3.6.1.4.1.3704.1";

/// The root of the emulated attester, and the generation that it stands for.
const TEST_ARK: &[u8] = include_bytes!("../../emulated/emulated-ark.der");
pub(crate) const TEST_PRODUCT: Product = Product::Genoa;

struct Root {
    product: Product,
    is_emulated: bool,
    der: Vec<u8>,
}

static ROOTS: LazyLock<Vec<Root>> = LazyLock::new(|| {
    let amd = [
        (Product::Milan, builtin::milan::ARK),
        (Product::Genoa, builtin::genoa::ARK),
        (Product::Turin, builtin::turin::ARK),
    ];
    let amd = amd.into_iter().filter_map(|(product, pem)| {
        Some(Root { product, is_emulated: false, der: parse_x509_pem(pem).ok()?.1.contents })
    });
    amd.chain([Root { product: TEST_PRODUCT, is_emulated: true, der: TEST_ARK.to_vec() }]).collect()
});

/// Certificates whose signatures lead to one of AMD's roots or to the test root.
#[derive(Debug)]
pub struct Chain<'a> {
    product: Product,
    is_emulated: bool,
    root: X509Certificate<'static>,
    intermediate: X509Certificate<'a>,
    leaf: X509Certificate<'a>,
}

impl<'a> Chain<'a> {
    /// Checks the signatures of a VCEK and an ASK, both in DER.
    ///
    /// # Errors
    /// [`Refusal::UnreadableEndorsement`], [`Refusal::UnknownRoot`], [`Refusal::Chain`].
    pub fn verify(leaf: &'a [u8], intermediate: &'a [u8]) -> Result<Self, Refusal> {
        let leaf = read_certificate(leaf, Endorsement::Leaf)?;
        let intermediate = read_certificate(intermediate, Endorsement::Intermediate)?;
        let (pinned, root) = ROOTS
            .iter()
            .filter_map(|pinned| Some((pinned, read_certificate(&pinned.der, Endorsement::Root).ok()?)))
            .find(|(_, root)| root.subject().as_raw() == intermediate.issuer().as_raw())
            .ok_or(Refusal::UnknownRoot)?;
        for (issuer, one, which) in
            [(&root, &intermediate, Endorsement::Intermediate), (&intermediate, &leaf, Endorsement::Leaf)]
        {
            check_signature(issuer, one.tbs_certificate.as_ref(), &one.signature_value.data, which)?;
        }
        Ok(Self { product: pinned.product, is_emulated: pinned.is_emulated, root, intermediate, leaf })
    }

    /// The generation that the root is for.
    #[must_use]
    pub fn product(&self) -> Product {
        self.product
    }

    /// Whether the root is the test root.
    #[must_use]
    pub fn is_emulated(&self) -> bool {
        self.is_emulated
    }

    /// The measurement that counts under this root.
    ///
    /// # Errors
    /// [`Refusal::Emulated`].
    pub fn image(&self, images: &Images) -> Result<ImageMeasurement, Refusal> {
        if self.is_emulated { images.emulated.ok_or(Refusal::Emulated) } else { Ok(images.hardware) }
    }

    /// Checks that all three certificates are valid at `now`, in Unix seconds.
    ///
    /// # Errors
    /// [`Refusal::Validity`].
    pub fn check_validity(&self, now: u64) -> Result<(), Refusal> {
        [
            (&self.leaf, Endorsement::Leaf),
            (&self.intermediate, Endorsement::Intermediate),
            (&self.root, Endorsement::Root),
        ]
        .into_iter()
        .try_for_each(|(one, of)| check_period(of, one.validity().not_before, one.validity().not_after, now))
    }

    /// Checks that the root signed the list, that it names neither certificate, and that it is current if there is a time.
    ///
    /// # Errors
    /// [`Refusal::UnreadableEndorsement`], [`Refusal::Chain`], [`Refusal::Revoked`], [`Refusal::Validity`].
    pub fn check_revocation(&self, crl: &[u8], now: Option<u64>) -> Result<(), Refusal> {
        let crl = read_crl(crl)?;
        check_signature(&self.root, crl.tbs_cert_list.as_ref(), &crl.signature_value.data, Endorsement::Crl)?;
        for (one, which) in [(&self.intermediate, Endorsement::Intermediate), (&self.leaf, Endorsement::Leaf)]
        {
            if crl.iter_revoked_certificates().any(|revoked| *revoked.serial() == one.serial) {
                return Err(Refusal::Revoked(which));
            }
        }
        // A list without an end would hide later revocations for ever (RFC 5280, 5.1.2.5).
        let until = crl.next_update().ok_or(Refusal::UnreadableEndorsement(Endorsement::Crl))?;
        now.map_or(Ok(()), |now| check_period(Endorsement::Crl, crl.last_update(), until, now))
    }

    /// The chip's public key, as in SEC 1.
    pub(super) fn key(&self) -> &[u8] {
        &self.leaf.public_key().subject_public_key.data
    }

    /// The id of the chip that the VCEK is for. A VLEK has none.
    pub(super) fn chip_id(&self) -> Option<&[u8]> {
        self.extension("4")
    }

    /// The firmware that the VCEK is for.
    pub(super) fn tcb(&self) -> Option<Tcb> {
        let level = |arc| u8::from_der(self.extension(arc)?).ok().map(|(_, level)| level);
        Some(Tcb {
            fmc: if self.product == Product::Turin { level("3.9")? } else { 0 },
            bootloader: level("3.1")?,
            tee: level("3.2")?,
            snp: level("3.3")?,
            microcode: level("3.8")?,
        })
    }

    fn extension(&self, arc: &str) -> Option<&[u8]> {
        let oid = format!("{AMD}.{arc}");
        self.leaf.extensions().iter().find(|one| one.oid.to_id_string() == oid).map(|one| one.value)
    }
}

pub(super) fn read_certificate(der: &[u8], which: Endorsement) -> Result<X509Certificate<'_>, Refusal> {
    match (der.len() <= MAX_CERTIFICATE_BYTES).then(|| X509Certificate::from_der(der)) {
        Some(Ok(([], certificate))) => Ok(certificate),
        _ => Err(Refusal::UnreadableEndorsement(which)),
    }
}

pub(super) fn read_crl(der: &[u8]) -> Result<CertificateRevocationList<'_>, Refusal> {
    match (der.len() <= MAX_CRL_BYTES).then(|| CertificateRevocationList::from_der(der)) {
        Some(Ok(([], crl))) => Ok(crl),
        _ => Err(Refusal::UnreadableEndorsement(Endorsement::Crl)),
    }
}

/// AMD signs with RSASSA-PSS and SHA-384 alone, so the algorithm that the signed object names is not consulted.
fn check_signature(
    issuer: &X509Certificate<'_>,
    signed: &[u8],
    signature: &[u8],
    which: Endorsement,
) -> Result<(), Refusal> {
    UnparsedPublicKey::new(&RSA_PSS_2048_8192_SHA384, &issuer.public_key().subject_public_key.data)
        .verify(signed, signature)
        .map_err(|_| Refusal::Chain(which))
}

fn check_period(of: Endorsement, from: ASN1Time, until: ASN1Time, now: u64) -> Result<(), Refusal> {
    let (from, until) = (from.timestamp(), until.timestamp());
    if i64::try_from(now).is_ok_and(|now| (from.saturating_sub(CLOCK_SKEW)..=until).contains(&now)) {
        Ok(())
    } else {
        Err(Refusal::Validity { of, from, until, now })
    }
}
