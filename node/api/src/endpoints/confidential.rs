//! Endpoints for confidential machines.

use alloy_primitives::B256;

use super::declare::endpoints;
use crate::confidential::{AttestationInfo, NewKeyHolders};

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
}
