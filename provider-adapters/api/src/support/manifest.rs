//! Checks of a manifest that all backends share.

use sublet_market::{Manifest, Spec};

use crate::AdapterError;

/// `sublet_attestation::Launch::PATH`, which this crate may not depend on. A test of the hypervisor adapter compares them.
const LAUNCH_DOCUMENT: &str = "/etc/sublet/launch.json";

/// Refuses a manifest that asks for a confidential machine, for backends that cannot attest a launch.
///
/// # Errors
/// [`AdapterError::Permanent`] if it has a launch document.
pub fn check_not_confidential(manifest: &Manifest) -> Result<(), AdapterError> {
    if !manifest.files.contains_key(LAUNCH_DOCUMENT) {
        return Ok(());
    }
    Err(AdapterError::permanent(
        "this host runs no confidential machines",
        "choose an offer with tee=sev-snp",
    ))
}

/// Refuses a manifest that a spec does not speak of.
///
/// # Errors
/// [`AdapterError::Permanent`] for another one.
pub fn check_manifest(spec: &Spec, manifest: &Manifest) -> Result<(), AdapterError> {
    if manifest.hash().ok() == Some(spec.manifest) {
        return Ok(());
    }
    Err(AdapterError::permanent(
        "the manifest is not the one that the spec names",
        "send the manifest whose hash is in the spec",
    ))
}
