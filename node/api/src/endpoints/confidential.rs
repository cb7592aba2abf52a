//! Endpoints for confidential machines.

use alloy_primitives::{Address, B256};

use super::declare::endpoints;
use crate::confidential::{ApplicationKeys, AttestationInfo, LaunchDraft, NewKeyHolders, NewLaunchDraft};

endpoints! {
    /// Verify a fresh report of a confidential machine
    /// - response: Attestation: `{"lease","verified_at","tee","emulated","product","tcb","measurement","vcpus","host_key",
    ///   "key_holders","key_threshold"}`; the error `refused` if the machine fails
    /// - command: `sublet lease attest`
    attestation(id: B256): GET "/v1/leases/{id}/attestation", needs Read => Json AttestationInfo;

    /// Split the key of a confidential machine's disk among other holders
    /// - request: `{"peers":["12D3KooW…"],"threshold":2}`
    /// - response: the Attestation
    /// - command: `sublet lease key-holders`
    replace_key_holders(id: B256): PUT "/v1/leases/{id}/key-holders", needs Wallet, body NewKeyHolders
        => Json AttestationInfo;

    /// Measure a confidential image, and ask key holders for their keys
    /// - request: `{"image":"confidential","key_holders":{"peers":["12D3KooW…"],"threshold":2}}`
    /// - response: `{"document"}`
    /// - command: `sublet infra seal`
    draft_launch(): POST "/v1/confidential/drafts", needs Wallet, body NewLaunchDraft => Json LaunchDraft;

    /// An application's confidential groups, and the recorded releases of their keys
    /// - response: `{"groups":[{"name","problem","launch","emulated","key_holders","key_threshold"}],
    ///   "releases":[{"at","epoch","host","seat","launch","share_key"}]}`
    /// - command: `sublet infra keys`
    application_keys(application: Address): GET "/v1/applications/{application}/keys", needs Read => Json ApplicationKeys;
}
