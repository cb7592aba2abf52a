//! Who is who, and who says so: decentralized identifiers and verifiable credentials, as plain values and pure functions.
//!
//! ```text
//!  issuer:  Credential ─▶ to_sign ─▶ the wallet signs ─▶ a JWT ──────────────┐ by any way
//!                                                                            ▼
//!  checks:  Credential::read (form, signature) ─▶ check (time, issuer, subject) ─▶ check_status (revoked?)
//! ```
//!
//! A credential is one of W3C's data model 2.0 in a JWT ([VC-JOSE-COSE]); one of data model 1.1, as other libraries still
//! write them, is read as well. Accounts are `did:pkh` and sign by ES256K, nodes are `did:key` and sign by EdDSA. Times are
//! Unix seconds and come as arguments; so do lists of what was revoked.
//!
//! [VC-JOSE-COSE]: https://www.w3.org/TR/vc-jose-cose/
//!
//! ```
//! use sublet_identity::Claim;
//!
//! let claim: Claim = "certification=iso27001".parse()?;
//! assert_eq!(claim.name, "certification");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod claims;
mod credential;
mod did;
mod disclosure;
mod hash;
mod issuers;
mod jwt;
mod key;
mod key_binding;
mod presentation;
mod reference;
mod refusal;
mod requirement;
mod status;
mod time;
mod web;

pub use self::credential::{Credential, Expected, credential_id};
pub use self::did::{Did, DidError};
pub use self::disclosure::{disclose, hides_claims, open_part};
pub use self::jwt::Unsigned;
pub use self::presentation::{MAX_PRESENTED, Presentation, is_presentation};
pub use self::reference::{KEY as REFERENCE_KEY, Reference};
pub use self::refusal::Refusal;
pub use self::requirement::{Claim, ClaimError, MAX_REQUIRED, Requirements};
pub use self::status::{LIST_BITS, Status, StatusList};
pub use self::web::{MAX_DOCUMENT_BYTES, WebKeys};
pub use crate::did::WebDid;
pub use crate::issuers::{issuer_name, web_issuers};
pub use crate::refusal::MAX_JWT_BYTES;
