//! Public keys as other programs write them: as JWK (RFC 7517), or in a verification method of a DID document.

use alloy_primitives::{Address, B256};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use serde_json::Value;

use crate::{Did, jwt::Jwt};

#[derive(Clone, Debug)]
pub(crate) enum Key {
    /// Ed25519 or secp256k1.
    Of(Did),
    /// The coordinates `x ‖ y`.
    P256(Vec<u8>),
}

impl Key {
    /// `None` for a kind that is not known.
    pub(crate) fn of_jwk(key: &Value) -> Option<Self> {
        let part = |name: &str| B256::try_from(&BASE64.decode(key.get(name)?.as_str()?).ok()?[..]).ok();
        let point = || Some([part("x")?.0, part("y")?.0].concat());
        Some(match key.get("crv")?.as_str()? {
            "Ed25519" => Self::Of(Did::Node(part("x")?)),
            "secp256k1" => {
                Self::Of(Did::Account { chain_id: 1, address: Address::from_raw_public_key(&point()?) })
            }
            "P-256" => Self::P256(point()?),
            _ => return None,
        })
    }

    /// `None` for a kind that is not known.
    pub(crate) fn of_method(method: &Value) -> Option<Self> {
        let named =
            |field: &str, prefix: &str| format!("{prefix}{}", method.get(field)?.as_str()?).parse().ok();
        let did =
            || named("publicKeyMultibase", "did:key:").or_else(|| named("blockchainAccountId", "did:pkh:"));
        method.get("publicKeyJwk").map_or_else(|| did().map(Self::Of), Self::of_jwk)
    }

    pub(crate) fn has_signed(&self, jwt: &Jwt<'_>) -> bool {
        match self {
            Self::Of(did) => jwt.check_signature(did).is_ok(),
            Self::P256(point) => jwt.is_by_p256(point),
        }
    }
}
