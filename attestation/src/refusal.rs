//! Why a report is refused.

use std::fmt;

use crate::{Digest, Measurement, Product, Tcb};

/// One of the things that lead from a report to a root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Endorsement {
    /// The root's own certificate: AMD's ARK.
    Root,
    /// AMD's ASK.
    Intermediate,
    /// The chip's VCEK.
    Leaf,
    /// The root's revocation list.
    Crl,
}

impl fmt::Display for Endorsement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Root => "root certificate (ARK)",
            Self::Intermediate => "intermediate certificate (ASK)",
            Self::Leaf => "chip's certificate (VCEK)",
            Self::Crl => "revocation list",
        })
    }
}

/// The check that a report failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// It is no report.
    #[error("the report is unreadable: {0}")]
    Unreadable(String),
    /// A cloud's key signed it.
    #[error(
        "the report is signed by a cloud's key (VLEK), and only a chip's own key (VCEK) is accepted: \
         rent from a provider with hosts of its own"
    )]
    Vlek,
    /// No key signed it, or one of an unknown kind.
    #[error("the report is not signed by the chip's own key (VCEK): the provider must not mask that key")]
    SigningKey,
    /// The host hides which chip it has.
    #[error("the report has no chip id, so no certificate can match it: the provider must not mask that id")]
    MaskedChip,
    /// An old report does not say which processor made it.
    #[error(
        "the report does not say which processor made it: update the host's firmware, or name the product"
    )]
    UnknownProduct,
    /// A certificate or the revocation list is none, or is too large.
    #[error("the {0} is unreadable: the provider must fetch it again")]
    UnreadableEndorsement(Endorsement),
    /// The chain ends at no pinned root.
    #[error(
        "the certificates lead to none of AMD's roots for Milan, Genoa and Turin: rent from another provider"
    )]
    UnknownRoot,
    /// The chain ends at the test root, which this verifier does not trust.
    #[error(
        "the report is emulated and proves nothing: only a node on a development chain can be configured to accept it"
    )]
    Emulated,
    /// A certificate or the revocation list lacks its issuer's signature.
    #[error("the {0} is not signed by its issuer: rent from another provider")]
    Chain(Endorsement),
    /// A certificate or the revocation list is too old or too new. Times are Unix seconds.
    #[error(
        "the {of} is valid from {from} to {until}, and the time is {now} (Unix seconds): \
         check this clock, or have the provider fetch it again"
    )]
    Validity {
        /// Which.
        of: Endorsement,
        /// The start of its period.
        from: i64,
        /// The end.
        until: i64,
        /// The verifier's time.
        now: u64,
    },
    /// The revocation list names a certificate.
    #[error("the {0} is revoked: rent from another provider")]
    Revoked(Endorsement),
    /// The report was changed, or another key signed it.
    #[error("the report's signature is not that of the chip's certificate: rent from another provider")]
    Signature,
    /// The certificate is of another chip or product.
    #[error("the certificate is of another chip than the report: the provider must fetch the right one")]
    Chip,
    /// The certificate is for other firmware.
    #[error(
        "the certificate is for the TCB ({certified}), and the report has ({reported}): \
         the provider must fetch the right one"
    )]
    CertifiedTcb {
        /// The certificate's.
        certified: Tcb,
        /// The report's.
        reported: Tcb,
    },
    /// The firmware is too old, was so at launch, or can be rolled back to one that is.
    #[error(
        "the host's TCB ({found}) is below the minimum for {product} ({minimum}): \
         the provider must update and commit its firmware, then start the machine again"
    )]
    OldTcb {
        /// The processor's generation.
        product: Product,
        /// The first of the reported, committed and launch TCB that is too old.
        found: Tcb,
        /// What is demanded.
        minimum: Tcb,
    },
    /// The host may read the guest's memory.
    #[error("the machine's policy lets the host debug it and read its memory: rent from another provider")]
    Debug,
    /// Another guest may export the guest's memory.
    #[error("the machine's policy lets a migration agent export its memory: rent from another provider")]
    MigrationAgent,
    /// The host, or less privileged code in the guest, asked for the report.
    #[error(
        "the report was requested at VMPL {0}, not by the guest's kernel at VMPL 0: rent from another provider"
    )]
    Vmpl(u32),
    /// Other software was launched.
    #[error(
        "the launch measurement {0} is not the image's, so firmware, kernel, initrd or command line differ: \
         check that the provider has the same build of the image"
    )]
    Measurement(Measurement),
    /// The machine was launched with another document.
    #[error(
        "the host data is {found}, not the launch document's digest {expected}, so login keys or key holders may differ: \
         rent from another provider"
    )]
    HostData {
        /// The report's.
        found: Digest,
        /// The verifier's.
        expected: Digest,
    },
    /// The report was made for another question.
    #[error(
        "the report data does not bind this nonce and these claims, so the report is replayed or they were changed"
    )]
    ReportData,
}
