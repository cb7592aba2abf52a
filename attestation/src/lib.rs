//! Remote attestation of confidential machines, and disk keys that k of n holders release to them.
//!
//! ```text
//!  buyer:   Launch ─▶ its digest is the report's host data, which the processor fixes at launch
//!  guest:   Claims (nonce, lease, keys) ─▶ their digest is the report data ─▶ Attested
//!  anybody: Attested::verify ─▶ signature, chain, revocation, TCB, policy, measurement, host data, report data
//!
//!  first boot:  DiskKey ─▶ KeyRecord::split ─▶ one envelope for each holder, kept beside the disk
//!  later boots: envelope + Attested ─▶ KeyHolder::release ─▶ Sealed to the attested key ─▶ Assembly ─▶ DiskKey
//! ```
//!
//! Times are Unix seconds and come as arguments; so do sources of randomness.
//!
//! ```
//! use sublet_attestation::{Assembly, DiskKey, Holder, KeyRecord, Quorum, SecretKey};
//!
//! let (mut rng, holder, guest) = (rand::rng(), SecretKey::derive(b"holder"), SecretKey::derive(b"guest"));
//! let quorum = Quorum { threshold: 1, holders: vec![Holder { node: [1; 32].into(), key: holder.public() }] };
//! let record = KeyRecord::split(&DiskKey::generate(&mut rng), [7; 32].into(), [8; 32].into(), quorum, &mut rng)?;
//! // The holder's envelope is of no use to the guest: only a release is.
//! assert!(Assembly::new(record.clone()).add(0, &record.envelopes[0], &guest).is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod agent;
mod bytes;
mod claims;
pub mod emulated;
mod evidence;
mod holder;
mod launch;
mod measurement;
pub mod peer;
mod refusal;
mod seal;
mod shares;
pub mod snp;
mod tcb;
mod workload;

pub use self::{
    bytes::{Blob, Digest, Hex},
    claims::{Attested, Claims, DiskState, Started, Trust},
    evidence::{Endorsements, Evidence, Expected, Images, Tee, Verified},
    holder::{KeyHolder, Release, ReleaseError},
    launch::{Holder, Launch, LaunchError, MAX_HOLDERS, Quorum},
    measurement::{CPU_MODEL, ImageMeasurement, MAX_VCPUS, Measurement},
    refusal::{Endorsement, Refusal},
    seal::{PublicKey, Sealed, SecretKey},
    shares::{Assembly, DiskKey, KeyRecord, ShareError, SignedRecord},
    snp::{EndorsementPaths, GUEST_POLICY, endorsement_paths},
    tcb::{MinimumTcb, Product, Tcb},
    workload::{WorkerSeal, Workload},
};
