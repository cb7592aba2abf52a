//! `/sublet/credentials/1` on the wire: a request is the SHA-256 of a credential, the answer the credential itself, or
//! nothing. Whoever gets it compares the hash, so that it does not matter who gives it.

use std::{collections::HashMap, io, sync::Arc};

use alloy_primitives::B256;
use parking_lot::RwLock;

use super::{
    frame::invalid,
    request_codec::{Messages, RequestCodec},
};

/// Bytes of the longest credential.
const MAX_CREDENTIAL_BYTES: usize = 16_384;

/// What peers may fetch: the engine puts in what this node's offers name.
pub type Shown = Arc<RwLock<HashMap<B256, Arc<str>>>>;

/// The messages of the protocol.
#[derive(Debug)]
pub(super) struct CredentialMessages;

/// Encodes and decodes them.
pub(super) type CredentialCodec = RequestCodec<CredentialMessages>;

impl Messages for CredentialMessages {
    type Request = B256;
    type Response = Vec<u8>;
    const MAX_REQUEST_BYTES: usize = 32;
    const MAX_RESPONSE_BYTES: usize = MAX_CREDENTIAL_BYTES;

    fn encode_request(hash: &B256) -> io::Result<Vec<u8>> {
        Ok(hash.to_vec())
    }

    fn decode_request(bytes: &[u8]) -> io::Result<B256> {
        B256::try_from(bytes).map_err(invalid)
    }

    fn encode_response(credential: &Vec<u8>) -> io::Result<Vec<u8>> {
        Ok(credential.clone())
    }

    fn decode_response(bytes: &[u8]) -> io::Result<Vec<u8>> {
        Ok(bytes.to_vec())
    }
}
