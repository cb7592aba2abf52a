//! Decentralized identifiers (W3C DID 1.0): accounts and nodes under names that others can resolve without asking anybody.

use std::{fmt, str::FromStr};

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::hash::sha256;

/// The multicodec of an ed25519 public key.
const ED25519: [u8; 2] = [0xed, 0x01];
/// The longest key in base 58 that is decoded: 34 bytes take 47 digits.
const MAX_KEY_DIGITS: usize = 48;
pub(crate) const METHOD: &str = "did:web:";
/// No chain has this id, so a [`Did::Account`] of it can stand for a web name.
pub(crate) const NO_CHAIN: u64 = 0;
const MAX_NAME_BYTES: usize = 256;

/// An account or a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Did {
    /// An account of an EVM chain: [`did:pkh`](https://github.com/w3c-ccg/did-pkh), with the address as CAIP-10 has it.
    Account {
        /// The EVM chain id.
        chain_id: u64,
        /// The address.
        address: Address,
    },
    /// The ed25519 key of a node: [`did:key`](https://w3c-ccg.github.io/did-key-spec/).
    Node(B256),
}

/// A text that names neither.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` names neither an account nor a node: expected did:pkh:eip155:CHAIN:0xADDRESS, did:key:z6Mk… or did:web:HOST"
)]
pub struct DidError(String);

impl Did {
    /// Whether it stands for a `did:web` name: see [`WebDid::did`].
    #[must_use]
    pub const fn is_web(&self) -> bool {
        matches!(self, Self::Account { chain_id: NO_CHAIN, .. })
    }

    /// The DID document: which key speaks for the identifier. It follows from the identifier alone; `also` are other names
    /// of the same party, by its own word.
    #[must_use]
    pub fn document(&self, also: &[Did]) -> Value {
        let (id, method) = (self.to_string(), self.key_id());
        let (context, key) = match self {
            Self::Account { chain_id, address } => (
                json!(["https://www.w3.org/ns/did/v1", {
                    "blockchainAccountId": "https://w3id.org/security#blockchainAccountId",
                    "EcdsaSecp256k1RecoveryMethod2020":
                        "https://identity.foundation/EcdsaSecp256k1RecoverySignature2020#EcdsaSecp256k1RecoveryMethod2020",
                }]),
                json!({
                    "id": method,
                    "type": "EcdsaSecp256k1RecoveryMethod2020",
                    "controller": id,
                    "blockchainAccountId": format!("eip155:{chain_id}:{address}"),
                }),
            ),
            Self::Node(key) => (
                json!(["https://www.w3.org/ns/did/v1", "https://w3id.org/security/multikey/v1"]),
                json!({
                    "id": method,
                    "type": "Multikey",
                    "controller": id,
                    "publicKeyMultibase": multibase(key),
                }),
            ),
        };
        let mut document = json!({
            "@context": context,
            "id": id,
            "verificationMethod": [key],
            "authentication": [method],
            "assertionMethod": [method],
        });
        if !also.is_empty() {
            document["alsoKnownAs"] = also.iter().map(ToString::to_string).collect();
        }
        document
    }

    /// The key in the document, as a DID URL.
    pub(crate) fn key_id(&self) -> String {
        match self {
            Self::Account { .. } => format!("{self}#blockchainAccountId"),
            Self::Node(key) => format!("{self}#{}", multibase(key)),
        }
    }
}

/// The key in base 58, behind the `z` that says so.
fn multibase(key: &B256) -> String {
    format!("z{}", bs58::encode([&ED25519[..], key.as_slice()].concat()).into_string())
}

impl fmt::Display for Did {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account { chain_id: NO_CHAIN, address } => write!(f, "{METHOD}#{address:x}"),
            Self::Account { chain_id, address } => write!(f, "did:pkh:eip155:{chain_id}:{address}"),
            Self::Node(key) => write!(f, "did:key:{}", multibase(key)),
        }
    }
}

impl FromStr for Did {
    type Err = DidError;

    fn from_str(text: &str) -> Result<Self, DidError> {
        let found = if let Some(account) = text.strip_prefix("did:pkh:eip155:") {
            account_of(account)
        } else if let Some(digest) = text.strip_prefix("did:web:#") {
            digest.parse().ok().map(|address| Self::Account { chain_id: NO_CHAIN, address })
        } else if text.starts_with(METHOD) {
            WebDid::parse(text).map(|name| name.did())
        } else {
            text.strip_prefix("did:key:z").and_then(node_of)
        };
        found.ok_or_else(|| DidError(text.chars().take(100).flat_map(char::escape_debug).collect()))
    }
}

