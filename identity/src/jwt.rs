//! JSON Web Tokens (RFC 7519) in the compact form, signed by an account (ES256K, RFC 8812) or a node (EdDSA, RFC 8037).

use alloy_primitives::{Address, B256};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use ring::signature;
use secp256k1::{
    Message,
    ecdsa::{RecoverableSignature, RecoveryId},
};
use serde_json::{Map, Value, json};

use crate::{Did, Refusal, hash::sha256, refusal::MAX_JWT_BYTES};

/// What is still to be signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsigned(String);

impl Unsigned {
    pub(crate) fn new(signer: &Did, kind: &str, payload: &Value) -> Result<Self, Refusal> {
        let algorithm = algorithm_of(signer);
        let header = json!({ "alg": algorithm, "typ": kind, "kid": signer.key_id() });
        let part = |value: &Value| BASE64.encode(value.to_string());
        let text = format!("{}.{}", part(&header), part(payload));
        let unsigned = Self(text);
        match unsigned.signed_length() {
            length if length > MAX_JWT_BYTES => Err(Refusal::TooLong(length)),
            _ => Ok(unsigned),
        }
    }

    /// Bytes of the JWT: 64 of signature take 86, after a dot.
    pub(crate) fn signed_length(&self) -> usize {
        self.0.len().saturating_add(87)
    }

    /// What a node signs.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// What an account signs: the SHA-256 of the bytes.
    #[must_use]
    pub fn digest(&self) -> B256 {
        sha256(self.bytes())
    }

    /// The JWT, with the signature: `r ‖ s` of an account, or a node's 64 bytes.
    #[must_use]
    pub fn signed(self, signature: &[u8; 64]) -> String {
        format!("{}.{}", self.0, BASE64.encode(signature))
    }
}

const fn algorithm_of(signer: &Did) -> &'static str {
    match signer {
        Did::Account { .. } => "ES256K",
        Did::Node(_) => "EdDSA",
    }
}

/// A JWT whose signature is still to be checked.
#[derive(Debug)]
pub(crate) struct Jwt<'a> {
    pub(crate) payload: Map<String, Value>,
    /// The header's `typ`.
    pub(crate) kind: String,
    algorithm: String,
    signed: &'a str,
    signature: [u8; 64],
}

impl<'a> Jwt<'a> {
    pub(crate) fn read(text: &'a str) -> Result<Self, Refusal> {
        if text.len() > MAX_JWT_BYTES {
            return Err(Refusal::TooLong(text.len()));
        }
        let wrong = |what: &str| Refusal::Malformed(what.to_owned());
        let parts = text.rsplit_once('.').and_then(|(signed, signature)| {
            signed.split_once('.').map(|(header, payload)| (signed, header, payload, signature))
        });
        let (signed, header, payload, signature) =
            parts.ok_or_else(|| wrong("three parts with dots between them are expected"))?;
        let (header, payload) = (object(header, "header")?, object(payload, "payload")?);
        let algorithm = header.get("alg").and_then(Value::as_str).unwrap_or_default().to_owned();
        if header.contains_key("crit") {
            return Err(wrong("its header wants something that is not known here"));
        }
        let signature = BASE64.decode(signature).ok().and_then(|bytes| bytes.try_into().ok());
        let signature = signature.ok_or_else(|| wrong("its signature has not 64 bytes"))?;
        let kind = header.get("typ").and_then(Value::as_str).unwrap_or_default().to_owned();
        Ok(Self { payload, kind, algorithm, signed, signature })
    }

    /// That this party has signed it, by the one algorithm of its kind.
    pub(crate) fn check_signature(&self, signer: &Did) -> Result<(), Refusal> {
        let is_theirs = !signer.is_web()
            && self.algorithm == algorithm_of(signer)
            && match signer {
                Did::Account { address, .. } => self.is_by_account(address),
                Did::Node(key) => signature::UnparsedPublicKey::new(&signature::ED25519, key)
                    .verify(self.signed.as_bytes(), &self.signature)
                    .is_ok(),
            };
        if is_theirs { Ok(()) } else { Err(Refusal::Forged(*signer)) }
    }

    /// Whether the P-256 key with the coordinates `x ‖ y` has signed it, by ES256.
    pub(crate) fn is_by_p256(&self, point: &[u8]) -> bool {
        let key =
            signature::UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, [&[4], point].concat());
        self.algorithm == "ES256" && key.verify(self.signed.as_bytes(), &self.signature).is_ok()
    }

    /// An address is not a key: whichever of the two keys that can have made the signature has it.
    fn is_by_account(&self, address: &Address) -> bool {
        let message = Message::from_digest(sha256(self.signed.as_bytes()).0);
        [RecoveryId::Zero, RecoveryId::One].into_iter().any(|id| {
            let signature = RecoverableSignature::from_compact(&self.signature, id);
            let key = signature.and_then(|signature| signature.recover(message));
            // Without the byte that says that the key is not compressed.
            key.is_ok_and(|key| Address::from_raw_public_key(&key.serialize_uncompressed()[1..]) == *address)
        })
    }
}

fn object(part: &str, name: &str) -> Result<Map<String, Value>, Refusal> {
    let bytes = BASE64.decode(part).ok();
    let value = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    value.ok_or_else(|| Refusal::Malformed(format!("its {name} is no JSON object in base64url")))
}