fn account_of(text: &str) -> Option<Did> {
    let (chain, address) = text.split_once(':')?;
    let is_number = chain.bytes().all(|digit| digit.is_ascii_digit()) && !chain.starts_with('0');
    let chain_id = chain.parse().ok().filter(|_| is_number)?;
    address.starts_with("0x").then(|| address.parse().ok())?.map(|address| Did::Account { chain_id, address })
}

fn node_of(digits: &str) -> Option<Did> {
    if digits.len() > MAX_KEY_DIGITS {
        return None;
    }
    let bytes = bs58::decode(digits).into_vec().ok()?;
    Some(Did::Node(B256::try_from(bytes.strip_prefix(&ED25519)?).ok()?))
}

impl TryFrom<String> for Did {
    type Error = DidError;

    fn try_from(text: String) -> Result<Self, DidError> {
        text.parse()
    }
}

impl From<Did> for String {
    fn from(did: Did) -> Self {
        did.to_string()
    }
}

/// `did:web:example.com`, `did:web:example.com%3A8443:issuers:audit`
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct WebDid(String);

impl WebDid {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let is_plain = |part: &str| {
            part.bytes().any(|byte| byte != b'.')
                && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        };
        let name = text.strip_prefix(METHOD).filter(|_| text.len() <= MAX_NAME_BYTES)?;
        let (authority, path) = name.split_at(name.find(':').unwrap_or(name.len()));
        let authority = authority.to_ascii_lowercase().replace("%3a", "%3A");
        let (host, port) = authority.split_once("%3A").unwrap_or((&authority, "443"));
        let is_right = is_plain(host) && port.parse::<u16>().is_ok() && path.split(':').skip(1).all(is_plain);
        is_right.then(|| Self(format!("{METHOD}{authority}{path}")))
    }

    /// Where its document is.
    #[must_use]
    pub fn url(&self) -> String {
        let name = self.0.strip_prefix(METHOD).unwrap_or_default();
        let (host, path) = name.split_once(':').unwrap_or((name, ".well-known"));
        format!("https://{}/{}/did.json", host.replace("%3A", ":"), path.replace(':', "/"))
    }

    /// The fixed-size form that credentials and lists of issuers hold: 160 bits of the name's SHA-256. It is written
    /// `did:web:#` and those bits.
    #[must_use]
    pub fn did(&self) -> Did {
        Did::Account { chain_id: NO_CHAIN, address: Address::from_word(sha256(self.0.as_bytes())) }
    }
}

impl fmt::Display for WebDid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{address, b256};

    use super::*;

    /// The first ed25519 key of the specification's test vectors.
    const KEY: B256 = b256!("3b6a27bcceb6a42d62a3a8d02a6f0d73653215771de243a63ac048a18b59da29");

    #[test]
    fn nodes_have_the_names_of_the_specification() {
        let node = Did::Node(KEY);
        assert_eq!(node.to_string(), "did:key:z6MkiTBz1ymuepAQ4HEHYSF1H8quG5GLVVQR3djdX3mDooWp");
        assert_eq!(node.to_string().parse(), Ok(node));
    }

    #[test]
    fn an_account_is_found_however_its_address_is_written() {
        let account =
            Did::Account { chain_id: 1, address: address!("5aaeb6053f3e94c9b9a09f33669435e7ef1beaed") };
        let text = account.to_string();
        assert_eq!(text, "did:pkh:eip155:1:0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed");
        assert_eq!(text.to_lowercase().parse(), Ok(account));
    }

    #[test]
    fn what_names_nobody_is_refused_with_an_example() {
        let long = format!("did:key:z{}", "1".repeat(100_000));
        for wrong in [
            "",
            "did:web:",
            "did:ethr:0xb9c5714089478a327f09197987f16f9e5d936e8a",
            "did:pkh:eip155:1",
            "did:pkh:eip155:+1:0xb9c5714089478a327f09197987f16f9e5d936e8a",
            "did:pkh:eip155:01:0xb9c5714089478a327f09197987f16f9e5d936e8a",
            "did:pkh:eip155:1:b9c5714089478a327f09197987f16f9e5d936e8a",
            // A secp256k1 key.
            "did:key:zQ3shokFTS3brHcDQrn82RUDfCZESWL1ZdCEJwekUDPQiYBme",
            &long,
        ] {
            let said = wrong.parse::<Did>().unwrap_err().to_string();
            assert!(said.contains("expected did:pkh:") && said.len() < 300, "{said}");
        }
    }
}
